// SPDX-License-Identifier: Apache-2.0
/*
 * A program on the C library that puppets.py steers. usage: puppet MAILBOX
 * Each line of input is a command, and gets one line in reply. Any error ends the program.
 *
 *   publish SIZE LABEL     consume CREDIT     take MILLISECONDS     skip     ack     close
 */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PATIENCE_MS = 60000, HELD_MAX = 10000, LABEL_BYTES = 16 };

static mr_error error;
static mr_client *client;
static mr_consumer *consumer;
static mr_message *held[HELD_MAX];
static size_t held_count;

static void must(int code) {
    if (code == MR_OK)
        return;
    printf("error %d: %s\n", code, error.text);
    exit(1);
}

static void publish(const char *mailbox, size_t size, const char *label) {
    char *body = calloc(1, size);
    snprintf(body, size, "%s", label);
    mr_publication message = {.struct_size = sizeof message, .payload = body, .payload_size = size};
    must(mr_publish(client, mailbox, &message, PATIENCE_MS, NULL, &error));
    free(body);
}

static void consume(const char *mailbox, uint32_t credit) {
    mr_consumer_options options = {.struct_size = sizeof options, .credit = credit};
    must(mr_consumer_open(client, mailbox, &options, PATIENCE_MS, &consumer, &error));
}

static void take(int64_t wait_ms) {
    size_t size;
    if (held_count == HELD_MAX)
        abort();
    int code = mr_consumer_next(consumer, wait_ms, &held[held_count], &error);
    if (code == MR_ETIMEOUT)
        return;
    must(code);
    printf("%.*s", LABEL_BYTES, (const char *)mr_message_payload(held[held_count++], &size));
}

static void ack(void) {
    for (size_t i = 0; i < held_count; i++) {
        must(mr_ack(held[i]));
        mr_message_free(held[i]);
    }
    held_count = 0;
}

int main(int argc, char **argv) {
    char line[128], label[LABEL_BYTES];
    unsigned number;
    if (argc != 2)
        return 2;
    must(mr_client_open(NULL, &client, &error));
    while (fgets(line, sizeof line, stdin)) {
        if (sscanf(line, "publish %u %15s", &number, label) == 2)
            publish(argv[1], number, label);
        else if (sscanf(line, "consume %u", &number) == 1)
            consume(argv[1], number);
        else if (sscanf(line, "take %u", &number) == 1)
            take(number);
        else if (strcmp(line, "skip\n") == 0)
            held_count--; /* freeing the message would give it back */
        else if (strcmp(line, "ack\n") == 0)
            ack();
        else if (strcmp(line, "close\n") == 0)
            must(mr_client_close(client, PATIENCE_MS, &error));
        else
            return 2;
        puts("");
        fflush(stdout);
    }
    return 0;
}
