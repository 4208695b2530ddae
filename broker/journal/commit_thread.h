// SPDX-License-Identifier: Apache-2.0
/*
 * The group commit thread. It takes all queued turns, writes them and syncs them together, and does
 * one chore between them. The sync of late turns waits for a while. It also frees the trash, in steps
 * with pauses. The journal limits the queue.
 *
 * Durability `written` must not wait for any of that. So meanwhile a second thread, the stand-in, writes the
 * turns up to the last one with write_awaited. The stand-in never syncs, and leaves a turn that needs a new
 * segment or space to the commit thread.
 */
#ifndef MAILROOM_JOURNAL_COMMIT_THREAD_H
#define MAILROOM_JOURNAL_COMMIT_THREAD_H

#include "journal/job.h"

struct commit_thread;

enum {
    COMMIT_FREE_PAUSE_FACTOR = 8, /* the pause after a step of freeing, as a multiple of the step's time */
    COMMIT_SLOW_SYNC_US = 1000,   /* see expect_batch */
    COMMIT_FREE_PAUSE_US_MAX = 20000,
    COMMIT_SPACE_PAUSE_US = 100000 /* between two checks for space on a full disk */
};

/* All jobs must belong to this store. Ends the process if no thread can be started. */
struct commit_thread *commit_thread_start(struct store *s);
/* Any thread; for use as journal_options.execute. */
void commit_thread_execute(void *thread, struct journal_job *job);
/* Run what is queued, then end. Not to be called on the thread itself. */
void commit_thread_stop(struct commit_thread *t);

#endif
