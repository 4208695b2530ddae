// SPDX-License-Identifier: Apache-2.0
/*
 * Moves dead letters back: fetch some, publish them, and ack each after its receipt. Messages to one target
 * are in flight together; a new target gets a single one first, so that little passes a message that cannot
 * move.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/publish.h"

enum { REDRIVE_STEP = 256, REDRIVE_STEP_BYTES = 8 << 20 };

struct redrive {
    mr_client *client;
    mr_consumer *consumer;
    const char *to;
    int64_t timeout_ms;
    char target[NAME_BYTES_MAX + 1]; /* of the last message */
    struct {
        mr_message *message;
        struct waiter *waiter;
        usec_t deadline;
    } flying[REDRIVE_STEP];
    size_t count;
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

/* A message that is freed without an ack stays where it is. */
static void await_receipts(struct redrive *r) {
    for (size_t i = 0; i < r->count; i++) {
        mr_error *error = r->error.code ? NULL : &r->error;
        if (publish_wait(r->flying[i].waiter, MR_OK, r->flying[i].deadline, NULL, error) == MR_OK) {
            mr_ack(r->flying[i].message);
            r->moved++;
        } else if (error) {
            name_target(r, r->flying[i].message);
        }
        mr_message_free(r->flying[i].message);
    }
    r->count = 0;
}

static int publish(struct redrive *r, mr_message *m) {
    struct batch_field fields[BATCH_HEADERS_MAX];
    struct outgoing o;
    mr_publication p = {.struct_size = sizeof p, .priority = mr_message_priority(m)};
    p.payload = mr_message_payload(m, &p.payload_size);
    p.key = mr_message_key(m, &p.key_size);
    if (outgoing_read(r->client, &p, r->timeout_ms, 0, &o, &r->error) != MR_OK)
        return r->error.code;
    for (size_t i = 0, count = batch_fields(&m->view, fields); i < count; i++)
        if (fields[i].name_size < strlen(DEAD_PREFIX) ||
            memcmp(fields[i].name, DEAD_PREFIX, strlen(DEAD_PREFIX)) != 0)
            o.headers[o.headers_count++] = fields[i];
    struct waiter *w = waiter_new();
    o.entry.published = publish_waited;
    o.entry.ctx = w;
    client_lock(r->client);
    int code = router_publish(r->client, NULL, r->target, &o, false, &r->error);
    client_unlock(r->client);
    if (code != MR_OK)
        return publish_wait(w, code, 0, NULL, NULL);
    r->flying[r->count].message = m;
    r->flying[r->count].waiter = w;
    r->flying[r->count++].deadline = o.entry.deadline;
    return MR_OK;
}

static void move(struct redrive *r, mr_message *m) {
    char target[NAME_BYTES_MAX + 1] = "";
    size_t size = r->to ? strlen(r->to) : 0;
    const char *name = r->to ? r->to : mr_message_header_get(m, DEAD_PREFIX "mailbox", &size);
    if (name && size < sizeof target)
        memcpy(target, name, size);
    bool other = strcmp(target, r->target) != 0;
    if (other)
        await_receipts(r);
    name_copy(r->target, target);
    if (m->view.bytes > r->largest)
        r->largest = m->view.bytes;
    if (!r->error.code && !target[0])
        error_set(&r->error, MR_EINVALID,
                  "the message at offset %llu has no header " DEAD_PREFIX "mailbox: name the target mailbox",
                  (unsigned long long)mr_message_offset(m));
    if (r->error.code || publish(r, m) != MR_OK)
        mr_message_free(m);
    if (other)
        await_receipts(r);
}

static void move_all(struct redrive *r, uint64_t most) {
    uint64_t ready = fetch(r, 0), total = most && most < ready ? most : ready;
    while (!r->error.code && r->moved < total && ready) {
        uint64_t before = r->moved, step = r->largest ? REDRIVE_STEP_BYTES / r->largest + 1 : 1;
        mr_message *m;
        step = step < REDRIVE_STEP ? step : REDRIVE_STEP;
        step = step < total - before ? step : total - before;
        ready = fetch(r, (uint32_t)step);
        while (step-- && !r->error.code && mr_consumer_next(r->consumer, 0, &m, NULL) == MR_OK)
            move(r, m);
        await_receipts(r);
        if (!r->error.code) /* with dispatch by key, the next messages wait for these acks */
            mr_consumer_flush(r->consumer, r->timeout_ms, &r->error);
        if (!r->error.code && r->moved == before && ready)
            error_set(
                &r->error, MR_EUNAVAILABLE,
                "%llu messages are not delivered: the subscription is paused, or they belong to another "
                "consumer",
                (unsigned long long)ready);
    }
}

int mr_mailbox_redrive(mr_client *client, const char *from, const char *to, uint64_t most, int64_t timeout_ms,
                       uint64_t *moved, mr_error *error) {
    struct redrive r = {.client = client, .to = to, .timeout_ms = timeout_ms};
    mr_consumer_options options = {.struct_size = sizeof options, .flags = MR_CONSUMER_PASSIVE};
    if ((!to || name_check("mailbox", to, &r.error) == MR_OK) &&
        mr_consumer_open(client, from, &options, timeout_ms, &r.consumer, &r.error) == MR_OK) {
        move_all(&r, most);
        mr_consumer_close(r.consumer, timeout_ms, r.error.code ? NULL : &r.error);
    }
    if (moved)
        *moved = r.moved;
    if (error)
        *error = r.error;
    return r.error.code;
}
