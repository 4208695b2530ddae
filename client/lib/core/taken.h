// SPDX-License-Identifier: Apache-2.0
/*
 * The jobs with ids that this process has taken as a worker. When a worker publishes a message with such an
 * id, it names the copy that it has taken (Publish.taken), so the default dedup window does not mistake the
 * job's next run for a retry.
 *
 * All clients and threads of a process share the notes. A proxy has a worker for each of its connections.
 * A command of `consume --exec` gets the note of its job through the environment.
 *
 * Memory is bounded: old notes give way to an upper bound of their stamps. That can let a retry be stored
 * twice, but loses no job.
 */
#ifndef MAILROOM_CLIENT_TAKEN_H
#define MAILROOM_CLIENT_TAKEN_H

#include "proto/batch.h"

#define TAKEN_VARIABLE "MAILROOM_JOB"

enum { TAKEN_NOTES_KEPT = 32768 /* at least */, TAKEN_TEXT_BYTES = 128 };

/* A job that has returned after its death may be in another partition than its id chooses. Its note has this
 * partition, and the real one in place of the offset. */
#define TAKEN_ANY_PARTITION UINT64_MAX

struct taken_place {
    uint64_t worker; /* 0: the program; otherwise proxy_account.worker */
    uint64_t mailbox, partition;
};

struct taken_copy { /* as in Publish.taken */
    uint64_t stamp, offset;
};

struct taken_job {
    uint64_t key, route_key; /* route_key 0: it has passed no exchange */
    uint64_t mailbox;
    struct taken_copy copy; /* stamp 0: no default dedup window knows the job */
};

void taken_start(void); /* reads the environment; later calls do nothing */
struct taken_job taken_job_of(struct taken_place place, const struct batch_message *m, struct batch_string id,
                              struct taken_copy copy);
void taken_add(const struct taken_job *job);
void taken_text(const struct taken_job *job, char out[TAKEN_TEXT_BYTES]); /* the value of TAKEN_VARIABLE */
bool taken_any(void);
/* For a message that is published to this place. Stamp 0: it has no id, or no such job was taken. */
struct taken_copy taken_find(struct taken_place place, const struct batch_message *m);

#endif
