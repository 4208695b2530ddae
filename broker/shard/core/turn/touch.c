// SPDX-License-Identifier: Apache-2.0
/* Prepares a partition for an event, and marks the partition for the end of the turn. */
#include "base/xalloc.h"
#include "shard/core/turn/layer.h"

enum { LARGE_BACKLOG_BYTES = 16 << 20 };

void shard_long_step(void *host) {
    struct shard *s = host;
    if (s->calls->long_step)
        s->calls->long_step(s->host);
}

void shard_touch(struct hosted_partition *h) {
    struct shard *s = h->shard;
    shard_working_on(s, h->id);
    leases_read(h);
    if (h->commits.asker)
        commits_touch(h);
    sweep_catch_up(h);
    if (h->dirty)
        return;
    if (h->memory.backlog_bytes >= LARGE_BACKLOG_BYTES) /* a purge or a new subscription visits all of it */
        shard_long_step(s);
    h->dirty = true;
    h->next_dirty = NULL;
    if (s->dirty_last)
        s->dirty_last->next_dirty = h;
    else
        s->dirty_first = h;
    s->dirty_last = h;
}

void shard_activate(struct hosted_partition *h) {
    struct shard *s = h->shard;
    if (h->active)
        return;
    h->active = true;
    xgrow(&s->active, &s->active_capacity, s->active_count + 1, sizeof *s->active);
    s->active[s->active_count++] = h;
}

bool leader_has_work(const struct hosted_partition *h) {
    const struct replica *r = h->partition ? h->partition->replica : NULL;
    return r && replica_leading(r) && (replica_commit(r) < replica_last_index(r) || lease_in_doubt(h));
}

void progress_watch(struct hosted_partition *h) {
    struct progress *g = &h->shard->progress;
    if (h->progress.watched || !leader_has_work(h))
        return;
    h->progress = (struct partition_progress){.watched = true, .reported_at = g->awake, .moved_at = g->awake};
    xgrow(&g->watched, &g->watched_capacity, g->watched_count + 1, sizeof *g->watched);
    g->watched[g->watched_count++] = h->id;
}
