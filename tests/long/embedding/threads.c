// SPDX-License-Identifier: Apache-2.0
/*
 * usage: threads SEED THREADS. Calls the library's functions in random order until stdin ends, as far as
 * mailroom.h allows. tests/long/embedding/run kills nodes meanwhile. A call may fail, but
 *
 * - it returns, and each callback is called exactly once;
 * - a thread that was cancelled is not ended inside the library;
 * - afterwards the clients work again, and closing them leaves no thread, descriptor or memory.
 *
 * The seed decides each thread's calls, but not how the threads interleave.
 */
#include <mailroom.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "process.h"

enum { CLIENTS = 3, CONSUMERS = 4, MESSAGES = 32, THREADS_MAX = 64, PAYLOAD_BYTES_MAX = 20000 };
enum { LINES_MAX = 1000 };

/* Users of a handle hold the lock for reading. Whoever opens or closes it holds the lock for writing. */
struct slot {
    pthread_rwlock_t lock;
    void *handle;
};

static struct client {
    struct slot slot, consumers[CONSUMERS], temporary;
    pthread_mutex_t loop; /* of whoever borrows it */
} clients[CLIENTS];

static _Atomic(mr_message *) messages[MESSAGES]; /* they outlive their consumer and their client */
static atomic_long awaited_from[LINES_MAX];      /* callbacks, by the line of this file that has asked */
static atomic_long awaited, calls, stored, delivered;
static atomic_bool finished;
static uint64_t seed;

/* --- chance -------------------------------------------------------------------- */

static _Thread_local struct rng rng;

static unsigned below(unsigned n) {
    static atomic_uint others; /* the library's threads */
    if (!rng.state)
        rng.state = ~seed - others++;
    return (unsigned)rng_below(&rng, n);
}

static int64_t timeout(void) {
    static const int64_t choices[] = {0, 1, 5, 20, 20, 100, 100, MR_TIMEOUT_DEFAULT};
    return choices[below(sizeof choices / sizeof *choices)];
}

/* tests/long/embedding/run creates the first two; "fleeting" comes and goes. */
static const char *mailbox(void) {
    static const char *const names[] = {"plain", "plain", "keyed", "keyed", "fleeting"};
    return names[below(sizeof names / sizeof *names)];
}

static const mr_publication *publication(void) {
    static const char payload[PAYLOAD_BYTES_MAX];
    static const mr_header header = {"name", "value", 5};
    static _Thread_local mr_publication p;
    p = (mr_publication){.struct_size = sizeof p, .payload = payload, .headers = &header};
    p.payload_size = below(8) ? below(100) : below(PAYLOAD_BYTES_MAX);
    p.key = &"0123456789"[below(10)];
    p.key_size = 1;
    p.headers_count = below(2);
    return &p;
}

static void pause_on(int fd, int ms) {
    int before;
    pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &before);
    poll(&(struct pollfd){fd, POLLIN, 0}, 1, ms);
    pthread_setcancelstate(before, NULL);
}

/* --- handles and callbacks ---------------------------------------------------------- */

/* NULL: there is none, or it is being replaced. Otherwise call leave. */
static void *use(struct slot *s) {
    if (pthread_rwlock_tryrdlock(&s->lock) != 0)
        return NULL;
    void *handle = s->handle;
    if (!handle)
        pthread_rwlock_unlock(&s->lock);
    return handle;
}

static void leave(struct slot *s) {
    pthread_rwlock_unlock(&s->lock);
}

/* The context of a callback. The sanitizers notice if it is used after its last call. */
static int *ticket(int line) {
    int *ctx = malloc(sizeof *ctx);
    *ctx = line;
    awaited_from[line]++;
    awaited++;
    return ctx;
}

static void redeem(void *ctx) {
    awaited_from[*(int *)ctx]--;
    free(ctx);
    REQUIRE(awaited-- > 0, "a callback was called twice");
}

static void await_callbacks(void) {
    for (long long until = now_ms() + PATIENCE_MS; awaited; poll(NULL, 0, 2))
        for (int line = 0; line < LINES_MAX; line++)
            REQUIRE(!awaited_from[line] || now_ms() < until, "the call in line %d got no callback", line);
}

/* `call` passes `ctx` with its callback, which is not called if it fails. */
#define ASYNC(call)                                                                                          \
    do {                                                                                                     \
        void *ctx = ticket(__LINE__);                                                                        \
        if ((call) != MR_OK)                                                                                 \
            redeem(ctx);                                                                                     \
    } while (0)

static void on_done(void *ctx, const mr_error *error) {
    redeem(ctx);
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    REQUIRE(!receipt != !error, "a receipt or an error");
    stored += !error;
    redeem(ctx);
}

static void on_settled(void *ctx, int result, const mr_error *error) {
    redeem(ctx);
}

static void on_fetched(void *ctx, uint64_t ready, const mr_error *error) {
    redeem(ctx);
}

static void on_replied(void *ctx, mr_message *reply, const mr_error *error) {
    mr_message_free(reply);
    redeem(ctx);
}

static void on_opened(void *ctx, mr_consumer *consumer, const mr_error *error) {
    mr_consumer_close_async(consumer);
    redeem(ctx);
}

static void on_owned(void *ctx, mr_temporary *temporary, const mr_error *error) {
    redeem(ctx); /* mr_client_close frees the handle */
}

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    REQUIRE(detail && kind > 0, "notice %d", kind);
}

/* --- messages ------------------------------------------------------------------ */

static void message_reply(mr_message *m) {
    struct slot *s = &clients[below(CLIENTS)].slot;
    mr_client *c = use(s);
    if (!c)
        return;
    if (below(4))
        ASYNC(mr_reply_async(c, m, publication(), timeout(), MR_NO_WAIT, on_published, ctx, NULL));
    else
        mr_reply(c, m, publication(), timeout(), NULL);
    leave(s);
}

static void message_finish(mr_message *m) {
    size_t size;
    if (!m)
        return;
    const char *payload = mr_message_payload(m, &size);
    REQUIRE(size == 0 || payload[size - 1] == 0, "the payload has changed");
    REQUIRE(mr_message_lease_ms(m) >= 0 && *mr_message_mailbox(m), "a lease and a mailbox");
    mr_message_header(m, 0, NULL, NULL, NULL, NULL);
    if (mr_message_header_get(m, "reply-to", NULL))
        message_reply(m);
    if (below(8) == 0)
        mr_extend(m, below(2000));
    int kind = below(2) ? MR_ACK : (int)below(MR_RELEASE + 1);
    unsigned way = below(16);
    if (way == 0)
        mr_settle(m, kind, 0, timeout(), NULL);
    else if (way < 8)
        ASYNC(mr_settle_async(m, kind, 0, on_settled, ctx, NULL));
    else if (way < 15)
        mr_ack(m);
    mr_message_free(m);
}

static void message_take(mr_message *m) {
    delivered++;
    message_finish(below(4) ? m : atomic_exchange(&messages[below(MESSAGES)], m));
}

static void on_message(void *ctx, mr_consumer *consumer, mr_message *m) {
    REQUIRE(awaited_from[*(int *)ctx] > 0, "the worker's context has changed");
    if (below(8) == 0)
        pause_on(-1, (int)below(50));
    if (below(200) == 0)
        mr_consumer_stop(consumer);
    message_take(m);
}

/* --- steps; the caller uses the client -------------------------------------------- */

static void publish(struct client *k, mr_client *c) {
    for (unsigned n = 1 + below(20); n > 0; n--)
        ASYNC(mr_publish_async(c, mailbox(), publication(), 2000, MR_NO_WAIT, on_published, ctx, NULL));
    mr_publish_async(c, mailbox(), publication(), timeout(), 0, NULL, NULL, NULL);
    ASYNC(mr_exchange_publish_async(c, "fan", "key", publication(), timeout(), 0, on_published, ctx, NULL));
}

static void publish_waiting(struct client *k, mr_client *c) {
    mr_message *reply;
    unsigned way = below(4);
    if (way == 0)
        mr_publish(c, mailbox(), publication(), timeout(), NULL, NULL);
    else if (way == 1)
        mr_exchange_publish(c, "fan", "key", publication(), timeout(), NULL);
    else if (way == 2)
        mr_client_flush(c, timeout(), NULL);
    else if (mr_request(c, NULL, mailbox(), publication(), timeout(), &reply, NULL) == MR_OK)
        mr_message_free(reply);
}

static void ask(struct client *k, mr_client *c) {
    mr_client_counters counters = {.struct_size = sizeof counters};
    REQUIRE(mr_client_count(c, &counters, NULL) == MR_OK, "counters");
    mr_client_message_limit(c);
    mr_client_blocked(c);
    unsigned way = below(32);
    if (way < 8)
        ASYNC(mr_request_async(c, NULL, mailbox(), publication(), timeout(), on_replied, ctx, NULL));
    else if (way < 16)
        ASYNC(mr_client_flush_async(c, timeout(), on_done, ctx, NULL));
    else if (way < 24)
        ASYNC(mr_mailbox_find_async(c, mailbox(), timeout(), on_done, ctx, NULL));
    else if (way < 28)
        ASYNC(mr_consumer_open_async(c, mailbox(), NULL, timeout(), on_opened, ctx, NULL));
    else if (way < 31)
        ASYNC(mr_mailbox_create_async(c, "fleeting", NULL, timeout(), on_done, ctx, NULL));
    else
        ASYNC(mr_temporary_open_async(c, NULL, NULL, timeout(), on_owned, ctx, NULL));
}

static int on_visit(void *ctx, const mr_peeked *message) {
    return 1;
}

static void administer(struct client *k, mr_client *c) {
    const mr_mailbox_info *info = NULL;
    const mr_peeked_list *peeked = NULL;
    const mr_cluster_info *cluster = NULL;
    const mr_explanation *explanation = NULL;
    unsigned way = below(24);
    if (way < 6)
        mr_mailbox_show(c, mailbox(), timeout(), &info, NULL);
    else if (way < 10)
        mr_mailbox_peek(c, mailbox(), NULL, 5, 100, timeout(), &peeked, NULL);
    else if (way < 13)
        mr_cluster_status(c, timeout(), &cluster, NULL);
    else if (way < 16)
        mr_client_wait(c, timeout(), NULL);
    else if (way < 18)
        mr_mailbox_read(c, mailbox(), NULL, on_visit, NULL, timeout(), NULL);
    else if (way < 20)
        mr_mailbox_delete(c, "fleeting", timeout(), NULL);
    else if (way < 22)
        mr_mailbox_purge(c, mailbox(), timeout(), NULL);
    else if (way < 23)
        mr_mailbox_redrive(c, "fleeting", "plain", 5, timeout(), &(uint64_t){0}, NULL);
    else
        mr_mailbox_explain(c, mailbox(), timeout(), &explanation, NULL);
    mr_info_free(info);
    mr_info_free(peeked);
    mr_info_free(cluster);
    mr_info_free(explanation);
}

static void consume(struct client *k, mr_client *c) {
    struct slot *s = &k->consumers[below(CONSUMERS)];
    mr_consumer *consumer = use(s);
    mr_message *m;
    if (!consumer)
        return;
    unsigned way = below(64);
    if (way == 0)
        mr_consumer_stop(consumer);
    else if (way == 1)
        mr_consumer_cancel(consumer);
    else if (way < 6)
        mr_consumer_credit(consumer, below(4) ? below(50) : MR_CREDIT_NONE, NULL);
    else if (way < 10)
        mr_consumer_flush(consumer, timeout(), NULL);
    else if (way < 14)
        ASYNC(mr_consumer_fetch_async(consumer, 1 + below(10), timeout(), on_fetched, ctx, NULL));
    else if (way < 20)
        pause_on(mr_consumer_fd(consumer), 5);
    else if (way < 24)
        mr_consumer_error(consumer, NULL);
    else
        for (unsigned n = below(20); n > 0 && mr_consumer_next(consumer, below(10), &m, NULL) == MR_OK; n--)
            message_take(m);
    leave(s);
}

static mr_consumer *consumer_open(mr_client *c) {
    mr_consumer_options o = {.struct_size = sizeof o, .credit = below(2) ? 0 : below(20)};
    mr_consumer *consumer = NULL;
    o.threads = below(4);
    o.renew_ms = below(2) ? 0 : below(2000);
    o.flags = below(4) ? 0 : MR_CONSUMER_FREE_NACKS;
    if (below(2)) {
        o.consume = on_message;
        o.ended = on_done;
        o.ctx = ticket(__LINE__);
    }
    if (mr_consumer_open(c, mailbox(), &o, timeout(), &consumer, NULL) != MR_OK && o.ctx)
        redeem(o.ctx);
    return consumer;
}

static void replace_consumer(struct client *k, mr_client *c) {
    struct slot *s = &k->consumers[below(CONSUMERS)];
    if (below(2) && use(s)) {
        mr_consumer_stop(s->handle);
        leave(s);
    }
    pthread_rwlock_wrlock(&s->lock);
    if (below(3))
        mr_consumer_close(s->handle, timeout(), NULL);
    else
        mr_consumer_close_async(s->handle);
    s->handle = consumer_open(c);
    leave(s);
}

static void replace_temporary(struct client *k, mr_client *c) {
    mr_temporary *t = NULL;
    if (pthread_rwlock_trywrlock(&k->temporary.lock) != 0)
        return;
    mr_temporary_close(k->temporary.handle, timeout(), NULL);
    if (mr_temporary_open(c, NULL, NULL, timeout(), &t, NULL) == MR_OK)
        mr_publish_async(c, mr_temporary_name(t), publication(), timeout(), 0, NULL, NULL, NULL);
    k->temporary.handle = t;
    leave(&k->temporary);
}

static void borrow(struct client *k, mr_client *c) {
    int fd;
    if (pthread_mutex_trylock(&k->loop) != 0)
        return;
    if (mr_client_borrow_loop(c, &fd, NULL) == MR_OK) {
        for (unsigned n = below(20); n > 0; n--) {
            mr_client_turn(c);
            (below(2) ? ask : below(2) ? publish : publish_waiting)(k, c);
            pause_on(fd, 2);
        }
        mr_client_return_loop(c);
    }
    pthread_mutex_unlock(&k->loop);
}

/* --- clients and threads ------------------------------------------------------------ */

static void client_replace(struct client *k, bool again) {
    mr_client_options o = {.struct_size = sizeof o, .timeout_ms = 300, .notice = on_notice};
    mr_client *c = NULL;
    mr_error error;
    o.buffer_bytes = below(2) ? 0 : 4 * PAYLOAD_BYTES_MAX;
    pthread_rwlock_wrlock(&k->slot.lock);
    if (k->slot.handle && below(4) == 0)
        ASYNC(mr_client_drain_async(k->slot.handle, timeout(), on_done, ctx, NULL));
    if (k->slot.handle && below(4) == 0)
        mr_client_borrow_loop(k->slot.handle, &(int){0}, NULL);
    REQUIRE(mr_client_close(k->slot.handle, timeout(), &error) != MR_EUSAGE, "%s", error.text);
    for (int i = 0; i < CONSUMERS; i++)
        k->consumers[i].handle = NULL;
    k->temporary.handle = NULL;
    REQUIRE(!again || mr_client_open(&o, &c, &error) == MR_OK, "%s", error.text);
    k->slot.handle = c;
    leave(&k->slot);
}

#define STEP(name, weight)                                                                                   \
    { #name, name, weight }
static const struct step {
    const char *name;
    void (*run)(struct client *k, mr_client *c);
    unsigned weight; /* in 100; the rest replaces the client */
} steps[] = {STEP(publish, 20),   STEP(publish_waiting, 8),   STEP(ask, 14),
             STEP(administer, 6), STEP(consume, 36),          STEP(replace_consumer, 10),
             STEP(borrow, 3),     STEP(replace_temporary, 2), {"client_replace", NULL, 1}};

static struct caller {
    pthread_t thread;
    _Atomic(const char *) step;
    atomic_llong since; /* of the step; 0: the thread has ended */
} callers[THREADS_MAX];

/* Every second thread has been cancelled, and reaches no cancellation point of its own. */
static void *caller_run(void *arg) {
    struct caller *me = arg;
    rng.state = seed * THREADS_MAX + (uint64_t)(me - callers) + 1;
    if ((me - callers) % 2)
        pthread_cancel(pthread_self());
    for (; !finished; calls++) {
        struct client *k = &clients[below(CLIENTS)];
        const struct step *step = steps;
        for (unsigned n = below(100); n >= step->weight; step++)
            n -= step->weight;
        me->step = step->name;
        me->since = now_ms();
        mr_client *c = step->run ? use(&k->slot) : NULL;
        if (c) {
            step->run(k, c);
            leave(&k->slot);
        } else if (!step->run) {
            client_replace(k, true);
        }
        pause_on(-1, (int)below(2));
    }
    me->since = 0;
    return NULL;
}

/* True: a thread still runs. */
static bool callers_watch(int count) {
    bool running = false;
    for (int i = 0; i < count; i++) {
        long long since = callers[i].since;
        REQUIRE(!since || now_ms() - since < PATIENCE_MS, "thread %d hangs or was ended in %s", i,
                callers[i].step);
        running |= since != 0;
    }
    return running;
}

static void slot_init(struct slot *s) {
    s->lock = (pthread_rwlock_t)PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
}

static void clients_open(void) {
    for (struct client *k = clients; k < clients + CLIENTS; k++) {
        pthread_mutex_init(&k->loop, NULL);
        slot_init(&k->slot);
        slot_init(&k->temporary);
        for (int i = 0; i < CONSUMERS; i++)
            slot_init(&k->consumers[i]);
        client_replace(k, true);
    }
}

static void clients_close(void) {
    mr_error error;
    for (struct client *k = clients; k < clients + CLIENTS; k++) {
        mr_client *c = k->slot.handle;
        REQUIRE(mr_publish(c, "plain", publication(), PATIENCE_MS, NULL, &error) == MR_OK, "%s", error.text);
        client_replace(k, false);
    }
}

int main(int argc, char **argv) {
    REQUIRE(argc == 3, "usage: threads SEED THREADS");
    seed = strtoull(argv[1], NULL, 10);
    int count = (int)strtol(argv[2], NULL, 10);
    REQUIRE(count > 0 && count <= THREADS_MAX, "%d threads", count);
    clients_open();
    clients_close(); /* nng's threads and descriptors stay */
    int threads = threads_now(), descriptors = descriptors_now();

    clients_open();
    for (int i = 0; i < count; i++) {
        callers[i].since = now_ms();
        REQUIRE(pthread_create(&callers[i].thread, NULL, caller_run, &callers[i]) == 0, "a thread");
    }
    UNTIL(stored > 0 && delivered > 0);
    puts("running");
    fflush(stdout);
    while (callers_watch(count))
        if (poll(&(struct pollfd){finished ? -1 : STDIN_FILENO, POLLIN, 0}, 1, 50) == 1)
            finished = true;
    for (int i = 0; i < count; i++)
        pthread_join(callers[i].thread, NULL);

    clients_close();
    await_callbacks();
    for (int i = 0; i < MESSAGES; i++)
        message_finish(atomic_exchange(&messages[i], NULL));
    await_callbacks();
    UNTIL(threads_now() <= threads);
    UNTIL(descriptors_now() <= descriptors);
    printf("%ld steps, %ld messages stored, %ld delivered\n", (long)calls, (long)stored, (long)delivered);
    return 0;
}
