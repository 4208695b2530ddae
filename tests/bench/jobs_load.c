// SPDX-License-Identifier: Apache-2.0
/*
 * The client of tests/bench/jobs. Each mode prints its figures on one line.
 *
 *   jobs_load drain MAILBOX COUNT             consumes delayed messages: median and worst lateness in ms
 *   jobs_load rate MAILBOX COUNT PRIORITIES   publishes and consumes at once: messages per second
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <mailroom.h>

enum { PAYLOAD_BYTES = 256, WAIT_MS = 3600000, LATE_MS_MAX = 10000 };

static const char payload[PAYLOAD_BYTES];
static const char *mailbox;
static long count, priorities;

static void require(int code, const mr_error *error) {
    if (code == MR_OK)
        return;
    fprintf(stderr, "jobs_load: %s\n", error->text);
    _Exit(1);
}

static int64_t now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    return (int64_t)t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static mr_client *open_client(void) {
    mr_client *client;
    mr_error error;
    require(mr_client_open(NULL, &client, &error), &error);
    return client;
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    if (error)
        require(error->code, error);
}

static void *publish_mixed(void *unused) {
    mr_client *client = open_client();
    mr_publication m = {.struct_size = sizeof m, .payload = payload, .payload_size = sizeof payload};
    mr_error error;
    for (long i = 0; i < count; i++) {
        m.priority = (uint32_t)(random() % priorities);
        require(mr_publish_async(client, mailbox, &m, WAIT_MS, 0, on_published, NULL, &error), &error);
    }
    require(mr_client_close(client, WAIT_MS, &error), &error);
    return unused;
}

static void consume(int delayed) {
    static long late[LATE_MS_MAX + 1];
    mr_client *client = open_client();
    mr_consumer *consumer;
    mr_message *m;
    mr_error error;
    int64_t previous = 0, worst = 0, median = 0;
    require(mr_consumer_open(client, mailbox, NULL, WAIT_MS, &consumer, &error), &error);
    for (long i = 0; i < count; i++) {
        require(mr_consumer_next(consumer, WAIT_MS, &m, &error), &error);
        if (delayed) {
            int64_t due = mr_message_due_us(m), ms = (now_us() - due) / 1000;
            if (ms < 0 || due < previous)
                require(MR_EINVALID, &(mr_error){.text = "a message came early or out of order"});
            late[ms < LATE_MS_MAX ? ms : LATE_MS_MAX]++;
            worst = ms > worst ? ms : worst;
            previous = due;
        }
        mr_ack(m);
    }
    require(mr_client_close(client, WAIT_MS, &error), &error);
    for (long seen = late[0]; delayed && seen < count / 2;)
        seen += late[++median];
    if (delayed)
        printf("%lld %lld\n", (long long)median, (long long)worst);
}

int main(int argc, char **argv) {
    pthread_t publisher;
    if (argc < 4)
        return 2;
    mailbox = argv[2];
    count = strtol(argv[3], NULL, 10);
    priorities = argc > 4 ? strtol(argv[4], NULL, 10) : 1;
    if (strcmp(argv[1], "drain") == 0) {
        consume(1);
        return 0;
    }
    int64_t start = now_us();
    pthread_create(&publisher, NULL, publish_mixed, NULL);
    consume(0);
    pthread_join(publisher, NULL);
    printf("%.0f\n", (double)count * 1e6 / (double)(now_us() - start));
    return 0;
}
