// SPDX-License-Identifier: Apache-2.0
#include "fake.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/crc.h"
#include "base/reason.h"
#include "base/xalloc.h"
#include "wire/hello.h"

struct session { /* context of an accepted link */
    struct fake *fake;
    unsigned number;
};

void fake_lock(struct fake *f) {
    pthread_mutex_lock(&f->lock);
}

void fake_unlock(struct fake *f) {
    pthread_cond_broadcast(&f->changed);
    pthread_mutex_unlock(&f->lock);
}

bool fake_wait(struct fake *f, usec_t until) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    t.tv_nsec += 50 * 1000000; /* the condition may also depend on the client, which sends no signal */
    if (t.tv_nsec >= 1000000000) {
        t.tv_sec++;
        t.tv_nsec -= 1000000000;
    }
    pthread_cond_timedwait(&f->changed, &f->lock, &t);
    return clock_now() < until;
}

/* --- handlers --------------------------------------------------------------- */

static void on_hello(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    struct fake *f = s->fake;
    if (f->ignore_hello)
        return;
    if (f->on_hello) {
        f->on_hello(f, link, header);
        return;
    }
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    Mr__Welcome m = MR__WELCOME__INIT;
    m.message_bytes_max = f->message_max;
    m.window_bytes = f->window;
    m.addresses = f->addresses;
    m.sound = f->sound;
    m.clock = clock_now();
    m.level = f->welcomed_level = f->level;
    m.identity = f->generation ? NEW(identity, .cluster_id = 1, .generation = f->generation) : NULL;
    m.site = f->site_refusal
                 ? NEW(welcome_site, .name = "west", .refusal = f->site_refusal, .serving = f->serving)
                 : NULL;
    m.n_addresses = f->addresses_count;
    hello_answer(link, &ours, header, &m, &agreed);
}

static void on_ping(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    s->fake->pings++;
    SEND(link, pong);
}

/* The client sends a Pong while a long frame arrives, and reports its traffic now and then. */
static void ignore(void *ctx, struct link *link, const void *header, struct body *body) {
}

static size_t list_down(const struct fake *f, uint32_t numbers[FAKE_PARTITIONS_MAX]) {
    size_t count = 0;
    for (uint32_t i = 0; i < FAKE_PARTITIONS_MAX; i++)
        if (f->down[i])
            numbers[count++] = i;
    return count;
}

static void send_loads(struct fake *f, void *unused) {
    uint32_t down[FAKE_PARTITIONS_MAX];
    if (f->link && f->lookups)
        SEND(f->link, loads, .mailbox_id = f->mailbox_id, .down = down, .n_down = list_down(f, down),
             .limited = f->limited);
}

void fake_send_loads(struct fake *f) {
    fake_do(f, send_loads, NULL);
}

static void on_lookup(void *ctx, struct link *link, const void *header, struct body *body) {
    struct fake *f = ((struct session *)ctx)->fake;
    const Mr__Lookup *m = header;
    f->lookups++;
    if (f->missing) {
        frame_send_failure(link, m->request, ERR_NOT_FOUND, "mailbox 'x': not found");
        return;
    }
    bool other = strncmp(m->mailbox, "reply-", strlen("reply-")) == 0;
    uint64_t id = other ? FAKE_MAILBOX_ID * 1000 + f->lookups : f->mailbox_id;
    uint32_t down[FAKE_PARTITIONS_MAX];
    SEND(link, mailbox_info, .request = m->request, .mailbox_id = id, .name = m->mailbox,
         .down = down, .n_down = list_down(f, down), .limited = f->limited,
         .partitions = f->partitions, .route = f->route, .priorities = f->priorities, .loads = f->loads, .n_loads = f->loads_count);
}

static void refuse(struct link *link, uint64_t request, int code, uint64_t last) {
    Mr__Refused refused = MR__REFUSED__INIT, *list = &refused;
    refused.request = request;
    refused.code = (uint32_t)code;
    refused.text = "refused by the script";
    refused.last = last;
    SEND(link, receipts, .refused = &list, .n_refused = 1);
}

static void receipt(struct link *link, uint64_t request, uint64_t offset, bool duplicate, uint64_t spare) {
    Mr__Receipts m = MR__RECEIPTS__INIT;
    m.receipts = ONE(receipt, .request = request, .base_offset = offset, .duplicate = duplicate,
                     .spare_messages = (uint32_t)spare, .spare_bytes = spare ? UINT32_MAX : 0);
    m.n_receipts = 1;
    frame_send_receipts(link, &m, NULL, 0);
}

/* Duplicates and gaps are handled as a leader does. */
static void answer_publish(struct fake *f, struct link *link, const Mr__Publish *m,
                           const struct batch_header *h) {
    uint64_t *last = &f->last[m->partition];
    uint64_t left = f->limited ? f->capacity[m->partition] - f->offset[m->partition] : UINT32_MAX;
    if (f->down[m->partition] && m->may_move) {
        send_loads(f, NULL);
        SEND(link, receipts, .n_refused = 1,
             .refused = ONE(refused, .request = m->request, .code = ERR_UNAVAILABLE, .reason = REASON_PARTITION_DOWN));
    } else if (f->down[m->partition]) {
        refuse(link, m->request, ERR_TIMEOUT, 0);
    } else if (f->refuse_times > 0) {
        f->refuse_times--;
        refuse(link, m->request, f->refuse_code, *last);
    } else if (f->forget && h->after > 0) {
        f->forget--;
        refuse(link, m->request, ERR_FORGOTTEN, 0);
    } else if (h->sequence <= *last) {
        f->duplicates += h->count;
        receipt(link, m->request, 0, true, 0);
    } else if (h->after > *last) {
        refuse(link, m->request, ERR_OUT_OF_ORDER, *last);
    } else if (f->full || h->count > left || (f->room[m->partition] && h->count > f->room[m->partition])) {
        refuse(link, m->request, ERR_FULL, *last);
    } else {
        *last = h->sequence;
        f->published[f->published_count - 1].stored = true;
        if (f->lose_receipts > 0) {
            f->lose_receipts--;
        } else if (f->crash_code) {
            f->down[m->partition] = true;
            send_loads(f, NULL);
            refuse(link, m->request, f->crash_code, 0);
            f->crash_code = 0;
        } else {
            receipt(link, m->request, f->offset[m->partition], false, f->limited ? left - h->count : 0);
        }
        f->offset[m->partition] += h->count;
        f->stored += h->count;
    }
}

static void answer_other(struct fake *f, struct link *link, uint64_t request) {
    if (f->others_code) {
        f->others_refused++;
        refuse(link, request, f->others_code, 0);
    } else {
        f->others_receipted++;
        receipt(link, request, 0, false, 0);
    }
}

static void on_publish(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    struct fake *f = s->fake;
    const Mr__Publish *m = header;
    struct err_detail detail;
    if (m->last_of.len) {
        f->ended_producers++;
        return;
    }
    if (m->mailbox_id != f->mailbox_id && f->answers_others) {
        answer_other(f, link, m->request);
        return;
    }
    if (m->mailbox_id != f->mailbox_id && !(f->ignore_publishes && m->mailbox_id > FAKE_MAILBOX_ID * 1000)) {
        refuse(link, m->request, ERR_NOT_FOUND, 0);
        return;
    }
    cr_assert(body && batch_check(body->data, body->size, &detail) == ERR_OK, "malformed batch");
    cr_assert(m->partition < f->partitions);
    struct fake_publish p = {s->number, m->request, m->partition, {0}, body_keep(body), false};
    batch_read_header(body->data, &p.head);
    cr_assert(f->published_count < FAKE_SEEN_MAX);
    f->published[f->published_count++] = p;
    if (!f->ignore_publishes)
        answer_publish(f, link, m, &p.head);
}

static void on_subscribe(void *ctx, struct link *link, const void *header, struct body *body) {
    struct fake *f = ((struct session *)ctx)->fake;
    const Mr__Subscribe *m = header;
    f->subscribes++;
    if (f->missing) {
        frame_send_failure(link, m->request, ERR_NOT_FOUND, "subscription 'x': not found");
        return;
    }
    if (f->ignore_subscribes)
        return;
    f->held_count = m->n_held < 64 ? m->n_held : 64;
    for (size_t i = 0; i < f->held_count; i++)
        f->held[i] = (struct fake_held){m->held[i]->first_offset, m->held[i]->count};
    cr_assert(m->consumer_id.len == 16);
    memcpy(f->consumer_id, m->consumer_id.data, 16);
    f->connection = m->connection;
    f->consumer = m->consumer;
    f->credit = m->credit;
    f->threads = m->threads;
    f->subscribed_id = m->mailbox_id;
    for (size_t i = 0; i < m->n_starts && i < FAKE_PARTITIONS_MAX; i++)
        f->starts[i] = *m->starts[i];
    SEND(link, subscribed, .request = m->request, .consumer = m->consumer, .mailbox_id = f->mailbox_id,
         .partitions = f->partitions, .ack_timeout_us = f->ack_timeout_us, .any_order = f->any_order,
         .ordered_keys = f->ordered_keys, .by_key = f->by_key,
         .positions = f->offset, .n_positions = m->n_starts ? f->partitions : 0);
}

static void on_credit(void *ctx, struct link *link, const void *header, struct body *body) {
    struct fake *f = ((struct session *)ctx)->fake;
    const Mr__Credit *m = header;
    cr_assert(m->consumer <= f->consumer);
    f->credit = m->credit;
    f->threads = m->threads;
    f->fetches += m->fetch > 0;
    if (m->fetch == FETCH_NOTHING && !f->ignore_fetches)
        SEND(link, fetched, .consumer = m->consumer);
}

static void on_unsubscribe(void *ctx, struct link *link, const void *header, struct body *body) {
    struct fake *f = ((struct session *)ctx)->fake;
    const Mr__Unsubscribe *m = header;
    f->unsubscribes++;
    SEND(link, consumer_end, .consumer = m->consumer);
}

static void on_settle(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    struct fake *f = s->fake;
    const Mr__Settle *m = header;
    for (size_t i = 0; i < m->n_items; i++) {
        const Mr__Settlement *x = m->items[i];
        cr_assert(f->settles_count < FAKE_SEEN_MAX);
        f->settles[f->settles_count++] = (struct fake_settle){
            s->number, m->request, m->consumer, (int)x->kind, x->first_offset, x->count, x->delay_us, x->strict};
    }
    if (f->ignore_settles > 0) {
        f->ignore_settles--;
        return;
    }
    uint8_t *results = xmalloc(m->n_items);
    memset(results, f->settle_result, m->n_items);
    Mr__Settled done = MR__SETTLED__INIT;
    done.request = m->request;
    done.results.data = results;
    done.results.len = m->n_items;
    done.resent = f->resent;
    frame_send_settled(link, &done, NULL, 0);
    free(results);
}

static void on_request(void *ctx, struct link *link, const void *header, struct body *body) {
    struct fake *f = ((struct session *)ctx)->fake;
    const Mr__Request *m = header;
    f->requests++;
    cr_assert(m->deadline_us > 0);
    if (f->on_request)
        f->on_request(f, link, m);
    if (f->ignore_requests || f->on_request)
        return;
    Mr__Response r = MR__RESPONSE__INIT;
    Mr__MailboxList none = MR__MAILBOX_LIST__INIT;
    Mr__MailboxStats box = MR__MAILBOX_STATS__INIT, *stats[] = {&box};
    r.request = m->request;
    if (f->request_times > 0) {
        f->request_times--;
        r.code = (uint32_t)f->request_code;
        r.text = "refused by the script";
    } else if (m->what_case == MR__REQUEST__WHAT_MAILBOX_LIST) {
        r.mailbox_list = &none;
    } else if (m->what_case == MR__REQUEST__WHAT_CLUSTER_STATUS && f->status) {
        r.what_case = MR__RESPONSE__WHAT_CLUSTER_STATUS;
        r.cluster_status = f->status;
    } else if (m->what_case == MR__REQUEST__WHAT_STATS) {
        box.name = "last";
        r.n_stats = 1;
        r.stats = stats;
        r.more = true;
        frame_send_response(link, &r, NULL, 0);
        box.name = "first";
        r.more = false;
    }
    frame_send_response(link, &r, NULL, 0);
}

static const frame_handler table[FRAME_TYPES] = {
    [FRAME_HELLO] = on_hello,
    [FRAME_PING] = on_ping,
    [FRAME_PONG] = ignore,
    [FRAME_TRAFFIC] = ignore,
    [FRAME_LOOKUP] = on_lookup,
    [FRAME_PUBLISH] = on_publish,
    [FRAME_SUBSCRIBE] = on_subscribe,
    [FRAME_CREDIT] = on_credit,
    [FRAME_UNSUBSCRIBE] = on_unsubscribe,
    [FRAME_SETTLE] = on_settle,
    [FRAME_REQUEST] = on_request,
};

/* --- links ------------------------------------------------------------------ */

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct session *s = ctx;
    fake_lock(s->fake);
    if (s->number != s->fake->frozen)
        frame_dispatch(table, s, link, frame);
    fake_unlock(s->fake);
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct session *s = ctx;
    fake_lock(s->fake);
    if (s->fake->link == link)
        s->fake->link = NULL;
    s->fake->links[s->number % 8] = NULL;
    fake_unlock(s->fake);
    free(s);
}

static const struct link_handlers link_handlers = {.frame = on_frame, .closed = on_closed};

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    struct fake *f = ctx;
    fake_lock(f);
    struct session *s = xcalloc(1, sizeof *s);
    *s = (struct session){f, ++f->sessions};
    f->link = link;
    f->links[s->number % 8] = link;
    link_attach(link, &link_handlers, s);
    fake_unlock(f);
}

static const struct listener_handlers listener_handlers = {.accepted = on_accepted};

static void *fake_thread(void *arg) {
    struct fake *f = arg;
    loop_run(f->loop);
    return NULL;
}

struct fake *fake_new(void) {
    return fake_secured(NULL);
}

struct fake *fake_secured(const struct link_security *security) {
    struct fake *f = xcalloc(1, sizeof *f);
    pthread_mutex_init(&f->lock, NULL);
    pthread_cond_init(&f->changed, NULL);
    f->partitions = 1;
    f->mailbox_id = FAKE_MAILBOX_ID;
    f->window = 16 * MIB;
    f->message_max = 8 * MIB;
    f->ack_timeout_us = 30 * USEC_S;
    f->loop = loop_new(&(struct loop_options){.auxiliary = true});
    struct listener_options o = {
        .handlers = &listener_handlers,
        .ctx = f,
        .link = {.frame_bytes = 32 * MIB, .header_bytes = MIB, .security = security}};
    struct err_detail detail;
    f->listener = listener_open(f->loop, "tcp://127.0.0.1:0", &o, &detail);
    cr_assert(f->listener, "%s", detail.text);
    snprintf(f->address, sizeof f->address, "%s", listener_url(f->listener) + strlen("tcp://"));
    pthread_create(&f->thread, NULL, fake_thread, f);
    return f;
}

void fake_free(struct fake *f) {
    loop_stop(f->loop);
    pthread_join(f->thread, NULL);
    listener_close(f->listener);
    for (int i = 0; i < 8; i++)
        if (f->links[i])
            link_close(f->links[i], ERR_OK, "");
    cr_assert(loop_drain(f->loop, 5 * USEC_S));
    loop_free(f->loop);
    for (size_t i = 0; i < f->published_count; i++)
        body_drop(f->published[i].body);
    free(f);
}

/* --- calls from the test -------------------------------------------------------- */

struct call {
    struct loop_event event;
    struct fake *fake;
    void (*what)(struct fake *f, void *arg);
    void *arg;
    bool done;
};

static void on_call(struct loop_event *event) {
    struct call *e = (struct call *)(void *)event;
    struct fake *f = e->fake;
    fake_lock(f);
    e->what(f, e->arg);
    e->done = true;
    fake_unlock(f);
}

void fake_do(struct fake *f, void (*what)(struct fake *, void *), void *arg) {
    struct call e = {.event.fire = on_call, .fake = f, .what = what, .arg = arg};
    loop_post(f->loop, &e.event);
    FAKE_WAIT(f, e.done);
}

static void disconnect(struct fake *f, void *arg) {
    if (f->link)
        link_close(f->link, ERR_OK, "disconnected by the script");
}

void fake_disconnect(struct fake *f) {
    fake_do(f, disconnect, NULL);
}

static void goaway(struct fake *f, void *arg) {
    SEND(f->link, goaway, .text = "upgrade");
}

void fake_goaway(struct fake *f) {
    fake_do(f, goaway, NULL);
}

static struct body *run_of(const struct fake_delivery *d) {
    struct batch_builder b = {0};
    for (uint32_t i = 0; i < d->count; i++) {
        char payload[32];
        int n = snprintf(payload, sizeof payload, "m%llu", (unsigned long long)(d->first_offset + i));
        struct batch_field h = {"n", 1, payload, (size_t)n};
        size_t key_size = d->keys ? d->keys[i] != '-' : 3;
        batch_add(&b, d->keys ? d->keys + i : "key", key_size, &h, 1, payload, (size_t)n);
    }
    struct body *run = body_copy(b.data + BATCH_HEADER_BYTES, b.size - BATCH_HEADER_BYTES - d->cut);
    batch_builder_free(&b);
    return run;
}

struct delivering {
    const struct fake_delivery *what;
    struct body *run;
};

static void deliver(struct fake *f, void *arg) {
    const struct fake_delivery *d = ((struct delivering *)arg)->what;
    struct body *run = ((struct delivering *)arg)->run;
    SEND_WITH(run, f->link, delivery, .consumer = f->consumer, .partition = d->partition,
              .first_offset = d->first_offset, .count = d->count + d->more_count, .epoch = 5,
              .delivery_number = d->number, .attempt = 1, .stamp = 1234567, .skipped = d->skipped,
              .overtaken = d->overtaken, .parts = d->parts,
              .crc = crc32c(0, run->data, run->size) + d->wrong_crc);
    body_drop(run);
}

void fake_deliver(struct fake *f, const struct fake_delivery *d) {
    /* built here, so that the gateway's thread goes on answering pings */
    fake_do(f, deliver, &(struct delivering){d, run_of(d)});
}

struct refusing {
    size_t index;
    int code;
};

static void refuse_published(struct fake *f, void *arg) {
    const struct refusing *r = arg;
    const struct fake_publish *p = &f->published[r->index];
    refuse(f->link, p->request, r->code, f->last[p->partition]);
}

void fake_refuse(struct fake *f, size_t index, int code) {
    fake_do(f, refuse_published, &(struct refusing){index, code});
}

struct ending {
    int code;
    const char *text;
};

static void consumer_end(struct fake *f, void *arg) {
    const struct ending *e = arg;
    SEND(f->link, consumer_end, .consumer = f->consumer, .code = (uint32_t)e->code, .text = (char *)e->text);
}

void fake_consumer_end(struct fake *f, int code, const char *why) {
    fake_do(f, consumer_end, &(struct ending){code, why});
}

mr_client *fake_client(struct fake *f, int64_t timeout_ms) {
    mr_client_options o = {.struct_size = sizeof o, .servers = f->address, .timeout_ms = timeout_ms};
    mr_client *client;
    mr_error error;
    cr_assert(mr_client_open(&o, &client, &error) == MR_OK, "%s", error.text);
    return client;
}

mr_publication text(const char *payload) {
    return (mr_publication){
        .struct_size = sizeof(mr_publication), .payload = payload, .payload_size = strlen(payload)};
}
