// SPDX-License-Identifier: Apache-2.0
#include "admin/rates.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/xalloc.h"
#include "model/settings.h"
#include "wire/loop.h"

enum { SAMPLES_MAX = 4 }; /* older ones fade */

static int by_mailbox(const void *mailbox, const void *rate) {
    return strcmp(mailbox, ((const struct rate *)rate)->mailbox);
}

struct rate rates_get(struct rates *r, const char *mailbox) {
    pthread_mutex_lock(&r->lock);
    const struct rate *found =
        r->count ? bsearch(mailbox, r->items, r->count, sizeof *found, by_mailbox) : NULL;
    struct rate rate = found ? *found : (struct rate){.idle_since_us = (int64_t)time(NULL) * USEC_S};
    pthread_mutex_unlock(&r->lock);
    return rate;
}

static double known(double rate) {
    return isnan(rate) ? 0 : rate;
}

const mr_subscription_stats *queue_stats_of(const mr_mailbox_stats *stats) {
    for (size_t i = 0; i < stats->subscriptions_count; i++)
        if (strcmp(stats->subscriptions[i]->name, "default") == 0)
            return stats->subscriptions[i];
    return NULL;
}

bool waits_for_credit(const char *reason) {
    return strcmp(reason, "no-credit") == 0;
}

static void sample_queue(struct rate *now, const struct rate *before, const mr_mailbox_stats *stats,
                         double seconds) {
    const mr_subscription_stats *s = queue_stats_of(stats);
    if (!s || stats->without_leader)
        return;
    now->last = (struct queue_sample){true, s->redelivered, s->ready + s->delayed, s->leased};
    if (s->consumers) {
        now->samples = before->samples + (before->samples < SAMPLES_MAX);
        now->starved = before->starved + (waits_for_credit(s->reason) - before->starved) / now->samples;
    }
    if (!before->last.known || seconds <= 0)
        return;
    now->ready = ((double)now->last.ready - (double)before->last.ready) / seconds;
    now->unacked = ((double)now->last.unacked - (double)before->last.unacked) / seconds;
    if (s->redelivered > before->last.redelivered) /* a new leader counts from 0 */
        now->redelivered = (double)(s->redelivered - before->last.redelivered) / seconds;
}

void rates_set(struct rates *r, const struct tally *t) {
    size_t count = t ? t->count : 0;
    usec_t at = clock_now();
    struct rate *items = xcalloc(count + 1, sizeof *items);
    for (size_t i = 0; i < count; i++) {
        const struct tally_mailbox *m = &t->mailboxes[i];
        struct rate *now = &items[i];
        struct rate before = rates_get(r, m->stats->name);
        sample_queue(now, &before, m->stats, (double)(at - r->set_at) / USEC_S);
        name_copy(now->mailbox, m->stats->name);
        now->published = known(m->published_per_s);
        now->delivered = known(m->delivered_per_s);
        now->acked = known(m->acked_per_s);
        bool moves = now->published + now->delivered + now->acked > 0;
        now->idle_since_us = moves ? (int64_t)time(NULL) * USEC_S : before.idle_since_us;
    }
    pthread_mutex_lock(&r->lock);
    free(r->items);
    r->items = items;
    r->count = count;
    r->set_at = at;
    pthread_mutex_unlock(&r->lock);
}
