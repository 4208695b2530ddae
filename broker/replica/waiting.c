// SPDX-License-Identifier: Apache-2.0
/*
 * Peers that have no room, from the leader's view. Such a peer gets no entries, and no log is kept for it.
 * From time to time it is offered a snapshot, whose list shows it what it lacks and what it can delete.
 */
#include "base/minmax.h"
#include "replica/core.h"

enum {
    OFFER_PAUSE_US_MAX = 8000000,
    OFFER_PAUSE_PART = 4,         /* of the time that the peer has waited */
    LIST_BYTE_US = 16,            /* so that refused lists take about 64 kB/s, */
    LIST_PAUSE_US_MAX = 30000000, /* up to this pause */
};

static bool others_have(const struct replica *r, const struct replica_set *set, const struct peer *without,
                        uint64_t index) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = lead_peer(r, set->members[i]);
        if (set->members[i] == r->self)
            count += r->log.stored >= index;
        else if (p && p != without && p->up && !p->damaged && !p->wait.waits)
            count += p->match >= index;
    }
    return count > set->count / 2;
}

static bool set_needs(const struct replica *r, const struct replica_set *set, const struct peer *p) {
    return replica_set_has(set, p->id) && !others_have(r, set, p, 0);
}

bool peer_needed(const struct replica *r, const struct peer *p) {
    return set_needs(r, replica_voters(r), p) ||
           (r->record.activating && set_needs(r, &r->record.previous, p));
}

bool replica_peer_needed(const struct replica *r, member_t peer) {
    const struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    return p && peer_needed(r, p);
}

/* What the peer has confirmed may still be counted for a commit, so the others must have that too. */
bool peer_may_empty(const struct replica *r, const struct peer *p) {
    uint64_t index = MAX(r->commit, p->match);
    if (MUTATED(emptied_with_base))
        return true;
    if (r->role != ROLE_LEADER_ACTIVE || !others_have(r, replica_voters(r), p, index))
        return false;
    return !r->record.activating || others_have(r, &r->record.previous, p, index);
}

static usec_t offer_pause(const struct peer *p, usec_t now) {
    const struct body *list = p->snapshot_send.list;
    usec_t for_list = list ? (usec_t)list->size * LIST_BYTE_US : 0;
    usec_t pause = (now - p->wait.since) / OFFER_PAUSE_PART;
    if (pause > OFFER_PAUSE_US_MAX)
        pause = OFFER_PAUSE_US_MAX;
    if (pause < for_list)
        pause = MIN(for_list, LIST_PAUSE_US_MAX);
    return MAX(pause, REPLICA_RETRY_US);
}

void peer_wait(struct replica *r, struct peer *p, uint64_t lacks_bytes, usec_t now) {
    if (!p->wait.waits)
        p->wait = (struct peer_wait){.waits = true, .since = now};
    p->wait.lacks_bytes = lacks_bytes;
    p->wait.offer_at = now + offer_pause(p, now);
    p->wait.was_needed = peer_needed(r, p);
    p->caught_up = false;
    p->report_at = USEC_NEVER;
    if (p->id == r->record.standby)
        r->standby_match = STANDBY_WAITS;
    peer_probe(r, p, p->match ? p->match + 1 : p->next);
    r->dirty = true;
}

bool peer_offer_due(const struct replica *r, const struct peer *p, usec_t now) {
    return now >= p->wait.offer_at || (!p->wait.was_needed && peer_needed(r, p));
}

void replica_peer_pass(struct replica *r, member_t peer, usec_t now) {
    struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    if (p && !p->wait.waits && p->mode != PEER_SNAPSHOT)
        peer_wait(r, p, 0, now);
}

void replica_peer_wake(struct replica *r, member_t peer) {
    struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    if (!p || !p->wait.waits)
        return;
    p->wait.offer_at = 0;
    r->dirty = true;
}
