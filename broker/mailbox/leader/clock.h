// SPDX-License-Identifier: Apache-2.0
/*
 * Log time: the clock of one partition. It starts at the wall clock, and then only counts the time that
 * passes. Times to live, ids, delays and retention use it, so no step of a wall clock changes them.
 *
 * Each replica's process has a steady clock, which ignores steps while it runs, and takes its downtime from
 * the wall clock. The leader writes to the log how log time relates to the steady clock of each replica
 * (CLOCK). The next leader continues from a replica that has run ever since, or else from one that restarted.
 *
 * Users see and give wall time. The leader converts with the current difference to its own wall clock.
 */
#ifndef MAILROOM_MAILBOX_CLOCK_H
#define MAILROOM_MAILBOX_CLOCK_H

#include "base/codec.h"
#include "base/units.h"

enum {
    CLOCK_TOLERANCE_US = 20000, /* clocks that differ by less count as equal */
    CLOCKS_MAX = 32
};

#define CLOCK_US_MAX (INT64_C(1) << 56) /* 2,000 years: sums of a few such times cannot overflow */

struct mailbox;

/* One clock is ahead of another by `offset` at least, and by `offset + error` at most. */
struct replica_clock {
    uint64_t member;
    uint64_t start; /* identifies a run of its process; 0: the clock is not known */
    usec_t offset, error;
};

struct replica_clocks {
    struct replica_clock *items;
    size_t count;
};

/* In these two, `steady` has each replica's steady clock minus `now`. */
/* The log time with which a new leader starts. */
int64_t mailbox_log_time(const struct mailbox *m, struct replica_clocks steady, usec_t now, usec_t wall);
/* On the leader, before mailbox_pump: updates the log if the clocks are not as it says. */
void mailbox_clocks(struct mailbox *m, struct replica_clocks steady);
/* On the leader: its wall clock minus log time. */
usec_t mailbox_skew(const struct mailbox *m);
/* The wall time for this log time. 0, which stands for none, stays 0. */
int64_t mailbox_wall_time(const struct mailbox *m, int64_t stamp);

/* ledger_clocks.c: the bytes of a CLOCK entry and of that part of a checkpoint. Each offset is log time minus
 * the steady clock. */
void clocks_write(struct replica_clocks clocks, struct encoder *e);
bool clocks_read(struct replica_clocks *clocks, struct decoder *d); /* replaces them; false: malformed */
void clocks_copy(struct replica_clocks *to, struct replica_clocks from);

#endif
