// SPDX-License-Identifier: Apache-2.0
/*
 * A worker with 8 threads. Jobs may take longer than the mailbox's ack timeout, because the library renews
 * their leases. SIGTERM or Ctrl-C lets the running jobs finish, and leaves the others in the mailbox. Here, a
 * job begins with the number of milliseconds that it takes. One that fails four times moves to the mailbox
 * "failed".
 *
 *     pool MAILBOX
 */
#define _POSIX_C_SOURCE 200809L
#include <mailroom.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { THREADS = 8, STEP_MS = 50, FINISH_MS = 60000 };

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    (void)ctx;
    if (kind == MR_NOTICE_SETTINGS_IGNORED || kind == MR_NOTICE_KEYS_UNORDERED)
        fprintf(stderr, "%s\n", detail->text);
}

/* A mailbox that exists keeps its settings. So all programs of a mailbox ask for the same ones, and may start
 * in any order. */
static int create_mailboxes(mr_client *client, const char *jobs, mr_error *error) {
    const mr_setting settings[] = {
        {"retry-backoff", "100ms..1m"},
        {"max-deliveries", "4"},
        {"dead-letter", "failed"},
        {"isolate-retries", "10s"}, /* a job that crashes the program takes no others with it */
    };
    size_t count = sizeof settings / sizeof *settings;
    int code = mr_mailbox_ensure(client, "failed", NULL, MR_TIMEOUT_DEFAULT, error);
    if (code != MR_OK)
        return code;
    return mr_mailbox_ensure_with(client, jobs, settings, count, MR_TIMEOUT_DEFAULT, error);
}

/* Replace this with the work of your program. */
static void work(void *ctx, mr_consumer *consumer, mr_message *job) {
    char text[64];
    size_t size;
    const char *payload = mr_message_payload(job, &size);
    snprintf(text, sizeof text, "%.*s", (int)size, size ? payload : "");
    printf("began %s\n", text);
    long left_ms = strtol(text, NULL, 10);
    for (; left_ms > 0 && mr_message_lease_ms(job) > 0; left_ms -= STEP_MS)
        poll(NULL, 0, STEP_MS);
    if (left_ms <= 0)
        mr_ack(job);
    printf("%s %s\n", left_ms <= 0 ? "finished" : "lost the lease of", text);
    mr_message_free(job);
}

/* If the mailbox was deleted, for example, end the program too. */
static void ended(void *ctx, const mr_error *why) {
    if (why->code == MR_ECANCELLED)
        return;
    fprintf(stderr, "%s\n", why->text);
    *(int *)ctx = 1;
    kill(getpid(), SIGTERM);
}

int main(int argc, char **argv) {
    if (argc != 2)
        return fprintf(stderr, "usage: pool MAILBOX\n"), 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigprocmask(SIG_BLOCK, &signals, NULL);

    static int failed;
    mr_consumer_options options = {
        .struct_size = sizeof options, .consume = work, .threads = THREADS, .ended = ended, .ctx = &failed};
    mr_client_options notices = {.struct_size = sizeof notices, .notice = on_notice};
    mr_client *client;
    mr_consumer *worker;
    mr_error error;
    int number;
    if (mr_client_open(&notices, &client, &error) != MR_OK ||
        create_mailboxes(client, argv[1], &error) != MR_OK ||
        mr_consumer_open(client, argv[1], &options, MR_TIMEOUT_DEFAULT, &worker, &error) != MR_OK) {
        fprintf(stderr, "%s\n", error.text);
        mr_client_close(client, 0, NULL);
        return 1;
    }
    sigwait(&signals, &number);
    if (mr_client_close(client, FINISH_MS, &error) != MR_OK) /* waits for the running jobs */
        return fprintf(stderr, "%s\n", error.text), 1;
    return failed;
}
