// SPDX-License-Identifier: Apache-2.0
/* The start and end of the module, and what it does when sessions, leaders and mailboxes come and go. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "gateway/publish/private.h"

void publish_init(struct gateway *g) {
    g->publish = xcalloc(1, sizeof *g->publish);
    g->publish->gateway = g;
    g->publish->retry_timer.fire = on_publish_retry;
}

void publish_free(struct gateway *g) {
    CHECK(!g->publish->with_results);
    loop_timer_stop(g->loop, &g->publish->retry_timer);
    inflight_free(&g->publish->inflight);
    free(g->publish);
}

enum tick_need publish_tick_need(const struct gateway *g) {
    if (g->publish->inflight.bytes || g->map.slow || g->map.changed)
        return TICK_SOON;
    return g->publish->inflight.count ? TICK_AT_RETRY : TICK_AT_SCAN;
}

size_t publish_buffered_bytes(const struct gateway *g) {
    return g->publish->inflight.bytes + parked_bytes(g);
}

size_t publish_memory(const struct gateway *g) {
    return g->publish->inflight.bytes + g->publish->inflight.count * sizeof(struct publish);
}

/* ---- sessions ---- */

void publish_session_opened(struct session *s) {
    s->publish = xcalloc(1, sizeof *s->publish);
}

void publish_session_ended(struct session *s) {
    results_forget_session(s);
    inflight_forget(&s->gateway->publish->inflight, s->number);
    lookups_forget_session(s);
    free(s->publish);
    s->publish = NULL;
}

bool publish_lacks_leader(const struct session *s) {
    const struct gateway *g = s->gateway;
    for (const struct publish *p = inflight_of_owner(&g->publish->inflight, s->number); p;
         p = p->next_owned) {
        const struct map_partition *target = map_find_partition(&g->map, p->queue->partition);
        if (target && !shards_leader(g, target))
            return true;
    }
    return false;
}

void publish_describe(const struct session *s, Mr__Connection *out) {
    struct map_mailbox *target = map_find_id(&s->gateway->map, s->publish->last_target);
    out->published = s->publish->published;
    out->published_bytes = s->publish->published_bytes;
    out->target = target ? target->name : (char *)"";
}

/* ---- shards and the map ---- */

void publish_shard_down(const struct shard_link *l) {
    inflight_forget(&l->gateway->publish->inflight, l->owner);
}

void publish_leader_found(struct gateway *g, const struct map_partition *p) {
    map_loads_change(&g->map, p->mailbox);
    inflight_leader(&g->publish->inflight, p->id);
}

void publish_leader_lost(struct gateway *g, const struct map_partition *p) {
    map_loads_change(&g->map, p->mailbox);
    inflight_lost(&g->publish->inflight, p->id);
}

void publish_mailbox_removed(struct gateway *g, struct map_mailbox *box) {
    lookups_mailbox_removed(box);
    for (size_t i = 0; i < box->partition_count; i++)
        if (box->partitions[i])
            publish_refuse_all(g, box->partitions[i], map_lacks(&g->map), TEXT_MAILBOX_DELETED);
}
