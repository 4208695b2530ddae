// SPDX-License-Identifier: Apache-2.0
/*
 * Messages of other shards. One connection to each shard carries the log entries and replies of all
 * partitions, the confirmations of leader leases, and fences: partitions that the confirmations no longer
 * cover, because their replica has promised a newer epoch.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "shard/core/core.h"
#include "peering/replication.h"

enum { FIRST_EPOCH = 1 };
#define ANY_EPOCH UINT64_MAX /* a promise is lost: this copy confirms no leader */

struct peer *peers_find(struct shard *s, member_t member) {
    struct peer *p;
    HASH_FIND(hh, s->peers, &member, sizeof member, p);
    return p;
}

/* ---- messages of replicas ---- */

static void send_append(struct shard_link *l, uint64_t partition, const struct replica_append *a) {
    Mr__Append *append = replication_append(partition, a);
    Mr__Appends m = MR__APPENDS__INIT;
    struct body *few[16], **bodies = a->count <= 16 ? few : xcalloc(a->count, sizeof *bodies);
    for (size_t i = 0; i < a->count; i++)
        bodies[i] = a->entries[i].body;
    m.appends = &append;
    m.n_appends = 1;
    outbox_add(&l->appends, FRAME_APPENDS, &m.base, bodies, a->count);
    if (bodies != few)
        free(bodies);
    free(append);
}

/* NULL: disconnected. When the link is up again, replication to this member starts again. */
static struct shard_link *link_to(struct hosted_partition *h, member_t member) {
    const struct peer *p = peers_find(h->shard, member);
    return p ? p->link : NULL;
}

void peers_effect(struct hosted_partition *h, const struct replica_effect *e) {
    struct shard_link *l;
    switch (e->type) {
    case REPLICA_SEND_APPEND:
        if ((l = link_to(h, e->append.to)))
            send_append(l, h->id, &e->append);
        break;
    case REPLICA_SEND_APPEND_REPLY: {
        Mr__AppendReply reply, *list = &reply;
        Mr__AppendReplies m = MR__APPEND_REPLIES__INIT;
        replication_append_reply(h->id, &e->append_reply, &reply);
        m.append_replies = &list;
        m.n_append_replies = 1;
        if ((l = link_to(h, e->append_reply.to)))
            outbox_add(&l->replies, FRAME_APPEND_REPLIES, &m.base, NULL, 0);
        break;
    }
    case REPLICA_SEND_CHUNK: {
        Mr__Chunk m;
        struct body *body = replication_chunk_body(&e->chunk);
        replication_chunk(h->id, &e->chunk, &m);
        if ((l = link_to(h, e->chunk.to)))
            frame_send_chunk(shard_out(l), &m, &body, 1);
        break;
    }
    case REPLICA_SEND_CHUNK_REPLY: {
        Mr__ChunkReply m;
        replication_chunk_reply(h->id, &e->chunk_reply, &m);
        if ((l = link_to(h, e->chunk_reply.to)))
            frame_send_chunk_reply(shard_out(l), &m, NULL, 0);
        break;
    }
    default:
        CHECK(!"not a message to a replica");
    }
}

/* The partition of a message. NULL: not here, or the message is for a previous replica on this node. */
static struct hosted_partition *receiver(struct shard *s, uint64_t partition, member_t to) {
    struct hosted_partition *h = to == s->self ? shard_find(s, partition) : NULL;
    if (!h || !h->partition)
        return NULL;
    shard_touch(h);
    return h;
}

/* A learner copies nothing while its disk is nearly full. The leader tries again. */
static bool has_no_room(const struct hosted_partition *h) {
    const struct shard *s = h->shard;
    return journal_full(s->journal) && !replica_set_has(&h->record.current, s->self) &&
           !replica_set_has(&h->record.previous, s->self);
}

static void on_appends(struct shard_link *l, struct hosted_partition *none, const void *message,
                       struct body *body) {
    const Mr__Appends *m = message;
    struct shard *s = l->shard;
    size_t at = 0;
    bool good = true;
    for (size_t i = 0; good && i < m->n_appends; i++) {
        struct replica_append a;
        struct hosted_partition *h = receiver(s, m->appends[i]->partition, m->appends[i]->to);
        good = replication_read_append(m->appends[i], body, &at, &a);
        if (good && h && !has_no_room(h)) {
            replica_on_append(h->partition->replica, &a, shard_now(s), &h->partition->replica_effects);
            partition_run(h->partition, shard_now(s));
        }
        replication_entries_free(&a);
    }
    if (!good || at != (body ? body->size : 0))
        link_refuse(l->link, ERR_PROTOCOL, TEXT_BAD_APPENDS);
}

static void on_append_replies(struct shard_link *l, struct hosted_partition *none, const void *message,
                              struct body *body) {
    const Mr__AppendReplies *m = message;
    struct shard *s = l->shard;
    for (size_t i = 0; i < m->n_append_replies; i++) {
        const Mr__AppendReply *in = m->append_replies[i];
        struct replica_append_reply a;
        struct hosted_partition *h = receiver(s, in->partition, in->to);
        if (!replication_read_append_reply(in, &a)) {
            link_refuse(l->link, ERR_PROTOCOL, "APPEND_REPLIES: unknown status %u", in->status);
            return;
        }
        if (!h)
            continue;
        replica_on_append_reply(h->partition->replica, &a, shard_now(s), &h->partition->replica_effects);
        partition_run(h->partition, shard_now(s));
    }
}

static void on_chunk(struct shard_link *l, struct hosted_partition *h, const void *message,
                     struct body *body) {
    const Mr__Chunk *m = message;
    struct replica_chunk a;
    if (!h || m->to != l->shard->self || has_no_room(h))
        return;
    replication_read_chunk(m, body, &a);
    replica_on_chunk(h->partition->replica, &a, shard_now(l->shard), &h->partition->replica_effects);
}

static void on_chunk_reply(struct shard_link *l, struct hosted_partition *h, const void *message,
                           struct body *body) {
    const Mr__ChunkReply *m = message;
    struct replica_chunk_reply a;
    if (!h || m->to != l->shard->self)
        return;
    replication_read_chunk_reply(m, &a);
    replica_on_chunk_reply(h->partition->replica, &a, shard_now(l->shard), &h->partition->replica_effects);
}

/* ---- full disks ---- */

static void send_disk_state(struct peer *p, bool full) {
    Mr__DiskState m = MR__DISK_STATE__INIT;
    m.full = full;
    if (p->link && link_level(p->link->link) >= LEVEL_PARTITIONS)
        frame_send_disk_state(shard_out(p->link), &m, NULL, 0);
}

void peers_report_disk(struct shard *s) {
    if (s->disk_full == journal_full(s->journal))
        return;
    s->disk_full = !s->disk_full;
    for (struct peer *p = s->peers; p; p = p->hh.next)
        send_disk_state(p, s->disk_full);
}

static void set_disk_full(struct shard *s, struct peer *p, bool full) {
    s->full_peers += (unsigned)full - (unsigned)p->disk_full;
    p->disk_full = full;
}

static void on_disk_state(struct shard_link *l, struct hosted_partition *none, const void *message,
                          struct body *body) {
    const Mr__DiskState *m = message;
    set_disk_full(l->shard, l->peer, m->full);
}

bool peers_disk_full(const struct hosted_partition *h) {
    const struct shard *s = h->shard;
    for (const struct peer *p = s->full_peers ? s->peers : NULL; p; p = p->hh.next)
        if (p->disk_full && replica_set_has(&h->record.current, p->member))
            return true;
    return journal_full(s->journal);
}

/* ---- leases: the link's confirmation ---- */

static void fences_clear(struct peer *p) {
    struct fence *f, *next;
    HASH_ITER(hh, p->fences, f, next) {
        HASH_DEL(p->fences, f);
        free(f);
    }
}

static bool in_sets(const struct hosted_partition *h, member_t m) {
    return replica_set_has(&h->record.current, m) || replica_set_has(&h->record.previous, m);
}

static bool wants_lease(const struct hosted_partition *h) {
    return h->partition && mailbox_consumers(h->partition->mailbox) > 0 &&
           mailbox_leading(h->partition->mailbox);
}

void peers_confirm(struct shard *s) {
    Mr__Confirm m = MR__CONFIRM__INIT;
    m.sent_at = shard_now(s);
    s->lease_wanted = false;
    for (struct peer *p = s->peers; p; p = p->hh.next)
        p->confirming = false;
    for (size_t i = 0; i < s->active_count; i++)
        for (struct peer *p = wants_lease(s->active[i]) ? s->peers : NULL; p; p = p->hh.next)
            p->confirming |= in_sets(s->active[i], p->member);
    for (struct peer *p = s->peers; p; p = p->hh.next)
        if (p->confirming && p->link)
            frame_send_confirm(shard_out(p->link), &m, NULL, 0);
}

/* The journal may have lost promises of partitions that it cannot name. Then they cannot be fenced, and this
 * shard confirms nothing. */
static void on_confirm(struct shard_link *l, struct hosted_partition *none, const void *message,
                       struct body *body) {
    Mr__ConfirmReply m = MR__CONFIRM_REPLY__INIT;
    m.sent_at = ((const Mr__Confirm *)message)->sent_at;
    if (!journal_suspects(l->shard->journal))
        frame_send_confirm_reply(shard_out(l), &m, NULL, 0); /* after all fences */
}

static void on_confirm_reply(struct shard_link *l, struct hosted_partition *none, const void *message,
                             struct body *body) {
    const Mr__ConfirmReply *m = message;
    struct shard *s = l->shard;
    for (size_t i = 0; i < s->active_count; i++) {
        struct hosted_partition *h = s->active[i];
        if (!wants_lease(h) || !in_sets(h, l->peer->member))
            continue;
        struct fence *f; /* the peer's latest promise, as reported on this link */
        HASH_FIND(hh, l->peer->fences, &h->id, sizeof h->id, f);
        if (f && f->promise > replica_epoch(h->partition->replica) && !MUTATED(fences_ignored))
            continue;
        shard_touch(h);
        replica_confirm(h->partition->replica, l->peer->member, m->sent_at);
        partition_run(h->partition, shard_now(s));
    }
}

static void send_fence(struct shard_link *l, uint64_t partition, uint64_t promise) {
    Mr__Fence fence = MR__FENCE__INIT, *list = &fence;
    Mr__Fenced m = MR__FENCED__INIT;
    fence.partition = partition;
    fence.promise = promise;
    m.fences = &list;
    m.n_fences = 1;
    outbox_add(&l->notices, FRAME_FENCED, &m.base, NULL, 0);
}

/* This replica has promised a higher epoch than its leader's. Report this to all shards before any further
 * confirmation, because this replica's record may be older than that of the current leader. */
void peers_fence(struct hosted_partition *h) {
    const struct replica *r = h->partition->replica;
    if (MUTATED(fences_not_told))
        return;
    for (struct peer *p = h->shard->peers; p; p = p->hh.next)
        if (p->link)
            send_fence(p->link, h->id, replica_promise_lost(r) ? ANY_EPOCH : replica_promise(r));
}

/* A new link must not confirm leases before it has sent all earlier promises. Those of an earlier process,
 * and of partitions that are not open yet, are only in the journal. */
static void fence_promised(void *link, const struct journal_partition *jp) {
    if (jp->promise_lost)
        send_fence(link, jp->id, ANY_EPOCH);
    else if (jp->promise > FIRST_EPOCH) /* an older epoch has no leader */
        send_fence(link, jp->id, jp->promise);
}

/* A leader of an older epoch normally steps down when its append is refused. If nobody publishes, it sends no
 * appends, and consumers would receive no messages. So send one now. */
static void on_fenced(struct shard_link *l, struct hosted_partition *none, const void *message,
                      struct body *body) {
    const Mr__Fenced *m = message;
    struct shard *s = l->shard;
    for (size_t i = 0; i < m->n_fences; i++) {
        uint64_t partition = m->fences[i]->partition, promise = m->fences[i]->promise;
        struct hosted_partition *h = receiver(s, partition, s->self);
        struct fence *f;
        HASH_FIND(hh, l->peer->fences, &partition, sizeof partition, f);
        if (!f) {
            f = xcalloc(1, sizeof *f);
            f->partition = partition;
            HASH_ADD(hh, l->peer->fences, partition, sizeof f->partition, f);
        }
        f->promise = promise;
        if (!h)
            continue;
        struct replica *r = h->partition->replica;
        if (promise > replica_epoch(r))
            replica_peer_up(r, l->peer->member, shard_now(s), &h->partition->replica_effects);
        partition_run(h->partition, shard_now(s));
    }
}

const struct shard_handler from_peers[FRAME_TYPES] = {
    [FRAME_APPENDS] = {on_appends},
    [FRAME_APPEND_REPLIES] = {on_append_replies},
    [FRAME_CHUNK] = {on_chunk, offsetof(Mr__Chunk, partition)},
    [FRAME_CHUNK_REPLY] = {on_chunk_reply, offsetof(Mr__ChunkReply, partition)},
    [FRAME_CONFIRM] = {on_confirm},
    [FRAME_CONFIRM_REPLY] = {on_confirm_reply},
    [FRAME_FENCED] = {on_fenced},
    [FRAME_DISK_STATE] = {on_disk_state},
};

/* ---- links up and down ---- */

void peers_add(struct shard *s, struct peer *p) {
    HASH_ADD(hh, s->peers, member, sizeof p->member, p);
}

void peers_remove(struct shard *s, struct peer *p) {
    HASH_DEL(s->peers, p);
    set_disk_full(s, p, false);
    fences_clear(p);
}

/* Informs the replicas of all partitions. */
static void report_link(struct shard *s, member_t member, bool up) {
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        if (!h->partition)
            continue;
        struct replica *r = h->partition->replica;
        struct replica_effects *fx = &h->partition->replica_effects;
        shard_touch(h);
        if (up)
            replica_peer_up(r, member, shard_now(s), fx);
        else
            replica_peer_down(r, member, shard_now(s), fx);
        partition_run(h->partition, shard_now(s));
    }
}

void peers_up(struct shard_link *l, struct peer *p) {
    struct shard *s = l->shard;
    l->kind = LINK_PEER;
    l->peer = p;
    p->link = l;
    set_disk_full(s, p, false);
    fences_clear(p);
    if (!MUTATED(fences_not_repeated))
        journal_each(s->journal, fence_promised, l);
    if (s->disk_full)
        send_disk_state(p, true);
    report_link(s, p->member, true);
}

/* Links that were up before this partition was opened. */
void peers_connect(struct hosted_partition *h) {
    struct shard *s = h->shard;
    for (struct peer *p = s->peers; p; p = p->hh.next)
        if (p->link)
            replica_peer_up(h->partition->replica, p->member, shard_now(s), &h->partition->replica_effects);
}

static void report_down(struct hosted_partition *h, const struct replica_set *set) {
    struct shard *s = h->shard;
    for (size_t i = 0; i < set->count; i++) {
        struct peer *p = peers_find(s, set->members[i]);
        if (set->members[i] != s->self && (!p || !p->link))
            replica_peer_down(h->partition->replica, set->members[i], shard_now(s),
                              &h->partition->replica_effects);
    }
}

void peers_leading(struct hosted_partition *h) {
    report_down(h, &h->record.current);
    report_down(h, &h->record.previous);
    report_down(h, &h->record.learners);
}

void peers_down(struct shard_link *l) {
    struct shard *s = l->shard;
    struct peer *p = l->peer;
    if (p->link != l)
        return; /* replaced already */
    p->link = NULL;
    set_disk_full(s, p, false);
    report_link(s, p->member, false);
}

uint64_t peers_lag(const struct shard *s) {
    uint64_t most = 0;
    for (const struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        const struct replica_set *set = &h->record.current;
        if (!h->partition || !mailbox_leading(h->partition->mailbox))
            continue;
        for (uint32_t i = 0; i < set->count; i++) {
            uint64_t match =
                set->members[i] == s->self ? 0 : replica_match(h->partition->replica, set->members[i]);
            uint64_t lag = match ? replica_last_index(h->partition->replica) - match : 0; /* 0: unknown yet */
            most = lag > most ? lag : most;
        }
    }
    return most;
}
