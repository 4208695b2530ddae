// SPDX-License-Identifier: Apache-2.0
/* usage: PROGRAM FIELD=NUMBER...  (the fields of struct load). Prints "start", then the result as JSON. */
#include "load.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { BUCKET_US = 10, BUCKETS = 1000000, PAUSE_US = 100, PATIENCE_S = 120, SMALL_WINDOW = 16 };

struct load load = {.durable = 1,
                    .size = 256,
                    .window = 1000,
                    .batch = 100,
                    .prefetch = 1000,
                    .partitions = 1,
                    .pipelines = 1};

static pthread_barrier_t ready;
static int64_t began;
static _Alignas(64) atomic_long sent;
static _Alignas(64) atomic_long confirmed;
static _Alignas(64) atomic_long delivered;
static _Alignas(64) atomic_bool all_sent, over;
static _Alignas(64) atomic_bool awaits_room;
static sem_t room;
static atomic_uint latencies[BUCKETS];

void require(bool holds, const char *what) {
    if (holds)
        return;
    fprintf(stderr, "load failed: %s\n", what);
    _exit(1);
}

static int64_t now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

void load_start(void) {
    if (pthread_barrier_wait(&ready)) {
        if (!load.replay || all_sent)
            puts("start");
        began = now_us();
    }
    pthread_barrier_wait(&ready);
}

bool load_over(void) {
    return over;
}

bool load_all_sent(void) {
    return all_sent;
}

long load_unconfirmed(void) {
    return sent - confirmed;
}

static int64_t next_due(int64_t now) {
    return load.rate ? began + sent * INT64_C(1000000) / load.rate : now;
}

/* With a rate, a message carries its scheduled time, so that a stall counts in full. */
bool load_next(void *body) {
    int64_t now = now_us(), due = next_due(now);
    if (load.replay ? sent == load.replay : due - began >= load.milliseconds * INT64_C(1000))
        all_sent = true;
    if (all_sent || due > now || sent - (load.durable ? confirmed : delivered) >= load.window)
        return false;
    const int64_t stamp[] = {due, sent}; /* equal bodies would cross mailroom's local sockets only once */
    memcpy(body, stamp, sizeof stamp);
    sent++;
    return true;
}

void load_pause(void) {
    int64_t now = now_us(), left = next_due(now) - now;
    usleep(left > 0 ? (useconds_t)left : PAUSE_US);
}

/* A large window lasts longer than a pause, and a wake-up for each confirm would only cost time. */
void load_await_room(void) {
    if (load.window > SMALL_WINDOW || !load.durable || load.rate || all_sent) {
        load_pause();
        return;
    }
    awaits_room = true;
    if (load_unconfirmed() >= load.window)
        sem_wait(&room);
}

void load_confirmed(long count) {
    confirmed += count;
    if (awaits_room && atomic_exchange(&awaits_room, false))
        sem_post(&room);
}

void load_delivered(const void *body) {
    int64_t due, number;
    if (load.replay) { /* old messages have no latency */
        memcpy(&number, (const char *)body + sizeof due, sizeof number);
        require(number == delivered++ || load.workers, "each message once and in order");
        return;
    }
    memcpy(&due, body, sizeof due);
    int64_t bucket = (now_us() - due) / BUCKET_US;
    latencies[bucket < BUCKETS ? bucket : BUCKETS - 1]++;
    delivered++;
}

static double percentile_ms(long percent) {
    long bucket = 0;
    for (long seen = 0; !load.replay && seen * 100 < delivered * percent; bucket++)
        seen += latencies[bucket];
    return (double)(bucket * BUCKET_US) / 1000;
}

static void report(long count) {
    printf("{\"count\": %ld, \"rate\": %f, \"p50\": %f, \"p99\": %f, \"longest\": %f, "
           "\"window\": %d, \"prefetch\": %d}\n",
           count, (double)count * 1e6 / (double)(now_us() - began), percentile_ms(50), percentile_ms(99),
           percentile_ms(100), load.window, load.prefetch);
}

static void create_queues(void) {
    char name[32];
    puts("start");
    for (began = now_us(); sent < load.create; sent++) {
        int64_t before = now_us();
        snprintf(name, sizeof name, "q%ld", (long)sent);
        driver_create(name);
        load_delivered(&before);
    }
    report(sent);
    for (int i = 0; i < load.create; i++) {
        snprintf(name, sizeof name, "q%d", i);
        driver_delete(name);
    }
}

static void *work(void *consumer) {
    (consumer ? driver_consume : driver_publish)();
    return NULL;
}

/* The time includes what is still on its way when publishing ends. */
static void move_messages(void) {
    pthread_t threads[1 + CONSUMERS_MAX];
    int count = 1 + load.consume;
    pthread_barrier_init(&ready, NULL, count + 1);
    for (int i = 0; i < count; i++)
        require(pthread_create(&threads[i], NULL, work, i ? &load : NULL) == 0, "a thread");
    load_start();
    usleep(load.milliseconds * 1000);
    while (!all_sent || load_unconfirmed() > 0 || (load.consume && delivered < sent))
        usleep(5 * PAUSE_US);
    report(sent);
    over = true;
    for (int i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
}

static bool is_replayed(void) {
    bool is_time_up = load.keys && now_us() - began >= load.milliseconds * INT64_C(1000);
    return is_time_up || delivered >= load.replay;
}

static void replay_messages(void) {
    pthread_t thread;
    pthread_barrier_init(&ready, NULL, 2);
    for (int consumes = 0; consumes < 2; consumes++) {
        over = false;
        require(pthread_create(&thread, NULL, work, consumes ? &load : NULL) == 0, "a thread");
        load_start();
        while (!all_sent || (consumes ? !is_replayed() : confirmed < load.replay))
            usleep(10 * PAUSE_US);
        if (consumes)
            report(load.keys ? delivered : sent);
        over = true;
        pthread_join(thread, NULL);
    }
}

static void call_once(void *connection, const void *body) {
    if (load.call == CALL_REQUEST) {
        driver_calls.request(connection, body);
    } else if (load.call == CALL_PUBLISH) {
        driver_calls.publish(connection, body);
    } else {
        connection = driver_calls.connect(1);
        driver_calls.publish(connection, body);
        driver_calls.close(connection);
    }
}

static void *call_repeatedly(void *connection) {
    void *body = calloc(1, load.size);
    call_once(connection, body); /* the first call looks up names, and creates what it needs */
    load_start();
    for (int64_t now; (now = now_us()) - began < load.milliseconds * INT64_C(1000); sent++) {
        memcpy(body, &now, sizeof now);
        call_once(connection, body);
        load_delivered(body);
    }
    free(body);
    return NULL;
}

/* The callers share one connection. They, the queue's leader and the server are on different nodes. */
static void make_calls(void) {
    pthread_t threads[CONSUMERS_MAX];
    require(&driver_calls && load.callers <= CONSUMERS_MAX, "a driver with calls, and at most 256 callers");
    if (load.call == CALL_REQUEST)
        driver_calls.serve(driver_calls.connect(2));
    void *connection = driver_calls.connect(1);
    pthread_barrier_init(&ready, NULL, load.callers);
    for (int i = 0; i < load.callers; i++)
        require(pthread_create(&threads[i], NULL, call_repeatedly, connection) == 0, "a thread");
    for (int i = 0; i < load.callers; i++)
        pthread_join(threads[i], NULL);
    report(sent);
    driver_calls.close(connection);
}

int main(int count, char **arguments) {
#define FIELD(name) (sscanf(arguments[i], #name "=%d", &load.name) == 1)
    for (int i = 1; i < count; i++)
        require(FIELD(ports[0]) || FIELD(ports[1]) || FIELD(ports[2]) || FIELD(replicas) || FIELD(durable) ||
                    FIELD(consume) || FIELD(size) || FIELD(window) || FIELD(batch) || FIELD(prefetch) ||
                    FIELD(rate) || FIELD(milliseconds) || FIELD(create) || FIELD(stream) || FIELD(replay) ||
                    FIELD(partitions) || FIELD(least_loaded) || FIELD(keeps) || FIELD(ttl_ms) ||
                    FIELD(rejects) || FIELD(nacks) || FIELD(workers) || FIELD(callers) || FIELD(call) ||
                    FIELD(sends_at_once) || FIELD(keys) || FIELD(ordered_keys) || FIELD(by_key) ||
                    FIELD(job_us) || FIELD(credit) || FIELD(written) || FIELD(confirms_every) ||
                    FIELD(acks_every) || FIELD(single_acks) || FIELD(pipelines) || FIELD(pipelined_acks) ||
                    FIELD(random_keys),
                arguments[i]);
    require(load.ports[0] && load.size >= 16, "expected ports[0]=PORT and a size of at least 16");
    require(load.consume >= 0 && load.consume <= CONSUMERS_MAX, "expected 0 to 256 consumers");
    setlinebuf(stdout);
    sem_init(&room, 0, 0);
    alarm(PATIENCE_S + load.milliseconds / 1000);
    driver_create(QUEUE);
    (load.create    ? create_queues
     : load.callers ? make_calls
     : load.replay  ? replay_messages
                    : move_messages)();
    driver_delete(QUEUE);
    return 0;
}
