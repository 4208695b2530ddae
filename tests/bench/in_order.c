// SPDX-License-Identifier: Apache-2.0
/*
 * Acks messages of singles.c, and checks that each has the number after the previous one. Exit 1: not so.
 *
 *   in_order MAILBOX FIRST COUNT
 */
#include <inttypes.h>
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>

enum { NUMBER_DIGITS = 12, WAIT_MS = 120000, REPORTS_MAX = 10 };

static mr_error error;

static void require(int code) {
    if (code == MR_OK)
        return;
    fprintf(stderr, "in_order: %s\n", error.text);
    exit(1);
}

static uint64_t number_of(const mr_message *message) {
    size_t size;
    const char *digits = mr_message_payload(message, &size);
    uint64_t number = 0;
    for (size_t i = 0; i < NUMBER_DIGITS && i < size; i++)
        number = 10 * number + (uint64_t)(digits[i] - '0');
    return number;
}

int main(int argc, char **argv) {
    if (argc != 4) {
        fputs("usage: in_order MAILBOX FIRST COUNT\n", stderr);
        return 2;
    }
    uint64_t expected = strtoull(argv[2], NULL, 10), count = strtoull(argv[3], NULL, 10), jumps = 0;
    mr_client *client;
    mr_consumer *consumer;
    require(mr_client_open(NULL, &client, &error));
    require(mr_consumer_open(client, argv[1], NULL, WAIT_MS, &consumer, &error));
    for (uint64_t i = 0; i < count; i++) {
        mr_message *message;
        require(mr_consumer_next(consumer, WAIT_MS, &message, &error));
        uint64_t number = number_of(message);
        if (number != expected && ++jumps <= REPORTS_MAX)
            fprintf(stderr, "in_order: message %" PRIu64 " came instead of %" PRIu64 "\n", number, expected);
        expected = number + 1;
        mr_ack(message);
        mr_message_free(message);
    }
    require(mr_client_close(client, WAIT_MS, &error));
    return jumps != 0;
}
