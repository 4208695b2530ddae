// SPDX-License-Identifier: Apache-2.0
/*
 * Sends runs of messages to consumers. The bytes come from the replica's cache, from the cache for reads
 * (read_cache.h), or from disk. During a read, later runs of the partition wait, so that the order is preserved.
 * So does the end of a drain. The runs of readers come with their bytes (replay.h), and never wait here.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/body.h"
#include "base/check.h"
#include "base/counters.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/dispatch/withheld.h"
#include "proto/batch_body.h"
#include "shard/core/reads/layer.h"
#include "testing/mutation.h"
#include <inttypes.h>
#include "mailbox/consumers/lifetime.h"
#include "shard/core/limits/unbound.h"
#include "testing/fault.h"
#include "mailbox/queue/drops.h"
#include "shard/core/limits/limit_events.h"

enum { READ_AHEAD_RUNS = 128, READ_AHEAD_BYTES = 2 << 20 };

static void on_last_read(struct rlog_read *job, usec_t now);

struct body *deliver_body(struct hosted_partition *h, uint64_t index) {
    struct body *body = replica_cached(h->partition->replica, index);
    return body ? body : read_cache_batch(h, index);
}

/* Takes the run, and returns a shared body if the same bytes seem to have been delivered recently. So links also share
 * the runs of several subscriptions, and of copies that were published or read one by one. */
static struct body *share_if_repeated(struct shard *s, struct body *run, uint32_t crc) {
    if (run->size < REPEATED_BYTES_MIN)
        return run;
    bool is_repeated = run->form == BODY_SHARED || checksum_repeats(&s->recent_runs, crc);
    return is_repeated ? body_unite(run, crc) : run;
}

/* Takes the run. */
static void send_frame(struct hosted_partition *h, struct shard_link *l, const struct mailbox_effect *e,
                       const struct batch_part *part, struct body *run, const struct encoder *parts) {
    Mr__Delivery d = MR__DELIVERY__INIT;
    Mr__ShardDelivery m = MR__SHARD_DELIVERY__INIT;
    if (!e->deliver.to_reader)
        run = mailbox_annotated(h->partition->mailbox, e, run);
    m.partition = h->id;
    m.consumer_id = CONSUMER_BYTES(&e->deliver.consumer);
    m.subscription = (char *)(uintptr_t)e->deliver.subscription;
    m.delivery = &d;
    d.partition = h->number;
    d.first_offset = e->deliver.base_offset + part->first;
    d.count = part->count;
    d.epoch = e->deliver.epoch;
    d.delivery_number = e->deliver.delivery_number;
    d.numbers_skipped = e->deliver.numbers_skipped;
    d.attempt = e->deliver.attempt;
    d.unseen = d.delivery_number && !e->deliver.redelivered;
    d.stamp = mailbox_wall_time(h->partition->mailbox, part->stamp);
    d.unverified = part->unverified;
    d.parts = (ProtobufCBinaryData){parts->size, parts->data};
    d.skipped = e->deliver.skipped;
    d.ack_may_wait = e->deliver.ack_may_wait;
    d.overtaken = e->deliver.overtaken;
    d.log_time = e->deliver.to_reader ? e->deliver.stamp : 0;
    if (mailbox_catches_retries(h->partition->mailbox)) /* a reader's frame may have later parts */
        d.copy_stamp = (uint64_t)MAX(part->stamp, d.log_time);
    d.crc = body_crc(0, run, 0);
    run = share_if_repeated(h->shard, run, d.crc);
    frame_send_shard_delivery(shard_out(l), &m, &run, 1);
    body_drop(run);
    if (e->deliver.attempt > 1)
        counters_add(COUNTER_redelivered_messages, d.count);
    else if (!e->deliver.to_reader) /* the age of a history is no delay */
        counters_time(HISTOGRAM_delivery_seconds, h->shard->calls->wall(h->shard->host) - d.stamp, d.count);
}

/* Passes the messages of one part, but none from position `end` on. */
static struct batch_part pass_part(struct batch_place *place, uint32_t end) {
    struct batch_part part = place->parts.part;
    part.count = MIN(part.first + part.count, end) - place->position;
    part.first = place->position;
    CHECK(part.count > 0);
    batch_place_skip(place, part.count);
    return part;
}

/* A frame has one time for all its messages, unless it is for a reader. batch NULL: a page has the run. */
static void send_run(struct hosted_partition *h, const struct mailbox_effect *e, struct body *batch) {
    struct shard_link *l = gateways_find(h->shard, e->deliver.gateway);
    if (!l) {
        struct partition *p = h->partition;
        if (!e->deliver.to_reader)
            mailbox_take_back(p->mailbox, e, shard_now(h->shard), &p->mailbox_effects);
        return;
    }
    struct batch_place place = read_cache_seek(h, e, batch);
    for (uint32_t end = place.position + e->deliver.count; place.position < end;) {
        const uint8_t *start = place.messages.at;
        struct batch_part part = pass_part(&place, end);
        struct encoder list = {0};
        if (e->deliver.to_reader && place.position < end) {
            batch_part_encode(&list, &part, part.stamp);
            for (int64_t stamp = part.stamp; place.position < end;) {
                struct batch_part later = pass_part(&place, end);
                batch_part_encode(&list, &later, stamp);
                stamp = later.stamp;
            }
            part.count = e->deliver.count;
        }
        send_frame(h, l, e, &part, batch_body_run(place.holder, start, place.messages.at), &list);
        encoder_free(&list);
    }
    read_cache_sent(h, e, place);
}

static struct body *body_of(struct hosted_partition *h, const struct mailbox_effect *e) {
    return e->deliver.body ? e->deliver.body : deliver_body(h, e->deliver.batch_index);
}

/* Returns the credit of a run that is not sent. If the consumer has reconnected, its gateway has already
 * reclaimed this credit. */
static void return_credit(struct hosted_partition *h, const struct waiting_run *w) {
    const struct mailbox_effect *e = &w->effect;
    struct mailbox_place place = {e->deliver.gateway, e->deliver.connection};
    if (mailbox_consumer_at(h->partition->mailbox, &e->deliver.consumer, w->subscription, place))
        gateways_return_credit(h, e->deliver.gateway, &e->deliver.consumer, w->subscription,
                               e->deliver.count);
}

static void send_drained(struct hosted_partition *h, const struct mailbox_effect *e,
                         const char *subscription) {
    struct shard_link *l = gateways_find(h->shard, e->credit_back.gateway);
    struct mailbox_place place = {e->credit_back.gateway, e->credit_back.connection};
    Mr__CreditBack m = MR__CREDIT_BACK__INIT;
    m.partition = h->id;
    m.consumer_id = CONSUMER_BYTES(&e->credit_back.consumer);
    m.subscription = (char *)(uintptr_t)subscription;
    m.credit = e->credit_back.credit;
    m.drained = true;
    m.ready = e->credit_back.ready;
    if (l && (is_readers_group(subscription) ||
              mailbox_consumer_at(h->partition->mailbox, &e->credit_back.consumer, subscription, place)))
        frame_send_credit_back(shard_out(l), &m, NULL, 0);
}

/* Run i, if it waits for the bytes of its batch. */
static struct mailbox_effect *unread_run(struct hosted_partition *h, size_t i) {
    struct mailbox_effect *e = &h->runs[(h->runs_head + i) % h->runs_capacity].effect;
    return e->type == MAILBOX_DELIVER && !e->deliver.body ? e : NULL;
}

/* Reads the batches of the first runs together: a backlog of single messages has one batch for each. */
static void read_runs(struct hosted_partition *h) {
    uint64_t indexes[READ_AHEAD_RUNS];
    size_t count = 0, bytes = 0;
    for (size_t i = 0; i < h->runs_count && i < READ_AHEAD_RUNS && bytes < READ_AHEAD_BYTES; i++) {
        struct mailbox_effect *e = unread_run(h, i);
        size_t k = 0;
        if (e)
            mailbox_follow_merge(h->partition->mailbox, e);
        while (e && k < count && indexes[k] != e->deliver.batch_index)
            k++;
        if (!e || k < count || body_of(h, e) || read_cache_has_page(h, e))
            continue;
        indexes[count++] = e->deliver.batch_index;
        bytes += e->deliver.batch_bytes;
    }
    h->reading = count > 0;
    for (size_t i = 0; i < count; i++) {
        if (i + 1 < count)
            read_batch(h, indexes[i]);
        else
            rlog_read(h->partition->log, indexes[i], indexes[i], 0, on_last_read, shard_now(h->shard));
    }
}

static void pop_run(struct hosted_partition *h) {
    if (h->runs[h->runs_head].effect.type == MAILBOX_DELIVER)
        body_drop(h->runs[h->runs_head].effect.deliver.body);
    h->runs_head = (h->runs_head + 1) % h->runs_capacity;
    h->runs_count--;
}

/* The leader lease may have ended since the run was decided. When it is renewed, the partition is pumped. */
static bool may_send(const struct hosted_partition *h) {
    usec_t now = shard_now(h->shard);
    return now < replica_lease_until(h->partition->replica, now) || MUTATED(read_outlasts_lease);
}

/* The lease of a waiting run starts when the run is sent. If its consumer has left meanwhile, the run is neither
 * read nor sent. */
void deliver_waiting(struct hosted_partition *h) {
    while (h->runs_count > 0) {
        struct waiting_run *w = &h->runs[h->runs_head];
        if (w->effect.type == MAILBOX_CREDIT_BACK) {
            send_drained(h, &w->effect, w->subscription);
            pop_run(h);
            continue;
        }
        w->effect.deliver.subscription = w->subscription;
        if (!mailbox_delivery_stands(h->partition->mailbox, &w->effect)) {
            return_credit(h, w);
            pop_run(h);
            continue;
        }
        if (mailbox_delivery_waits(h->partition->mailbox, &w->effect))
            return;
        mailbox_follow_merge(h->partition->mailbox, &w->effect);
        struct body *batch = body_of(h, &w->effect);
        if (!batch && !read_cache_has_page(h, &w->effect)) {
            if (!h->reading)
                read_runs(h);
            return;
        }
        if (!may_send(h))
            return;
        mailbox_delivery_sent(h->partition->mailbox, &w->effect, shard_now(h->shard));
        send_run(h, &w->effect, batch);
        pop_run(h);
    }
}

void deliver_run(struct hosted_partition *h, const struct mailbox_effect *e) {
    bool drained = e->type == MAILBOX_CREDIT_BACK;
    if (drained && is_readers_group(e->credit_back.subscription)) {
        send_drained(h, e, READERS_GROUP);
        return;
    }
    bool is_next = !drained && (e->deliver.to_reader || (h->runs_count == 0 && !e->deliver.after));
    struct body *batch = is_next ? body_of(h, e) : NULL;
    if (batch || (is_next && read_cache_has_page(h, e))) {
        send_run(h, e, batch);
        return;
    }
    /* Add it to the ring of waiting runs. Credit limits its length. */
    if (h->runs_count == h->runs_capacity) {
        size_t capacity = h->runs_capacity ? h->runs_capacity * 2 : 16;
        struct waiting_run *runs = xcalloc(capacity, sizeof *runs);
        for (size_t i = 0; i < h->runs_count; i++)
            runs[i] = h->runs[(h->runs_head + i) % h->runs_capacity];
        free(h->runs);
        h->runs = runs;
        h->runs_head = 0;
        h->runs_capacity = capacity;
    }
    struct waiting_run *w = &h->runs[(h->runs_head + h->runs_count++) % h->runs_capacity];
    w->effect = *e;
    name_copy(w->subscription, drained ? e->credit_back.subscription : e->deliver.subscription);
    if (!drained) {
        body_keep(e->deliver.body);
        mailbox_delivery_held(h->partition->mailbox, e, shard_now(h->shard));
    }
    deliver_waiting(h);
}

void deliver_want(struct hosted_partition *h, struct wanted_batch *wanted) {
    struct body *body = body_keep(deliver_body(h, wanted->index));
    if (body) {
        wanted->on_batch(wanted, h->shard, body);
        body_drop(body);
        return;
    }
    wanted->partition = h->id;
    DL_APPEND(h->shard->wanted, wanted);
    read_batch(h, wanted->index);
}

/* index 0: all batches; nothing more is read for this partition. */
static void finish_wanted(struct hosted_partition *h, uint64_t index, struct body *body) {
    struct wanted_batch *w, *next, *finished = NULL;
    DL_FOREACH_SAFE(h->shard->wanted, w, next) {
        if (w->partition != h->id || (index && w->index != index))
            continue;
        DL_DELETE(h->shard->wanted, w);
        DL_APPEND(finished, w);
    }
    DL_FOREACH_SAFE(finished, w, next) { /* they may want further batches */
        w->index = index;
        w->on_batch(w, h->shard, body);
    }
}

/* The checkpoint is without the lost entries, so that the next start does not look for them. */
static void end_check(struct partition *p) {
    p->log->checkpoint_due = replica_last_index(p->replica);
    replica_limit_loss(p->replica, 1);
}

/* After `mailbox recover`: read all stored batches from this index on, one at a time, and drop those that
 * cannot be read. Otherwise each of them would stop the partition again. */
void deliver_check(struct hosted_partition *h, uint64_t from) {
    struct partition *p = h->partition;
    if (!replica_accepts_loss(p->replica, 1))
        return;
    uint64_t next = mailbox_live_from(p->mailbox, from);
    h->checking = replica_accepts_loss(p->replica, next) ? next : 0;
    if (h->checking)
        read_batch(h, next);
    else
        end_check(p);
}

static bool is_given_up(const struct hosted_partition *h, uint64_t index) {
    return index == h->checking && replica_accepts_loss(h->partition->replica, index);
}

static void read_failed(struct hosted_partition *h, uint64_t index, enum err err, usec_t now) {
    struct partition *p = h->partition;
    if (!mailbox_batch_live(p->mailbox, index)) /* settled, released or merged since the read was decided */
        return;
    if (is_given_up(h, index))
        mailbox_lose(p->mailbox, index, &p->mailbox_effects);
    else if (err == ERR_NOT_FOUND)
        replica_unreadable(p->replica, index, now, &p->replica_effects);
    partition_run(p, now);
}

/* If the first run needs this batch, takes back all runs of its subscription. */
static void withhold_runs(struct hosted_partition *h, uint64_t index, usec_t now) {
    struct partition *p = h->partition;
    struct mailbox_effect *first = h->runs_count ? unread_run(h, 0) : NULL;
    if (first)
        mailbox_follow_merge(p->mailbox, first);
    if (!first || first->deliver.batch_index != index)
        return;
    for (size_t i = 0; i < h->runs_count; i++) {
        struct waiting_run *w = &h->runs[(h->runs_head + i) % h->runs_capacity];
        if (w->effect.type != MAILBOX_DELIVER || strcmp(w->subscription, h->runs[h->runs_head].subscription) != 0)
            continue;
        w->effect.deliver.subscription = w->subscription;
        if (i == 0 && !mailbox_delivery_stands(p->mailbox, &w->effect))
            return;
        mailbox_withhold(p->mailbox, &w->effect, now, &p->mailbox_effects);
    }
}

static void on_read(struct rlog_read *job, usec_t now) {
    struct partition *p = job->log->owner;
    struct hosted_partition *h = p->user;
    uint64_t index = job->from;
    enum err err = rlog_read_error(job);
    if (err == ERR_STALE) {
        read_batch(h, index);
        return;
    }
    if (!is_given_up(h, index) && rlog_await_repair(job))
        return;
    if (err != ERR_OK)
        read_failed(h, index, err, now);
    struct body *body = err == ERR_OK ? job->bodies[0] : NULL;
    if (body) {
        read_cache_add(h, index, body);
        for (size_t i = 0; i < h->runs_count && i < READ_AHEAD_RUNS; i++) {
            struct mailbox_effect *e = unread_run(h, i);
            if (e && e->deliver.batch_index == index)
                e->deliver.body = body_keep(body);
        }
    } else {
        withhold_runs(h, index, now);
    }
    mailbox_read(p->mailbox, index, body, now, &p->mailbox_effects);
    finish_wanted(h, index, body);
    deliver_waiting(h);
    if (h->checking == index)
        deliver_check(h, index + 1);
}

static void on_last_read(struct rlog_read *job, usec_t now) {
    const struct partition *p = job->log->owner;
    struct hosted_partition *h = p->user;
    h->reading = false;
    job->done = on_read; /* if the job waits for a repair */
    on_read(job, now);
}

void read_batch(struct hosted_partition *h, uint64_t index) {
    rlog_read(h->partition->log, index, index, 0, on_read, shard_now(h->shard));
}

void deliver_forget(struct hosted_partition *h) {
    finish_wanted(h, 0, NULL);
    own_reads_forget(h);
    replay_forget(h);
    while (h->runs_count > 0)
        pop_run(h);
    free(h->runs);
    h->runs = NULL;
    h->runs_head = h->runs_capacity = 0;
    h->checking = 0;
    read_cache_forget(h);
}

void gateways_return_credit(struct hosted_partition *h, uint64_t gateway, const struct consumer_id *consumer,
                            const char *subscription, uint32_t credit) {
    struct shard_link *l = gateways_find(h->shard, gateway);
    Mr__CreditBack m = MR__CREDIT_BACK__INIT;
    m.partition = h->id;
    m.consumer_id = CONSUMER_BYTES(consumer);
    m.subscription = (char *)(uintptr_t)subscription;
    m.credit = credit;
    if (l)
        frame_send_credit_back(shard_out(l), &m, NULL, 0);
}
