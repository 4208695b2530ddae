// SPDX-License-Identifier: Apache-2.0
#include "rig.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "journal/runs.h"
#include "tests/disk/executor.h"

static void on_completed(void *ctx, uint64_t ticket) {
    struct rig *r = ctx;
    CHECK(ticket > r->done);
    r->done = ticket;
}

static void on_fatal(void *ctx, const char *text) {
    ((struct rig *)ctx)->failures++;
}

static void on_job(void *executor, struct journal_job *job) {
    struct rig *r = executor;
    r->jobs = journal_job_link(r->jobs, job);
}

void rig_on(struct rig *r, struct mem_disk *disk) {
    *r = (struct rig){.disk = disk};
    r->options = (struct journal_options){.disk = mem_disk_disk(disk),
                                          .folder = "j",
                                          .segment_bytes = 4096,
                                          .reserve_bytes = 65536,
                                          .batch_type = TYPE_BATCH,
                                          .random = 0x0123456789abcdef,
                                          .completed = on_completed,
                                          .fatal = on_fatal,
                                          .ctx = r,
                                          .execute = on_job,
                                          .executor = r};
}

static struct mem_space seeming_space(void *rig) {
    return (struct mem_space){.free_bytes = ((struct rig *)rig)->seems_free, .total_bytes = 1 << 30};
}

void rig_seem_free(struct rig *r, unsigned percent) {
    r->seems_free = r->options.reserve_bytes * percent / 100;
    mem_disk_share(r->disk, seeming_space, r);
}

void rig_new(struct rig *r) {
    rig_on(r, mem_disk_new());
}

enum err rig_open(struct rig *r) {
    struct err_detail detail;
    r->done = 0;
    r->failures = 0;
    enum err e = journal_open(&r->options, &r->journal, &r->recovered, &detail);
    if (e == ERR_OK && r->shares)
        journal_allow_sharing(r->journal);
    return e;
}

void rig_run(struct rig *r) {
    while (r->jobs) {
        struct journal_job *jobs = r->jobs;
        r->jobs = NULL;
        journal_run(jobs);
        if (r->done > journal_synced(r->journal))
            journal_completed(r->journal, r->done);
    }
}

void rig_sync(struct rig *r) {
    journal_flush(r->journal);
    rig_run(r);
}

void rig_close(struct rig *r) {
    rig_run(r);
    journal_close(r->journal);
    r->journal = NULL;
}

void rig_abandon(struct rig *r) {
    while (r->jobs) {
        /* unlink first, because journal_job_forget frees the job */
        struct journal_job *job = r->jobs;
        r->jobs = journal_job_unlink(job);
        journal_job_forget(job);
    }
    journal_abandon(r->journal);
    r->journal = NULL;
}

void rig_free(struct rig *r) {
    if (r->journal)
        rig_abandon(r);
    mem_disk_free(r->disk);
}

void rig_begin(struct rig *r) {
    rig_new(r);
    CHECK(rig_open(r) == ERR_OK);
}

struct rig *rig_start(void) {
    struct rig *r = xmalloc(sizeof *r);
    rig_begin(r);
    return r;
}

void rig_end(struct rig *r) {
    rig_free(r);
    free(r);
}

void rig_reopen(struct rig *r) {
    rig_sync(r);
    rig_close(r);
    CHECK(rig_open(r) == ERR_OK);
}

static void carry(void *ctx, uint64_t partition) {
    journal_carry(((struct rig *)ctx)->journal, partition);
}

int rig_reclaim(struct rig *r, void (*each)(void *ctx, uint64_t partition), void *ctx) {
    for (int steps = 0;; steps++) {
        enum journal_progress p = journal_reclaim(r->journal);
        if (p == JOURNAL_IDLE)
            return steps;
        CHECK(steps < 10000);
        if (p == JOURNAL_WAITS)
            journal_needs_checkpoint(r->journal, each ? each : carry, each ? ctx : r);
        rig_sync(r);
    }
}

static struct body *plain_body(uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    struct rng rng = {.state = partition * 1000003 + epoch * 10007 + index * 31 + size};
    struct body *b = body_new(size);
    for (size_t i = 0; i < size; i++)
        b->data[i] = (uint8_t)rng_next(&rng);
    return b;
}

static bool joins;

void rig_join_bodies(bool on) {
    joins = on;
}

struct body *rig_body(uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    static struct body *tails[64];
    if (!joins || size < RIG_JOINED_BYTES)
        return plain_body(partition, epoch, index, size);
    struct body **tail = &tails[size % 64];
    if (!*tail || (*tail)->size != size - BODY_HEAD_BYTES) {
        body_drop(*tail);
        *tail = body_share(plain_body(0, 0, 0, size - BODY_HEAD_BYTES));
    }
    struct body *head = plain_body(partition, epoch, index, BODY_HEAD_BYTES);
    struct body *joined = body_join(head->data, *tail);
    body_drop(head);
    return joined;
}

void rig_write(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    struct body *b = rig_body(partition, epoch, index, size);
    journal_write_entry(j, partition, epoch, index, TYPE_BATCH, b);
    body_drop(b);
}

void rig_entry(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    rig_write(r->journal, partition, epoch, index, size);
}

bool rig_matches(const struct body *got, uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    struct body *want = rig_body(partition, epoch, index, size);
    uint8_t *bytes = xmalloc(size + got->size + 1);
    body_read(want, 0, size, bytes);
    body_read(got, 0, got->size, bytes + size);
    bool same = got->size == size && memcmp(bytes, bytes + size, size) == 0;
    free(bytes);
    body_drop(want);
    return same;
}

bool rig_has(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    struct journal_location at;
    struct body *got;
    if (journal_locate(r->journal, partition, index, &at) != ERR_OK)
        return false;
    if (journal_read(r->journal, &at, &got) != ERR_OK)
        return false;
    bool same = at.epoch == epoch && rig_matches(got, partition, epoch, index, size);
    body_drop(got);
    return same;
}

enum staged_source rig_stage(struct rig *r, uint64_t partition, uint64_t epoch, uint64_t index, size_t size) {
    struct journal_location batch = {
        .partition = partition, .index = index, .epoch = epoch, .type = TYPE_BATCH, .bytes = (uint32_t)size};
    enum staged_source source = journal_stage(r->journal, &batch);
    struct body *body = rig_body(partition, epoch, index, size);
    if (source == STAGED_NOWHERE)
        journal_write_staged(r->journal, &batch, body);
    body_drop(body);
    return source;
}

enum err rig_install(struct rig *r, uint64_t partition, struct journal_checkpoint c) {
    struct live_runs runs = {0};
    for (size_t i = 0; i < c.live_count; i++)
        runs_add(&runs, c.live[i].index, c.live[i].epoch);
    c.install = true;
    c.runs = &runs;
    return journal_write_checkpoint(r->journal, partition, &c);
}
