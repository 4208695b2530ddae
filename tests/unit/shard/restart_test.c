// SPDX-License-Identifier: Apache-2.0
/* How much a start reads, and how long a follower counts as still reading (rlog/restart.c). */
#include <criterion/criterion.h>

#include "base/entry.h"
#include "base/xalloc.h"
#include "rlog/rlog.h"
#include "tests/unit/journal/rig.h"

enum { SELF = 1, LEADER = 2, LOGS_MAX = 16, REVIEW_WEIGHT = 1 << 20, BATCH_BYTES = 32 << 10 };

struct follower {
    struct rlog *log;
    struct replica_effects effects;
    struct rlog_read *read; /* waits for read_once */
};

static struct rig *rig;
static struct rlogs logs;
static struct follower followers[LOGS_MAX];
static size_t followers_count, state_bytes, checkpoints;

static void on_apply(void *owner, const struct entry *entry, usec_t now) {
}

static uint64_t *on_checkpoint(void *owner, struct encoder *e, size_t *live_count) {
    for (size_t i = 0; i < state_bytes; i++)
        encode_u8(e, 0);
    checkpoints++;
    *live_count = 0;
    return NULL;
}

static bool on_restore(void *owner, struct decoder *state) {
    return true;
}

static void on_effect(void *owner, const struct replica_effect *e, usec_t now) {
}

static void on_run(void *owner, usec_t now) {
    while (rlog_run(((struct follower *)owner)->log, now)) {
    }
}

static void on_read(void *host, struct rlog_read *job) {
    ((struct follower *)job->log->owner)->read = job;
}

static const struct machine machine = {.apply = on_apply,
                                       .checkpoint = on_checkpoint,
                                       .restore = on_restore,
                                       .effect = on_effect,
                                       .run = on_run};

static void start(size_t count, uint64_t review_weight) {
    cr_assert_eq(rig_open(rig), ERR_OK);
    logs = (struct rlogs){.journal = rig->journal, .self = SELF, .read = on_read};
    logs.review_weight = review_weight;
    for (followers_count = 0; followers_count < count; followers_count++) {
        struct follower *f = &followers[followers_count];
        struct rlog_options o = {.id = followers_count + 1, .machine = &machine, .owner = f, .synced = true};
        o.effects = &f->effects;
        o.checkpoint_entries = 65536;
        f->log = rlog_open(&logs, &o);
    }
}

static void crash(void) {
    for (struct follower *f = followers; f < followers + followers_count; f++) {
        if (f->read)
            rlog_read_free(f->read);
        rlog_close(f->log);
        replica_effects_free(&f->effects);
        *f = (struct follower){0};
    }
    rlogs_free(&logs);
    rig_abandon(rig);
}

static void begin(void) {
    rig = xmalloc(sizeof *rig);
    rig_new(rig);
    rig->options.segment_bytes = 32 << 20;
}

static void end(void) {
    crash();
    rig_end(rig);
}

TestSuite(restart, .init = begin, .fini = end);

/* Without reclaiming, which would ask for checkpoints too. */
static void turn(void) {
    restart_review(&logs);
    for (size_t i = 0; i < followers_count; i++)
        rlog_pump(followers[i].log, 0);
    rlogs_flush(&logs);
    rig_run(rig);
    rlogs_synced(&logs, rig->done, 0);
}

/* The leader sends one committed entry. */
static void receive(struct follower *f, size_t bytes) {
    struct replica *r = f->log->replica;
    struct entry e = {.index = replica_last_index(r) + 1, .epoch = 1, .type = ENTRY_BATCH};
    e.body = rig_body(0, 0, 0, bytes);
    struct replica_append m = {.from = LEADER, .to = SELF, .epoch = 1, .entries = &e, .count = 1};
    m.prev_index = replica_last_index(r);
    m.prev_epoch = replica_last_epoch(r);
    m.commit = e.index;
    replica_on_append(r, &m, 0, &f->effects);
    on_run(f, 0);
    body_drop(e.body);
    turn();
}

static void receive_many(struct follower *f, unsigned count, size_t bytes) {
    while (count--)
        receive(f, bytes);
}

static void read_once(struct follower *f) {
    struct rlog_read *job = f->read;
    cr_assert(job);
    f->read = NULL;
    rlog_read_execute(job);
    rlog_read_done(job, 0);
    turn();
}

static uint64_t entries_to_read(void) {
    uint64_t entries = 0;
    for (size_t i = 0; i < followers_count; i++)
        entries += replica_last_index(followers[i].log->replica) - replica_base(followers[i].log->replica);
    return entries;
}

/* ---- checkpoints ---- */

Test(restart, large_entries_bring_checkpoints) {
    start(1, REVIEW_WEIGHT);
    receive_many(followers, 300, BATCH_BYTES);
    cr_expect_leq(checkpoints, 10);
    crash();
    start(1, REVIEW_WEIGHT);
    cr_expect_leq(entries_to_read() * BATCH_BYTES, REVIEW_WEIGHT);
}

Test(restart, the_bound_is_for_all_logs_together_also_for_those_at_rest) {
    start(LOGS_MAX, REVIEW_WEIGHT);
    for (size_t i = 0; i < LOGS_MAX; i++)
        receive_many(&followers[i], 20, BATCH_BYTES);
    crash();
    start(LOGS_MAX, REVIEW_WEIGHT);
    cr_expect_leq(entries_to_read() * BATCH_BYTES, 2 * (uint64_t)REVIEW_WEIGHT);
}

Test(restart, tiny_entries_and_shared_bodies_count_too) {
    start(2, REVIEW_WEIGHT);
    receive_many(&followers[0], 2500, 8);
    cr_expect_gt(replica_base(followers[0].log->replica), 0);
    rig_join_bodies(true);
    receive_many(&followers[1], 300, BATCH_BYTES);
    cr_expect_gt(replica_base(followers[1].log->replica), 0);
}

Test(restart, a_quiet_log_beside_a_busy_one_writes_no_checkpoint) {
    start(2, REVIEW_WEIGHT);
    receive(&followers[0], BATCH_BYTES);
    receive_many(&followers[1], 100, BATCH_BYTES);
    cr_expect_eq(replica_base(followers[0].log->replica), 0);
}

Test(restart, a_large_state_is_written_less_often) {
    state_bytes = REVIEW_WEIGHT / 4;
    start(1, REVIEW_WEIGHT);
    receive_many(followers, 320, BATCH_BYTES);
    cr_expect(checkpoints >= 2 && checkpoints <= 3, "%zu", checkpoints);
}

/* As an earlier release leaves it. */
static struct follower *start_with_long_log(void) {
    start(1, UINT64_MAX);
    receive_many(followers, 320, BATCH_BYTES);
    crash();
    start(1, REVIEW_WEIGHT);
    cr_assert_eq(entries_to_read(), 320);
    return followers;
}

Test(restart, a_long_log_is_read_only_once) {
    struct follower *f = start_with_long_log();
    receive(f, 8);
    while (f->read)
        read_once(f);
    crash();
    start(1, REVIEW_WEIGHT);
    cr_expect_leq(entries_to_read() * BATCH_BYTES, REVIEW_WEIGHT);
}

/* ---- reading ---- */

Test(restart, a_follower_reads_until_it_has_applied_its_log) {
    struct follower *f = start_with_long_log();
    cr_expect(rlog_reads_long(f->log));
    receive(f, 8);
    cr_expect(replica_current(f->log->replica));
    while (f->read) {
        cr_assert(rlog_reads_long(f->log));
        read_once(f);
    }
    cr_expect_not(rlog_reads(f->log));
}

Test(restart, a_short_log_is_not_read_for_long) {
    start(1, 0);
    receive_many(followers, 3, BATCH_BYTES);
    crash();
    start(1, 0);
    cr_expect(rlog_reads(followers->log));
    cr_expect_not(rlog_reads_long(followers->log));
}

Test(restart, a_new_log_never_reads) {
    start(1, REVIEW_WEIGHT);
    for (int i = 0; i < 100; i++) {
        receive(followers, BATCH_BYTES);
        cr_assert_not(rlog_reads(followers->log));
    }
}

/* A read brings 32 entries. Entries that have left the cache are read too. */
static void read_under_load(struct follower *f, unsigned arrivals) {
    receive_many(f, arrivals, BATCH_BYTES);
    replica_apply_until(f->log->replica, UINT64_MAX - 1,
                        &f->effects); /* unapplied entries may leave the cache */
    replica_shrink_cache(f->log->replica, 0);
    read_once(f);
}

static uint64_t unapplied(const struct follower *f) {
    return replica_commit(f->log->replica) - f->log->applied;
}

Test(restart, what_arrives_meanwhile_is_read_too) {
    struct follower *f = start_with_long_log();
    while (rlog_reads(f->log))
        read_under_load(f, 16);
    cr_expect_leq(unapplied(f), 32);
}

Test(restart, a_follower_that_gains_nothing_does_not_read_for_ever) {
    struct follower *f = start_with_long_log();
    for (int reads = 0; reads < 15; reads++) {
        cr_assert_eq(rlog_reads(f->log), reads < 10, "after %d reads", reads);
        read_under_load(f, 32);
    }
    cr_expect_gt(unapplied(f), 0);
}
