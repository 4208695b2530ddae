// SPDX-License-Identifier: Apache-2.0
/*
 * Notices that a shard is alive but achieves nothing, and reports it to the controller, which moves the
 * leaders.
 *
 *   stalled   a write or a read has waited for the disk for failure_times.stalled, or the disk
 *             has refused all reads for as long
 *   stuck     a leader has waited as long for a commit, or for the lease that its consumers need
 *
 * A path that loses large packets can keep publishes from a leader, which then has nothing to wait for. Only
 * a gateway notices that: its link falls silent. So the shard then exchanges a large frame with its peers,
 * and is stuck where no majority answers.
 *
 * A leader is not stuck while its bytes reach a majority, however slowly, or wait behind other appends that
 * are being answered, or while the replies wait behind large frames that are arriving. Time in which the
 * process did not run does not count.
 */
#ifndef MAILROOM_SHARD_PROGRESS_H
#define MAILROOM_SHARD_PROGRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"
#include "mailbox/leader/service.h"

enum { PROGRESS_REPORT_US = 200000 };

struct hosted_partition;
struct peer;
struct shard;

/* Times are by progress.awake. */
struct partition_progress {
    bool watched, stuck;
    usec_t reported_at;
    uint64_t epoch, commit;
    usec_t committed_at, leased_at; /* the last progress, or the last time that it needed none */
    usec_t moved_at;                /* like committed_at, but a slow link is no excuse */
};

struct peer_progress {
    usec_t receiving_until; /* a large frame to or from the peer is arriving */
    usec_t heard;           /* link_heard at the last look, if a frame was incomplete; else 0 */
    usec_t answered;        /* the latest sent_at in its replies to appends */
    usec_t busy_until;      /* it is working through a line of appends */
    bool probed;            /* it has not returned the large frame yet */
};

struct progress {
    usec_t awake, looked_at;
    usec_t report_at;
    struct host_delays delays;
    uint64_t ticket; /* the flush that is being timed */
    usec_t ticket_at, overdue_at;
    uint64_t entries_read;
    usec_t read_at; /* the last progress of reads, or the last time that none was waiting */
    uint64_t failed_probes;
    usec_t unrefused_at; /* the last time that journal_failed_probes was 0 */
    bool stalled, probing;
    usec_t had_folder_at;
    usec_t probed_at;
    uint64_t *watched; /* ids of partitions that are led here, and wait for a lease or a commit */
    size_t watched_count, watched_capacity;
    size_t next, stuck_so_far; /* of the pass over them that is under way */
    size_t stuck;              /* in the last pass */
};

void progress_probe(struct shard *s);                   /* a gateway's link has fallen silent */
void progress_check(struct shard *s);                   /* every SHARD_CONFIRM_US, unless the shard is idle */
void progress_expect_check(struct shard *s, usec_t at); /* a later check means that the process was paused */
void progress_answered(struct shard *s, struct peer *p, usec_t sent_at); /* it has replied to an append */
void progress_frame_moves(struct shard *s, struct peer *p);              /* in either direction */
void progress_postpone_probes(struct hosted_partition *h);               /* before each tick */
/* Whether commits have waited for a while, because the majority needs this replica, which is catching up. */
bool progress_awaits_copy(const struct hosted_partition *h, uint64_t member);
/* For `mailbox show`: "disk-full", "memory-full", "disk-stalled" or "no-progress"; NULL: none of them. */
const char *shard_obstacle(const struct hosted_partition *h);

#endif
