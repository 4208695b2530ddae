// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps `mailroom bench` from harming foreign messages: those that no run of bench has published.
 * The guard refuses or stops a run that would ack one, push one out, or delete its mailbox.
 */
#ifndef MAILROOM_CLI_BENCH_GUARD_H
#define MAILROOM_CLI_BENCH_GUARD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "client/include/mailroom.h"

enum { BENCH_STAMP_BYTES = 32, BENCH_MAGIC = 0x6d726231 };

struct bench_plan {
    const char *mailbox;
    uint64_t size;
    uint64_t publishes; /* the number of messages */
    bool consumes;
    bool asks_auto_delete;
    bool accepts_loss; /* the guard allows everything */
};

struct bench_guard {
    struct bench_plan plan;
    mr_client *client;
    atomic_bool stopped;
    mr_error error; /* why the run was stopped; read it after the threads have ended */

    /* A mailbox that drops old messages is filled in rounds, with a check before each. A round is too short
     * to push out a message that has arrived since the check. */
    bool has_rounds;
    pthread_mutex_t lock;
    pthread_cond_t all_answered;
    uint64_t round_left, published, unanswered;
    uint64_t own_end; /* while the partitions' next offsets have this sum, nothing is foreign */
};

/* Marks a message that is too small for a stamp as bench's own. */
void bench_mark(mr_publication *message);

/* The next three functions return false if the run must stop. */
bool bench_guard_start(struct bench_guard *g, mr_client *client, const struct bench_plan *plan);
bool bench_guard_may_ack(struct bench_guard *g, const mr_message *message);
/* May wait for a check. After true, call bench_guard_answered when the publish has succeeded or failed. */
bool bench_guard_may_publish(struct bench_guard *g);
void bench_guard_answered(struct bench_guard *g, bool stored);

#endif
