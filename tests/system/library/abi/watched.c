// SPDX-License-Identifier: Apache-2.0
/* usage: watched MAILBOX HEARTBEAT_TIMEOUT_MS own|borrowed
 * Takes one job, and makes no call until its input ends. Then acks the job. It prints its steps and notices.
 * With "borrowed", the job is done on the thread that runs the client's loop. */
#include <mailroom.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TIMEOUT_MS = 60000, STEP_MS = 20 };

static mr_client *client;
static int loop_fd = -1;
static pthread_t main_thread;
static _Atomic int borrowed, settled;

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    if (borrowed && !pthread_equal(pthread_self(), main_thread))
        abort();
    if (kind == MR_NOTICE_CONNECTED)
        puts(detail->text);
}

static void on_settled(void *ctx, int result, const mr_error *error) {
    printf("settled %s\n", mr_error_name(error ? error->code : MR_OK));
    settled = 1;
}

static void step(void) {
    if (borrowed)
        mr_client_turn(client);
    poll(&(struct pollfd){.fd = loop_fd, .events = POLLIN}, 1, STEP_MS);
}

int main(int argc, char **argv) {
    mr_client_options options = {.struct_size = sizeof options, .notice = on_notice};
    mr_consumer_options one = {.struct_size = sizeof one, .credit = 1};
    mr_consumer *consumer;
    mr_message *job;
    mr_error error;
    if (argc != 4)
        return 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    main_thread = pthread_self();
    options.heartbeat_timeout_ms = strtoll(argv[2], NULL, 10);
    if (mr_client_open(&options, &client, &error) != MR_OK ||
        mr_consumer_open(client, argv[1], &one, TIMEOUT_MS, &consumer, &error) != MR_OK)
        return printf("%s %s\n", mr_error_name(error.code), error.text), 1;
    if (strcmp(argv[3], "borrowed") == 0)
        borrowed = mr_client_borrow_loop(client, &loop_fd, NULL) == MR_OK;
    while (mr_consumer_next(consumer, 0, &job, NULL) != MR_OK)
        step();
    puts("busy");
    getchar();
    mr_settle_async(job, MR_ACK, 0, on_settled, NULL, NULL);
    while (!settled)
        step();
    mr_message_free(job);
    borrowed = 0;
    return mr_client_close(client, TIMEOUT_MS, NULL);
}
