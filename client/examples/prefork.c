// SPDX-License-Identifier: Apache-2.0
/*
 * A prefork server: its processes answer each request with the number of its bytes and their own id, until
 * SIGTERM or SIGINT. One that is killed is replaced. request.c is the other side.
 *
 * Fork first: the child of a process that has used the library cannot use it, even if the client was closed.
 * So the parent never calls the library, and each child opens a client of its own.
 *
 *     prefork MAILBOX PROCESSES
 */
#include <mailroom.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { PROCESSES_MAX = 64 };

static sigset_t signals; /* blocked in all processes, and taken with sigwait */

static void answer(void *client, mr_consumer *consumer, mr_message *request) {
    (void)consumer;
    char text[64];
    size_t size;
    mr_error error;
    mr_message_payload(request, &size);
    snprintf(text, sizeof text, "%zu bytes, says process %d", size, (int)getpid());
    mr_publication reply = {.struct_size = sizeof reply, .payload = text, .payload_size = strlen(text)};
    if (mr_reply(client, request, &reply, MR_TIMEOUT_DEFAULT, &error) == MR_OK)
        mr_ack(request);
    else if (error.advice == MR_FATAL)
        mr_reject(request);
    else
        mr_nack(request, 1000);
    mr_message_free(request);
}

/* Wakes the main thread, for example if the mailbox was deleted. */
static void on_ended(void *client, const mr_error *why) {
    (void)client, (void)why;
    kill(getpid(), SIGTERM);
}

static int child_main(const char *mailbox) {
    mr_error error;
    mr_client *client;
    mr_consumer *requests;
    int number;
    if (mr_client_open(NULL, &client, &error) != MR_OK)
        return fprintf(stderr, "%s\n", error.text), 1;
    mr_consumer_options options = {
        .struct_size = sizeof options, .consume = answer, .ctx = client, .threads = 1, .ended = on_ended};
    if (mr_mailbox_ensure(client, mailbox, NULL, MR_TIMEOUT_DEFAULT, &error) == MR_OK &&
        mr_consumer_open(client, mailbox, &options, MR_TIMEOUT_DEFAULT, &requests, &error) == MR_OK) {
        sigwait(&signals, &number);
        if (mr_consumer_error(requests, &error) == MR_OK)
            mr_consumer_close(requests, 30000, &error); /* waits for the running request */
    }
    if (error.code != MR_OK)
        fprintf(stderr, "%s\n", error.text);
    mr_client_close(client, 5000, NULL);
    return error.code != MR_OK;
}

static pid_t child_start(const char *mailbox) {
    pid_t parent = getpid(), child = fork();
    if (child < 0)
        perror("fork");
    if (child != 0)
        return child;
    prctl(PR_SET_PDEATHSIG, SIGTERM); /* do not outlive a parent that is killed */
    exit(getppid() == parent ? child_main(mailbox) : 1);
}

/* Replaces the children that were killed. Returns 1 if one has failed, as its replacement would. */
static int children_replace(pid_t *children, int count, const char *mailbox) {
    int status;
    for (int i = 0; i < count; i++) {
        if (waitpid(children[i], &status, WNOHANG) != children[i])
            continue;
        children[i] = WIFEXITED(status) && WEXITSTATUS(status) != 0 ? -1 : child_start(mailbox);
        if (children[i] < 0)
            return 1;
    }
    return 0;
}

int main(int argc, char **argv) {
    long count = argc == 3 ? strtol(argv[2], NULL, 10) : 0;
    if (count < 1 || count > PROCESSES_MAX)
        return fprintf(stderr, "usage: prefork MAILBOX PROCESSES (1 to %d)\n", PROCESSES_MAX), 2;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGCHLD);
    sigprocmask(SIG_BLOCK, &signals, NULL);

    pid_t children[PROCESSES_MAX] = {0};
    int failed = 0, number, status;
    for (int i = 0; i < count && !failed; i++) {
        children[i] = child_start(argv[1]);
        failed = children[i] < 0;
    }
    while (!failed && sigwait(&signals, &number) == 0 && number == SIGCHLD)
        failed = children_replace(children, (int)count, argv[1]);
    for (int i = 0; i < count; i++)
        if (children[i] > 0)
            kill(children[i], SIGTERM);
    while (wait(&status) > 0)
        failed |= status != 0;
    return failed;
}
