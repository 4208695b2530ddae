// SPDX-License-Identifier: Apache-2.0
/*
 * Moves dead letters back: fetch some, publish them, and ack each after its receipt. Messages to one target
 * are in flight together; a new target gets a single one first, so that little passes a message that cannot
 * move.
 *
 * Any publisher can set the header that names the target. So it counts only if the delivery says that a
 * broker has written it, or if the caller trusts that target. Other messages are held until the end, so that
 * those behind them can pass. RabbitMQ's header x-death is never written by a broker of this cluster.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "client/lib/consume/consume.h"
#include "client/lib/publish/publish.h"
#include "client/lib/tools/origins.h"
#include "client/lib/tools/redrive_guard.h"

enum { REDRIVE_STEP = 256, REDRIVE_STEP_BYTES = 8 << 20, PASSED_MAX = 1024, PASSED_BYTES_MAX = 32 << 20 };

struct redrive {
    mr_client *client;
    mr_consumer *consumer;
    mr_redrive_options options;
    int64_t timeout_ms;
    struct origin_finder finder;
    char target[NAME_BYTES_MAX + 1]; /* of the last message */
    struct redrive_guard guard;
    struct {
        mr_message *message;
        struct waiter *waiter;
        usec_t deadline;
    } flying[REDRIVE_STEP];
    size_t count;
    mr_message *passed[PASSED_MAX]; /* unverified */
    size_t passed_count, passed_bytes;
    size_t largest; /* message, in bytes */
    uint64_t moved;
    mr_error error; /* the first */
};

static void on_fetched_some(void *ctx, uint64_t ready, const mr_error *error) {
    publish_waited(ctx, error ? NULL : &(mr_receipt){.offset = ready}, error);
}

/* Returns how many are left. */
static uint64_t fetch(struct redrive *r, uint32_t most) {
    struct waiter *w = waiter_new();
    mr_receipt result = {0};
    usec_t deadline = 0;
    deadline_of(r->client, r->timeout_ms, &deadline, NULL);
    int code = mr_consumer_fetch_async(r->consumer, most, r->timeout_ms, on_fetched_some, w, &r->error);
    publish_wait(w, code, deadline, &result, &r->error);
    return result.offset;
}

/* An error like "the mailbox is full" does not tell which one. */
static void name_target(struct redrive *r, const mr_message *m) {
    mr_error cause = r->error;
    snprintf(r->error.text, sizeof r->error.text, "cannot move message %u/%llu to '%.60s': %.130s",
             mr_message_partition(m), (unsigned long long)mr_message_offset(m), r->target, cause.text);
}

/* A message without an ack stays where it is, and loses no attempt. */
static void let_go(mr_message *m) {
    mr_release(m);
    mr_message_free(m);
}

static void await_receipts(struct redrive *r) {
    for (size_t i = 0; i < r->count; i++) {
        mr_error *error = r->error.code ? NULL : &r->error;
        if (publish_wait(r->flying[i].waiter, MR_OK, r->flying[i].deadline, NULL, error) == MR_OK) {
            mr_ack(r->flying[i].message);
            r->moved++;
        } else if (error) {
            name_target(r, r->flying[i].message);
        }
        let_go(r->flying[i].message);
    }
    r->count = 0;
}

/* Before it asks the target again, the messages in flight must have arrived there. */
static int reserve_capacity(struct redrive *r, const mr_message *m, const struct outgoing *o) {
    mr_error why = {0};
    int code = redrive_guard_reserve(&r->guard, r->target, o, &why);
    if (code == MR_EFULL || code == MR_EUNSAFE) {
        await_receipts(r);
        if (r->error.code)
            return r->error.code;
        code = redrive_guard_look_and_reserve(&r->guard, r->target, o, &why);
    }
    if (code != MR_OK) {
        r->error = why;
        name_target(r, m);
    }
    return code;
}

static int publish(struct redrive *r, mr_message *m) {
    struct batch_field fields[BATCH_HEADERS_MAX];
    struct outgoing o;
    mr_publication p = {.struct_size = sizeof p, .priority = mr_message_priority(m)};
    p.payload = mr_message_payload(m, &p.payload_size);
    p.key = mr_message_key(m, &p.key_size);
    if (outgoing_read(r->client, &p, r->timeout_ms, 0, &o, &r->error) != MR_OK)
        return r->error.code;
    for (size_t i = 0, count = batch_fields(delivered_view(m), fields); i < count; i++)
        if (fields[i].name_size < strlen(DEAD_PREFIX) ||
            memcmp(fields[i].name, DEAD_PREFIX, strlen(DEAD_PREFIX)) != 0)
            o.headers[o.headers_count++] = fields[i];
    if (reserve_capacity(r, m, &o) != MR_OK)
        return r->error.code;
    struct waiter *w = waiter_new();
    o.entry.published = publish_waited;
    o.entry.ctx = w;
    o.entry.never_drops = !r->guard.may_drop;
    o.entry.is_moved = true;
    client_lock(r->client);
    int code = router_publish(r->client, NULL, r->target, &o, &r->error);
    client_unlock(r->client);
    if (code != MR_OK)
        return publish_wait(w, code, 0, NULL, NULL);
    r->flying[r->count].message = m;
    r->flying[r->count].waiter = w;
    r->flying[r->count++].deadline = o.entry.deadline;
    return MR_OK;
}

/* ---- messages that stay ---- */

static bool origin_of(const mr_message *m, struct origin *out) {
    struct batch_field fields[BATCH_HEADERS_MAX];
    return origin_read(fields, batch_fields(delivered_view(m), fields), out);
}

static bool is_trusted(struct redrive *r, const mr_message *m, struct origin *o) {
    if (!delivered_is_unverified(m) && !o->queue[0])
        return true;
    if (o->queue[0] && r->options.origins_count && origin_resolve(&r->finder, o, &r->error) != MR_OK)
        return false;
    for (size_t i = 0; o->mailbox[0] && i < r->options.origins_count; i++)
        if (r->options.origins[i] && strcmp(r->options.origins[i], o->mailbox) == 0)
            return true;
    return false;
}

static void report_passed(struct redrive *r, const char *more) {
    const mr_message *m = r->passed[0];
    struct origin origin;
    mr_error ignored;
    origin_of(m, &origin);
    bool nowhere =
        origin.queue[0] && origin_resolve(&r->finder, &origin, &ignored) == MR_OK && !origin.mailbox[0];
    error_set(&r->error, MR_EINVALID,
              "%zu%s with an unverified origin not moved, such as message %u/%llu from '%.60s': %s",
              r->passed_count, more, mr_message_partition(m), (unsigned long long)mr_message_offset(m),
              origin.queue[0] ? origin.queue : origin.mailbox,
              nowhere ? "found no such queue in this virtual host; create it, or name the target mailbox"
                      : "name the target mailbox, or allow unverified origins");
}

static void pass(struct redrive *r, mr_message *m) {
    r->passed[r->passed_count++] = m;
    r->passed_bytes += delivered_view(m)->bytes;
    if (r->passed_count == PASSED_MAX || r->passed_bytes > PASSED_BYTES_MAX)
        report_passed(r, " or more");
}

/* ---- moving ---- */

static void move(struct redrive *r, mr_message *m) {
    struct origin origin;
    const char *target = r->options.to ? r->options.to : origin.mailbox;
    if (delivered_view(m)->bytes > r->largest)
        r->largest = delivered_view(m)->bytes;
    if (!r->options.to && origin_of(m, &origin) && !is_trusted(r, m, &origin)) {
        pass(r, m);
        return;
    }
    bool other = strcmp(target, r->target) != 0;
    if (other)
        await_receipts(r);
    name_copy(r->target, target);
    if (!r->error.code && !target[0])
        error_set(&r->error, MR_EINVALID,
                  "the message at offset %llu has no valid header " ORIGIN_HEADER
                  " or x-death: name the target mailbox",
                  (unsigned long long)mr_message_offset(m));
    if (r->error.code || publish(r, m) != MR_OK)
        let_go(m);
    if (other)
        await_receipts(r);
}

static void move_all(struct redrive *r, uint64_t most) {
    uint64_t ready = fetch(r, 0), total = ready;
    while (!r->error.code && r->moved < most && r->moved + r->passed_count < total && ready) {
        uint64_t before = r->moved + r->passed_count;
        uint64_t step = MIN(r->largest ? REDRIVE_STEP_BYTES / r->largest + 1 : 1, REDRIVE_STEP);
        mr_message *m;
        step = MIN(step, MIN(total - before, most - r->moved));
        ready = fetch(r, (uint32_t)step);
        redrive_guard_outdate(&r->guard);
        while (step-- && !r->error.code && mr_consumer_next(r->consumer, 0, &m, NULL) == MR_OK)
            move(r, m);
        await_receipts(r);
        if (!r->error.code) /* with dispatch by key, the next messages wait for these acks */
            mr_consumer_flush(r->consumer, r->timeout_ms, &r->error);
        bool advanced = r->moved + r->passed_count > before;
        if (!r->error.code && advanced && !ready) /* messages return if their lease ends before their turn */
            ready = fetch(r, 0);
        if (r->error.code || advanced || !ready)
            continue;
        if (r->passed_count) /* the others wait behind their keys */
            report_passed(r, " or more");
        else
            error_set(
                &r->error, MR_EUNAVAILABLE,
                "%llu messages are not delivered: the subscription is paused, or they belong to another "
                "consumer",
                (unsigned long long)ready);
    }
    if (!r->error.code && r->passed_count)
        report_passed(r, "");
    while (r->passed_count)
        let_go(r->passed[--r->passed_count]);
}

static bool options_read(struct redrive *r, const mr_redrive_options *given) {
    mr_redrive_options *o = &r->options;
    return options_copy(o, sizeof *o, given, "options", &r->error) == MR_OK &&
           flags_check(o->flags, MR_REDRIVE_ALLOW_DROPS, "flags", &r->error) == MR_OK &&
           (!o->to || name_check("mailbox", o->to, &r->error) == MR_OK) &&
           (!o->origins_count || argument_check(o->origins, "origins", &r->error) == MR_OK);
}

int mr_mailbox_redrive_with(mr_client *client, const char *from, const mr_redrive_options *options,
                            int64_t timeout_ms, uint64_t *moved, mr_error *error) {
    struct redrive r = {.client = client,
                        .timeout_ms = timeout_ms,
                        .finder = {.client = client, .holder = from, .timeout_ms = timeout_ms}};
    mr_consumer_options passive = {
        .struct_size = sizeof passive, .flags = MR_CONSUMER_PASSIVE, .renew_ms = INT64_MAX};
    if (options_read(&r, options) && consumer_open_with(client, from, &passive, SUBSCRIBE_ONLY_MOVES,
                                                        timeout_ms, &r.consumer, &r.error) == MR_OK) {
        r.guard.view = (struct cluster_view){.client = client, .timeout_ms = timeout_ms};
        r.guard.may_drop = r.options.flags & MR_REDRIVE_ALLOW_DROPS;
        move_all(&r, r.options.most ? r.options.most : UINT64_MAX);
        mr_consumer_close(r.consumer, timeout_ms, r.error.code ? NULL : &r.error);
        redrive_guard_settle(&r.guard);
    }
    redrive_guard_free(&r.guard);
    free(r.finder.known);
    if (moved)
        *moved = r.moved;
    if (error)
        *error = r.error;
    return r.error.code;
}

int mr_mailbox_redrive(mr_client *client, const char *from, const char *to, uint64_t most, int64_t timeout_ms,
                       uint64_t *moved, mr_error *error) {
    mr_redrive_options o = {.struct_size = sizeof o, .to = to, .most = most};
    return mr_mailbox_redrive_with(client, from, &o, timeout_ms, moved, error);
}

int mr_mailbox_redrive_trusting(mr_client *client, const char *from, const char *const *origins, size_t count,
                                uint64_t most, int64_t timeout_ms, uint64_t *moved, mr_error *error) {
    mr_redrive_options o = {
        .struct_size = sizeof o, .origins = origins, .origins_count = count, .most = most};
    return mr_mailbox_redrive_with(client, from, &o, timeout_ms, moved, error);
}
