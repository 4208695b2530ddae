// SPDX-License-Identifier: Apache-2.0
/*
 * A link in a chain of jobs. It prints the records that books.py reads, until SIGTERM.
 *
 *     chain TO         publishes numbered jobs, every second one with a delay
 *     chain FROM TO    passes each job on and then acks it; every fifth goes as a dead letter
 */
#include <inttypes.h>
#include <mailroom.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* Delayed jobs are older than the safe point when a worker gets them. */
enum { DELAY_MS = 6000, PAUSE_US = 25000, TIMEOUT_MS = 60000, POLL_MS = 200 };

static volatile sig_atomic_t stops;

static void on_signal(int number) {
    stops = 1;
}

static void record(const char *event, const char *mailbox, long job, uint32_t partition, uint64_t offset,
                   const char *remark) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    printf("%ld.%09ld %s %s %ld %u/%" PRIu64 " %s\n", (long)now.tv_sec, now.tv_nsec, event, mailbox, job,
           partition, offset, remark);
    fflush(stdout);
}

static bool publish(mr_client *client, const char *mailbox, long job, int64_t delay_ms) {
    char payload[24];
    mr_error error;
    mr_receipt receipt = {0};
    mr_publication p = {.struct_size = sizeof p, .payload = payload, .delay_ms = delay_ms};
    p.payload_size = (size_t)snprintf(payload, sizeof payload, "%ld", job);
    record("sent", mailbox, job, 0, UINT64_MAX, "");
    bool stored = mr_publish(client, mailbox, &p, TIMEOUT_MS, &receipt, &error) == MR_OK;
    record(stored ? "stored" : "failed", mailbox, job, receipt.partition,
           stored ? receipt.offset : UINT64_MAX, stored ? "" : error.text);
    return stored;
}

static void pass_on(mr_client *client, mr_message *m, const char *to) {
    char text[24];
    size_t size;
    mr_error error;
    const char *payload = mr_message_payload(m, &size), *from = mr_message_mailbox(m);
    snprintf(text, sizeof text, "%.*s", (int)size, payload);
    long job = strtol(text, NULL, 10);
    record(mr_message_redelivered(m) ? "again" : "got", from, job, mr_message_partition(m),
           mr_message_offset(m), "");
    int kind = job % 5 == 0 ? MR_REJECT : publish(client, to, job, 0) ? MR_ACK : MR_NACK;
    bool done = mr_settle(m, kind, 0, TIMEOUT_MS, &error) == MR_OK;
    if (!done || kind != MR_NACK)
        record(done ? "settled" : "failed", from, job, mr_message_partition(m), mr_message_offset(m),
               done ? "" : error.text);
    mr_message_free(m);
}

static bool work(mr_client *client, const char *from, const char *to, mr_error *error) {
    mr_consumer_options options = {.struct_size = sizeof options, .credit = 4};
    mr_consumer *consumer;
    mr_message *m;
    int code = mr_consumer_open(client, from, &options, TIMEOUT_MS, &consumer, error);
    if (code != MR_OK)
        return false;
    while (!stops && (code == MR_OK || code == MR_ETIMEOUT))
        if ((code = mr_consumer_next(consumer, POLL_MS, &m, error)) == MR_OK)
            pass_on(client, m, to);
    return stops;
}

int main(int argc, char **argv) {
    mr_error error;
    mr_client *client;
    if (argc < 2 || argc > 3)
        return fprintf(stderr, "usage: chain [FROM] TO\n"), 2;
    signal(SIGTERM, on_signal);
    if (mr_client_open(NULL, &client, &error) != MR_OK ||
        (argc == 3 && !work(client, argv[1], argv[2], &error)))
        return fprintf(stderr, "chain: %s\n", error.text), 1;
    for (long job = 1; !stops; job++) {
        publish(client, argv[1], job, job % 2 * DELAY_MS);
        usleep(PAUSE_US);
    }
    return mr_client_close(client, TIMEOUT_MS, NULL) != MR_OK;
}
