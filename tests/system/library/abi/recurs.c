// SPDX-License-Identifier: Apache-2.0
/* usage: recurs MAILBOX
 * A worker that does what each line of its input says, and prints the result:
 *   take N       takes N jobs, and acks all but the last
 *   ack, nack    settles the last job
 *   publish ID   publishes a job from another thread, through a second client */
#include <mailroom.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TIMEOUT_MS = 60000, HOUR_MS = 3600000 };

static const char *mailbox;
static mr_client *publisher;

static void *publish(void *id) {
    const mr_publication job = {.struct_size = sizeof job, .payload = "x", .payload_size = 1, .id = id};
    mr_receipt receipt;
    int code = mr_publish(publisher, mailbox, &job, TIMEOUT_MS, &receipt, NULL);
    return (void *)(code ? mr_error_name(code) : receipt.duplicate == 2 ? "repeat" : "stored");
}

static const char *take(mr_consumer *consumer, long count, mr_message **last) {
    for (long i = 0; i < count; i++) {
        if (i)
            mr_ack(*last);
        mr_message_free(*last);
        int code = mr_consumer_next(consumer, TIMEOUT_MS, last, NULL);
        if (code)
            return mr_error_name(code);
    }
    return mr_message_id(*last);
}

int main(int argc, char **argv) {
    mr_client *client;
    mr_consumer *consumer;
    mr_message *job = NULL;
    mailbox = argv[argc - 1];
    if (mr_client_open(NULL, &client, NULL) || mr_client_open(NULL, &publisher, NULL) ||
        mr_consumer_open(client, mailbox, NULL, TIMEOUT_MS, &consumer, NULL))
        return 2;
    for (char line[100]; fgets(line, sizeof line, stdin); fflush(stdout)) {
        pthread_t thread;
        void *result;
        line[strcspn(line, "\n")] = 0;
        if (strncmp(line, "take ", 5) == 0) {
            puts(take(consumer, strtol(line + 5, NULL, 10), &job));
        } else if (strncmp(line, "publish ", 8) == 0) {
            if (pthread_create(&thread, NULL, publish, line + 8) || pthread_join(thread, &result))
                return 2;
            puts(result);
        } else {
            bool acks = strcmp(line, "ack") == 0;
            puts(mr_settle(job, acks ? MR_ACK : MR_NACK, acks ? 0 : HOUR_MS, TIMEOUT_MS, NULL) ? "failed"
                                                                                               : "done");
        }
    }
    mr_message_free(job);
    mr_consumer_close(consumer, TIMEOUT_MS, NULL);
    return mr_client_close(publisher, TIMEOUT_MS, NULL) || mr_client_close(client, TIMEOUT_MS, NULL);
}
