// SPDX-License-Identifier: Apache-2.0
/*
 * The client of key_goals.py and message_goals.py. A key is a prefix and a number.
 *
 *   keys_load rotate MAILBOX PREFIX KEYS EACH SIZE   publishes one job of each key, EACH times over
 *   keys_load bulk MAILBOX PREFIX KEYS EACH SIZE     publishes all jobs of one key, and then those of the
 * next keys_load probe MAILBOX PREFIX KEYS              publishes one job of each key, and waits for each
 * receipt keys_load work MAILBOX [COUNT]                   acks jobs, and ends after COUNT of them
 *
 * For the worker, a job of the prefix "down" fails for an hour. For a job of a prefix that begins with "new",
 * it prints when the job was sent and when it began, in seconds of CLOCK_MONOTONIC.
 */
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <mailroom.h>

enum { WAIT_MS = 120000, HOUR_MS = 3600000, PROBE_PAUSE_US = 20000, THREADS = 8 };

static mr_client *client;
static mr_error error;
static atomic_long jobs_left;
static sem_t done;

static void require(int code, const mr_error *failure) {
    if (code == MR_OK)
        return;
    fprintf(stderr, "keys_load: %s\n", failure->text);
    _Exit(1);
}

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
    if (failure)
        require(failure->code, failure);
}

static void publish(const char *mode, const char *mailbox, const char *prefix, long keys, long each,
                    size_t size) {
    bool is_bulk = strcmp(mode, "bulk") == 0, is_probe = strcmp(mode, "probe") == 0;
    double *payload = calloc(1, size + sizeof *payload);
    char key[64];
    mr_publication m = {.struct_size = sizeof m, .payload = payload, .payload_size = size, .key = key};
    for (long i = 0; i < keys * each; i++) {
        m.key_size = (size_t)snprintf(key, sizeof key, "%.32s%ld", prefix, is_bulk ? i / each : i % keys);
        *payload = now();
        if (is_probe) {
            require(mr_publish(client, mailbox, &m, WAIT_MS, NULL, &error), &error);
            usleep(PROBE_PAUSE_US);
        } else {
            require(mr_publish_async(client, mailbox, &m, WAIT_MS, 0, on_published, NULL, &error), &error);
        }
    }
    free(payload);
}

static bool has_prefix(const mr_message *m, const char *prefix) {
    size_t size;
    const void *key = mr_message_key(m, &size);
    return size >= strlen(prefix) && memcmp(key, prefix, strlen(prefix)) == 0;
}

static void on_job(void *ctx, mr_consumer *consumer, mr_message *m) {
    if (has_prefix(m, "new")) {
        double sent;
        memcpy(&sent, mr_message_payload(m, NULL), sizeof sent);
        printf("%f %f\n", sent, now());
    }
    bool fails = has_prefix(m, "down");
    mr_settle_async(m, fails ? MR_NACK : MR_ACK, fails ? HOUR_MS : 0, NULL, NULL, NULL);
    mr_message_free(m);
    if (!fails && atomic_fetch_sub(&jobs_left, 1) == 1)
        sem_post(&done);
}

static void work(const char *mailbox, long count) {
    mr_consumer *consumer;
    mr_consumer_options options = {.struct_size = sizeof options, .consume = on_job, .threads = THREADS};
    jobs_left = count;
    sem_init(&done, 0, 0);
    require(mr_consumer_open(client, mailbox, &options, WAIT_MS, &consumer, &error), &error);
    sem_wait(&done);
}

int main(int argc, char **argv) {
    bool works = argc > 2 && strcmp(argv[1], "work") == 0;
    if (!works && argc != 5 && argc != 7)
        return 2;
    setlinebuf(stdout);
    require(mr_client_open(NULL, &client, &error), &error);
    require(mr_client_wait(client, WAIT_MS, &error), &error);
    if (works)
        work(argv[2], argc > 3 ? atol(argv[3]) : 0);
    else if (argc == 5)
        publish(argv[1], argv[2], argv[3], atol(argv[4]), 1, sizeof(double));
    else
        publish(argv[1], argv[2], argv[3], atol(argv[4]), atol(argv[5]), (size_t)atol(argv[6]));
    require(mr_client_close(client, WAIT_MS, &error), &error);
    return 0;
}
