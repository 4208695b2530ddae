// SPDX-License-Identifier: Apache-2.0
/*
 * Durability none: before a planned change, the leader saves its mailbox in the log, and the next leader
 * loads it from there.
 *
 *   1. The leader refuses publishes and copies its batches into SAVED entries. Consumers go on. If the
 *      request is not repeated, or a disk fills, it gives up and nothing has changed.
 *   2. It stops serving for the rest of its epoch, and adds the ledger.
 *   3. Any later leader reads the entries, commits that it has taken them, and only then serves. So a
 *      saved mailbox is used at most once, and a crash cannot bring settled messages back.
 *
 * Followers only note where the entries are. A SAVED entry is one byte of flags, and records of
 * mailbox/saved.c.
 */
#ifndef MAILROOM_SHARD_SAVING_H
#define MAILROOM_SHARD_SAVING_H

#include "base/codec.h"
#include "mailbox/mailbox.h"

struct partition;

/* Stored in journals: never renumber. */
enum {
    SAVED_FIRST = 1,
    SAVED_LAST = 2,
    SAVED_OVER = 4 /* the entries before are taken or given up */
};

enum saving_stage { SAVING_IDLE, SAVING_COPIES, SAVING_FINISHED, SAVING_READS, SAVING_TAKES };

struct saving {
    /* the same on all replicas, and part of the checkpoint */
    uint64_t first, end; /* log indexes of the entries; both 0: there are none */
    bool complete;
    /* of the leader */
    enum saving_stage stage;
    uint64_t position; /* COPIES: the last copied batch. READS: the next entry. TAKES: the SAVED_OVER entry */
    bool reading;
    struct saved_mailbox loaded;
    usec_t progress_at;
    /* set by the host */
    usec_t wanted_until; /* save it, and do not load it */
    bool crowded;        /* too many bytes wait for the disk: copy nothing now */
    bool lacks_majority; /* without the replicas that are down or stopping: do not load it */
    bool for_peer;       /* a stopping replica has asked in this epoch, so no seal may follow */
};

/* The next leader will find the messages, if this replica is sealed or stops now. */
bool saving_done(const struct partition *p);
bool saving_loads(const struct partition *p);       /* it leads, and will serve soon */
bool saving_needs_epoch(const struct partition *p); /* it has saved for a peer, and has a majority again */

/* for partition.c */
void saving_apply(struct partition *p, const struct entry *e, usec_t now);
void saving_pump(struct partition *p, usec_t now);
usec_t saving_deadline(const struct partition *p);
/* The replica is active: serve, at once or after loading. */
void saving_lead(struct partition *p, usec_t now);
void saving_stop(struct saving *s); /* the replica no longer leads */
uint64_t *saving_checkpoint(const struct saving *s, struct encoder *e, size_t *live_count);
bool saving_restore(struct saving *s, struct decoder *d);

#endif
