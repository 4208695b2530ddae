// SPDX-License-Identifier: Apache-2.0
/* usage: steps MAILBOX SUBSCRIPTION THREADS CREDIT RENEW_MS
 * A worker with neither `ended` nor `notice`, which runs until its input ends. It prints each job that it
 * acks. At its first delivery, a job "release" is released, and a job "hang" never ends. A job "collect"
 * takes nine more, and then acks all ten. */
#include <mailroom.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TIMEOUT_MS = 120000, BATCH = 10 };

static int is(const mr_message *job, const char *word) {
    size_t size;
    const char *body = mr_message_payload(job, &size);
    return size == strlen(word) && memcmp(body, word, size) == 0;
}

static void finish(mr_message *job) {
    size_t size;
    const char *body = mr_message_payload(job, &size);
    printf("%.*s\n", (int)size, body);
    mr_ack(job);
    mr_message_free(job);
}

static void collect(mr_consumer *consumer, mr_message *first) {
    mr_message *batch[BATCH] = {first};
    for (int i = 1; i < BATCH; i++)
        if (mr_consumer_next(consumer, TIMEOUT_MS, &batch[i], NULL) != MR_OK)
            exit(1);
    for (int i = 0; i < BATCH; i++)
        finish(batch[i]);
}

static void work(void *ctx, mr_consumer *consumer, mr_message *job) {
    int is_new = !mr_message_redelivered(job);
    while (is_new && is(job, "hang"))
        pause();
    if (is_new && is(job, "release")) {
        mr_release(job);
        mr_message_free(job);
    } else if (is(job, "collect")) {
        collect(consumer, job);
    } else {
        finish(job);
    }
}

int main(int argc, char **argv) {
    mr_client *client;
    mr_consumer *consumer;
    mr_error error;
    if (argc != 6)
        return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    mr_consumer_options options = {.struct_size = sizeof options,
                                   .consume = work,
                                   .subscription = argv[2],
                                   .threads = (uint32_t)strtoul(argv[3], NULL, 10),
                                   .credit = (uint32_t)strtoul(argv[4], NULL, 10),
                                   .renew_ms = strtoll(argv[5], NULL, 10)};
    if (mr_client_open(NULL, &client, &error) != MR_OK ||
        mr_consumer_open(client, argv[1], &options, TIMEOUT_MS, &consumer, &error) != MR_OK)
        return printf("%s\n", error.text), 1;
    puts("ready");
    getchar();
    return mr_client_close(client, TIMEOUT_MS, NULL);
}
