// SPDX-License-Identifier: Apache-2.0
#include "shard/core/events/drop_events.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "shard/core/events/drop_sample.h"
#include "shard/core/events/layer.h"
#include "shard/core/events/losses.h"

enum {
    NODE_TALLIES = 32, /* for one cause; the shards of a node divide them */
    SHARD_TALLIES_MIN = 8,
    PASSING_PART = 4, /* of the tallies: temporary mailboxes get one only while fewer are in use */
    UNNAMED_EVENTS =
        12, /* in a period, before the pause lasts all of it; enough for the pause to double up to that */
    FIRST_PAUSE_S = 1,
    FAULT_PERIOD_S = 600,
    ROUTINE_PERIOD_S = 3600
};

static const struct cause {
    const char *word, *why;
    bool is_routine; /* a program or a limit has asked for it */
} causes[DROP_CAUSES] = {
    [DROPPED_EXHAUSTED] = {"max-deliveries", "no attempt is left, and no dead-letter target is set"},
    [DROPPED_UNROUTABLE] = {"no-route", "they match no binding, or would circle without a consumer"},
    [DROPPED_EMPTIED] = {"failover", "with durability none, they were lost with their leader"},
    [DROPPED_SHED] = {"shortage", "asides have outgrown their room"},
    [DROPPED_REJECTED] = {"rejected", "no dead-letter target is set", true},
    [DROPPED_EXPIRED] = {"expired", "the time to live is over", true},
    [DROPPED_OVERFLOW] = {"overflow", "the oldest make room for new ones", true},
    [DROPPED_PURGED] = {"purged",
                        "a user has asked for that, or the mailbox stays only for scheduled messages", true},
    [DROPPED_DELETED] = {"deleted", "the mailbox or a subscription is gone, or there was none", true},
};

struct tally {
    struct tally *prev, *next;
    char mailbox[NAME_BYTES_MAX + 1]; /* "": all that have no tally of their own */
    usec_t due, pause;
    /* since its last event */
    uint64_t messages;
    const char *why;        /* in place of that of the cause; may be NULL */
    uint64_t sample_number; /* unique in the shard; 0: there is no sample */
    char sample[DROP_SAMPLE_BYTES];
    bool names_consumer; /* the sample does */
};

struct tallies { /* of one cause */
    struct tally *list;
    size_t named;
    usec_t period_end;
    unsigned named_events, unnamed_events; /* in this period */
};

struct drop_events {
    struct tallies causes[DROP_CAUSES];
    uint64_t samples;
};

struct sample_read {
    struct wanted_batch wanted; /* first */
    enum drop_cause cause;
    bool is_exhausted;
    uint64_t number;
    struct drop_sample sample;
};

static size_t tallies_max(const struct shard *s) {
    return MAX(NODE_TALLIES / MAX(s->budget.shards, 1), SHARD_TALLIES_MIN);
}

/* ---- summing ---- */

static struct tally *tally_find(const struct tallies *all, const char *mailbox) {
    struct tally *t = all->list;
    while (t && strcmp(t->mailbox, mailbox) != 0)
        t = t->next;
    return t;
}

/* Reply queues come and go all the time, and often with a late reply in them. */
static bool is_passing(const struct hosted_partition *h, enum drop_cause cause) {
    return h->settings.owner[0] && causes[cause].is_routine;
}

static struct tally *tally_of(const struct hosted_partition *h, enum drop_cause cause) {
    struct shard *s = h->shard;
    if (!s->drop_events)
        s->drop_events = xcalloc(1, sizeof *s->drop_events);
    struct tallies *all = &s->drop_events->causes[cause];
    struct tally *t = tally_find(all, h->name);
    size_t most = is_passing(h, cause) ? tallies_max(s) / PASSING_PART : tallies_max(s);
    bool has_room = all->named < most;
    if (!t && !has_room)
        t = tally_find(all, "");
    if (t)
        return t;
    t = xcalloc(1, sizeof *t);
    t->pause = FIRST_PAUSE_S * USEC_S;
    t->due = shard_now(s) + t->pause;
    if (has_room)
        name_copy(t->mailbox, h->name);
    all->named += has_room;
    DL_APPEND(all->list, t);
    return t;
}

/* The event may have been written meanwhile, without the id. */
static void on_sample_read(struct wanted_batch *wanted, struct shard *s, struct body *batch) {
    struct sample_read *r = (struct sample_read *)wanted;
    struct hosted_partition *h = batch ? shard_find(s, wanted->partition) : NULL;
    struct tally *t = h && s->drop_events ? tally_find(&s->drop_events->causes[r->cause], h->name) : NULL;
    if (t && t->sample_number == r->number) {
        drop_sample_text(h->name, h->number, &r->sample, batch, t->sample);
        if (r->is_exhausted)
            losses_describe(h, LOSS_EXHAUSTED, t->sample);
    }
    free(r);
}

const struct body *drop_events_batch(struct hosted_partition *h, const struct drop_sample *sample) {
    if (sample->body || !sample->index)
        return sample->body;
    return deliver_body(h, sample->index);
}

/* The first drop gives the sample. A later one replaces it only to add a consumer, without a further read. */
static void take_sample(struct hosted_partition *h, struct tally *t, const struct mailbox_drop *drop) {
    const struct drop_sample *sample = &drop->sample;
    bool adds_consumer = sample->consumer.known && !t->names_consumer;
    if (!sample->known || (t->sample_number && !adds_consumer))
        return;
    const struct body *batch = drop_events_batch(h, sample);
    if (t->sample_number && !batch)
        return;
    t->sample_number = ++h->shard->drop_events->samples;
    t->names_consumer = sample->consumer.known;
    drop_sample_text(h->name, h->number, sample, batch, t->sample);
    bool is_exhausted = drop->exhausted == drop->messages;
    if (is_exhausted)
        losses_describe(h, LOSS_EXHAUSTED, t->sample);
    if (batch || !sample->index)
        return;
    struct sample_read *r = xmalloc(sizeof *r);
    *r = (struct sample_read){
        .wanted = {.partition = h->id, .index = sample->index, .on_batch = on_sample_read},
        .cause = drop->cause,
        .is_exhausted = is_exhausted,
        .number = t->sample_number,
        .sample = *sample};
    deliver_want(h, &r->wanted);
}

static void add_exhausted(struct hosted_partition *h, const struct mailbox_drop *drop) {
    char text[DROP_SAMPLE_BYTES];
    bool has_sample = losses_add(h, LOSS_EXHAUSTED, drop->exhausted);
    if (has_sample || drop->exhausted < drop->messages)
        return;
    drop_sample_text(h->name, h->number, &drop->sample, drop_events_batch(h, &drop->sample), text);
    losses_describe(h, LOSS_EXHAUSTED, text);
}

void drop_events_add(struct hosted_partition *h, const struct mailbox_drop *reported) {
    struct mailbox_drop named = *reported, *drop = &named;
    if (drop->cause == DROPPED_OVERFLOW && h->shedding.unreported) {
        drop->cause = DROPPED_SHED;
        h->shedding.unreported = saturating_sub(h->shedding.unreported, drop->messages);
    }
    struct tally *t = tally_of(h, drop->cause);
    if (drop->cause == DROPPED_SHED)
        t->why = h->shedding.why;
    t->messages += drop->messages;
    if (drop->exhausted)
        add_exhausted(h, drop);
    if (t->mailbox[0])
        take_sample(h, t, drop);
}

void drop_events_add_gone(struct hosted_partition *h, enum drop_cause cause, uint64_t messages,
                          const char *sample) {
    struct tally *t = tally_of(h, cause);
    t->messages += messages;
    if (!t->mailbox[0] || t->sample_number || !sample[0])
        return;
    t->sample_number = ++h->shard->drop_events->samples;
    snprintf(t->sample, sizeof t->sample, "%s", sample);
}

/* ---- events ---- */

static void write_event(struct shard *s, enum drop_cause cause, struct tally *t) {
    const struct cause *c = &causes[cause];
    enum log_level level = c->is_routine ? LOG_INFO : LOG_WARN;
    enum event_kind kind = cause == DROPPED_UNROUTABLE ? EVENT_DEAD_LETTER_DROPPED : EVENT_MESSAGES_DROPPED;
    char what[64];
    snprintf(what, sizeof what, "%s%" PRIu64 " %s%s", cause == DROPPED_EMPTIED ? "about " : "", t->messages,
             cause == DROPPED_UNROUTABLE ? "dead letter" : "message", t->messages == 1 ? "" : "s");
    if (t->mailbox[0])
        shard_event(s, level, kind, t->mailbox, "mailbox %.*s%s dropped %s (%s): %s%s%s", DROP_MAILBOX_SHOWN,
                    t->mailbox, strlen(t->mailbox) > DROP_MAILBOX_SHOWN ? "..." : "", what, c->word,
                    t->why ? t->why : c->why, t->sample[0] ? "; sample: " : "", t->sample);
    else
        shard_event(s, level, kind, "", "further mailboxes, too many to name, dropped %s (%s)", what,
                    c->word);
    t->messages = t->sample_number = 0;
    t->sample[0] = 0;
    t->names_consumer = false;
}

static void begin_pause(const struct shard *s, enum drop_cause cause, struct tally *t) {
    struct tallies *all = &s->drop_events->causes[cause];
    usec_t now = shard_now(s),
           period = (causes[cause].is_routine ? ROUTINE_PERIOD_S : FAULT_PERIOD_S) * USEC_S;
    if (now >= all->period_end) {
        all->period_end = now + period;
        all->named_events = all->unnamed_events = 0;
    }
    bool is_flood =
        t->mailbox[0] ? ++all->named_events > tallies_max(s) : ++all->unnamed_events > UNNAMED_EVENTS;
    t->pause = is_flood ? period : MIN(2 * t->pause, period);
    t->due = now + t->pause;
}

static void tally_end(struct tallies *all, struct tally *t) {
    all->named -= t->mailbox[0] != 0;
    DL_DELETE(all->list, t);
    free(t);
}

void drop_events_tick(struct shard *s) {
    usec_t now = shard_now(s);
    for (enum drop_cause cause = 0; s->drop_events && cause < DROP_CAUSES; cause++) {
        struct tallies *all = &s->drop_events->causes[cause];
        for (struct tally *t = all->list, *next; t; t = next) {
            next = t->next;
            if (now < t->due)
                continue;
            if (!t->messages) {
                tally_end(all, t);
                continue;
            }
            write_event(s, cause, t);
            begin_pause(s, cause, t);
        }
    }
}

void drop_events_close(struct shard *s) {
    for (enum drop_cause cause = 0; s->drop_events && cause < DROP_CAUSES; cause++) {
        struct tallies *all = &s->drop_events->causes[cause];
        while (all->list) {
            if (all->list->messages)
                write_event(s, cause, all->list);
            tally_end(all, all->list);
        }
    }
    free(s->drop_events);
    s->drop_events = NULL;
}
