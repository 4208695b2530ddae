// SPDX-License-Identifier: Apache-2.0
#include "admin/rates.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uthash.h>

#include "base/xalloc.h"
#include "model/settings.h"
#include "wire/loop.h"

enum {
    SAMPLES_MAX = 4,    /* older ones fade, */
    FADED_SAMPLES = 128 /* and have no weight after so many more */
};

struct mailbox_rate {
    struct rate rate;
    uint64_t collection; /* the last one that listed the mailbox */
    UT_hash_handle hh;
    char name[];
};

static struct mailbox_rate *find(const struct rates *r, const char *mailbox) {
    struct mailbox_rate *m;
    HASH_FIND_STR(r->items, mailbox, m);
    return m;
}

static void sample_credit(struct rate *now, const struct rate *before) {
    now->samples = before->samples + (before->samples < SAMPLES_MAX);
    now->starved = before->starved + (now->last.starved - before->starved) / now->samples;
}

/* Each collection that has not listed the mailbox counts as another sample of the same values. */
static struct rate current(const struct rates *r, const struct mailbox_rate *m) {
    if (!m)
        return (struct rate){.idle_since_us = (int64_t)time(NULL) * USEC_S};
    if (m->collection >= r->collections)
        return m->rate;
    struct rate rate = {.last = m->rate.last,
                        .samples = m->rate.samples,
                        .starved = m->rate.starved,
                        .idle_since_us = m->rate.idle_since_us};
    for (uint64_t i = 0; rate.samples && i < r->collections - m->collection && i < FADED_SAMPLES; i++)
        sample_credit(&rate, &rate);
    return rate;
}

struct rate rates_get(struct rates *r, const char *mailbox) {
    pthread_mutex_lock(&r->lock);
    struct rate rate = current(r, find(r, mailbox));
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
    now->last = (struct queue_sample){true, waits_for_credit(s->reason), s->redelivered,
                                      s->ready + s->delayed, s->leased};
    if (s->consumers)
        sample_credit(now, before);
    if (!before->last.known || seconds <= 0)
        return;
    now->ready = ((double)now->last.ready - (double)before->last.ready) / seconds;
    now->unacked = ((double)now->last.unacked - (double)before->last.unacked) / seconds;
    if (s->redelivered > before->last.redelivered) /* a new leader counts from 0 */
        now->redelivered = (double)(s->redelivered - before->last.redelivered) / seconds;
}

static void put(struct rates *r, const struct tally_mailbox *m, double seconds) {
    struct mailbox_rate *item = find(r, m->stats->name);
    struct rate before = current(r, item);
    struct rate now = {.published = known(m->published_per_s),
                       .delivered = known(m->delivered_per_s),
                       .acked = known(m->acked_per_s)};
    sample_queue(&now, &before, m->stats, seconds);
    bool moves = now.published + now.delivered + now.acked > 0;
    now.idle_since_us = moves ? (int64_t)time(NULL) * USEC_S : before.idle_since_us;
    if (!item) {
        size_t size = strlen(m->stats->name);
        item = xcalloc(1, sizeof *item + size + 1);
        memcpy(item->name, m->stats->name, size + 1);
        HASH_ADD_KEYPTR(hh, r->items, item->name, size, item);
    }
    item->rate = now;
    item->collection = r->collections + 1;
}

static void clear(struct rates *r) {
    struct mailbox_rate *m = r->items;
    HASH_CLEAR(hh, r->items);
    for (struct mailbox_rate *next; m; m = next) {
        next = m->hh.next;
        free(m);
    }
}

void rates_set(struct rates *r, const struct tally *t) {
    usec_t at = clock_now();
    pthread_mutex_lock(&r->lock);
    if (!t)
        clear(r);
    for (size_t i = 0; t && i < t->count; i++)
        put(r, &t->mailboxes[i], (double)(at - r->set_at) / USEC_S);
    r->collections++;
    r->set_at = at;
    pthread_mutex_unlock(&r->lock);
}

void rates_forget(struct rates *r, const char *mailbox) {
    pthread_mutex_lock(&r->lock);
    struct mailbox_rate *m = find(r, mailbox);
    if (m)
        HASH_DEL(r->items, m);
    pthread_mutex_unlock(&r->lock);
    free(m);
}
