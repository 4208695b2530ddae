// SPDX-License-Identifier: Apache-2.0
/*
 * A peer's place in the window of its link (window.h). A peer has a place only while it reads, or has
 * something to send. So a copy that waits for its receiver keeps no other copy waiting.
 */
#include <stdlib.h>

#include "replica/core.h"

enum { SEAT_BYTES = 512 << 10 }; /* after so much, a copy lines up again before it reads more */

void replica_set_windows(struct replica *r, struct window *(*window_to)(void *owner, member_t peer),
                         void *owner) {
    r->window_to = window_to;
    r->windows_owner = owner;
}

void replica_window_opened(struct replica *r) {
    r->dirty = replica_sends(r);
}

bool replica_peer_paced(const struct replica *r, member_t peer) {
    const struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    return p && p->pace.claim;
}

struct window *pace_window(const struct replica *r, const struct peer *p) {
    return r->window_to ? r->window_to(r->windows_owner, p->id) : NULL;
}

static uint64_t keeps_up(const struct peer *p) {
    return p->up && p->mode == PEER_STREAM && p->pace.live;
}

static enum traffic_class traffic_class_of(const struct replica *r, const struct peer *p) {
    if (!p->learner && !p->standby && !sets_majority(r, keeps_up, true))
        return TRAFFIC_NEEDED;
    return p->pace.copied_bytes < SEAT_BYTES ? TRAFFIC_SHORT : TRAFFIC_LONG;
}

/* What has been read is sent before the seat is given up, so only seated copies hold memory. */
static bool holds_entries(const struct peer *p) {
    return p->unsent.count || p->snapshot_send.fetched;
}

bool peer_window_open(struct replica *r, struct peer *p, usec_t now) {
    struct peer_pace *pace = &p->pace;
    struct window *w = pace_window(r, p);
    pace->live = false;
    if (p->sent_bytes >= REPLICA_WINDOW_BYTES_MAX && !holds_entries(p))
        return false;
    if (!w)
        return true;
    if (!pace->claim) {
        pace->claim = xcalloc(1, sizeof *pace->claim);
        pace->claim->owner = r->windows_owner;
    }
    enum traffic_class traffic = traffic_class_of(r, p);
    bool became_needed = traffic == TRAFFIC_NEEDED && pace->claim->traffic != traffic;
    bool turn_is_over = pace->claim->sent_bytes >= SEAT_BYTES && !holds_entries(p);
    if (!pace->claim->window || became_needed || turn_is_over)
        window_join(w, pace->claim, traffic, now);
    return window_ask(pace->claim, now);
}

void pace_sent(struct peer *p, size_t bytes, usec_t now) {
    if (p->pace.live || !p->pace.claim)
        return;
    p->pace.copied_bytes += bytes;
    window_sent(p->pace.claim, bytes, now);
}

void replica_fetch_waits(struct replica *r, member_t reader) {
    struct peer *p = lead_peer(r, reader);
    if (p)
        pace_leave(p);
}

void pace_leave(struct peer *p) {
    if (p->pace.claim)
        window_leave(p->pace.claim);
    free(p->pace.claim);
    p->pace.claim = NULL;
}
