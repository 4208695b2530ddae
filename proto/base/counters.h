// SPDX-License-Identifier: Apache-2.0
/*
 * Counters and histograms of a process, in memory that other processes can map. So admin and the tools can
 * read them even if the process hangs.
 *
 * Names follow Prometheus: base units as a suffix (_seconds, _bytes). Times are stored
 * in microseconds; readers divide.
 *
 * The segment describes its own layout, so other releases can read it:
 *
 *   at    size  field
 *   0     4     magic "MRC1", written last
 *   4     4     version, COUNTERS_VERSION
 *   8     4     rows
 *   12    4     bytes of a row
 *   16    4     offset of the first row
 *   256         the process's block for the supervisor (supervisor/process_block.h)
 *   4096        rows (struct counters_row), then histograms (struct counters_histogram)
 *
 * Version 1, which had a unit instead of the reason and no histograms, can still be read.
 * Native byte order: a segment never leaves its machine. To change the layout: bump COUNTERS_VERSION, and
 * keep the old reader.
 *
 * Writers: the owning process, any of its threads (relaxed atomics, no locks).
 * Readers: any process. Each value is complete, but they may be from different moments.
 */
#ifndef MAILROOM_BASE_COUNTERS_H
#define MAILROOM_BASE_COUNTERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buckets.h"
#include "base/err.h"

/* name, type, roles ("": all), help. Processes of other roles do not show the counter. */
#define COUNTERS(X)                                                                                          \
    X(memory_heap_bytes, GAUGE, "tests", "allocated memory that is not freed yet")                           \
    X(logged_errors, COUNTER, "", "errors logged")                                                           \
    X(sandboxed, GAUGE, "", "1 if the process is in its sandbox")                                            \
    X(longest_turn_seconds, GAUGE, "", "processor time of the longest turn of the event loop so far")        \
    X(long_turns, COUNTER, "", "turns that took more than 100 ms of processor time")                         \
    X(links, GAUGE, "controller gateway shard", "open connections to other processes of the cluster")        \
    X(received_frames, COUNTER, "controller gateway shard", "frames received")                               \
    X(received_bytes, COUNTER, "controller gateway shard", "bytes received over the network")                \
    X(sent_frames, COUNTER, "controller gateway shard", "frames sent")                                       \
    X(sent_bytes, COUNTER, "controller gateway shard", "bytes sent over the network")                        \
    X(sessions, GAUGE, "gateway", "open client connections")                                                 \
    X(sessions_plain, GAUGE, "gateway", "open client connections without TLS, if the node has certificates") \
    X(sessions_limit, GAUGE, "gateway", "client connections that this node accepts")                         \
    X(sessions_opened, COUNTER, "gateway", "client connections opened")                                      \
    X(amqp_connections, GAUGE, "amqp", "open AMQP connections")                                              \
    X(sessions_refused, COUNTER, "gateway", "client connections refused or closed because of an error")      \
    X(consumers, GAUGE, "gateway", "consumers connected to this node")                                       \
    X(buffered_bytes, GAUGE, "gateway", "messages that wait for their receipt")                              \
    X(buffered_limit_bytes, GAUGE, "gateway", "at this many buffered bytes, publishes are refused")          \
    X(published_messages, COUNTER, "gateway", "messages accepted from publishers")                           \
    X(delivered_messages, COUNTER, "gateway", "messages sent to consumers")                                  \
    X(acked_messages, COUNTER, "gateway", "messages acknowledged by consumers")                              \
    X(nacked_messages, COUNTER, "gateway", "messages returned by consumers, to be delivered again")          \
    X(rejected_messages, COUNTER, "gateway", "messages rejected by consumers")                               \
    X(settled_late_messages, COUNTER, "gateway", "settlements refused because the lease had ended")          \
    X(duplicate_batches, COUNTER, "shard", "retried batches that were already stored")                       \
    X(redelivered_messages, COUNTER, "shard", "messages delivered again")                                    \
    X(dead_lettered_messages, COUNTER, "shard", "messages moved to a dead-letter mailbox")                   \
    X(partitions_led, GAUGE, "shard", "partitions led by this process")                                      \
    X(partitions_held, GAUGE, "shard", "replicas on this process, including leaders")                        \
    X(replication_lag_entries, GAUGE, "shard", "log entries that the slowest follower is behind")            \
    X(journal_written_bytes, COUNTER, "shard", "bytes written to the journal")                               \
    X(journal_copied_bytes, COUNTER, "shard", "bytes copied to free journal segments")                       \
    X(journal_bytes, GAUGE, "shard", "size of the journal")                                                  \
    X(disk_free_bytes, GAUGE, "shard", "free space in the data folder, if no body were shared")              \
    X(disk_reserved_bytes, GAUGE, "shard", "with less free space than this, publishes are refused")          \
    X(disk_full, GAUGE, "shard", "1 while the disk is nearly full, and takes no new messages")               \
    X(copies_waiting, GAUGE, "shard", "replicas that wait for disk space or memory")                         \
    X(copy_lacks_bytes, GAUGE, "shard", "disk space that the node lacks for its waiting replicas")           \
    X(disk_stalled, GAUGE, "shard", "1 while a write has waited for the disk for two failure timeouts")      \
    X(disk_slow_sync_seconds, GAUGE, "shard", "what a sync takes while the disk is slow; otherwise 0")       \
    X(data_folder_gone, GAUGE, "shard controller", "1 while the data folder is gone or emptied")             \
    X(scrub_age_seconds, GAUGE, "shard controller", "time since the last whole scrub, also across restarts") \
    X(scrub_read_bytes, COUNTER, "shard controller", "bytes that the scrub has read")                        \
    X(damaged_files, GAUGE, "shard controller", "damaged or deleted files that await their repair")          \
    X(damaged_files_found, COUNTER, "shard controller", "files that were found damaged or deleted")          \
    X(damaged_files_repaired, COUNTER, "shard controller", "damaged files that were written again")          \
    X(damaged_entries, GAUGE, "shard controller", "unreadable log entries that await a good copy")           \
    X(damaged_entries_found, COUNTER, "shard controller", "log entries that could not be read")              \
    X(damaged_entries_repaired, COUNTER, "shard controller", "log entries that are readable again")          \
    X(memory_full, GAUGE, "shard", "1 while publishes are refused because of limits.memory")                 \
    X(memory_filling, GAUGE, "controller", "1 while the node is near a memory limit that stops publishers")  \
    X(memory_counted_bytes, GAUGE, "", "memory that the process has in its accounts")                        \
    X(memory_overshoot_bytes, GAUGE, "amqp admin", "memory that connections may hold beyond limits.memory")  \
    X(memory_excess_bytes, GAUGE, "controller amqp", "memory of the node beyond limits.memory")              \
    X(memory_backstops, COUNTER, "controller amqp", "reports and closes for exceeding limits.memory")        \
    X(login_checks, GAUGE, "amqp admin", "logins that are being checked")                                    \
    X(backlog_memory_bytes, GAUGE, "shard", "memory for stored messages and their indexes")                  \
    X(backlog_memory_limit_bytes, GAUGE, "shard",                                                            \
      "the part of limits.memory for the backlogs of all shards of the node")                                \
    X(unwritten_bytes, GAUGE, "shard", "bytes that wait for the disk")                                       \
    X(partitions_stuck, GAUGE, "shard", "partitions led here that cannot commit")                            \
    X(promoted_messages, COUNTER, "shard", "delayed messages that became due")                               \
    X(duplicate_messages, COUNTER, "shard", "messages not stored because their id was known")                \
    X(unroutable_dead_letters, COUNTER, "shard", "dead letters dropped because they had no target")          \
    X(amqp_unroutable, COUNTER, "amqp", "published messages that reached no queue")                          \
    X(amqp_dropped, COUNTER, "amqp", "messages without confirms that were dropped")                          \
    X(ignored_declarations, COUNTER, "gateway amqp admin", "declarations that differed and had no effect")   \
    X(amqp_visits, COUNTER, "amqp", "times that a channel, consumer or link was served")                     \
    X(amqp_yields, COUNTER, "amqp", "times that a busy connection had to let the others go first")           \
    X(certificate_expires_seconds, GAUGE, "controller gateway",                                              \
      "time until the certificate of the process expires; 0 without TLS")                                    \
    X(nodes_alive, GAUGE, "controller", "nodes that this node can reach")                                    \
    X(nodes, GAUGE, "controller", "nodes of the cluster")                                                    \
    X(node_load, GAUGE, "controller", "work per second of the partitions that this node leads")              \
    X(node_removed, GAUGE, "controller", "1 if this node was removed from the cluster")                      \
    X(node_superseded, GAUGE, "controller", "1 if this node has founded a second cluster")                   \
    X(node_sick, GAUGE, "controller", "1 while the other nodes find this node sick")                         \
    X(nodes_sick, GAUGE, "controller", "sick nodes at this node's site")                                     \
    X(site_standby, GAUGE, "controller", "1 if this node's site stands by")                                  \
    X(site_superseded, GAUGE, "controller", "1 if a promotion has superseded this node's site")              \
    X(site_generation, GAUGE, "controller", "rises with each promotion of a site")                           \
    X(standby_state, GAUGE, "controller",                                                                    \
      "0 none or switching, 1 copying, 2 following, 3 behind, 4 incomplete")                                 \
    X(safe_point_age_seconds, GAUGE, "controller", "age of the standby's safe point; 0 if none is known")    \
    X(standby_behind_bytes, GAUGE, "controller", "bytes that the standby lacks")                             \
    X(partitions_incomplete, GAUGE, "controller", "partitions without a complete copy at the standby")       \
    X(nodes_foreign, GAUGE, "controller", "nodes whose data folder belongs to another cluster")              \
    X(clock_offset_seconds, GAUGE, "controller", "largest difference to the clock of another node")          \
    X(partitions_rebuilding, GAUGE, "controller", "partitions with a replica that is being copied")          \
    X(partitions_zone_bound, GAUGE, "controller", "partitions that the loss of one zone would stop")         \
    X(balancing_paused, GAUGE, "controller", "1 while an operator has paused balancing")                     \
    X(planned_moves, COUNTER, "controller", "leaders and replicas that this controller has moved")           \
    X(leads_cluster, GAUGE, "controller", "1 on the node whose controller leads the cluster")                \
    X(reaches_cluster, GAUGE, "controller",                                                                  \
      "1 while this node is in contact with the controller that leads")                                      \
    X(elections, COUNTER, "controller", "elections in which this controller was a candidate")                \
    X(metadata_commits, COUNTER, "controller", "changes of the cluster's metadata")                          \
    X(others_may_serve, GAUGE, "controller", "0 while the other nodes are known to be no majority")

/* name, roles, help. All of them measure time. */
#define HISTOGRAMS(X)                                                                                        \
    X(loop_turn_seconds, "", "time that a turn of the event loop took")                                      \
    X(loop_late_seconds, "", "how late timers ran: the process was busy or starved")                         \
    X(receipt_seconds, "gateway", "time from a message's arrival to its receipt")                            \
    X(delivery_seconds, "shard", "time from storing a message to its first delivery")                        \
    X(commit_seconds, "shard", "time until a majority of the replicas had stored a batch (samples)")         \
    X(journal_sync_seconds, "controller shard", "time that a sync of the journal took")                      \
    X(heartbeat_seconds, "controller", "round-trip time of heartbeats to other nodes")                       \
    X(failover_seconds, "controller", "time from the failure of a leader until another replica led")

enum counter_type { COUNTER_TYPE_COUNTER = 1, COUNTER_TYPE_GAUGE = 2, COUNTER_TYPE_HISTOGRAM = 3 };

enum counter {
#define X(name, type, roles, help) COUNTER_##name,
    COUNTERS(X)
#undef X
        COUNTERS_COUNT
};

enum histogram_id {
#define X(name, roles, help) HISTOGRAM_##name,
    HISTOGRAMS(X)
#undef X
        HISTOGRAMS_COUNT
};

enum {
    COUNTERS_VERSION = 2,
    COUNTERS_SEGMENT_BYTES = 64 * 1024,
    COUNTERS_BLOCK_AT = 256,
    COUNTERS_BLOCK_BYTES = 3840,
    COUNTERS_ROWS_AT = 4096,
    COUNTERS_NAME_BYTES = 48,
    COUNTERS_REASON_BYTES = 16,
    COUNTERS_HELP_BYTES = 112,
    COUNTERS_BUCKET_BITS = 2,
    COUNTERS_BUCKETS = 108 /* up to 268 s; longer times count in the last one */
};

struct counters_row {
    uint64_t value;
    uint32_t type;         /* 0: not for this role */
    uint32_t histogram_at; /* in the segment */
    char name[COUNTERS_NAME_BYTES];
    char reason[COUNTERS_REASON_BYTES]; /* distinguishes rows with the same name; usually "" */
    char help[COUNTERS_HELP_BYTES];
};

struct counters_histogram {
    uint64_t sum; /* microseconds */
    uint64_t buckets[COUNTERS_BUCKETS];
};

/* All counters of a process, private until counters_open. There is a row for each counter, each error code of
 * refused publishes, and each histogram. */
struct counters {
    struct counters_row rows[COUNTERS_COUNT];
    struct counters_row refused[ERR_COUNT];
    struct counters_row histogram_rows[HISTOGRAMS_COUNT];
    struct counters_histogram histograms[HISTOGRAMS_COUNT];
};
extern struct counters *counters;

/* Move this process's counters, with their values, to `segment` (COUNTERS_SEGMENT_BYTES, mapped shared and
 * writable, zeroed). Call it once, before other threads are started. The mapping must live as long as the
 * process. */
void counters_open(void *segment, const char *role);

static inline void counters_add(enum counter c, uint64_t n) {
    __atomic_fetch_add(&counters->rows[c].value, n, __ATOMIC_RELAXED);
}
static inline void counters_sub(enum counter c, uint64_t n) {
    __atomic_fetch_sub(&counters->rows[c].value, n, __ATOMIC_RELAXED);
}
static inline void counters_set(enum counter c, uint64_t value) {
    __atomic_store_n(&counters->rows[c].value, value, __ATOMIC_RELAXED);
}
static inline uint64_t counters_get(enum counter c) {
    return __atomic_load_n(&counters->rows[c].value, __ATOMIC_RELAXED);
}
/* Publishes of n messages were refused with this code; an unknown one counts as ERR_UNKNOWN. */
static inline void counters_refused(unsigned code, uint64_t n) {
    __atomic_fetch_add(&counters->refused[code < ERR_COUNT ? code : ERR_UNKNOWN].value, n, __ATOMIC_RELAXED);
}
/* Count the same duration n times; a negative one counts as 0. */
static inline void counters_time(enum histogram_id id, int64_t usec, uint64_t n) {
    struct counters_histogram *h = &counters->histograms[id];
    uint64_t value = usec < 0 ? 0 : (uint64_t)usec;
    size_t bucket = bucket_of(value, COUNTERS_BUCKET_BITS);
    __atomic_fetch_add(&h->buckets[bucket < COUNTERS_BUCKETS ? bucket : COUNTERS_BUCKETS - 1], n,
                       __ATOMIC_RELAXED);
    __atomic_fetch_add(&h->sum, value * n, __ATOMIC_RELAXED);
}

/* One row of a segment, which may be from another process or release. */
struct counters_sample {
    enum counter_type type;
    uint64_t value;
    const struct counters_histogram *histogram; /* in the segment; NULL: not a histogram */
    char name[COUNTERS_NAME_BYTES];
    char reason[COUNTERS_REASON_BYTES];
    char help[COUNTERS_HELP_BYTES];
};

/* Iterate over a mapped segment: start with *position = 0. False: the end, or not a valid segment. */
bool counters_next(const void *segment, size_t size, size_t *position, struct counters_sample *out);
/* The value of the counter with this name (the first, if it has reasons); 0: there is none. */
uint64_t counters_find(const void *segment, const char *name);
/* The same without a search, for periodic work. */
uint64_t counters_read(const void *segment, enum counter counter);

#endif
