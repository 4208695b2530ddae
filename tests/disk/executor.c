// SPDX-License-Identifier: Apache-2.0
#include "executor.h"

#include "journal/job.h"

void journal_run(struct journal_job *job) {
    struct journal_job *chores = NULL, **end = &chores;
    /* separate them first, because completed() returns the turns to the owner */
    struct journal_job *turns = NULL, **turns_end = &turns;
    while (job) {
        struct journal_job ***to = job->kind == JOB_TURN ? &turns_end : &end;
        struct journal_job *next = job->next;
        job->next = NULL;
        **to = job;
        *to = &job->next;
        job = next;
    }
    job_run_turns(turns);
    while (chores) {
        struct journal_job *next = chores->next;
        job_run_chore(chores);
        chores = next;
    }
}
