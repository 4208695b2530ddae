// SPDX-License-Identifier: Apache-2.0
/* Runs a journal's jobs in place of its thread. */
#ifndef MAILROOM_TEST_EXECUTOR_H
#define MAILROOM_TEST_EXECUTOR_H

#include "journal/journal.h"

/* Run a job and those linked to it (journal_job_link): all writes, one sync, the hooks, then the
 * chores. Afterwards, the jobs belong to the journal again. */
void journal_run(struct journal_job *job);

#endif
