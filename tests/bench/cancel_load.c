// SPDX-License-Identifier: Apache-2.0
/*
 * The client of message_goals.py. THREADS threads share CALLS blocking calls, which are numbered from FIRST.
 * The program prints the calls a second.
 *
 *   cancel_load publish MAILBOX THREADS FIRST CALLS       publishes messages of 100 bytes
 *   cancel_load schedule MAILBOX 1 1 JOBS                 schedules job.1 to job.JOBS
 *   cancel_load cancel MAILBOX THREADS FIRST CALLS JOBS   cancels scattered jobs among job.1 to job.JOBS
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <mailroom.h>

enum { WAIT_MS = 120000, THREADS_MAX = 64, BODY_BYTES = 100, SCHEDULE_WINDOW = 2000 };

static mr_client *client;
static const char *mailbox;
static const char body[BODY_BYTES];
static long end_call, jobs;
static atomic_long next_call;
static void (*make_call)(long call);

static void fail(const char *text) {
    fprintf(stderr, "cancel_load: %s\n", text);
    _Exit(1);
}

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void publish(long call) {
    mr_publication m = {.struct_size = sizeof m, .payload = body, .payload_size = sizeof body};
    mr_error error;
    if (mr_publish(client, mailbox, &m, WAIT_MS, NULL, &error) != MR_OK)
        fail(error.text);
}

/* A shard reports its longest turn since its start. The small window keeps the turns of this fill short. */
static void schedule(long call) {
    const int64_t month_ms = INT64_C(30) * 24 * 3600 * 1000;
    char id[32];
    snprintf(id, sizeof id, "job.%ld", call);
    mr_publication m = {.struct_size = sizeof m,
                        .payload = body,
                        .payload_size = sizeof body,
                        .delay_ms = month_ms,
                        .id = id};
    mr_error error;
    if (mr_publish_async(client, mailbox, &m, WAIT_MS, 0, NULL, NULL, &error) != MR_OK)
        fail(error.text);
    if (call % SCHEDULE_WINDOW == 0 && mr_client_flush(client, WAIT_MS, &error) != MR_OK)
        fail(error.text);
}

/* The step is a prime above `jobs`, so no job is chosen twice. */
static void cancel(long call) {
    const long step = 2654435761;
    char id[32];
    uint64_t cancelled;
    mr_error error;
    snprintf(id, sizeof id, "job.%ld", 1 + call * step % jobs);
    if (mr_mailbox_cancel(client, mailbox, id, WAIT_MS, &cancelled, &error) != MR_OK)
        fail(error.text);
    if (cancelled != 1)
        fail("a cancel has not found exactly one job");
}

static void *run(void *unused) {
    for (long call = next_call++; call < end_call; call = next_call++)
        make_call(call);
    return NULL;
}

int main(int argc, char **argv) {
    pthread_t threads[THREADS_MAX];
    mr_error error;
    if (argc < 2 || argc != (strcmp(argv[1], "cancel") == 0 ? 7 : 6))
        return 2;
    long count = atol(argv[3]), calls = atol(argv[5]);
    if (count > THREADS_MAX)
        return 2;
    mailbox = argv[2];
    next_call = atol(argv[4]);
    end_call = next_call + calls;
    jobs = argc == 7 ? atol(argv[6]) : 0;
    make_call = strcmp(argv[1], "schedule") == 0 ? schedule : publish;
    if (jobs)
        make_call = cancel;
    if (mr_client_open(NULL, &client, &error) != MR_OK || mr_client_wait(client, WAIT_MS, &error) != MR_OK)
        fail(error.text);
    double began = now();
    for (long i = 0; i < count; i++)
        if (pthread_create(&threads[i], NULL, run, NULL) != 0)
            fail("cannot start a thread");
    for (long i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    printf("%f\n", (double)calls / (now() - began));
    return mr_client_close(client, WAIT_MS, &error) != MR_OK;
}
