// SPDX-License-Identifier: Apache-2.0
/*
 * Publishes and checks messages whose bytes follow from their number. accounts.py reads the output.
 *
 *     numbered publish MAILBOX SIZE COUNT FIRST RATE   one at a time, and at most RATE bytes a second (0: no
 *                                                      limit). SIGTERM ends the run early
 *     numbered read MAILBOX SIZE COUNT OFFSET          reads a stream from this offset
 *     numbered take MAILBOX SIZE COUNT                 consumes and acks
 *     numbered look MAILBOX SIZE COUNT                 consumes, and gives all back
 */
#include <inttypes.h>
#include <mailroom.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { TIMEOUT_MS = 60000, WORDS_MAX = 1 << 17 };

struct task {
    mr_client *client;
    const char *mailbox;
    uint64_t size, count;
};

static volatile sig_atomic_t stops;

static void on_signal(int number) {
    stops = 1;
}

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

/* The body begins with the number. The result is valid until the next call. */
static const void *body_of(uint64_t number, size_t size) {
    static uint64_t words[WORDS_MAX];
    for (size_t i = 0; i * sizeof *words < size; i++) {
        words[i] = number;
        number = number * 6364136223846793005U + 1442695040888963407U;
    }
    return words;
}

/* Prints "NUMBER SECONDS stored" or "NUMBER SECONDS ERROR" for each message. */
static void publish(const struct task *t, uint64_t first, uint64_t rate) {
    double start = now();
    signal(SIGTERM, on_signal);
    for (uint64_t i = 0; i < t->count && !stops; i++) {
        mr_error error;
        mr_publication p = {
            .struct_size = sizeof p, .payload = body_of(first + i, t->size), .payload_size = t->size};
        double sent = now();
        int code = mr_publish(t->client, t->mailbox, &p, TIMEOUT_MS, NULL, &error);
        printf("%" PRIu64 " %f %s\n", first + i, now() - sent, code == MR_OK ? "stored" : error.text);
        fflush(stdout);
        double pause = rate ? start + (double)((i + 1) * t->size) / (double)rate - now() : 0;
        if (pause > 0)
            usleep((useconds_t)(pause * 1e6));
    }
}

/* Prints "NUMBER OFFSET right" or "NUMBER OFFSET wrong". */
static void check(const struct task *t, const mr_message *m) {
    size_t size;
    uint64_t number = 0;
    const void *body = mr_message_payload(m, &size);
    if (size >= sizeof number)
        memcpy(&number, body, sizeof number);
    bool right = size == t->size && memcmp(body, body_of(number, size), size) == 0;
    printf("%" PRIu64 " %" PRIu64 " %s\n", number, mr_message_offset(m), right ? "right" : "wrong");
}

static int consume(const struct task *t, const mr_consumer_options *options, bool acks, mr_error *error) {
    mr_consumer *consumer;
    int code = mr_consumer_open(t->client, t->mailbox, options, TIMEOUT_MS, &consumer, error);
    for (uint64_t i = 0; i < t->count && code == MR_OK; i++) {
        mr_message *m;
        code = mr_consumer_next(consumer, TIMEOUT_MS, &m, error);
        if (code != MR_OK)
            break;
        check(t, m);
        if (!acks)
            continue; /* a freed message would be delivered again at once */
        code = mr_settle(m, MR_ACK, 0, TIMEOUT_MS, error);
        mr_message_free(m);
    }
    return code;
}

int main(int argc, char **argv) {
    enum { SIZE = 3, COUNT, START, RATE, ARGUMENTS_MAX };
    uint64_t numbers[ARGUMENTS_MAX] = {0};
    for (int i = SIZE; i < argc && i < ARGUMENTS_MAX; i++)
        numbers[i] = strtoull(argv[i], NULL, 10);
    if (numbers[SIZE] < sizeof(uint64_t) || numbers[SIZE] > WORDS_MAX * sizeof(uint64_t))
        return fprintf(stderr, "usage: numbered publish|read|take|look MAILBOX SIZE COUNT ...\n"), 2;
    struct task t = {.mailbox = argv[2], .size = numbers[SIZE], .count = numbers[COUNT]};
    mr_error error;
    if (mr_client_open(NULL, &t.client, &error) != MR_OK)
        return fprintf(stderr, "numbered: %s\n", error.text), 1;

    mr_consumer_options options = {.struct_size = sizeof options};
    bool looks = strcmp(argv[1], "look") == 0;
    if (strcmp(argv[1], "read") == 0) {
        options.flags = MR_CONSUMER_READER;
        options.from = MR_FROM_OFFSET;
        options.from_value = numbers[START];
    } else {
        options.credit = looks ? (uint32_t)t.count : 1;
    }
    if (strcmp(argv[1], "publish") == 0)
        publish(&t, numbers[START], numbers[RATE]);
    else if (consume(&t, &options, !looks, &error) != MR_OK)
        return fprintf(stderr, "numbered: %s\n", error.text), 1;
    return mr_client_close(t.client, TIMEOUT_MS, NULL) != MR_OK;
}
