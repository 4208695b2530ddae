// SPDX-License-Identifier: Apache-2.0
#include "host.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/body.h"
#include "base/check.h"
#include "base/large.h"
#include "base/level.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "config/memory.h"
#include "coverage.h"
#include "memory.h"
#include "shard/core/events/drop_events.h"
#include "shard/core/events/losses.h"
#include "tests/unit/journal/rig.h"

enum { MEMORY_BYTES = 1 << 30, FAILURE_TIMEOUT_US = 1500000 }; /* a node's defaults */
/* Near the default of 64 MiB, with a tenth that is a valid size too. Both sizes of a row then fill the same
 * number of segments. Otherwise only one of them may have a segment to compact, which would look like growth.
 */
enum { SEGMENT_BYTES = 60 << 20 };
enum { TURN_US_MIN = 100, QUIET_US = 150000, SOON_US = 5000, SAMPLE_US = 10000 };
#define WALL_OFFSET (1800000000 * USEC_S)

struct link {
    struct shard_link end;
};

struct packet {
    enum sender from;
    uint16_t type;
    uint8_t *header;
    size_t header_size;
    struct body *body;
};

struct packets {
    struct packet *items;
    size_t count, capacity;
};

static struct shard shard;
static struct rig rig;
static struct link links[SENDERS];
static struct packets arriving, sent;
static host_receiver *receive;
static struct rlog_read *reads, **reads_end = &reads;
static ProtobufCMessage *decoded;
static usec_t now = USEC_S, partition_at = USEC_NEVER, turn_at = USEC_NEVER, tick_at, turn_began;
static uint64_t next_link_id = 1, synced;
static bool loses_gateway;
static struct cost cost;
static usec_t sampled_at;
static int64_t idle_bytes;

static usec_t processor_time(void) {
    struct timespec t;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * USEC_S + t.tv_nsec / 1000;
}

/* ---- in place of wire/link.h ---- */

static struct packet *add_packet(struct packets *list, uint16_t type, size_t header_size) {
    xgrow(&list->items, &list->capacity, list->count + 1, sizeof *list->items);
    struct packet *p = &list->items[list->count++];
    *p = (struct packet){.type = type, .header = xmalloc(header_size + 1), .header_size = header_size};
    return p;
}

static struct packet *add_message(struct packets *list, uint16_t type, const ProtobufCMessage *message) {
    struct packet *p = add_packet(list, type, protobuf_c_message_get_packed_size(message));
    protobuf_c_message_pack(message, p->header);
    return p;
}

enum err link_send(struct link *link, uint16_t type, const struct ProtobufCMessage *header,
                   struct body *const *bodies, size_t count) {
    add_message(&sent, type, header);
    return ERR_OK;
}

enum err link_send_raw(struct link *link, uint16_t type, const void *header, size_t header_size,
                       struct body *const *bodies, size_t count) {
    memcpy(add_packet(&sent, type, header_size)->header, header, header_size);
    return ERR_OK;
}

void link_refuse(struct link *link, enum err code, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    abort();
}

void *frame_decode(struct loop *loop, const ProtobufCMessageDescriptor *descriptor,
                   const struct frame *frame) {
    decoded = protobuf_c_message_unpack(descriptor, NULL, frame->header_size, frame->header);
    return decoded;
}

struct loop *link_loop(const struct link *link) {
    return NULL;
}

size_t link_queued_bytes(const struct link *link) {
    return 0;
}

size_t link_partial_bytes(const struct link *link) {
    return 0;
}

/* ---- the calls of the shard ---- */

static usec_t on_now(void *host) {
    return now;
}

static usec_t on_wall(void *host) {
    return host_wall();
}

static usec_t on_spent(void *host) {
    return processor_time() - turn_began;
}

static void on_partition(void *host, uint64_t partition) {
}

static void on_say(void *host, const struct log_entry *e) {
    if (e->level == LOG_ERROR)
        fprintf(stderr, "the shard reports: %s\n", e->text);
}

static void on_give_up(void *host, const char *why) {
    fprintf(stderr, "%s\n", why);
    abort();
}

static void on_timer(void *host, struct hosted_partition *h, usec_t at) {
    *(h ? &partition_at : &turn_at) = at;
}

static void on_read(void *host, struct rlog_read *job) {
    job->next = NULL;
    *reads_end = job;
    reads_end = &job->next;
}

static unsigned on_crashes(void *host, uint64_t partition, bool *last) {
    *last = false;
    return 0;
}

static const struct shard_calls calls = {.now = on_now,
                                         .wall = on_wall,
                                         .spent = on_spent,
                                         .working_on = on_partition,
                                         .say = on_say,
                                         .give_up = on_give_up,
                                         .timer = on_timer,
                                         .read = on_read,
                                         .crashes = on_crashes,
                                         .forget_crashes = on_partition};

/* ---- a turn, as in broker/shard/shard.c ---- */

static void connect_link(enum sender who) {
    struct shard_link *end = &links[who].end;
    *end = (struct shard_link){
        .link = &links[who], .kind = LINK_CONTROLLER, .id = next_link_id++, .own_node = true};
    shard_link_add(&shard, end);
    if (who == GATEWAY)
        gateways_up(end);
}

static void replace_gateway(void) {
    gateways_down(&links[GATEWAY].end);
    shard_link_remove(&links[GATEWAY].end);
    connect_link(GATEWAY);
    loses_gateway = false;
}

static void take_frames(void) {
    for (const struct packet *p = arriving.items; p < arriving.items + arriving.count; p++) {
        shard_receive(&links[p->from].end, &(struct frame){p->type, p->header, p->header_size, p->body});
        protobuf_c_message_free_unpacked(decoded, NULL);
        body_drop(p->body);
        free(p->header);
    }
    arriving.count = 0;
}

static void finish_reads(struct rlog_read *done) {
    while (done) {
        struct rlog_read *next = done->next;
        rlog_read_done(done, now);
        done = next;
    }
}

static void tick(void) {
    leases_tick(&shard);
    progress_check(&shard);
    budget_relieve(&shard);
    shard_send_loads(&shard);
    drop_events_tick(&shard);
    losses_tick(&shard);
    rlogs_reclaim(&shard.logs);
    tick_at = now + SHARD_CONFIRM_US;
    progress_expect_check(&shard, tick_at);
}

static void run_shard(struct rlog_read *done) {
    struct hosted_partition *h = shard_find(&shard, PARTITION);
    turn_at = USEC_NEVER;
    if (rig.done > synced)
        rlogs_synced(&shard.logs, rig.done, now);
    synced = rig.done;
    finish_reads(done);
    if (h && partition_at <= now) {
        partition_at = USEC_NEVER;
        shard_tick(h);
    }
    if (tick_at <= now)
        tick();
    if (loses_gateway)
        replace_gateway();
    take_frames();
    shard_turn(&shard);
    if (large_continue())
        turn_at = now;
}

/* In a node, other threads do this. Returns the completed reads. */
static struct rlog_read *run_disk(void) {
    struct rlog_read *done = reads;
    reads = NULL;
    reads_end = &reads;
    rig_run(&rig);
    for (struct rlog_read *job = done; job; job = job->next)
        rlog_read_execute(job);
    return done;
}

static void pass_on_frames(void) {
    for (const struct packet *p = sent.items; p < sent.items + sent.count; p++) {
        ProtobufCMessage *m =
            protobuf_c_message_unpack(frame_descriptor(p->type), NULL, p->header_size, p->header);
        CHECK(m);
        receive(p->type, m);
        protobuf_c_message_free_unpacked(m, NULL);
        free(p->header);
    }
    sent.count = 0;
}

static int64_t uncounted_bytes(void) {
    return memory_of_heap() - (int64_t)shard_counted_bytes(&shard) - idle_bytes;
}

static void sample_memory(void) {
    int64_t bytes = uncounted_bytes();
    cost.uncounted_bytes = MAX(cost.uncounted_bytes, bytes);
    sampled_at = cost.total;
}

void host_turn(void) {
    struct rlog_read *done = run_disk();
    turn_began = processor_time();
    run_shard(done);
    usec_t spent = on_spent(NULL);
    cost.longest_turn = MAX(cost.longest_turn, spent);
    cost.total += spent;
    now += MAX(spent, TURN_US_MIN);
    if (cost.total - sampled_at >= SAMPLE_US)
        sample_memory();
    pass_on_frames();
}

/* ---- time ---- */

static bool is_busy(void) {
    bool has_event = arriving.count || loses_gateway || reads || rig.jobs;
    return has_event || MIN(partition_at, turn_at) <= now + SOON_US;
}

void host_finish(void) {
    for (usec_t quiet_at = now + QUIET_US; now < quiet_at || is_busy();) {
        if (is_busy())
            quiet_at = now + QUIET_US;
        else
            now = MAX(now, MIN(MIN(partition_at, turn_at), tick_at));
        host_turn();
    }
}

void host_wait(usec_t duration) {
    host_finish();
    progress_expect_check(&shard,
                          now + duration); /* otherwise, the shard would excuse consumers for a stall */
    now += duration;
    host_finish();
}

usec_t host_wall(void) {
    return now + WALL_OFFSET;
}

/* ---- the rest of host.h ---- */

static void set_budget(unsigned part) {
    struct budget *b = &shard.budget;
    budget_set(b, MEMORY_BYTES, 1);
    b->backlog_limit /= part;
    b->ample_bytes /= part;
    b->cache_limit /= part;
}

void host_open(host_receiver *receiver, unsigned part) {
    receive = receiver;
    memory_keep(MEMORY_BYTES);
    large_defer(true);
    rig_new(&rig);
    rig.options.segment_bytes = SEGMENT_BYTES / part;
    rig.options.batch_type = ENTRY_BATCH;
    rig.options.saved_type = ENTRY_SAVED;
    CHECK(rig_open(&rig) == ERR_OK);
    shard = (struct shard){.calls = &calls,
                           .level = mailroom_level,
                           .times = failure_times(FAILURE_TIMEOUT_US),
                           .crashes_max = 3,
                           .next_request = 1,
                           .exchanges_known = true};
    set_budget(part);
    shard_use_level(&shard, mailroom_level);
    shard_open(&shard, rig.journal, SELF, rig.recovered.start, 1);
    connect_link(CONTROLLER);
    connect_link(GATEWAY);
    host_wait(10 * USEC_S); /* a shard that has just started promises nothing */
    idle_bytes = uncounted_bytes();
}

struct shard *host_shard(void) {
    return &shard;
}

void host_send(enum sender from, uint16_t type, const ProtobufCMessage *message, struct body *body) {
    struct packet *p = add_message(&arriving, type, message);
    p->from = from;
    p->body = body;
    coverage_note_frame(type, message);
}

void host_lose_gateway(void) {
    loses_gateway = true;
}

void host_ask_for_checkpoint(void) {
    struct hosted_partition *h = shard_find(&shard, PARTITION);
    h->partition->log->checkpoint_due = h->partition->log->applied;
    shard_touch(h);
}

void host_measure_from_here(void) {
    cost = (struct cost){0};
    sampled_at = 0;
}

struct cost host_cost(void) {
    sample_memory();
    return cost;
}
