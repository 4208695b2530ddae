// SPDX-License-Identifier: Apache-2.0
/* A shard's journal and disk reads in virtual time, and hooks for the checker. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "contracts.h"
#include "copies.h"
#include "damage.h"
#include "feeding.h"
#include "kept.h"
#include "moves.h"
#include "readers.h"
#include "shard/process.h"
#include "sites.h"
#include "support.h"

enum { JOBS_CHECKPOINT_ENTRIES = 50 }; /* so that restarts read schedules and ids from checkpoints */

enum { SLICED_SEEDS = 4, LOOK_US = 3000 };

/* In some seeds, work that grows with the backlog takes many small steps, with time for events in between. */
enum { STEPPED_SEEDS = 3, STEP_BATCHES_MAX = 8, STEP_US = 1000, STEPPED_CHECKPOINT_ENTRIES = 30 };

static bool is_stepped(void) {
    if (sim_world()->swarm.theme == THEME_returns) /* retention would fall behind the publishers */
        return false;
    if (sim_world()->swarm.merges)
        return true;
    if (sim_has_readers(sim_world()) && sim_world()->seed % 2) /* small steps let short histories merge */
        return true;
    return sim_world()->seed % STEPPED_SEEDS == 2;
}

static struct process *process_at(const struct shard *s) {
    return child_process(((struct shard_process *)s->host)->child);
}

const struct rlogs *shard_logs(const struct process *p) {
    return &p->shard->shard.logs;
}

struct partition *shard_partition(struct process *p, uint64_t id) {
    struct hosted_partition *h = shard_find(&p->shard->shard, id);
    return h ? h->partition : NULL;
}

bool shard_delivery_waits(struct process *p, uint64_t id) {
    const struct hosted_partition *h = shard_find(&p->shard->shard, id);
    return h && h->runs_count > 0;
}

const struct replica_record *shard_record(struct process *p, uint64_t id) {
    struct hosted_partition *h = shard_find(&p->shard->shard, id);
    return h ? &h->record : NULL;
}

/* ---- hooks for the checker: calls from a partition to its shard ---- */

static const struct partition_host *partition_host; /* the broker's implementation */
static const struct shard_calls *calls;

static void on_replica_effect(void *host, struct partition *at, const struct replica_effect *e) {
    struct process *p = process_at(host);
    kept_effect(p, at, e);
    copy_check_effect(p, at, e);
    copies_effect(p, at, e);
    ambush_effect(p, at, e);
    feeding_effect(p, at->id, e);
    damage_effect(p, at, e);
    if (e->type == REPLICA_WRITE) {
        checker_write(p, at->id, &e->entry);
        partial_written(p, at, &e->entry);
    } else if (e->type == REPLICA_TRUNCATE) {
        sim_count(p->sim, RARE_truncations);
        kept_truncated(p, at->id, e->index);
        sim_trace(p->sim, "%s p%d truncates above %llu", p->name, (int)at->id, (unsigned long long)e->index);
    } else if (e->type == REPLICA_MARK_DAMAGED) {
        sim_count(p->sim, RARE_damaged);
        sim_trace(p->sim, "%s p%d is damaged from %llu", p->name, (int)at->id,
                  (unsigned long long)e->damage.from);
    } else if (e->type == REPLICA_MARK_WHOLE) {
        kept_repaired(p, at->id);
        if (replica_leading(at->replica))
            sim_count(p->sim, RARE_chosen_tail_suspect);
        else if (replica_tail_suspect(at->replica))
            sim_count(p->sim, RARE_rejoined);
    } else if (e->type == REPLICA_EMPTY) {
        copy_check_emptying(p, at);
    } else if (e->type == REPLICA_INSTALL) {
        kept_install_started(p, at->id);
        sim_count(p->sim, RARE_checkpoints_installed);
        sim_trace(p->sim, "%s p%d installs the checkpoint at %llu", p->name, (int)at->id,
                  (unsigned long long)e->install.base_index);
    } else if (e->type == REPLICA_LEADING) {
        checker_leading(p, at->id, replica_epoch(at->replica));
    }
    partition_host->replica_effect(host, at, e);
}

static void on_mailbox_effect(void *host, struct partition *at, const struct mailbox_effect *e) {
    if (e->type == MAILBOX_DELIVER)
        support_check_sends(sim_world(), at->id, e);
    if (e->type == MAILBOX_DELIVER)
        checker_deliver(process_at(host), at->id, e);
    else if (e->type == MAILBOX_ACTIVE)
        checker_active_consumer(process_at(host), at->id, e);
    else if (e->type == MAILBOX_STARTED)
        read_check_started(sim_world(), at, e);
    partition_host->mailbox_effect(host, at, e);
}

static size_t on_led(void *host, struct partition *at, uint64_t epoch, uint64_t *gateways, size_t max) {
    struct process *p = process_at(host);
    checker_active(p, at->id, epoch, replica_applied(at->replica));
    size_t count = partition_host->led(host, at, epoch, gateways, max);
    kept_leader_active(p, at->id, epoch);
    return count;
}

static void on_apply(void *host, struct partition *at, const struct entry *entry) {
    checker_partition_apply(process_at(host), at, entry);
    read_check_applies(sim_world(), at, entry);
    if (sim_world()->support)
        support_check_applies(sim_world(), at, entry);
    clocks_applies(process_at(host), at, entry);
    if (sim_world()->sites)
        sites_applies(process_at(host), at, entry);
}

/* Called at the end of a turn for each partition that had an event. */
static void on_timer(void *host, struct hosted_partition *h, usec_t at) {
    if (h && h->partition && sim_world()->swarm.theme == THEME_jobs)
        h->partition->log->checkpoint_entries = JOBS_CHECKPOINT_ENTRIES;
    else if (h && h->partition && is_stepped())
        h->partition->log->checkpoint_entries = STEPPED_CHECKPOINT_ENTRIES;
    if (h && h->partition && sim_world()->swarm.short_logs)
        copies_shorten_log(h->partition);
    if (h && h->partition && sim_world()->sites)
        sites_limit_log(process_at(h->shard), h->partition);
    if (at != USEC_NEVER && h && h->partition && rlog_busy(h->partition->log))
        at += STEP_US;
    if (at != USEC_NEVER && !h && journal_unfinished(((struct shard_process *)host)->shard.journal))
        at += STEP_US;
    if (h && h->partition)
        contracts_check_partition(process_at(h->shard), h->partition);
    if (h)
        checker_turn(process_at(h->shard), h->partition);
    sim_world()->pumps += h != NULL;
    calls->timer(host, h, at);
}

/* A turn takes no simulated time. In some seeds, each look at the processor time costs some, so that slices end. */
static usec_t processor_time;

static usec_t on_spent(void *host) {
    return processor_time += process_at(host)->sim->seed % SLICED_SEEDS == 0 ? LOOK_US : 0;
}

void shard_configure(struct process *p) {
    static struct partition_host watched;
    static struct shard_calls watched_calls;
    struct shard *s = &p->shard->shard;
    s->append_entries = p->sim->swarm.append_entries;
    if (p->sim->lasting)
        budget_set(&s->budget, SIM_LASTING_MEMORY_BYTES, 1);
    if (p->sim->swarm.reads_cold) {
        s->budget.cache_limit = 0;
        s->leader_caches.fixed_room_bytes = 1; /* so that cancels search, and the scan of keys pauses */
    }
    if (is_stepped()) /* so that batches merge */
        s->budget.ample_bytes = 0;
    partition_host = &shard_partition_host;
    watched = *partition_host;
    watched.replica_effect = on_replica_effect;
    watched.mailbox_effect = on_mailbox_effect;
    watched.led = on_led;
    watched.applies = on_apply;
    s->partition_host = &watched;
    calls = s->calls;
    watched_calls = *calls;
    watched_calls.timer = on_timer;
    watched_calls.spent = on_spent;
    s->calls = &watched_calls;
}

/* ---- the journal: shard/disk.c ---- */

bool disk_open(struct shard_process *shard, struct err_detail *detail) {
    struct process *p = child_process(shard->child);
    (void)detail;
    shard_open(&shard->shard, p->journal, p->self, p->starts, process_boot(p));
    if (is_stepped()) {
        rlogs_set_step(&shard->shard.logs, 1 + p->sim->seed % STEP_BATCHES_MAX);
        shard->shard.logs.review_weight = p->sim->segment_bytes;
    }
    if (!is_twin(p))
        clocks_shard_opened(p, shard->shard.clock.steady.offset);
    p->reclaimed = p->shared_writes = p->shared_moves = 0;
    return true;
}

void disk_close(struct shard_process *shard) {
    (void)shard; /* world.c frees the journal when the process ends */
}

void shard_record_stop(struct process *p) {
    history_stop(&p->shard->shard.logs, process_now(p));
    journal_flush(p->journal);
}

void disk_time_syncs(struct shard_process *shard) {
}

void disk_statistics(struct shard_process *shard) {
    struct process *p = child_process(shard->child);
    struct journal_statistics now;
    journal_statistics(p->journal, &now);
    for (; p->reclaimed < now.reclaimed; p->reclaimed++)
        sim_count(p->sim, RARE_reclaimed_segments);
    for (; p->shared_writes < now.shared_writes; p->shared_writes++)
        sim_count(p->sim, RARE_shared_written);
    for (; p->shared_moves < now.shared_moves; p->shared_moves++)
        sim_count(p->sim, RARE_shared_moved);
}

void shard_synced(struct process *p, uint64_t ticket) {
    rlogs_synced(&p->shard->shard.logs, ticket, process_now(p));
}

void shard_written(struct process *p, uint64_t ticket) {
    rlogs_written(&p->shard->shard.logs, ticket, process_now(p));
}

/* ---- disk reads: shard/reader.c ---- */

struct reader {
    int none;
};

struct reader *reader_start(struct shard_process *shard) {
    static struct reader all;
    (void)shard;
    return &all;
}

void reader_stop(struct reader *r) {
    (void)r; /* dropped_read frees the pending reads */
}

void reader_stand_in(void *host) {
    (void)host; /* a turn takes no simulated time */
}

static void dropped_read(struct event *e) {
    rlog_read_free(e->ptr);
}

static void on_read(struct sim *s, struct event *e) {
    struct rlog_read *job = e->ptr;
    sim_count(s, RARE_cold_reads);
    rlog_read_execute(job);
    rlog_read_done(job, process_now(e->process));
    process_schedule_turn(e->process);
}

void reader_give(void *host, struct rlog_read *job) {
    struct process *p = child_process(((struct shard_process *)host)->child);
    usec_t begins = MAX(p->stalled_until, p->reads_hang_until);
    if (begins > p->sim->now)
        sim_count(p->sim, RARE_hung_reads);
    else
        begins = p->sim->now;
    struct event *e = sim_at_process(p, begins + sim_between(&p->sim->rng, 50, 3000), on_read);
    e->ptr = job;
    e->drop = dropped_read;
}
