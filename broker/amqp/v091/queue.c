// SPDX-License-Identifier: Apache-2.0
/*
 * Queues are mailboxes. Declaring one creates it, if the user may; settings of an existing mailbox are
 * not compared, so that programs can use mailboxes that an operator has created. Server-named, exclusive and
 * auto-delete queues have durability none and are deleted with the connection.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "amqp/v091/channel.h"
#include "amqp/temporary.h"
#include "amqp/value.h"
#include "base/xalloc.h"

#define NAMED "amq.gen" /* prefix of names that this process chooses */

/* RabbitMQ's default. AMQP clients cannot extend a lease. */
enum { ACK_TIMEOUT_MS = 30 * 60 * 1000 };

/* A method about a queue, on a worker thread. */
struct request {
    struct call call;
    struct address address;
    char name[CHANNEL_TEXT_BYTES]; /* as the client wrote it */
    mr_settings settings;
    bool passive, nowait, if_unused, if_empty;
    uint64_t messages;
    uint32_t consumers;
    bool temporary;        /* the mailbox has the settings of a temporary one */
    bool connection_ended; /* delete the mailbox only if it is `temporary` */
    void (*counted)(struct channel *ch, uint64_t messages);
    void (*created)(struct channel *ch);
};

/* ---- on a worker thread ---- */

static void count(struct request *r) {
    const mr_mailbox_info *info;
    const char *subscription = r->address.subscription[0] ? r->address.subscription : "default";
    if (mr_mailbox_show(r->call.connection->client, r->address.mailbox, MR_TIMEOUT_DEFAULT, &info,
                        &r->call.error) != MR_OK)
        return;
    r->temporary = info->settings->durability == MR_NONE && info->settings->replicas == 1;
    for (size_t i = 0; i < info->partitions_count; i++)
        for (size_t j = 0; j < info->partitions[i]->subscriptions_count; j++) {
            const mr_subscription_state *s = info->partitions[i]->subscriptions[j];
            if (strcmp(s->name, subscription) != 0)
                continue;
            r->messages += s->ready + s->delayed;
            if (r->consumers < s->consumers_count) /* each joins all partitions */
                r->consumers = (uint32_t)s->consumers_count;
        }
    mr_info_free(info);
}

static void create(struct request *r) {
    mr_client *client = r->call.connection->client;
    mr_error *error = &r->call.error;
    if (mr_mailbox_create(client, r->address.mailbox, &r->settings, MR_TIMEOUT_DEFAULT, error) == MR_EEXISTS)
        error->code = MR_OK;
    if (error->code == MR_OK && r->address.subscription[0])
        mr_subscription_create(client, r->address.mailbox, r->address.subscription, MR_FROM_NEW, 0,
                               MR_TIMEOUT_DEFAULT, error);
}

/* Creates before it asks: the gateway waits for newer metadata before it replies that there is no such
 * mailbox. If the mailbox exists, it does not matter why it could not be created. */
static void run_declare(struct job *job) {
    struct request *r = (struct request *)job;
    if (!r->passive)
        create(r);
    mr_error refused = r->call.error;
    r->call.error = (mr_error){0};
    count(r);
    if (refused.code && r->call.error.code)
        r->call.error = refused;
}

static void run_delete(struct job *job) {
    struct request *r = (struct request *)job;
    count(r);
    if (r->call.error.code == MR_ENOTFOUND) { /* deleting is idempotent, like in RabbitMQ */
        r->call.error.code = MR_OK;
        return;
    }
    /* a client may have declared an operator's mailbox as its own */
    if (r->call.error.code || (r->connection_ended && !r->temporary))
        return;
    if ((r->if_unused && r->consumers) || (r->if_empty && r->messages)) {
        r->call.error.code = MR_EINVALID;
        snprintf(r->call.error.text, sizeof r->call.error.text, "the queue is %s",
                 r->if_unused && r->consumers ? "in use" : "not empty");
        return;
    }
    mr_mailbox_delete(r->call.connection->client, r->address.mailbox, MR_TIMEOUT_DEFAULT, &r->call.error);
}

static void run_purge(struct job *job) {
    struct request *r = (struct request *)job;
    count(r);
    if (r->call.error.code == MR_OK)
        mr_mailbox_purge(r->call.connection->client, r->address.mailbox, MR_TIMEOUT_DEFAULT, &r->call.error);
}

/* ---- on the loop ---- */

static void send_reply(struct channel *ch, struct call *call) {
    const struct request *r = (struct request *)call;
    uint32_t messages = r->messages < UINT32_MAX ? (uint32_t)r->messages : UINT32_MAX;
    amqp_queue_declare_ok_t declared = {
        .queue = framing_text(r->name), .message_count = messages, .consumer_count = r->consumers};
    amqp_queue_delete_ok_t deleted = {.message_count = messages};
    amqp_queue_purge_ok_t purged = {.message_count = messages};
    if (r->nowait)
        return;
    if (r->call.method == AMQP_QUEUE_DECLARE_METHOD)
        channel_send(ch, AMQP_QUEUE_DECLARE_OK_METHOD, &declared);
    else if (r->call.method == AMQP_QUEUE_DELETE_METHOD)
        channel_send(ch, AMQP_QUEUE_DELETE_OK_METHOD, &deleted);
    else
        channel_send(ch, AMQP_QUEUE_PURGE_OK_METHOD, &purged);
}

/* NULL: the channel has failed. */
static struct request *request_new(struct channel *ch, amqp_method_number_t method, amqp_bytes_t name) {
    struct address address;
    if (!channel_queue(ch, method, name, &address))
        return NULL;
    struct request *r = xcalloc(1, sizeof *r);
    r->address = address;
    framing_copy(name.len ? name : framing_text(ch->queue), r->name, sizeof r->name);
    return r;
}

/* ---- declare ---- */

static bool number_of(const amqp_field_value_t *v, uint64_t *out) {
    int64_t n = v->kind == AMQP_FIELD_KIND_I8    ? v->value.i8
                : v->kind == AMQP_FIELD_KIND_U8  ? v->value.u8
                : v->kind == AMQP_FIELD_KIND_I16 ? v->value.i16
                : v->kind == AMQP_FIELD_KIND_U16 ? v->value.u16
                : v->kind == AMQP_FIELD_KIND_I32 ? v->value.i32
                : v->kind == AMQP_FIELD_KIND_U32 ? (int64_t)v->value.u32
                : v->kind == AMQP_FIELD_KIND_I64 ? v->value.i64
                                                 : -1;
    *out = (uint64_t)n;
    return n >= 0;
}

static bool is_text(const amqp_field_value_t *v, const char *text) {
    return v->kind == AMQP_FIELD_KIND_UTF8 &&
           amqp_text_equals(v->value.bytes.bytes, v->value.bytes.len, text);
}

/* One argument of queue.declare as a setting. False: not supported. *temporary: the queue ends some time
 * after its last use. */
static bool set_argument(mr_settings *s, const char *name, const amqp_field_value_t *v, bool *temporary) {
    uint64_t n = 0;
    bool number = number_of(v, &n);
    if (strcmp(name, "x-message-ttl") == 0 && number)
        s->ttl_ms = n ? (int64_t)n : 1;
    else if (strcmp(name, "x-max-length") == 0 && number)
        s->max_messages = n;
    else if (strcmp(name, "x-max-length-bytes") == 0 && number)
        s->max_bytes = n;
    else if (strcmp(name, "x-delivery-limit") == 0 && number)
        s->max_deliveries = (uint32_t)n + 1; /* RabbitMQ counts redeliveries */
    else if (strcmp(name, "x-consumer-timeout") == 0 && number)
        s->ack_timeout_ms = n ? (int64_t)n : 1;
    else if (strcmp(name, "x-expires") == 0)
        *temporary = true;
    else if (strcmp(name, "x-overflow") == 0)
        s->overflow = is_text(v, "drop-head") ? MR_OVERFLOW_DROP_OLDEST : MR_OVERFLOW_REJECT;
    else if (strcmp(name, "x-dead-letter-routing-key") == 0 && v->kind == AMQP_FIELD_KIND_UTF8)
        return framing_copy(v->value.bytes, s->dead_letter, sizeof s->dead_letter);
    else if (strcmp(name, "x-dead-letter-exchange") == 0)
        return is_text(v, "");
    else if (strcmp(name, "x-single-active-consumer") == 0)
        s->dispatch = v->value.boolean ? MR_DISPATCH_EXCLUSIVE : s->dispatch;
    else if (strcmp(name, "x-queue-type") == 0)
        return is_text(v, "classic") || is_text(v, "quorum");
    else
        return strcmp(name, "x-queue-mode") == 0 || strcmp(name, "x-queue-version") == 0 ||
               strcmp(name, "x-quorum-initial-group-size") == 0 || name[0] != 'x' || name[1] != '-';
    return true;
}

static bool set_arguments(struct channel *ch, struct request *r, const amqp_table_t *arguments,
                          bool *temporary) {
    char name[CHANNEL_TEXT_BYTES];
    r->settings.overflow = MR_OVERFLOW_DROP_OLDEST; /* RabbitMQ's default */
    for (int i = 0; i < arguments->num_entries; i++) {
        const amqp_table_entry_t *e = &arguments->entries[i];
        if (framing_copy(e->key, name, sizeof name) && set_argument(&r->settings, name, &e->value, temporary))
            continue;
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_QUEUE_DECLARE_METHOD,
                     "argument %.*s of queue '%s' is not supported, or its value", (int)e->key.len,
                     (const char *)e->key.bytes, r->name);
        return false;
    }
    if (r->settings.ttl_ms && r->settings.dead_letter[0]) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, AMQP_QUEUE_DECLARE_METHOD,
                     "queue '%s' has x-message-ttl and a dead-letter queue, but expired messages are "
                     "deleted, not moved",
                     r->name);
        return false;
    }
    if (!r->settings.max_messages && !r->settings.max_bytes)
        r->settings.overflow = MR_OVERFLOW_REJECT;
    return true;
}

static void add_temporary(struct channels *a, const char *mailbox, bool shared) {
    struct temporary_queue *t;
    LL_FOREACH(a->temporaries, t)
    if (strcmp(t->mailbox, mailbox) == 0)
        return;
    t = xcalloc(1, sizeof *t);
    t->shared = shared;
    memcpy(t->mailbox, mailbox, sizeof t->mailbox);
    LL_PREPEND(a->temporaries, t);
}

static void on_created(struct channel *ch, struct call *call) {
    ((struct request *)call)->created(ch);
}

void queue_temporary(struct channel *ch, char name[MR_NAME_BYTES_MAX + 1],
                     void (*created)(struct channel *ch)) {
    struct request *r = xcalloc(1, sizeof *r);
    temporary_name(NAMED, name);
    memcpy(r->address.mailbox, name, sizeof r->address.mailbox);
    r->created = created;
    temporary_settings(&r->settings);
    add_temporary(ch->all, name, false);
    channel_call(ch, &r->call, AMQP_BASIC_CONSUME_METHOD, run_declare, on_created);
}

void queue_declare(struct channel *ch, const amqp_queue_declare_t *m) {
    char named[MR_NAME_BYTES_MAX + 1];
    amqp_bytes_t name = m->queue;
    bool temporary = m->exclusive || m->auto_delete || !m->queue.len;
    if (!m->queue.len && !m->passive) {
        temporary_name(NAMED, named);
        name = framing_text(named);
    }
    struct request *r = request_new(ch, AMQP_QUEUE_DECLARE_METHOD, name);
    if (!r)
        return;
    r->passive = m->passive;
    r->nowait = m->nowait;
    mr_settings_init(&r->settings);
    r->settings.ack_timeout_ms = ACK_TIMEOUT_MS;
    if (!m->passive && !set_arguments(ch, r, &m->arguments, &temporary)) {
        free(r);
        return;
    }
    if (temporary || !m->durable)
        r->settings.durability = MR_NONE;
    if (temporary)
        r->settings.replicas = 1;
    if (temporary && !m->passive)
        add_temporary(ch->all, r->address.mailbox, !m->exclusive && m->queue.len);
    memcpy(ch->queue, r->name, sizeof ch->queue);
    channel_call(ch, &r->call, AMQP_QUEUE_DECLARE_METHOD, run_declare, send_reply);
}

void queue_delete(struct channel *ch, const amqp_queue_delete_t *m) {
    struct request *r = request_new(ch, AMQP_QUEUE_DELETE_METHOD, m->queue);
    if (!r)
        return;
    r->nowait = m->nowait;
    r->if_unused = m->if_unused;
    r->if_empty = m->if_empty;
    channel_call(ch, &r->call, AMQP_QUEUE_DELETE_METHOD, run_delete, send_reply);
}

void queue_purge(struct channel *ch, const amqp_queue_purge_t *m) {
    struct request *r = request_new(ch, AMQP_QUEUE_PURGE_METHOD, m->queue);
    if (!r)
        return;
    r->nowait = m->nowait;
    channel_call(ch, &r->call, AMQP_QUEUE_PURGE_METHOD, run_purge, send_reply);
}

static void run_count(struct job *job) {
    count((struct request *)job);
}

static void on_counted(struct channel *ch, struct call *call) {
    const struct request *r = (struct request *)call;
    r->counted(ch, r->messages);
}

void queue_count(struct channel *ch, const struct address *queue,
                 void (*counted)(struct channel *ch, uint64_t messages)) {
    struct request *r = xcalloc(1, sizeof *r);
    r->address = *queue;
    r->counted = counted;
    channel_call(ch, &r->call, AMQP_BASIC_GET_METHOD, run_count, on_counted);
}

/* ---- the end ---- */

static void on_cleaned(struct loop_event *event) {
    struct call *call = (struct call *)event;
    connection_drop(call->connection);
    free(call);
}

void queues_close(struct channels *a) {
    struct temporary_queue *t, *next;
    LL_FOREACH_SAFE(a->temporaries, t, next) {
        struct request *r = xcalloc(1, sizeof *r);
        r->call.job = (struct job){.event.fire = on_cleaned, .run = run_delete};
        r->call.connection = a->connection;
        r->connection_ended = true;
        r->if_unused = t->shared;
        memcpy(r->address.mailbox, t->mailbox, sizeof t->mailbox);
        connection_keep(a->connection);
        if (!jobs_add(a->connection->server->jobs, &r->call.job))
            loop_post(a->connection->server->loop, &r->call.job.event); /* the mailbox stays */
        free(t);
    }
}
