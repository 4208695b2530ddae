// SPDX-License-Identifier: Apache-2.0
/* A shard's records for the controllers: measured work (load.c), and deleted partitions. */
#ifndef MAILROOM_SHARD_LOAD_H
#define MAILROOM_SHARD_LOAD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "shard/core/host/slow_disk.h"

struct partition_work {
    uint64_t epoch, total; /* at the last measurement */
    uint64_t unreported;
    unsigned faults;                      /* at the last health_check */
    struct hosted_partition *prev, *next; /* in shard_work.large; prev NULL: not in it */
};

struct shard_work {
    uint64_t *busy; /* partitions with unreported work */
    size_t busy_count, busy_capacity;
    struct hosted_partition *large; /* partitions whose size matters when they are copied */
    size_t large_count;
    usec_t reported_at;
    uint64_t quiet;                /* periods in a row without news */
    uint64_t space;                /* on the disk, as reported */
    uint64_t backlog_bytes;        /* of the node's memory, as reported */
    bool disk_full, folder_gone;   /* as reported */
    bool disk_slow;                /* the same */
    struct slow_disk syncs;        /* the process measures them */
    usec_t sizes_at;               /* when to report the sizes of `large` again */
    bool faults_changed;           /* since the last report */
    uint64_t waiting, lacks_bytes; /* as reported: copies that wait for room, and the most that one lacks */
    /* Partitions of deleted mailboxes, ascending (from_controllers.c). */
    struct id_range {
        uint64_t first, last;
    } * removed;
    size_t removed_count, removed_capacity;
};

struct hosted_partition;

void shard_work_add(struct hosted_partition *h, uint64_t work);
/* Call when the partition was opened or pumped. */
void shard_work_weigh(struct hosted_partition *h);
void shard_work_free(struct shard_work *w);

#endif
