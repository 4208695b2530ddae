// SPDX-License-Identifier: Apache-2.0
/* A journal on a disk in memory. Its jobs run only when the test requests it. */
#ifndef MAILROOM_TEST_RIG_H
#define MAILROOM_TEST_RIG_H

#include "journal/journal.h"
#include "journal/staging.h"
#include "mem_disk.h"

enum { TYPE_BATCH = 1, TYPE_SETTLEMENT = 2 };

struct rig {
    struct mem_disk *disk;
    struct journal *journal;
    struct journal_job *jobs; /* submitted, but not run */
    uint64_t done;            /* highest ticket that the jobs have completed */
    bool shares;              /* rig_open allows sharing */
    int failures;             /* number of calls of the fatal hook */
    uint64_t seems_free;      /* see rig_seem_free */
    struct journal_recovered recovered;
    struct journal_options options;
};

/* An empty disk. The segment size is 4 KiB unless r->options is changed before rig_open. */
void rig_new(struct rig *r);
/* Whatever is written, the disk reports this part of the reserve as free. */
void rig_seem_free(struct rig *r, unsigned percent);
void rig_on(struct rig *r, struct mem_disk *disk);
enum err rig_open(struct rig *r);
void rig_begin(struct rig *r); /* rig_new and rig_open */
/* rig_close runs all jobs. rig_abandon discards those that have not run, as a crash does. */
void rig_close(struct rig *r);
void rig_abandon(struct rig *r);
void rig_free(struct rig *r);
/* Allocates a rig with an empty disk, and opens it. */
struct rig *rig_start(void);
void rig_end(struct rig *r);
/* Runs the submitted jobs and reports their completion to the journal. */
void rig_run(struct rig *r);
void rig_sync(struct rig *r); /* flushes and runs the jobs */
void rig_reopen(struct rig *r);
/* Reclaims until there is nothing left to do. `each` writes a checkpoint of a requested partition; NULL:
 * journal_carry. Returns the number of steps. */
int rig_reclaim(struct rig *r, void (*each)(void *ctx, uint64_t partition), void *ctx);

/* The bytes are computed from the arguments, so that any body can be checked. */
struct body *rig_body(uint64_t partition, uint64_t epoch, uint64_t index, size_t size);
/* While this is on, bodies from RIG_JOINED_BYTES on are joined, and those of one size share their tail. */
enum { RIG_JOINED_BYTES = 1200 };
void rig_join_bodies(bool on);
bool rig_matches(const struct body *got, uint64_t partition, uint64_t epoch, uint64_t index, size_t size);
void rig_write(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index, size_t size);
void rig_entry(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size);
/* The next batch of a snapshot; it is written unless the journal has it. */
enum staged_source rig_stage(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size);
/* Writes the checkpoint with `install`; its live batches are the staged ones. */
enum err rig_install(struct rig *r, uint64_t partition, struct journal_checkpoint c);
/* True if the entry exists with this epoch and the correct bytes. */
bool rig_has(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size);

#endif
