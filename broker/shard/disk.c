// SPDX-License-Identifier: Apache-2.0
/* Opens and closes the journal, and posts its completions into the event loop. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/log.h"
#include "journal/patience.h"
#include "journal/scrub.h"
#include "model/queue_names.h"
#include "shard/process.h"
#include "wire/vhost_memory.h"

enum { SEGMENT_MEMORY_PART = 16 };

static void on_synced_thread(void *ctx, uint64_t ticket) {
    loop_ticket_post(&((struct shard_process *)ctx)->synced, ticket);
}

static void on_written_thread(void *ctx, uint64_t ticket) {
    struct shard_process *p = ctx;
    if (p->shard.logs.any_written) /* all other logs wait for the sync: do not wake the loop twice */
        loop_ticket_post(&p->written, ticket);
}

static void on_filled_thread(void *ctx) {
    loop_ticket_post(&((struct shard_process *)ctx)->filled, 0);
}

static void on_filled(struct loop_ticket *t, uint64_t number) {
    /* The turn itself ends the shard's rest, and the next tick reports the full disk. */
}

static void on_synced(struct loop_ticket *t, uint64_t ticket) {
    struct shard_process *p = (struct shard_process *)((char *)t - offsetof(struct shard_process, synced));
    rlogs_synced(&p->shard.logs, ticket, loop_now(p->loop));
}

static void on_written(struct loop_ticket *t, uint64_t ticket) {
    struct shard_process *p = (struct shard_process *)((char *)t - offsetof(struct shard_process, written));
    rlogs_written(&p->shard.logs, ticket, loop_now(p->loop));
}

/* 64 bits of the boot id, which the kernel chooses at random; 0: cannot be read. */
static uint64_t boot_of_machine(void) {
    unsigned long long high = 0;
    unsigned middle = 0, low = 0;
    FILE *f = fopen("/proc/sys/kernel/random/boot_id", "re");
    int fields = f ? fscanf(f, "%8llx-%4x-%4x", &high, &middle, &low) : 0;
    if (f)
        fclose(f);
    if (fields != 3) {
        log_error(
            "cannot read the machine's boot id: after a power failure, replicas of mailboxes with durability "
            "'written' may not notice that they lost messages");
        return 0;
    }
    return (uint64_t)high << 32 | (uint64_t)middle << 16 | low;
}

static void on_opening(void *ctx) {
    child_beat(((struct shard_process *)ctx)->child);
}

static void wait_for_reads(void *ctx) {
    child_await_reads(((struct shard_process *)ctx)->child, PATIENCE_PAUSE_MS);
}

static bool wait_for_space(void *ctx) {
    struct shard_process *p = ctx;
    p->disk_full = true;
    counters_set(COUNTER_disk_full, 1);
    child_await_space(p->child);
    return true;
}

/* The list of a segment's records has to fit into memory when it is read. */
static uint32_t segment_bytes(const struct config *c) {
    uint64_t most = c->memory_bytes_max / SEGMENT_MEMORY_PART / MIB * MIB;
    return (uint32_t)(most && most < c->segment_bytes ? most : c->segment_bytes);
}

bool disk_open(struct shard_process *p, struct err_detail *detail) {
    char folder[CONFIG_PATH_BYTES_MAX + 32];
    snprintf(folder, sizeof folder, "%s/shard-%u", p->config->data, child_index(p->child));
    uint64_t random;
    CHECK(getrandom(&random, sizeof random, 0) == (ssize_t)sizeof random);
    p->synced = (struct loop_ticket){.loop = p->loop, .fire = on_synced};
    p->written = (struct loop_ticket){.loop = p->loop, .fire = on_written};
    p->filled = (struct loop_ticket){.loop = p->loop, .fire = on_filled};
    struct journal *journal;
    struct journal_recovered recovered;
    enum err err = journal_open(&(struct journal_options){.folder = folder,
                                                          .segment_bytes = segment_bytes(p->config),
                                                          .journals = p->config->shards,
                                                          .batch_type = ENTRY_BATCH,
                                                          .saved_type = ENTRY_SAVED,
                                                          .random = random | 1,
                                                          .completed = on_synced_thread,
                                                          .written = on_written_thread,
                                                          .filled = on_filled_thread,
                                                          .wait_for_space = wait_for_space,
                                                          .wait_for_reads = wait_for_reads,
                                                          .opening = on_opening,
                                                          .ctx = p},
                                &journal, &recovered, detail);
    if (err != ERR_OK)
        return false;
    shard_open(&p->shard, journal, recovered.identity, recovered.start, boot_of_machine());
    log_debug("journal %s: opened (partitions %zu, segments %zu, start %" PRIu64 "%s)", folder,
              recovered.partitions, recovered.segments, recovered.start, recovered.created ? ", new" : "");
    if (recovered.damaged)
        log_event(LOG_ERROR, EVENT_DAMAGE, folder,
                  "journal %s: damaged; other nodes repair the replicas that they have too", folder);
    return true;
}

void disk_close(struct shard_process *p) {
    if (!p->shard.journal)
        return;
    history_stop(&p->shard.logs, shard_now(&p->shard));
    journal_flush(p->shard.journal);
    journal_close(p->shard.journal);
}

static void report_stall(struct shard_process *p) {
    char limit[32];
    if (p->disk_stalled == p->shard.progress.stalled || journal_folder_gone(p->shard.journal))
        return;
    p->disk_stalled = !p->disk_stalled;
    duration_format(p->shard.times.stalled, limit);
    if (p->disk_stalled)
        log_event(LOG_ERROR, EVENT_DISK_STALLED, "",
                  "the disk of %s has not completed a write or a read for %s; other replicas take over "
                  "where they can",
                  p->config->data, limit);
    else
        log_event(LOG_INFO, EVENT_DISK_STALLED, "", "the disk of %s completes writes and reads again",
                  p->config->data);
}

static void report_share(void *process, const Mr__VhostMemory *m) {
    const struct shard_process *p = process;
    char vhost[ROUTE_NAME_BYTES], holds[VHOST_MEMORY_TEXT_BYTES];
    route_vhost(m->prefix, vhost);
    log_event(LOG_WARN, EVENT_MEMORY_SHORT, vhost, "publishers%s wait for memory: %s. %s", m->state == SHARE_HISTORIES_FULL ? " of histories" : "",
              vhost_memory_text(m, p->config->node, holds), vhost_memory_advice(m));
}

static void report_full_backlog(const struct shard_process *p) {
    const struct budget *b = &p->shard.budget;
    const Mr__VhostMemory *largest = shares_largest(&p->shard.shares.report.shortages);
    char part[32], limit[32], holds[VHOST_MEMORY_TEXT_BYTES] = "no virtual host holds much";
    size_format((b->backlog_limit - b->exchanges_bytes) / MIB * MIB, part);
    size_format(b->limit, limit);
    if (largest)
        vhost_memory_text(largest, p->config->node, holds);
    log_event(LOG_ERROR, EVENT_MEMORY_FULL, "", "stored messages use %s, their part of limits.memory (%s); publishes are refused: %s. %s",
              part, limit, holds, largest ? vhost_memory_advice(largest) : "Raise limits.memory");
}

static void report_memory(struct shard_process *p) {
    if (child_index(p->child) != 0)
        return;
    shares_each_new_shortage(&p->shard, report_share, p);
    if (p->memory_full == p->shard.budget.full)
        return;
    p->memory_full = p->shard.budget.full;
    if (p->memory_full)
        report_full_backlog(p);
    else
        log_event(LOG_INFO, EVENT_MEMORY_FREE, "", "there is memory again; publishes are accepted");
}

void disk_time_syncs(struct shard_process *p) {
    const struct counters_histogram *h = &counters->histograms[HISTOGRAM_journal_sync_seconds];
    struct sync_totals totals = {0};
    for (size_t i = 0; i < COUNTERS_BUCKETS; i++)
        totals.count += __atomic_load_n(&h->buckets[i], __ATOMIC_RELAXED);
    totals.time = (usec_t)__atomic_load_n(&h->sum, __ATOMIC_RELAXED);
    slow_disk_look(&p->shard.work.syncs, totals, loop_now(p->loop));
}

void disk_statistics(struct shard_process *p) {
    const struct journal *j = p->shard.journal;
    struct journal_statistics stats;
    journal_statistics(j, &stats);
    /* All shards of a node use one disk: the first one reports it. */
    if (child_index(p->child) == 0 && journal_full(j) != p->disk_full) {
        char free_bytes[32], reserve[32], note[80] = "";
        p->disk_full = !p->disk_full;
        size_format(journal_space(j) / MIB * MIB, free_bytes);
        size_format(journal_reserve(j) / MIB * MIB, reserve);
        if (journal_shared_on_disk(j) >= MIB) {
            char shared[32];
            size_format(journal_shared_on_disk(j) / MIB * MIB, shared);
            snprintf(note, sizeof note, " (copies of shared bodies count as %s)", shared);
        }
        if (p->disk_full)
            log_event(
                LOG_ERROR, EVENT_DISK_FULL, "",
                "the disk is nearly full: %s free%s, %s are reserved for consumers; publishes are refused "
                "until there is more space, except where a majority of the replicas has room",
                free_bytes, note, reserve);
        else
            log_event(LOG_INFO, EVENT_DISK_FREE, "",
                      "the disk has space again: %s free; publishes are accepted", free_bytes);
    }
    report_stall(p);
    report_memory(p);
    counters_set(COUNTER_disk_stalled, p->disk_stalled);
    counters_set(COUNTER_disk_slow_sync_seconds, (uint64_t)p->shard.work.syncs.sync);
    counters_set(COUNTER_partitions_stuck, p->shard.progress.stuck);
    counters_set(COUNTER_copies_waiting, p->shard.work.waiting);
    counters_set(COUNTER_copy_lacks_bytes, p->shard.work.lacks_bytes);
    counters_set(COUNTER_memory_full, p->shard.budget.full);
    counters_set(COUNTER_backlog_memory_bytes, p->shard.budget.backlog_bytes);
    counters_set(COUNTER_backlog_memory_limit_bytes,
                 p->shard.budget.backlog_limit - p->shard.budget.exchanges_bytes);
    counters_set(COUNTER_unwritten_bytes, journal_unwritten(j));
    counters_set(COUNTER_journal_bytes, stats.occupied_bytes);
    counters_set(COUNTER_journal_written_bytes, stats.written_bytes);
    counters_set(COUNTER_journal_copied_bytes, stats.moved_bytes);
    counters_set(COUNTER_disk_free_bytes, journal_space(j));
    counters_set(COUNTER_disk_reserved_bytes, journal_reserve(j));
    counters_set(COUNTER_disk_full, journal_full(j));
}
