// SPDX-License-Identifier: Apache-2.0
#include "real_shard.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/level.h"
#include "base/xalloc.h"
#include "shard/core/core.h"
#include "world.h"
#include "tests/disk/executor.h"

enum {
    SELF = 1, /* its member id on the disk; HELLO contains another */
    PARTITIONS = 2,
    CHECKPOINT_ENTRIES = 500 /* often, because it restarts every few milliseconds */
};

struct real_shard {
    struct loop *loop;
    uint64_t member; /* as in its HELLO */
    struct shard core;
    struct mem_disk *disk; /* NULL: no core, and no partitions */
    uint64_t synced;       /* the journal's last synced ticket */
    struct rlog_read *reads;
    struct listener *listener;
    struct shard_link gateway; /* .link is NULL if not connected */
    bool greeted;
};

/* ---- calls of the core to its host ---- */

static usec_t now(void *host) {
    return loop_now(((struct real_shard *)host)->loop);
}

static usec_t wall(void *host) {
    return loop_wall(((struct real_shard *)host)->loop);
}

static void working_on(void *host, uint64_t partition) {
}

static void write_log(void *host, const struct log_entry *e) {
}

static void give_up(void *host, const char *why) {
    cr_assert(false, "%s", why);
}

static void set_timer(void *host, struct hosted_partition *h, usec_t at) {
    /* No timer is needed: real_shard_turn checks all deadlines. This call ends a partition's turn. */
    if (!h || !h->partition)
        return;
    replica_verify(h->partition->replica);
    rlog_verify(h->partition->log);
}

static void read_later(void *host, struct rlog_read *job) {
    struct real_shard *s = host;
    job->next = s->reads;
    s->reads = job;
}

static unsigned crashes(void *host, uint64_t partition, bool *last) {
    *last = false;
    return 0;
}

static void forget_crashes(void *host, uint64_t partition) {
}

static const struct shard_calls calls = {.now = now,
                                         .wall = wall,
                                         .working_on = working_on,
                                         .say = write_log,
                                         .give_up = give_up,
                                         .timer = set_timer,
                                         .read = read_later,
                                         .crashes = crashes,
                                         .forget_crashes = forget_crashes};

/* ---- its disk ---- */

static void execute(void *executor, struct journal_job *job) {
    journal_run(job);
}

static void on_synced(void *ctx, uint64_t ticket) {
    ((struct real_shard *)ctx)->synced = ticket;
}

static void open_core(struct real_shard *s) {
    struct journal *journal;
    struct journal_recovered recovered;
    struct err_detail detail;
    struct journal_options options = {.disk = mem_disk_disk(s->disk),
                                      .folder = "j",
                                      .segment_bytes = 4 * MIB,
                                      .batch_type = ENTRY_BATCH,
                                      .random = 1,
                                      .completed = on_synced,
                                      .ctx = s,
                                      .execute = execute};
    cr_assert_eq(journal_open(&options, &journal, &recovered, &detail), ERR_OK, "%s", detail.text);
    s->core = (struct shard){.calls = &calls,
                             .host = s,
                             .level = RELEASE_LEVEL,
                             .cluster_level = RELEASE_LEVEL,
                             .times = failure_times(600 * USEC_MS),
                             .crashes_max = 3};
    shard_open(&s->core, journal, SELF, recovered.start, 0);
}

/* The record that its node's controller sends. */
static void record(struct real_shard *s, uint64_t partition, uint64_t epoch, uint64_t last_epoch,
                   uint64_t last_index) {
    struct mailbox_settings settings;
    struct encoder e = {0};
    settings_default(&settings);
    settings.partitions = PARTITIONS;
    settings_encode(&settings, &e);
    Mr__Set *self = NEW(set, .members = (uint64_t[]){SELF}, .n_members = 1);
    Mr__Records *records = NEW(
        records, .term = 1, .n_records = 1,
        .records = ONE(partition_record, .partition = partition, .number = (uint32_t)(partition - WORLD_P0),
                       .mailbox = "orders", .version = epoch, .epoch = epoch, .leader = SELF, .current = self,
                       .previous = NEW(set), .learners = NEW(set), .last_epoch = last_epoch,
                       .last_index = last_index, .settings = {e.size, e.data}, .n_subscriptions = 1,
                       .subscriptions = ONE(subscription_record, .name = "default")));
    from_controllers[FRAME_RECORDS].call(&(struct shard_link){.shard = &s->core}, NULL, records, NULL);
    encoder_free(&e);
}

static void attach_gateway(struct real_shard *s) {
    shard_link_add(&s->core, &s->gateway);
    gateways_up(&s->gateway);
}

void real_shard_lead(struct real_shard *s, struct mem_disk *disk, uint64_t epoch) {
    s->disk = disk;
    open_core(s);
    for (uint64_t p = WORLD_P0; p < WORLD_P0 + PARTITIONS; p++) {
        uint64_t last = 0;
        if (epoch > 1) { /* a new epoch starts at the end of the log */
            record(s, p, epoch - 1, 0, 0);
            last = replica_last_index(shard_find(&s->core, p)->partition->replica);
        }
        record(s, p, epoch, last ? epoch - 1 : 0, last);
    }
    if (s->greeted)
        attach_gateway(s);
}

bool real_shard_drop(struct real_shard *s, bool is_late) {
    struct hosted_partition *h = shard_find(&s->core, WORLD_P0);
    Mr__DropReplica *order = NEW(drop_replica, .partition = WORLD_P0, .epoch = h->record.epoch);
    h->record.version += 2;
    order->version = is_late ? h->record.version - 1 : h->record.version + 1;
    h->record.learners = (struct replica_set){.count = 1, .members = {SELF}};
    from_controllers[FRAME_DROP_REPLICA].call(&(struct shard_link){.shard = &s->core}, h, order, NULL);
    return !h->partition;
}

/* ---- the gateway ---- */

static void lose_gateway(struct real_shard *s) {
    if (s->greeted && s->disk) {
        gateways_down(&s->gateway);
        shard_link_remove(&s->gateway);
    }
    s->gateway = (struct shard_link){.id = s->gateway.id + 1};
    s->greeted = false;
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct real_shard *s = ctx;
    if (frame->type == FRAME_HELLO) {
        world_greet(link, frame, NEW(identity, .role = "shard", .member = s->member));
        s->greeted = true;
        if (s->disk)
            attach_gateway(s);
    } else if (frame->type == FRAME_PING) {
        SEND(link, pong);
    } else if (s->disk) {
        shard_receive(&s->gateway, frame);
    }
}

static void on_closed(void *ctx, struct link *link, const struct link_end *end) {
    struct real_shard *s = ctx;
    if (s->gateway.link == link)
        lose_gateway(s);
}

static void on_accepted(void *ctx, struct listener *listener, struct link *link) {
    static const struct link_handlers handlers = {.frame = on_frame, .closed = on_closed};
    struct real_shard *s = ctx;
    s->gateway.link = link;
    link_attach(link, &handlers, s);
}

static void listen_at(struct real_shard *s, const char *url) {
    static const struct listener_handlers accepts = {.accepted = on_accepted};
    struct err_detail detail;
    struct listener_options options = {.handlers = &accepts, .ctx = s};
    s->listener = listener_open(s->loop, url, &options, &detail);
    cr_assert(s->listener, "%s", detail.text);
}

void real_shard_disconnect(struct real_shard *s) {
    if (s->gateway.link)
        link_kill(s->gateway.link);
    lose_gateway(s);
}

/* ---- life ---- */

static void finish_reads(struct real_shard *s, void (*with)(struct rlog_read *job, usec_t now)) {
    while (s->reads) {
        struct rlog_read *job = s->reads;
        s->reads = job->next;
        rlog_read_execute(job);
        with(job, loop_now(s->loop));
    }
}

static void discard_read(struct rlog_read *job, usec_t time) {
    rlog_read_free(job);
}

struct real_shard *real_shard_new(struct loop *loop, uint64_t member, const char *url) {
    struct real_shard *s = xcalloc(1, sizeof *s);
    s->loop = loop;
    s->member = member;
    listen_at(s, url);
    return s;
}

const char *real_shard_url(const struct real_shard *s) {
    return listener_url(s->listener);
}

bool real_shard_greeted(const struct real_shard *s) {
    return s->greeted;
}

struct subscription_stats real_shard_stats(const struct real_shard *s) {
    struct subscription_stats sum = {0}, one;
    for (const struct hosted_partition *h = s->core.partitions; h; h = h->hh.next) {
        cr_assert(mailbox_subscription_stats(h->partition->mailbox, 0, &one));
        sum.acked += one.acked;
        sum.ready += one.ready;
        sum.leased += one.leased;
        sum.delayed += one.delayed;
    }
    return sum;
}

static struct mem_disk *stop(struct real_shard *s) {
    struct mem_disk *disk = s->disk;
    listener_close(s->listener);
    real_shard_disconnect(s);
    if (disk) {
        struct journal *journal = s->core.journal;
        finish_reads(s, discard_read);
        shard_free(&s->core);
        journal_abandon(journal);
    }
    s->disk = NULL;
    return disk;
}

struct mem_disk *real_shard_die(struct real_shard *s) {
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "%s", real_shard_url(s));
    struct mem_disk *disk = stop(s);
    loop_turn(s->loop, 0);
    listen_at(s, url);
    return disk;
}

void real_shard_free(struct real_shard *s) {
    struct mem_disk *disk = stop(s);
    if (disk)
        mem_disk_free(disk);
    free(s);
}

void real_shard_turn(struct real_shard *s) {
    if (!s->disk)
        return;
    finish_reads(s, rlog_read_done);
    for (struct hosted_partition *h = s->core.partitions; h; h = h->hh.next) {
        const struct replica *r = h->partition->replica;
        if (partition_deadline(h->partition) <= loop_now(s->loop))
            shard_tick(h);
        if (replica_applied(r) >= replica_base(r) + CHECKPOINT_ENTRIES)
            rlog_checkpoint(h->partition->log);
    }
    for (uint64_t before = 0; before != s->synced;) {
        before = s->synced;
        shard_turn(&s->core);
        rlogs_synced(&s->core.logs, s->synced, loop_now(s->loop));
    }
    shard_turn(&s->core);
}
