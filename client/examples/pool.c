// SPDX-License-Identifier: Apache-2.0
/*
 * A worker with 8 threads. Jobs may take longer than the mailbox's ack timeout, because the library renews
 * their leases. SIGTERM or Ctrl-C lets the running jobs finish, and leaves the others in the mailbox. Here, a
 * job begins with the number of milliseconds that it takes.
 *
 *     pool MAILBOX
 */
#define _POSIX_C_SOURCE 200809L
#include <mailroom.h>
#include <poll.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

enum { THREADS = 8, STEP_MS = 50, FINISH_MS = 60000 };

static sem_t stop;

/* The program blocks no signal, because its jobs and their commands would inherit that. */
static void on_signal(int number) {
    (void)number;
    sem_post(&stop);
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
    sem_post(&stop);
}

int main(int argc, char **argv) {
    if (argc != 2)
        return fprintf(stderr, "usage: pool MAILBOX\n"), 2;
    setvbuf(stdout, NULL, _IOLBF, 0);
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    sem_init(&stop, 0, 0);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);

    static int failed;
    mr_consumer_options options = {
        .struct_size = sizeof options, .consume = work, .threads = THREADS, .ended = ended, .ctx = &failed};
    mr_client *client;
    mr_consumer *worker;
    mr_error error;
    if (mr_client_open(NULL, &client, &error) != MR_OK ||
        mr_mailbox_ensure(client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &error) != MR_OK ||
        mr_consumer_open(client, argv[1], &options, MR_TIMEOUT_DEFAULT, &worker, &error) != MR_OK) {
        fprintf(stderr, "%s\n", error.text);
        mr_client_close(client, 0, NULL);
        return 1;
    }
    while (sem_wait(&stop) != 0) {
    }
    if (mr_client_close(client, FINISH_MS, &error) != MR_OK) /* waits for the running jobs */
        return fprintf(stderr, "%s\n", error.text), 1;
    return failed;
}
