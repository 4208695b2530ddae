// SPDX-License-Identifier: Apache-2.0
#include "watch.h"

#include "base/check.h"
#include "kept.h"
#include "readers.h"
#include "scripts.h"
#include "wire/frames.h"

enum { BUSY_SEEDS = 16 /* one of so many has busy leaders */, BUSY_OF_10000 = 200 /* refused publishes */ };

/* ---- sent ---- */

static void on_appends(struct process *from, const Mr__Appends *m) {
    for (size_t i = 0; i < m->n_appends; i++) {
        const Mr__Append *a = m->appends[i];
        uint64_t last = a->n_entries ? a->prev_index + a->n_entries : 0;
        if (a->relay)
            checker_asks_for_relay(from, a->partition, a->epoch, a->to, a->commit);
        if (!checker_relays(from, a->partition, a->epoch, a->from, last > a->commit ? last : a->commit))
            checker_sends(from, a->partition, a->epoch);
    }
}

static void on_append_replies(struct process *from, const Mr__AppendReplies *m) {
    for (size_t i = 0; i < m->n_append_replies; i++)
        if (m->append_replies[i]->status == REPLICA_APPEND_STORED)
            kept_stored(from, m->append_replies[i]->partition, m->append_replies[i]->verified);
}

static void on_seal_replies(struct process *from, const Mr__SealReplies *m) {
    for (size_t i = 0; i < m->n_seal_replies; i++) {
        const Mr__SealReply *a = m->seal_replies[i];
        if (a->unknown)
            continue;
        sim_count(from->sim, RARE_seals);
        if (a->damaged)
            sim_count(from->sim, RARE_seals_damaged);
        else if (!a->granted)
            sim_count(from->sim, RARE_seals_refused);
        if (a->tail_suspect)
            sim_count(from->sim, RARE_tail_suspect);
        if (a->granted)
            kept_promised(from, a->partition, a->epoch);
    }
}

static void on_chunk(struct process *from, int to, const Mr__Chunk *m) {
    if (m->number == 0) {
        sim_count(from->sim, RARE_checkpoints_sent);
        sim_trace(from->sim, "%s p%d offers the snapshot at %llu to %s", from->name, (int)m->partition,
                  (unsigned long long)m->base_index, from->sim->processes[to].name);
    }
    branches_chunk(from->sim, to, m->partition, m->number, m->base_index, m->last);
}

static void on_chunk_reply(struct process *from, const Mr__ChunkReply *m) {
    if (m->no_room) {
        sim_count(from->sim, RARE_copies_waited);
        from->sim->nodes[from->node].copy_refused_at = from->sim->now;
        sim_trace(from->sim, "%s p%d lacks %llu bytes for a copy", from->name, (int)m->partition,
                  (unsigned long long)m->lacks_bytes);
    }
    if (from->kind == PROCESS_SHARD && !m->refused)
        space_check_copy(from, m->partition, m->offer);
    if (m->refused)
        sim_count(from->sim, RARE_checkpoints_abandoned);
    if (m->done)
        kept_installed(from, m->partition, m->base_index);
}

static void on_reports(struct process *from, const Mr__Reports *m) {
    static const int counted[] = {[MR__REPORT_KIND__REPORT_ACTIVATED] = RARE_activated,
                                  [MR__REPORT_KIND__REPORT_SUPERSEDED] = RARE_superseded,
                                  [MR__REPORT_KIND__REPORT_CANNOT] = RARE_cannot_lead,
                                  [MR__REPORT_KIND__REPORT_CAUGHT_UP] = RARE_caught_up,
                                  [MR__REPORT_KIND__REPORT_MENDED] = RARE_mended,
                                  [MR__REPORT_KIND__REPORT_HELD] = RARE_planned_holds,
                                  [MR__REPORT_KIND__REPORT_DROPPED] = RARE_dropped_replicas};
    for (size_t i = 0; i < m->n_reports; i++) {
        const Mr__Report *r = m->reports[i];
        sim_trace(from->sim, "%s p%d reports %s, epoch %llu", from->name, (int)r->partition,
                  protobuf_c_enum_descriptor_get_value(&mr__report_kind__descriptor, r->kind)->name,
                  (unsigned long long)r->epoch);
        if (r->kind == MR__REPORT_KIND__REPORT_DROPPED)
            kept_dropped(from, r->partition);
        if ((size_t)r->kind < sizeof counted / sizeof *counted && counted[r->kind])
            sim_count(from->sim, (enum sim_count)counted[r->kind]);
    }
}

static void on_shard_receipts(struct process *from, const Mr__ShardReceipts *m) {
    for (size_t i = 0; i < m->n_receipts; i++)
        if (m->receipts[i]->duplicate)
            sim_count(from->sim, RARE_duplicates);
    for (size_t i = 0; i < m->n_refused; i++) /* simulated clients send no malformed batches */
        CHECK(m->refused[i]->code != ERR_DAMAGED && m->refused[i]->code != ERR_INVALID);
}

static void on_shard_delivery(struct process *from, const Mr__ShardDelivery *m) {
    read_check_sent(from, m);
    checker_delivery_left(from, m->partition, m->subscription, m->delivery->epoch, m->delivery->first_offset,
                          m->delivery->count);
    if (m->delivery->attempt > 1)
        sim_count(from->sim, RARE_redeliveries);
}

static void observe_frame(struct process *from, int to, uint16_t type, const void *header) {
    switch (type) {
    case FRAME_APPENDS:
        on_appends(from, header);
        break;
    case FRAME_APPEND_REPLIES:
        on_append_replies(from, header);
        break;
    case FRAME_SEAL_REPLIES:
        on_seal_replies(from, header);
        break;
    case FRAME_CHUNK:
        on_chunk(from, to, header);
        break;
    case FRAME_CHUNK_REPLY:
        on_chunk_reply(from, header);
        break;
    case FRAME_FENCED:
        for (size_t i = 0; i < ((const Mr__Fenced *)header)->n_fences; i++)
            branches_fenced(from->sim, to, ((const Mr__Fenced *)header)->fences[i]->partition,
                            ((const Mr__Fenced *)header)->fences[i]->promise);
        break;
    case FRAME_REPORTS:
        on_reports(from, header);
        break;
    case FRAME_PRE_VOTE_REPLY:
        if (!((const Mr__PreVoteReply *)header)->granted)
            sim_count(from->sim, RARE_pre_votes_refused);
        break;
    case FRAME_PROPOSE:
        sim_count(from->sim, RARE_passed_on);
        break;
    case FRAME_SHARD_RECEIPTS:
        on_shard_receipts(from, header);
        break;
    case FRAME_SHARD_DELIVERY:
        on_shard_delivery(from, header);
        break;
    case FRAME_FORWARD_REPLY:
        if (((const Mr__ForwardReply *)header)->code == ERR_OK)
            sim_count(from->sim, RARE_dead_letters);
        break;
    default:
        break;
    }
}

bool watch_sent(struct process *from, int to, uint16_t type, const void *header) {
    observe_frame(from, to, type, header);
    ambush_frame(from, to, type);
    return scripts_drop_frame(from->sim, from->id, to, type, header);
}

/* ---- received ---- */

static bool promise_lost(struct process *p, uint64_t partition) {
    const struct partition *at = shard_partition(p, partition);
    return at && replica_promise_lost(at->replica);
}

static void count_new_member(struct process *p, const struct frame *frame) {
    Mr__Introduce *m = mr__introduce__unpack(NULL, frame->header_size, frame->header);
    const struct metadata_node *known = metadata_node_named(controller_metadata(p), m->node);
    bool other = known && known->info.controller != m->controller;
    for (size_t i = 0; known && i < m->n_shards; i++)
        other |= known->info.shards[i] != m->shards[i];
    if (other && controller_leads(p))
        sim_count(p->sim, RARE_newcomers);
    mr__introduce__free_unpacked(m, NULL);
}

static bool promise_was_lost; /* by the receiver of a RESTORE_PROMISE, before it handles the frame */

void watch_before_receive(struct process *at, const struct frame *frame) {
    if (!at)
        return;
    sim_hash(at->sim, (uint64_t)frame->type << 32 | frame->header_size);
    if (frame->type == FRAME_RESTORE_PROMISE) {
        Mr__RestorePromise *m = mr__restore_promise__unpack(NULL, frame->header_size, frame->header);
        promise_was_lost = promise_lost(at, m->partition);
        mr__restore_promise__free_unpacked(m, NULL);
    } else if (frame->type == FRAME_INTRODUCE) {
        count_new_member(at, frame);
    }
}

/* Only in some seeds. With a generator of its own, so that other seeds do not change. */
static bool busy(const struct sim *s) {
    struct rng dice = {s->seed ^ s->result.events};
    return s->faults_started && !s->faults_over && s->seed % BUSY_SEEDS == BUSY_SEEDS / 2 &&
           sim_chance(&dice, BUSY_OF_10000);
}

bool watch_refuse_publish(struct process *at, struct link *link, const struct frame *frame) {
    if (!at || frame->type != FRAME_SHARD_PUBLISH || !busy(at->sim))
        return false;
    Mr__ShardPublish *m = mr__shard_publish__unpack(NULL, frame->header_size, frame->header);
    Mr__Refused refused = MR__REFUSED__INIT, *all = &refused;
    Mr__ShardReceipts reply = MR__SHARD_RECEIPTS__INIT;
    refused.request = m->request;
    refused.code = ERR_BUSY;
    refused.text = (char *)"busy";
    reply.refused = &all;
    reply.n_refused = 1;
    sim_trace(at->sim, "%s p%d is too busy for a publish", at->name, (int)m->partition);
    frame_send_shard_receipts(link, &reply, NULL, 0);
    mr__shard_publish__free_unpacked(m, NULL);
    return true;
}

void watch_after_receive(struct process *at, const struct frame *frame) {
    if (!at || at->kind != PROCESS_SHARD)
        return;
    if (frame->body && (frame->type == FRAME_APPENDS || frame->type == FRAME_CHUNK))
        at->sim->nodes[at->node].received_bytes += frame->body->size;
    if (frame->type == FRAME_RESTORE_PROMISE) {
        Mr__RestorePromise *m = mr__restore_promise__unpack(NULL, frame->header_size, frame->header);
        if (promise_was_lost && !promise_lost(at, m->partition)) {
            sim_count(at->sim, RARE_reminded);
            sim_trace(at->sim, "%s p%d gets its promise back", at->name, (int)m->partition);
            kept_promise_restored(at, m->partition);
        }
        mr__restore_promise__free_unpacked(m, NULL);
    } else if (frame->type == FRAME_ATTACH) {
        Mr__Attach *m = mr__attach__unpack(NULL, frame->header_size, frame->header);
        kept_attached(at, m);
        mr__attach__free_unpacked(m, NULL);
    }
}
