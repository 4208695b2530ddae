// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/windows.h"

#include "base/minmax.h"
#include "shard/core/replication/layer.h"

static struct window *window_to(void *partition, member_t member) {
    struct peer *p = peers_find(((struct hosted_partition *)partition)->shard, member);
    return p ? &p->window : NULL;
}

void windows_attach(struct hosted_partition *h) {
    replica_set_windows(h->partition->replica, window_to, h);
}

static void wake_copies(struct window *w, usec_t now) {
    struct hosted_partition *woken[TRAFFIC_COUNT * WINDOW_SEATS_MAX];
    size_t count = 0;
    for (const struct window_claim *claim = w->seated; claim; claim = claim->next)
        if (claim->asks && window_admits(w, claim, now))
            woken[count++] = claim->owner;
    for (size_t i = 0; i < count; i++) { /* shard_touch can change the seats */
        shard_touch(woken[i]);
        replica_window_opened(woken[i]->partition->replica);
    }
}

void windows_wake(struct shard *s) {
    usec_t now = shard_now(s);
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        struct window *w = &p->window;
        w->size_max = p->link ? budget_copy_bytes(&s->budget, p) : 0;
        w->disk_busy = p->resources.disk_busy;
        if (window_deadline(w, now) > now)
            continue;
        if (window_wants_early_ping(w))
            shard_clock_ping(s, p);
        wake_copies(w, now);
        shard_working_on(s, 0);
    }
}

usec_t windows_ping(struct shard *s) {
    usec_t now = shard_now(s), first = USEC_NEVER;
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        if (!p->link)
            continue;
        if (p->window.unpinged)
            shard_clock_ping(s, p);
        usec_t at = window_deadline(&p->window, now);
        first = MIN(at, first);
    }
    return MAX(first, now);
}
