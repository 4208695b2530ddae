// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/rates.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/hash.h"
#include "base/xalloc.h"
#include "model/status/growth.h"
#include "model/status/states.h"
#include "wire/loop.h"

enum {
    SAMPLES_MAX = 4,    /* older ones fade, */
    FADED_SAMPLES = 128 /* and have no weight after so many more */
};

struct mailbox_rate {
    struct rate rate;
    uint64_t collection;                /* the last one that listed the mailbox */
    struct mailbox_rate *subscriptions; /* of a stream, by name */
    UT_hash_handle hh;
    char name[];
};

static struct mailbox_rate *find(struct mailbox_rate *table, const char *name) {
    struct mailbox_rate *m;
    HASH_FIND_STR(table, name, m);
    return m;
}

static struct mailbox_rate *add(struct mailbox_rate **table, const char *name) {
    size_t size = strlen(name);
    struct mailbox_rate *m = xcalloc(1, sizeof *m + size + 1);
    memcpy(m->name, name, size + 1);
    HASH_ADD_KEYPTR(hh, *table, m->name, size, m);
    return m;
}

static void free_mailbox(struct mailbox_rate *m) {
    HASH_FREE_ALL(m->subscriptions, free);
    free(m);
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
    struct rate rate = current(r, find(r->items, mailbox));
    pthread_mutex_unlock(&r->lock);
    return rate;
}

struct rate rates_of_subscription(struct rates *r, const char *stream, const char *subscription) {
    pthread_mutex_lock(&r->lock);
    const struct mailbox_rate *m = find(r->items, stream);
    struct rate rate = current(r, m ? find(m->subscriptions, subscription) : NULL);
    pthread_mutex_unlock(&r->lock);
    return rate;
}

const struct subscription_status *queue_stats_of(const struct mailbox_status *stats) {
    for (size_t i = 0; i < stats->subscriptions_count; i++)
        if (strcmp(stats->subscriptions[i]->name, "default") == 0)
            return stats->subscriptions[i];
    return NULL;
}

bool waits_for_credit(const char *reason) {
    return state_is(reason, STATE_NO_CREDIT);
}

static struct queue_sample sample_of(const struct subscription_status *s) {
    return (struct queue_sample){.known = true,
                                 .starved = waits_for_credit(s->reason),
                                 .redelivered = s->redelivered,
                                 .ready = s->ready + s->delayed,
                                 .unacked = s->leased,
                                 .dying = s->dying,
                                 .published = s->published,
                                 .delivered = s->delivered,
                                 .acked = s->acked};
}

static struct rate rate_since(const struct rate *before, struct queue_sample sample, bool has_consumers,
                              double seconds) {
    const struct queue_sample *then = &before->last;
    struct rate now = {.last = sample};
    if (has_consumers)
        sample_credit(&now, before);
    if (!then->known || seconds <= 0)
        return now;
    now.ready = ((double)sample.ready - (double)then->ready) / seconds;
    now.unacked = ((double)sample.unacked - (double)then->unacked) / seconds;
    now.dying = ((double)sample.dying - (double)then->dying) / seconds;
    now.redelivered = growth_or_zero(growth_of(sample.redelivered, then->redelivered)) / seconds;
    now.published = growth_or_zero(growth_of(sample.published, then->published)) / seconds;
    now.delivered = growth_or_zero(growth_of(sample.delivered, then->delivered)) / seconds;
    now.acked = growth_or_zero(growth_of(sample.acked, then->acked)) / seconds;
    return now;
}

static struct rate rate_of_mailbox(const struct rate *before, const struct tally_mailbox *m, double seconds) {
    const struct mailbox_status *stats = m->stats;
    const struct subscription_status *s = queue_stats_of(stats);
    struct queue_sample history = {.known = true, .ready = stats->messages + stats->retained};
    struct rate now = {0};
    if (stats->stream && !stats->without_leader)
        now = rate_since(before, history, false, seconds);
    else if (s && !stats->without_leader)
        now = rate_since(before, sample_of(s), s->consumer_count > 0, seconds);
    now.published = growth_or_zero(m->published_per_s);
    now.delivered = stats->stream ? m->read_per_s : growth_or_zero(m->delivered_per_s - m->read_per_s);
    now.acked = stats->stream ? m->read_per_s : growth_or_zero(m->acked_per_s - m->read_per_s);
    return now;
}

static void store(const struct rates *r, struct mailbox_rate *item, const struct rate *before,
                  struct rate now) {
    bool moves = now.published + now.delivered + now.acked > 0;
    now.idle_since_us = moves ? (int64_t)time(NULL) * USEC_S : before->idle_since_us;
    item->rate = now;
    item->collection = r->collections + 1;
}

static void put_subscriptions(const struct rates *r, struct mailbox_rate *stream,
                              const struct mailbox_status *stats, double seconds) {
    struct mailbox_rate *earlier = stream->subscriptions;
    stream->subscriptions = NULL;
    for (size_t i = 0; i < stats->subscriptions_count; i++) {
        const struct subscription_status *s = stats->subscriptions[i];
        struct rate before = current(r, find(earlier, s->name));
        struct rate now = rate_since(&before, sample_of(s), s->consumer_count > 0, seconds);
        store(r, add(&stream->subscriptions, s->name), &before, now);
    }
    HASH_FREE_ALL(earlier, free);
}

static void put(struct rates *r, const struct tally_mailbox *m, double seconds) {
    struct mailbox_rate *item = find(r->items, m->stats->name);
    struct rate before = current(r, item);
    if (!item)
        item = add(&r->items, m->stats->name);
    store(r, item, &before, rate_of_mailbox(&before, m, seconds));
    if (m->stats->stream)
        put_subscriptions(r, item, m->stats, seconds);
}

void rates_set(struct rates *r, const struct tally *t) {
    usec_t at = clock_now();
    pthread_mutex_lock(&r->lock);
    if (!t)
        HASH_FREE_ALL(r->items, free_mailbox);
    for (size_t i = 0; t && i < t->count; i++)
        put(r, &t->mailboxes[i], (double)(at - r->set_at) / USEC_S);
    r->collections++;
    r->set_at = at;
    pthread_mutex_unlock(&r->lock);
}

void rates_forget(struct rates *r, const char *mailbox) {
    pthread_mutex_lock(&r->lock);
    struct mailbox_rate *m = find(r->items, mailbox);
    if (m) {
        HASH_DEL(r->items, m);
        free_mailbox(m);
    }
    pthread_mutex_unlock(&r->lock);
}
