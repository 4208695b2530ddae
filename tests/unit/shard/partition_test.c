// SPDX-License-Identifier: Apache-2.0
/*
 * Partitions in a small world: real logs and mailboxes, journals on disks in memory, and a queue as the
 * network. Their answers are recorded as text, so that a test reads as a story.
 */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/scan.h"
#include "mem_disk.h"
#include "proto/attributes.h"
#include "shard/core/partition/partition.h"
#include "tests/world/replicas.h"
#include "tests/world/story.h"
#include "tests/disk/executor.h"

enum { HOSTS = 3, MESSAGES_MAX = 256, TEXT_MAX = 8192 };
#define WALL ((usec_t)1700000000 * USEC_S)

struct world;

struct host {
    struct world *world;
    member_t id;
    struct partition *p;
    usec_t wall; /* wall clock minus `now` */
    struct mem_disk *disk;
    struct rlogs logs;
    uint64_t ticket;  /* the last synced one */
    bool delay_syncs; /* synced tickets are not reported */
    bool led;
    uint32_t level;         /* release level of its binary */
    uint64_t deliver_batch; /* index of the newest delivered batch */
    struct mailbox_settlement delivered;
    void (*read)(void *host, struct rlog_read *job); /* NULL: reads are done at once */
};

struct world {
    struct host hosts[HOSTS];
    usec_t now;
    struct mailbox_settings settings;
    struct replica_effect messages[MESSAGES_MAX];
    size_t messages_count;
    struct replica_seal_reply seal_reply;
    struct replica_record record;
    bool cut[HOSTS + 1];
    char text[TEXT_MAX];
    size_t text_size;
};

__attribute__((format(printf, 2, 3))) static void record(struct world *w, const char *format, ...) {
    va_list args;
    va_start(args, format);
    int size = vsnprintf(w->text + w->text_size, TEXT_MAX - w->text_size, format, args);
    va_end(args);
    cr_assert_lt(w->text_size + (size_t)size, (size_t)TEXT_MAX);
    w->text_size += (size_t)size;
}

static void expect(struct world *w, const char *text) {
    cr_assert_str_eq(w->text, text);
    w->text_size = 0;
    w->text[0] = 0;
}

/* ---- calls of a partition to its host ---- */

static void on_replica_effect(void *host, struct partition *p, const struct replica_effect *e) {
    struct host *h = host;
    struct world *w = h->world;
    cr_assert(h->p == NULL || h->p == p);
    if (e->type == REPLICA_SEND_SEAL_REPLY)
        w->seal_reply = e->seal_reply;
    if (!replica_message(e) || w->cut[h->id] || w->cut[replica_message_to(e)])
        return;
    cr_assert_lt(w->messages_count, (size_t)MESSAGES_MAX);
    w->messages[w->messages_count++] = replica_message_copy(e);
}

static void on_mailbox_effect(void *host, struct partition *p, const struct mailbox_effect *e) {
    struct host *h = host;
    struct world *w = h->world;
    switch (e->type) {
    case MAILBOX_RECEIPT:
        record(w, "%lu receipt %lu at %lu%s\n", h->id, e->receipt.sequence, e->receipt.base_offset,
               e->receipt.duplicate ? " again" : "");
        break;
    case MAILBOX_REFUSED:
        record(w, "%lu refused %lu %s\n", h->id, e->refused.sequence, err_name(e->refused.code));
        break;
    case MAILBOX_DELIVER:
        record(w, "%lu deliver %lu+%u attempt %u\n", h->id, e->deliver.first_offset, e->deliver.count,
               e->deliver.attempt);
        h->deliver_batch = e->deliver.batch_index;
        h->delivered = (struct mailbox_settlement){.kind = SETTLE_ACK,
                                                   .first_offset = e->deliver.first_offset,
                                                   .count = e->deliver.count,
                                                   .epoch = e->deliver.epoch,
                                                   .delivery_number = e->deliver.delivery_number};
        break;
    case MAILBOX_SETTLED:
        record(w, "%lu settled %s\n", h->id, e->settled.results[0] == SETTLE_DONE ? "done" : "otherwise");
        break;
    default:
        break;
    }
}

static size_t on_led(void *host, struct partition *p, uint64_t epoch, uint64_t *gateways, size_t max) {
    struct host *h = host;
    h->led = true;
    return 0;
}

static void on_not_leading(void *host, struct partition *p) {
    struct host *h = host;
    if (h->led)
        record(h->world, "%lu stopped leading\n", h->id);
    h->led = false;
}

static void on_held(void *host, struct partition *p) {
    struct host *h = host;
    record(h->world, "%lu held\n", h->id);
}

/* A real process would exit. */
static void on_too_old(void *host, struct partition *p, uint64_t index, uint32_t level) {
    struct host *h = host;
    record(h->world, "%lu cannot read entry %lu of release level %u\n", h->id, index, level);
}

static void on_problem(void *host, struct partition *p, enum rlog_problem problem, uint64_t index) {
    struct host *h = host;
    if (problem == RLOG_NOT_COPIED)
        record(h->world, "%lu makes no copy\n", h->id);
    else
        record(h->world, "%lu %s entry %lu\n", h->id, problem == RLOG_LOST ? "lost" : "cannot read", index);
}

static const struct partition_host calls = {
    .replica_effect = on_replica_effect,
    .mailbox_effect = on_mailbox_effect,
    .led = on_led,
    .not_leading = on_not_leading,
    .too_old = on_too_old,
    .problem = on_problem,
    .held = on_held,
};

/* ---- life ---- */

static void execute(void *executor, struct journal_job *job) {
    journal_run(job);
}

static void on_completed(void *host, uint64_t ticket) {
    ((struct host *)host)->ticket = ticket;
}

static void start(struct host *h) {
    struct journal_recovered recovered;
    struct err_detail detail;
    h->logs = (struct rlogs){.self = h->id, .read = h->read};
    cr_assert_eq(journal_open(&(struct journal_options){.disk = mem_disk_disk(h->disk),
                                                        .folder = "j",
                                                        .segment_bytes = MIB,
                                                        .batch_type = ENTRY_BATCH,
                                                        .saved_type = ENTRY_SAVED,
                                                        .random = h->id,
                                                        .completed = on_completed,
                                                        .ctx = h,
                                                        .execute = execute},
                              &h->logs.journal, &recovered, &detail),
                 ERR_OK);
    h->p = partition_new(&(struct partition_options){.id = 7,
                                                     .mailbox = "orders",
                                                     .settings = h->world->settings,
                                                     .logs = &h->logs,
                                                     .level = h->level,
                                                     .failure_timeout = 600 * USEC_MS,
                                                     .only_copy = replica_only_copy(&h->world->record, h->id),
                                                     .host = &calls,
                                                     .host_context = h});
    cr_assert(h->p);
    partition_time(h->p, h->world->now, h->world->now + h->wall);
}

static void stop(struct host *h) {
    partition_free(h->p);
    rlogs_free(&h->logs);
    journal_close(h->logs.journal);
    h->p = NULL;
    h->led = false;
}

static void close_world(struct world *w) {
    for (size_t i = 0; i < w->messages_count; i++)
        replica_message_drop(&w->messages[i]);
    for (size_t i = 0; i < HOSTS; i++) {
        stop(&w->hosts[i]);
        mem_disk_free(w->hosts[i].disk);
    }
    free(w);
}

/* ---- the loop ---- */

static struct host *at(struct world *w, member_t id) {
    return &w->hosts[id - 1];
}

static void verify_log(const struct partition *p) {
    replica_verify(p->replica);
    rlog_verify(p->log);
}

static void deliver_first(struct world *w) {
    struct replica_effect m = w->messages[0];
    memmove(w->messages, w->messages + 1, --w->messages_count * sizeof m);
    struct partition *p = at(w, replica_message_to(&m))->p;
    w->now++;
    if (p) {
        replica_message_deliver(&m, p->replica, w->now, &p->replica_effects);
        partition_run(p, w->now);
        verify_log(p);
    }
    replica_message_drop(&m);
}

static void run_until_idle(struct world *w) {
    for (int turns = 0; turns < 40 || w->messages_count; turns++) {
        cr_assert_lt(turns, 10000);
        if (w->messages_count)
            deliver_first(w);
        for (size_t i = 0; i < HOSTS; i++) {
            struct host *h = &w->hosts[i];
            if (!h->p)
                continue;
            partition_finish_promotion(h->p, w->now);
            partition_pump(h->p, w->now);
            verify_log(h->p);
            rlogs_flush(&h->logs);
            if (!h->delay_syncs)
                rlogs_synced(&h->logs, h->ticket, w->now);
            verify_log(h->p);
        }
    }
}

static void run_for(struct world *w, usec_t span) {
    usec_t end = w->now + span;
    while (w->now < end) {
        run_until_idle(w);
        usec_t next = end;
        for (size_t i = 0; i < HOSTS; i++)
            if (w->hosts[i].p && partition_deadline(w->hosts[i].p) < next)
                next = partition_deadline(w->hosts[i].p);
        w->now = next > w->now ? next : w->now + 1;
        for (size_t i = 0; i < HOSTS; i++)
            if (w->hosts[i].p)
                partition_tick(w->hosts[i].p, w->now);
    }
    run_until_idle(w);
}

static void send_record(struct world *w) {
    for (size_t i = 0; i < HOSTS; i++) {
        struct partition *p = w->hosts[i].p;
        if (!p || w->cut[i + 1])
            continue;
        replica_on_record(p->replica, &w->record, w->now, &p->replica_effects);
        partition_run(p, w->now);
    }
    run_until_idle(w);
}

static struct world *open_world(uint32_t replicas) {
    struct world *w = xcalloc(1, sizeof *w);
    settings_default(&w->settings);
    w->now = USEC_S;
    for (size_t i = 0; i < HOSTS; i++) {
        w->hosts[i] = (struct host){
            .world = w, .id = i + 1, .disk = mem_disk_new(), .level = RELEASE_LEVEL, .wall = WALL};
        start(&w->hosts[i]);
    }
    w->record = (struct replica_record){.version = 1, .epoch = 1, .leader = 1};
    for (uint32_t i = 0; i < replicas; i++)
        w->record.current.members[w->record.current.count++] = i + 1;
    send_record(w);
    run_for(w, 2 * USEC_S);
    return w;
}

/* Seals both replicas and makes `to` the leader. */
static void move_to(struct world *w, member_t to, member_t other) {
    uint64_t epoch = w->record.epoch + 1;
    member_t both[2] = {other, to};
    for (size_t i = 0; i < 2; i++) {
        struct partition *p = at(w, both[i])->p;
        struct replica_seal seal = {.to = both[i], .epoch = epoch};
        replica_on_seal(p->replica, &seal, w->now, &p->replica_effects);
        partition_run(p, w->now);
        run_until_idle(w);
    }
    cr_assert_eq(w->seal_reply.from, to);
    cr_assert(w->seal_reply.granted);
    w->record.version++;
    w->record.epoch = epoch;
    w->record.leader = to;
    w->record.last_epoch = w->seal_reply.last_epoch;
    w->record.last_index = w->seal_reply.last_index;
    send_record(w);
}

/* ---- clients ---- */

static struct body *batch_of(uint64_t sequence, size_t bytes) {
    struct batch_builder b = {0};
    struct producer_id id = {{'p'}};
    uint8_t *payload = xcalloc(1, bytes + 1);
    cr_assert_eq(batch_add(&b, NULL, 0, NULL, 0, payload, bytes), ERR_OK);
    batch_finish(&b, &id, sequence, sequence - 1, 0, 0);
    struct body *body = body_copy(b.data, b.size);
    free(payload);
    batch_builder_free(&b);
    return body;
}

static void publish(struct world *w, member_t at_host, uint64_t sequence) {
    struct body *body = batch_of(sequence, 3);
    partition_publish(at(w, at_host)->p, (struct mailbox_origin){1, sequence}, body, w->now);
    body_drop(body);
}

static const struct consumer_id consumer = {{'c'}};

static void attach(struct world *w, member_t at_host) {
    struct partition *p = at(w, at_host)->p;
    cr_assert_eq(mailbox_attach_as(p->mailbox, &consumer, (struct mailbox_place){1}, "default", "test",
                                   &(struct consumer_role){0}, w->now, &p->mailbox_effects),
                 ERR_OK);
    mailbox_lend(p->mailbox, &consumer, "default", 10, MAILBOX_MESSAGE_BYTES_ANY, w->now, &p->mailbox_effects);
    mailbox_pump(p->mailbox, w->now, &p->mailbox_effects);
    partition_run(p, w->now);
}

/* As a link does when its peer replies, also for an idle partition. */
static void confirm(struct world *w, member_t leader) {
    struct partition *p = at(w, leader)->p;
    for (member_t m = 1; m <= HOSTS; m++)
        if (m != leader && !w->cut[m])
            replica_confirm(p->replica, m, w->now, 0);
    partition_run(p, w->now);
}

static struct subscription_stats stats(struct world *w, member_t at_host) {
    struct subscription_stats s;
    cr_assert(mailbox_subscription_stats(at(w, at_host)->p->mailbox, 0, &s));
    return s;
}

#define STORY(suite, name, open) STORY_IN(struct world, w, close_world, suite, name, open)

STORY(partition, a_receipt_follows_the_commit, open_world(3)) {
    at(w, 2)->delay_syncs = at(w, 3)->delay_syncs = true;
    publish(w, 1, 1);
    run_until_idle(w);
    expect(w, "");
    at(w, 2)->delay_syncs = false;
    run_until_idle(w);
    expect(w, "1 receipt 1 at 0\n");
    publish(w, 1, 1);
    publish(w, 1, 2);
    run_until_idle(w);
    expect(w, "1 receipt 1 at 0 again\n1 receipt 2 at 1\n");
}

static size_t subscriptions_of(const struct host *h) {
    struct mailbox_stats stats;
    mailbox_stats(h->p->mailbox, &stats);
    return stats.subscriptions;
}

STORY(partition, each_replica_adds_one_subscription_in_a_turn, open_world(3)) {
    static const char *const names[] = {"a", "b", "c"};
    struct partition *leader = at(w, 1)->p;
    for (size_t i = 0; i < 3; i++)
        mailbox_subscribe(leader->mailbox, names[i], FROM_FIRST, 0, 1, &leader->mailbox_effects);
    partition_run(leader, w->now);
    publish(w, 1, 1);
    size_t known[HOSTS] = {1, 1, 1};
    for (int turn = 0; turn < 20; turn++) {
        run_until_idle(w);
        w->now += 10 * USEC_MS;
        for (struct host *h = w->hosts; h < w->hosts + HOSTS; h++) {
            size_t *before = &known[h - w->hosts];
            cr_assert_leq(subscriptions_of(h), *before + 1);
            *before = subscriptions_of(h);
            if (partition_deadline(h->p) <= w->now)
                partition_tick(h->p, w->now);
        }
    }
    cr_expect(known[0] == 4 && known[1] == 4 && known[2] == 4);
    expect(w, "1 receipt 1 at 0\n");
}

STORY(partition, messages_are_delivered_within_the_leader_lease_and_settled, open_world(3)) {
    publish(w, 1, 1);
    run_until_idle(w);
    attach(w, 1);
    run_until_idle(w);
    expect(w, "1 receipt 1 at 0\n1 deliver 0+1 attempt 1\n");
    struct host *h = at(w, 1);
    mailbox_settle(h->p->mailbox, (struct mailbox_origin){1, 9}, &consumer, "default", &h->delivered, 1,
                   w->now, &h->p->mailbox_effects);
    partition_run(h->p, w->now);
    run_for(w, 100 * USEC_MS);
    expect(w, "1 settled done\n");
    for (member_t m = 1; m <= 3; m++) {
        cr_assert_eq(stats(w, m).acked, 1, "on %lu", m);
        cr_assert_eq(stats(w, m).published, 1);
    }
}

STORY(partition, without_a_majority_nothing_is_delivered, open_world(3)) {
    publish(w, 1, 1);
    run_until_idle(w);
    w->cut[1] = true;
    run_for(w, 2 * USEC_S);
    w->text_size = 0, w->text[0] = 0;
    attach(w, 1);
    run_for(w, USEC_S);
    expect(w, "");
    w->cut[1] = false;
    confirm(w, 1);
    run_for(w, USEC_S); /* until its HOLDER entry is committed */
    expect(w, "1 deliver 0+1 attempt 1\n");
}

STORY(partition, a_new_leader_has_all_confirmed_messages, open_world(3)) {
    publish(w, 1, 1);
    run_until_idle(w);
    expect(w, "1 receipt 1 at 0\n");
    w->cut[1] = true;
    publish(w, 1, 2); /* not replicated */
    move_to(w, 2, 3);
    expect(w, "");
    w->cut[1] = false;
    send_record(w);
    expect(w, "1 stopped leading\n1 refused 2 NOT_LEADER\n");
    publish(w, 2, 1);
    publish(w, 2, 2);
    run_for(w, 2 * USEC_S);
    attach(w, 2);
    confirm(w, 2);
    run_until_idle(w);
    cr_assert(strstr(w->text, "2 receipt 1 at 0 again\n2 receipt 2 at 1\n"));
    cr_assert(strstr(w->text, "2 deliver "));
}

static struct batch_header header_of(const struct host *h, uint64_t index) {
    struct batch_header header;
    struct entry e;
    cr_assert_eq(rlog_read_entry(h->p->log, index, &e), ERR_OK);
    batch_read_header(e.body->data, &header);
    body_drop(e.body);
    return header;
}

static uint64_t last(const struct host *h) {
    return replica_last_index(h->p->replica);
}

STORY(partition, log_time_never_decreases_and_offsets_continue, open_world(3)) {
    publish(w, 1, 1);
    run_until_idle(w);
    uint64_t first = last(at(w, 1));
    cr_assert_geq(header_of(at(w, 1), first).stamp, WALL);
    at(w, 2)->wall = WALL - 3600 * USEC_S;
    partition_time(at(w, 2)->p, w->now, w->now + at(w, 2)->wall);
    run_for(w, USEC_S);
    move_to(w, 2, 3);
    publish(w, 2, 2);
    run_until_idle(w);
    cr_assert_geq(header_of(at(w, 2), last(at(w, 2))).stamp, header_of(at(w, 2), first).stamp);
    struct batch_header header = header_of(at(w, 2), last(at(w, 2)));
    cr_assert_eq(header.base_offset, 1);
    cr_assert_eq(header.epoch, 2);
}

STORY(partition, a_restarted_replica_continues_from_its_checkpoint, open_world(3)) {
    for (uint64_t i = 1; i <= 5; i++)
        publish(w, 1, i);
    run_for(w, USEC_S);
    struct host *h = at(w, 3);
    cr_assert(rlog_checkpoint(h->p->log));
    cr_assert_not(rlog_checkpoint(h->p->log), "there is nothing new");
    run_until_idle(w);
    cr_assert_gt(replica_base(h->p->replica), 5);
    stop(h);
    start(h);
    cr_assert_eq(stats(w, 3).published, 5);
    publish(w, 1, 6);
    run_for(w, 3 * USEC_S);
    cr_assert_eq(stats(w, 3).published, 6);
    cr_assert_eq(stats(w, 3).ready, 6);
}

/* Publishes and purges so many MiB; returns the size of the leader's journal in MiB. */
static uint64_t pass_through(struct world *w, int mib) {
    struct partition *p = at(w, 1)->p;
    struct journal_statistics journal;
    for (int i = 0; i < 4 * mib; i++) {
        struct body *body = batch_of(mailbox_next_offset(p->mailbox) + 1, MIB / 4 - 4096); /* four in a segment */
        uint64_t index = replica_last_index(p->replica) + 1;
        partition_publish(p, (struct mailbox_origin){1, 1}, body, w->now);
        body_drop(body);
        mailbox_purge(p->mailbox, &p->mailbox_effects);
        run_for(w, 2 * REPLICA_TRAIL_US);
        rlog_batch_dead(p->log, index);
        for (int k = 0; k < 4; k++) {
            rlogs_reclaim(&at(w, 1)->logs);
            run_until_idle(w);
        }
        w->text_size = 0, w->text[0] = 0;
    }
    journal_statistics(at(w, 1)->logs.journal, &journal);
    return journal.total_bytes / MIB;
}

/* The third replica seems connected, but stores nothing. */
static struct world *open_keeping(void) {
    struct world *w = open_world(3);
    w->cut[3] = true;
    cr_assert_geq(pass_through(w, 30), 20);
    return w;
}

STORY(kept_log, has_a_bound, open_keeping()) {
    for (int i = 0; i < 30; i++)
        cr_assert_lt(pass_through(w, 10), 140);
}

STORY(kept_log, gives_way_before_the_disk_is_full, open_keeping()) {
    mem_disk_limit(at(w, 1)->disk, 60 * MIB);
    for (int i = 0; i < 60; i++) {
        pass_through(w, 1);
        cr_assert_not(journal_full(at(w, 1)->logs.journal));
    }
}

STORY(kept_log, gives_way_to_scarce_memory, open_keeping()) {
    at(w, 1)->logs.kept_memory_max = 100;
    cr_assert_lt(pass_through(w, 10), 10);
}

STORY(partition, a_replica_that_is_too_far_behind_gets_the_whole_mailbox, open_world(3)) {
    w->cut[3] = true;
    for (uint64_t i = 1; i <= 5; i++)
        publish(w, 1, i);
    run_until_idle(w);
    cr_assert(rlog_checkpoint(at(w, 1)->p->log));
    run_until_idle(w);
    stop(at(w, 1)); /* clears its cache */
    start(at(w, 1));
    stop(at(w, 3));
    start(at(w, 3));
    move_to(w, 1, 2);
    w->cut[3] = false;
    run_for(w, 3 * USEC_S);
    cr_assert_gt(replica_base(at(w, 3)->p->replica), 5);
    cr_assert_eq(stats(w, 3).published, 5);
    move_to(w, 3, 2);
    run_for(w, 2 * USEC_S);
    w->text_size = 0, w->text[0] = 0;
    attach(w, 3);
    publish(w, 3, 5);
    publish(w, 3, 6);
    run_until_idle(w);
    cr_assert(strstr(w->text, "3 deliver 0+1"));
    cr_assert(strstr(w->text, "3 receipt 5 at 4 again\n"));
    cr_assert(strstr(w->text, "3 receipt 6 at 5\n"));
}

STORY(partition, before_a_planned_move_publishes_are_refused_until_the_target_has_all_entries,
      open_world(3)) {
    at(w, 2)->delay_syncs = true;
    publish(w, 1, 1);
    run_until_idle(w);
    expect(w, "1 receipt 1 at 0\n");
    partition_hold(at(w, 1)->p, 2, w->now + USEC_S, w->now);
    publish(w, 1, 2);
    run_until_idle(w);
    expect(w, "1 refused 2 NOT_LEADER\n"); /* the gateway will retry */
    at(w, 2)->delay_syncs = false;
    run_until_idle(w);
    expect(w, "1 held\n");
    run_for(w, PARTITION_HOLD_US_MAX); /* the leader was not moved, so it accepts publishes again */
    publish(w, 1, 2);
    run_until_idle(w);
    expect(w, "1 receipt 2 at 1\n");
    partition_hold(at(w, 1)->p, 2, w->now + USEC_S, w->now);
    run_until_idle(w);
    expect(w, "1 held\n");
    move_to(w, 2, 1);
    expect(w, "1 stopped leading\n");
}

STORY(partition, publishes_that_wait_for_a_majority_are_limited, open_world(3)) {
    w->cut[1] = true;
    struct body *body = NULL;
    uint64_t sequence = 0;
    while (replica_room(at(w, 1)->p->replica)) {
        body = batch_of(++sequence, 8 * MIB);
        partition_publish(at(w, 1)->p, (struct mailbox_origin){1, sequence}, body, w->now);
        body_drop(body);
        cr_assert_lt(sequence, 20);
    }
    expect(w, "");
    publish(w, 1, sequence + 1);
    char line[64];
    snprintf(line, sizeof line, "1 refused %lu BUSY\n", sequence + 1);
    expect(w, line);
}

/* The replica must neither skip the entry nor report damage. */
STORY(partition, the_last_release_stops_at_an_entry_that_it_cannot_read, open_world(3)) {
    stop(at(w, 2));
    at(w, 2)->level = LEVEL_OLDEST;
    start(at(w, 2));
    send_record(w);
    publish(w, 1, 1);
    run_for(w, USEC_S);
    expect(w, "1 receipt 1 at 0\n");
    uint64_t newest = last(at(w, 1));
    mailbox_use_level(at(w, 1)->p->mailbox, RELEASE_LEVEL);
    publish(w, 1, 2);
    run_for(w, USEC_S);
    char text[80];
    snprintf(text, sizeof text, "1 receipt 2 at 1\n2 cannot read entry %lu of release level %d\n", newest + 1,
             RELEASE_LEVEL);
    expect(w, text);
}

/* ---- a state near the size that can be copied ---- */

enum { COPY_BYTES = 300000, TTL_MESSAGES = 500, TTL_BATCH_BYTES = 8 * TTL_MESSAGES };

/* Adds TTL_BATCH_BYTES to the state, once it is committed. */
static void propose_ttls(struct world *w, uint64_t sequence, uint8_t flags) {
    struct batch_builder b = {0};
    for (int i = 0; i < TTL_MESSAGES; i++) {
        struct batch_attributes a = {.ttl = 86400 * USEC_S << i % 2};
        cr_assert_eq(batch_add_with(&b, &a, NULL, 0, NULL, 0, "", 0), ERR_OK);
    }
    batch_finish(&b, &(struct producer_id){{'t', flags}}, sequence, 0, 0, flags);
    struct body *body = body_copy(b.data, b.size);
    w->text_size = 0, w->text[0] = 0;
    partition_publish(at(w, 1)->p, (struct mailbox_origin){1, sequence}, body, w->now);
    body_drop(body);
    batch_builder_free(&b);
}

/* Returns the number of batches that were stored before a refusal, or `most`. */
static uint64_t fill_state(struct world *w, uint64_t most) {
    for (uint64_t stored = 0; stored < most; stored++) {
        propose_ttls(w, stored + 1, 0);
        run_until_idle(w);
        if (!strstr(w->text, "receipt"))
            return stored;
    }
    return most;
}

/* The third replica is away. */
static struct world *open_limited(uint64_t copy_bytes) {
    struct world *w = open_world(3);
    at(w, 1)->p->state_limit.copy_bytes = copy_bytes;
    w->cut[3] = true;
    return w;
}

static void let_third_need_snapshot(struct world *w) {
    struct partition *p = at(w, 1)->p;
    cr_assert(rlog_checkpoint(p->log));
    run_until_idle(w);
    replica_shrink_cache(p->replica, 0);
    w->text_size = 0, w->text[0] = 0;
    w->cut[3] = false;
    run_for(w, 5 * USEC_S);
}

static void purge_all(struct world *w) {
    mailbox_purge(at(w, 1)->p->mailbox, &at(w, 1)->p->mailbox_effects);
    run_for(w, 5 * USEC_S);
}

STORY(state_limit, what_was_confirmed_is_copied, open_limited(COPY_BYTES)) {
    uint64_t stored = fill_state(w, 200);
    cr_assert(strstr(w->text, "NO_MEMORY"), "%s", w->text);
    cr_assert_gt(stored * TTL_BATCH_BYTES, COPY_BYTES / 10 * 9);
    propose_ttls(w, stored, 0);
    cr_assert(strstr(w->text, "again"), "a stored batch keeps its receipt");
    let_third_need_snapshot(w);
    expect(w, "");
    cr_assert_eq(stats(w, 3).published, stored * TTL_MESSAGES);
    purge_all(w);
    propose_ttls(w, stored + 1, 0);
    run_until_idle(w);
    cr_assert(strstr(w->text, "receipt"));
}

STORY(state_limit, dead_letters_and_restores_are_refused_too, open_limited(COPY_BYTES)) {
    fill_state(w, 200);
    propose_ttls(w, TTL_MESSAGES, BATCH_FLAG_DEAD_LETTER);
    expect(w, "1 refused 500 NO_MEMORY\n");
    propose_ttls(w, TTL_MESSAGES, BATCH_FLAG_RESTORED);
    expect(w, "1 refused 500 NO_MEMORY\n");
}

STORY(state_limit, uncommitted_batches_count, open_limited(COPY_BYTES)) {
    uint64_t proposed = 0;
    do
        propose_ttls(w, ++proposed, 0);
    while (!w->text[0] && proposed < COPY_BYTES / TTL_BATCH_BYTES);
    cr_assert(strstr(w->text, "BUSY"), "%s", w->text);
    run_until_idle(w);
    propose_ttls(w, proposed, 0);
    run_until_idle(w);
    cr_assert(strstr(w->text, "receipt"));
}

static int snapshots_encoded;

static bool count_snapshot(void *partition, uint64_t state_bytes, uint64_t runs_bytes) {
    snapshots_encoded++;
    return state_limit_fits(partition, state_bytes, runs_bytes);
}

STORY(state_limit, a_larger_state_is_encoded_once_and_copied_when_it_has_shrunk, open_limited(2 * COPY_BYTES)) {
    static struct machine counting;
    struct partition *p = at(w, 1)->p;
    counting = *p->log->machine;
    counting.snapshot_fits = count_snapshot;
    p->log->machine = &counting;
    cr_assert_eq(fill_state(w, 100), 100);
    p->state_limit.copy_bytes = COPY_BYTES;
    let_third_need_snapshot(w);
    run_for(w, 60 * USEC_S);
    expect(w, "1 makes no copy\n");
    cr_assert_eq(snapshots_encoded, 1);
    cr_assert(state_limit_stops_copy(p));
    cr_assert_not(rlog_busy(p->log), "checkpoints go on");
    cr_assert_eq(stats(w, 3).published, 0);
    purge_all(w);
    cr_assert_not(state_limit_stops_copy(p));
    cr_assert_eq(stats(w, 3).published, 100 * TTL_MESSAGES);
}

STORY(state_limit, a_state_that_only_seems_too_large_is_copied, open_limited(2 * COPY_BYTES)) {
    cr_assert_eq(fill_state(w, 100), 100);
    at(w, 1)->p->state_limit.copy_bytes = 100 * TTL_BATCH_BYTES + 2000;
    let_third_need_snapshot(w);
    expect(w, "");
    cr_assert_eq(stats(w, 3).published, 100 * TTL_MESSAGES);
}

/* ---- the only replica is damaged ---- */

/* Flips a bit in the body of the newest record of this kind, with this index (0: any). */
static void flip(struct host *h, uint8_t kind, uint64_t index) {
    struct rng rng = {1};
    char name[32] = "";
    size_t place = 0;
    for (size_t i = 0; i < mem_disk_count(h->disk); i++) {
        const char *file = mem_disk_name(h->disk, i);
        size_t size;
        const uint8_t *bytes = mem_disk_bytes(h->disk, file, &size);
        struct segment_header header;
        struct scan scan;
        if (!store_name_parse(file) || segment_header_decode(bytes, &header) != HEADER_OK)
            continue;
        scan_bytes(bytes, header.data_bytes, segment_seed(header.identity, header.number),
                   SEGMENT_HEADER_BYTES, &scan);
        for (size_t n = 0; n < scan.count; n++) {
            const struct record *r = &scan.items[n].record;
            if (scan.items[n].what != SCAN_RECORD || r->kind != kind || (index && r->index != index))
                continue;
            place = scan.items[n].offset + (r->bytes ? RECORD_HEADER_BYTES + r->bytes / 2 : 0);
            snprintf(name, sizeof name, "%s", file);
        }
        scan_free(&scan);
    }
    cr_assert(place);
    mem_disk_flip_at(h->disk, &rng, name, place);
}

/* Restarts it after the flip. It must give nothing up before an operator accepts the loss. */
static void recover(struct world *w, uint8_t kind, uint64_t index) {
    struct host *h = at(w, 1);
    stop(h);
    flip(h, kind, index);
    start(h);
    send_record(w);
    run_for(w, USEC_S);
    cr_assert(kind == RECORD_ENTRY ? rlog_holes_last(h->p->log) : replica_damaged(h->p->replica));
    cr_assert_null(strstr(w->text, "lost entry"));
    stop(h); /* the mark in the journal must not cost anything either */
    start(h);
    send_record(w);
    struct replica_seal seal = {.to = 1, .epoch = ++w->record.epoch, .accept_loss = true};
    replica_on_seal(h->p->replica, &seal, w->now, &h->p->replica_effects);
    partition_run(h->p, w->now);
    run_until_idle(w);
    cr_assert(w->seal_reply.granted);
    w->record.version++;
    w->record.last_epoch = w->seal_reply.last_epoch;
    w->record.last_index = w->seal_reply.last_index;
    send_record(w);
    run_for(w, USEC_S);
    cr_assert(mailbox_leading(h->p->mailbox));
}

static struct world *open_alone(void) {
    struct world *w = open_world(1);
    for (uint64_t i = 1; i <= 9; i++) {
        publish(w, 1, i);
        run_until_idle(w);
    }
    return w;
}

STORY(damage, an_unreadable_log_entry_costs_only_itself, open_alone()) {
    recover(w, RECORD_ENTRY, 4);
    struct subscription_stats s = stats(w, 1);
    cr_assert_eq(s.ready, 8, "%lu are ready", s.ready);
    cr_assert_eq(s.dropped, 1);
    cr_assert(strstr(w->text, "1 lost entry 4\n"));
    publish(w, 1, 10);
    run_until_idle(w);
    cr_assert(strstr(w->text, "1 receipt 10 at 9\n"));
}

/* As when the journal needs space while the log is read. */
static void read_after_a_checkpoint(void *host, struct rlog_read *job) {
    if (job->log->lost_to)
        rlog_checkpoint(job->log);
    rlog_read_execute(job);
    rlog_read_done(job, 0);
}

STORY(damage, no_checkpoint_hides_a_lost_batch_from_the_next_one, open_alone()) {
    struct host *h = at(w, 1);
    h->read = read_after_a_checkpoint;
    recover(w, RECORD_ENTRY, 4);
    cr_assert_neq(h->p->log->checkpoint_base, 4, "a start from there would meet a gap in the offsets");
    rlog_checkpoint(h->p->log);
    run_for(w, USEC_S);
    cr_assert_geq(h->p->log->checkpoint_base, 10, "the log has been read to its end");
    stop(h);
    start(h);
    move_to(w, 1, 1);
    run_for(w, USEC_S);
    cr_assert_eq(stats(w, 1).ready, 8);
}

STORY(damage, the_first_entry_of_an_epoch_needs_no_other_copy, open_alone()) {
    struct host *h = at(w, 1);
    uint64_t first = replica_last_index(h->p->replica) + 1;
    move_to(w, 1, 1);
    publish(w, 1, 10);
    run_for(w, USEC_S);
    stop(h);
    start(h);
    flip(h, RECORD_ENTRY, first);
    move_to(w, 1, 1);
    run_for(w, 2 * USEC_S);
    cr_assert(strstr(w->text, "cannot read"));
    cr_assert(mailbox_leading(h->p->mailbox));
    cr_assert_eq(stats(w, 1).ready, 10);
}

static bool ask_nobody(void *owner, member_t member, struct hole_name name) {
    return false;
}

STORY(damage, a_replica_that_waits_for_an_operator_finds_later_damage, open_world(3)) {
    struct host *h = at(w, 2);
    for (uint64_t i = 1; i <= 9; i++) {
        publish(w, 1, i);
        run_until_idle(w);
    }
    w->cut[2] = true;
    stop(h);
    flip(h, RECORD_ENTRY, 4);
    start(h);
    h->logs.ask = ask_nobody;
    run_for(w, 2 * USEC_S);
    flip(h, RECORD_ENTRY, 6);
    run_for(w, 10 * USEC_S);
    cr_assert(journal_is_hole(h->logs.journal, h->p->id, 6));
}

static void await_no_repair(struct rlog_read *job, usec_t now) {
    cr_assert_not(rlog_await_repair(job));
    cr_assert_eq(rlog_read_error(job), ERR_STALE);
}

STORY(damage, a_failed_read_awaits_no_entry_that_a_checkpoint_is_releasing, open_alone()) {
    struct host *h = at(w, 1);
    const uint64_t epoch_entry = replica_last_index(h->p->replica) + 1;
    move_to(w, 1, 1);
    flip(h, RECORD_ENTRY, epoch_entry);
    journal_set_step(h->logs.journal, 1);
    cr_assert(rlog_checkpoint(h->p->log));
    rlog_read(h->p->log, epoch_entry, epoch_entry, 0, await_no_repair, w->now);
}

STORY(damage, a_replica_whose_seal_brings_no_leader_looks_for_damage, open_world(3)) {
    struct host *h = at(w, 2);
    for (uint64_t i = 1; i <= 9; i++) {
        publish(w, 1, i);
        run_until_idle(w);
    }
    w->cut[2] = true;
    h->logs.ask = ask_nobody;
    flip(h, RECORD_ENTRY, 6);
    run_for(w, 10 * USEC_S);
    replica_on_seal(h->p->replica, &(struct replica_seal){.to = 2, .epoch = 2}, w->now, &h->p->replica_effects);
    partition_run(h->p, w->now);
    struct journal_statistics found;
    run_for(w, USEC_S);
    journal_statistics(h->logs.journal, &found);
    cr_assert_eq(found.holes_found, 0);
    run_for(w, 5 * USEC_S);
    journal_statistics(h->logs.journal, &found);
    cr_assert_eq(found.holes_found, 1);
}

STORY(damage, an_unreadable_batch_before_the_checkpoint_costs_only_itself, open_alone()) {
    cr_assert(rlog_checkpoint(at(w, 1)->p->log));
    run_until_idle(w);
    publish(w, 1, 10);
    run_until_idle(w);
    recover(w, RECORD_ENTRY, 4);
    cr_assert_eq(stats(w, 1).ready, 10, "the shard drops the batch when it cannot read it");
    for (uint64_t i = 0; (i = mailbox_live_from(at(w, 1)->p->mailbox, i + 1));) {
        struct entry e;
        cr_assert_eq(rlog_read_entry(at(w, 1)->p->log, i, &e), i == 4 ? ERR_DAMAGED : ERR_OK);
        body_drop(e.body);
    }
}

STORY(damage, an_unreadable_checkpoint_costs_nothing_while_the_log_is_there, open_alone()) {
    cr_assert(rlog_checkpoint(at(w, 1)->p->log));
    run_until_idle(w);
    publish(w, 1, 10);
    run_until_idle(w);
    recover(w, RECORD_CHECKPOINT, 0);
    cr_assert_eq(stats(w, 1).ready, 10);
}

/* ---- host 3 as the copy at a standby site ---- */

static struct world *open_standby(void) {
    struct world *w = open_world(2);
    w->record.version++;
    w->record.standby = 3;
    send_record(w);
    return w;
}

static void set_link(struct world *w, bool up) {
    struct partition *leader = at(w, w->record.leader)->p;
    w->cut[3] = !up;
    (up ? replica_peer_up : replica_peer_down)(leader->replica, 3, w->now, &leader->replica_effects);
    run_for(w, 3 * USEC_S);
}

STORY(standby, continues_from_the_log_after_a_cut, open_standby()) {
    set_link(w, false);
    cr_assert_geq(pass_through(w, 30), 20);
    set_link(w, true);
    cr_assert_eq(stats(w, 3).published, 120);
    cr_assert_eq(replica_base(at(w, 3)->p->replica), 0, "it got a snapshot");
    cr_assert_lt(pass_through(w, 20), 20);
}

STORY(standby, does_not_fill_the_active_disk, open_standby()) {
    mem_disk_limit(at(w, 1)->disk, 60 * MIB);
    set_link(w, false);
    for (int i = 0; i < 80; i++) {
        cr_assert_lt(pass_through(w, 1), 20);
        cr_assert_not(journal_full(at(w, 1)->logs.journal));
    }
    set_link(w, true);
    cr_assert_eq(stats(w, 3).published, 320);
}

STORY(standby, a_follower_keeps_the_log_until_the_copy_has_it, open_standby()) {
    struct partition *follower = at(w, 2)->p;
    publish(w, 1, 1);
    set_link(w, false);
    cr_assert(rlog_checkpoint(follower->log));
    run_for(w, 3 * USEC_S);
    cr_assert_eq(replica_base(follower->replica), 0);
    set_link(w, true);
    cr_assert_eq(replica_base(follower->replica), replica_last_index(follower->replica));
}

static void expect_only_committed_entries(struct world *w) {
    w->cut[2] = true;
    publish(w, 1, 1);
    run_for(w, 3 * USEC_S);
    cr_assert_eq(replica_last_index(at(w, 3)->p->replica), replica_commit(at(w, 1)->p->replica));
    w->cut[2] = false;
    run_for(w, 3 * USEC_S);
    cr_assert_eq(stats(w, 3).published, 1);
}

STORY(standby, gets_only_committed_entries, open_standby()) {
    expect_only_committed_entries(w);
}

STORY(standby, gets_only_committed_entries_as_the_learner_of_a_switch, open_standby()) {
    w->record.version++;
    w->record.learners = (struct replica_set){1, {3}};
    send_record(w);
    expect_only_committed_entries(w);
}

static void publish_and_ack(struct world *w, uint64_t sequence) {
    struct host *h = at(w, 1);
    publish(w, 1, sequence);
    run_until_idle(w);
    attach(w, 1);
    run_until_idle(w);
    mailbox_settle(h->p->mailbox, (struct mailbox_origin){1, 9}, &consumer, "default", &h->delivered, 1,
                   w->now, &h->p->mailbox_effects);
    run_for(w, USEC_S);
    cr_assert_eq(stats(w, 1).acked, sequence);
}

/* Host 3 is promoted. Of two acks, the second is after its safe mark. */
static struct world *open_promoted(void) {
    struct world *w = open_standby();
    struct partition *p = at(w, 3)->p;
    publish_and_ack(w, 1);
    p->promotion.safe = replica_commit(p->replica);
    replica_apply_until(p->replica, p->promotion.safe, &p->replica_effects);
    publish_and_ack(w, 2);
    cr_assert_eq(stats(w, 3).published, 1);
    w->cut[1] = w->cut[2] = true;
    w->text_size = 0, w->text[0] = 0;
    w->record = (struct replica_record){.version = 9,
                                        .epoch = 1025,
                                        .leader = 3,
                                        .current = {1, {3}},
                                        .last_epoch = 1,
                                        .last_index = replica_last_index(p->replica),
                                        .promoted_epoch = 1025};
    p->promotion.epoch = 1025;
    p->promotion.generation = 1;
    replica_apply_until(p->replica, UINT64_MAX, &p->replica_effects);
    send_record(w);
    return w;
}

STORY(standby, a_promotion_undoes_late_acks_and_skips_offsets, open_promoted()) {
    cr_assert_eq(stats(w, 3).acked, 1);
    attach(w, 3);
    run_until_idle(w);
    publish(w, 3, 3);
    run_until_idle(w);
    expect(w, "3 deliver 1+1 attempt 1\n3 receipt 3 at 1099511627776\n3 deliver 1099511627776+1 attempt 1\n");
    cr_assert_eq(stats(w, 3).published, 3);
}

STORY(standby, a_new_replica_gets_the_promoted_state, open_promoted()) {
    stop(at(w, 2));
    mem_disk_free(at(w, 2)->disk);
    at(w, 2)->disk = mem_disk_new();
    start(at(w, 2));
    w->cut[2] = false;
    w->record.version++;
    w->record.learners = (struct replica_set){1, {2}};
    send_record(w);
    run_for(w, 3 * USEC_S);
    cr_assert_eq(stats(w, 2).acked, 1);
    cr_assert_eq(mailbox_next_offset(at(w, 2)->p->mailbox), mailbox_next_offset(at(w, 3)->p->mailbox));
}

STORY(partition, dead_copies_of_a_shared_body_cause_a_checkpoint, open_world(1)) {
    enum { COPIES = JOURNAL_SEGMENT_BYTES_DEFAULT / MIB * 2 + 1 };
    struct host *h = at(w, 1);
    struct body *tail = NULL;
    journal_allow_sharing(h->logs.journal);
    for (uint64_t sequence = 1; sequence <= COPIES; sequence++) {
        struct body *batch = batch_of(sequence, MIB / 2);
        if (!tail)
            tail = body_share(body_slice(batch, BODY_HEAD_BYTES, batch->size - BODY_HEAD_BYTES));
        struct body *joined = body_join(batch->data, tail);
        partition_publish(h->p, (struct mailbox_origin){1, sequence}, joined, w->now);
        body_drop(joined);
        body_drop(batch);
        run_until_idle(w);
    }
    body_drop(tail);
    uint64_t last = replica_last_index(h->p->replica);
    cr_assert_lt(h->p->log->checkpoint_base, last);
    for (uint64_t index = 1; index <= last; index++)
        rlog_batch_dead(h->p->log, index);
    run_until_idle(w);
    cr_assert_eq(h->p->log->checkpoint_base, last);
}
