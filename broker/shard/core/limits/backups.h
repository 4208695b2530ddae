// SPDX-License-Identifier: Apache-2.0
/* The backups that hold messages of this shard (mailbox/requests/backup_pin.h). Each has one lease for all of
 * its holds. */
#ifndef MAILROOM_SHARD_BACKUPS_H
#define MAILROOM_SHARD_BACKUPS_H

#include "mailbox/requests/backup_pin.h"
#include "wire/frames.h"

struct hosted_partition;
struct shard;

enum { SHARD_BACKUPS_MAX = 8 /* another one displaces the backup that has been silent longest */ };

struct shard_backups {
    struct backup_lease {
        uint64_t id; /* 0: free */
        usec_t until;
        bool seals; /* the backup has chosen its mailboxes */
    } leases[SHARD_BACKUPS_MAX];
    size_t held_bytes; /* sum of backup_pins_memory */
};

/* Carries out a backup's request on the leader, and renews the lease. */
void backups_step(struct hosted_partition *h, uint64_t backup, Mr__HoldStep step);
/* The shard begins to lead the partition. A new one is held before it can settle anything. */
void backups_lead(struct hosted_partition *h);
void backups_describe(const struct hosted_partition *h, uint64_t backup, Mr__HoldState *out);
/* After each pump. Ends holds that take too much memory. */
void backups_count(struct hosted_partition *h);
void backups_turn(struct shard *s);

#endif
