// SPDX-License-Identifier: Apache-2.0
/* consume --exec: runs a shell command for each message, and settles the message by the exit code. */
#ifndef MAILROOM_CLI_EXEC_H
#define MAILROOM_CLI_EXEC_H

#include <pthread.h>

#include "client/cli/cli.h"

enum { EXEC_JOBS_MAX = 1024 };

struct exec {
    struct cli *cli;
    mr_consumer *consumer; /* opened with exec_options */
    const char *command;
    uint64_t jobs;   /* runs at a time */
    uint64_t count;  /* runs in all; 0: no limit */
    int64_t wait_ms; /* end after this time without a run; -1: never */
    bool reads;      /* as a reader, which gets no message again */
    bool reply;      /* publish the output to the message's reply-to */
    int signals;     /* a signalfd; after a signal, no run starts */

    uint64_t started; /* results */
    bool interrupted;
    mr_error error;

    pthread_mutex_t lock; /* for the results and the following fields */
    struct run *runs;
    uint64_t finished;
    int64_t idle_since_ms;
    bool ended; /* the worker has ended */
    int wake;   /* an eventfd of the main thread */
};

/* Makes the consumer a worker, which gets no message before exec_run. */
void exec_options(struct exec *e, mr_consumer_options *o);

/* Returns when no command runs any more. */
void exec_run(struct exec *e);

#endif
