// SPDX-License-Identifier: Apache-2.0
#include "shard/core/partition/state_limit.h"

#include "base/minmax.h"
#include "base/reason.h"
#include "journal/format.h"
#include "mailbox/requests/state_size.h"
#include "shard/core/partition/partition.h"

/* These are parts of state_limit.copy_bytes. */
enum {
    SPARE_PART = 15, /* no batch is admitted into it */
    RUNS_PART = 16,  /* a checkpoint's record has so much room beside the state */
    HEAD_PART = 480, /* for the replica's own state, which has a few bytes for each epoch */
    RETRY_PART = 64  /* the least by which a state must shrink between two snapshots that do not fit */
};
_Static_assert(REPLICA_STATE_BYTES_MAX + REPLICA_STATE_BYTES_MAX / RUNS_PART + (1 << 20) <=
                   RECORD_BODY_BYTES_MAX,
               "state, runs and the rest of the prefix fit into a record");

enum { RECEIVER_BYTES = 16 }; /* that the receiver of a snapshot adds */

/* A checkpoint also lists the live batches, as runs of consecutive indexes. These count only beyond their own
 * room. */
static uint64_t with_runs(const struct partition *p, uint64_t state_bytes, uint64_t runs_bytes) {
    uint64_t room = p->state_limit.copy_bytes / RUNS_PART;
    return state_bytes + (runs_bytes > room ? runs_bytes - room : 0);
}

/* An upper bound for what state_limit_fits would compare. Some other entry lies between any two runs. */
static uint64_t estimate(const struct partition *p, const struct state_size *size) {
    uint64_t others = size->live_span - size->live_batches, runs = MIN(size->live_batches, others + 1);
    uint64_t runs_bytes = varints_bytes_max(runs, size->live_span) +
                          varints_bytes_max(runs, size->live_batches) +
                          runs * varints_bytes_max(1, replica_promise(p->replica));
    return with_runs(p, size->bytes + p->state_limit.copy_bytes / HEAD_PART, runs_bytes);
}

static uint64_t publish_bytes(const struct state_limit *limit) {
    return limit->copy_bytes - limit->copy_bytes / SPARE_PART;
}

void state_limit_pump(struct partition *p) {
    struct state_limit *limit = &p->state_limit;
    bool leads = mailbox_leading(p->mailbox);
    limit->percent = 0;
    if (!leads && !limit->retry_bytes)
        return;
    struct state_size size = mailbox_state_size(p->mailbox);
    uint64_t bytes = estimate(p, &size);
    if (leads)
        limit->percent = (unsigned)((bytes + size.failover_bytes) * 100 / publish_bytes(limit));
    if (bytes <= limit->retry_bytes)
        p->log->withholds_snapshots = false;
    if (bytes <= limit->copy_bytes)
        limit->retry_bytes = 0;
}

/* The bound for uncommitted batches is far too high for most, so these only make publishers wait. */
struct mailbox_refusal state_limit_refusal(const struct partition *p) {
    const struct state_limit *limit = &p->state_limit;
    struct state_size size = mailbox_state_size(p->mailbox);
    uint64_t bytes = estimate(p, &size) + size.failover_bytes;
    if (bytes >= publish_bytes(limit))
        return (struct mailbox_refusal){
            ERR_NO_MEMORY,
            "the partition stores as many messages and ids as can be copied to another node: let the "
            "consumers "
            "catch up, retain less, shorten --dedup-window, or use a mailbox with more partitions",
            REASON_LARGE_STATE};
    if (bytes + size.in_flight_bytes > publish_bytes(limit) + limit->copy_bytes / SPARE_PART / 2)
        return (struct mailbox_refusal){ERR_BUSY,
                                        "too many messages are waiting for a majority of the replicas"};
    return (struct mailbox_refusal){0};
}

/* Merging makes the state smaller, and full memory holds back the retries that would make it larger. */
struct mailbox_pressure state_limit_pressure(const struct partition *p) {
    struct mailbox_pressure pressure = p->pressure;
    pressure.state_full = p->state_limit.percent >= 100;
    pressure.memory_full |= pressure.state_full;
    pressure.memory_half_full |= p->state_limit.percent >= 50;
    pressure.memory_nearly_full |= p->state_limit.percent >= 75;
    pressure.memory_ample &= !pressure.memory_half_full;
    return pressure;
}

bool state_limit_fits(struct partition *p, uint64_t state_bytes, uint64_t runs_bytes) {
    struct state_limit *limit = &p->state_limit;
    uint64_t bytes = with_runs(p, state_bytes + RECEIVER_BYTES, runs_bytes);
    if (bytes <= limit->copy_bytes) {
        limit->retry_bytes = 0;
        return true;
    }
    if (!limit->retry_bytes)
        p->host->problem(p->host_context, p, RLOG_NOT_COPIED, p->log->applied);
    struct state_size size = mailbox_state_size(p->mailbox);
    uint64_t shrink = MAX(bytes - limit->copy_bytes, limit->copy_bytes / RETRY_PART);
    limit->retry_bytes = MAX(estimate(p, &size), limit->copy_bytes + shrink) - shrink;
    return false;
}

bool state_limit_stops_copy(const struct partition *p) {
    struct replica_peer_status status;
    for (size_t i = 0; p->state_limit.retry_bytes && i < p->log->askers_count; i++)
        if (replica_peer_status(p->replica, p->log->askers[i], &status)) /* it may have left the set */
            return true;
    return false;
}
