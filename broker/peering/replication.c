// SPDX-License-Identifier: Apache-2.0
#include "peering/replication.h"

#include <stdlib.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "proto/batch_body.h"

Mr__Append *replication_append(uint64_t partition, const struct replica_append *a) {
    struct {
        Mr__Append append;
        Mr__EntryHead heads[];
    } *all = xmalloc(sizeof *all + a->count * (sizeof *all->heads + sizeof *all->append.entries));
    Mr__Append *m = &all->append;
    Mr__EntryHead *heads = all->heads;
    mr__append__init(m);
    m->partition = partition;
    m->from = a->from;
    m->to = a->to;
    m->epoch = a->epoch;
    m->prev_index = a->prev_index;
    m->prev_epoch = a->prev_epoch;
    m->commit = a->commit;
    m->standby_match = a->standby_match;
    m->damage = a->damage;
    m->mend_to = a->mend_to;
    m->sent_at = a->sent_at;
    m->needed = a->needed;
    m->relay = a->relay;
    m->whole_bytes = a->whole_bytes;
    m->part_at = a->part_at;
    m->n_entries = a->count;
    m->entries = (Mr__EntryHead **)(heads + a->count);
    for (size_t i = 0; i < a->count; i++) {
        mr__entry_head__init(&heads[i]);
        heads[i].index = a->entries[i].index;
        heads[i].epoch = a->entries[i].epoch;
        heads[i].type = a->entries[i].type;
        heads[i].size = a->entries[i].body ? (uint32_t)a->entries[i].body->size : 0;
        m->entries[i] = &heads[i];
    }
    return m;
}

bool replication_read_append(const Mr__Append *m, struct body *frame, size_t *at,
                             struct replica_append *out) {
    *out = (struct replica_append){.from = m->from,
                                   .to = m->to,
                                   .epoch = m->epoch,
                                   .prev_index = m->prev_index,
                                   .prev_epoch = m->prev_epoch,
                                   .commit = m->commit,
                                   .standby_match = m->standby_match,
                                   .damage = m->damage,
                                   .mend_to = m->mend_to,
                                   .relay = m->relay,
                                   .needed = m->needed,
                                   .sent_at = m->sent_at,
                                   .whole_bytes = m->whole_bytes,
                                   .part_at = m->part_at,
                                   .entries = xcalloc(m->n_entries, sizeof *out->entries),
                                   .count = m->n_entries};
    for (size_t i = 0; i < m->n_entries; i++) {
        const Mr__EntryHead *head = m->entries[i];
        struct entry *entry = &out->entries[i];
        *entry = (struct entry){.index = head->index, .epoch = head->epoch, .type = (uint8_t)head->type};
        if (head->index != m->prev_index + 1 + i || head->type > UINT8_MAX)
            return false;
        if (head->size == 0)
            continue;
        if (!frame || *at > frame->size || head->size > frame->size - *at)
            return false;
        /* Reference the frame if the body is most of it. Copy a small body, so that it does not hold the
         * whole frame in memory. */
        bool is_most = (size_t)head->size * 2 >= frame->size;
        entry->body = is_most ? body_slice(frame, *at, head->size) : body_copy(frame->data + *at, head->size);
        *at += head->size;
    }
    return true;
}

bool replication_join_entry(struct entry *entry, struct body *shared) {
    struct body *head = entry->body;
    if (!shared || !head || head->size != BATCH_HEADER_BYTES)
        return false;
    if (entry->type != ENTRY_BATCH || !batch_may_join(head->data))
        return false;
    struct batch_header h;
    batch_read_header(head->data, &h);
    entry->body = body_join(head->data, shared);
    body_drop(head);
    return h.size == entry->body->size && h.crc == body_crc(0, entry->body, BATCH_LEADER_BYTES);
}

void replication_entries_free(struct replica_append *a) {
    for (size_t i = 0; i < a->count; i++)
        body_drop(a->entries[i].body);
    free(a->entries);
    a->entries = NULL;
    a->count = 0;
}

void replication_append_reply(uint64_t partition, const struct replica_append_reply *a,
                              Mr__AppendReply *out) {
    mr__append_reply__init(out);
    out->partition = partition;
    out->from = a->from;
    out->to = a->to;
    out->epoch = a->epoch;
    out->status = a->status;
    out->verified = a->verified;
    out->promise = a->promise;
    out->relay = a->relay.ask;
    out->relay_progress = a->relay.progress;
    out->relay_caught_up = a->relay.caught_up;
    out->relay_failed = a->relay.failed;
    out->wants_snapshot = a->wants_snapshot;
    out->damaged = a->damaged;
    out->damage = a->damage;
    out->sent_at = a->sent_at;
}

bool replication_read_append_reply(const Mr__AppendReply *m, struct replica_append_reply *out) {
    *out = (struct replica_append_reply){.from = m->from,
                                         .to = m->to,
                                         .epoch = m->epoch,
                                         .status = m->status,
                                         .verified = m->verified,
                                         .wants_snapshot = m->wants_snapshot,
                                         .promise = m->promise,
                                         .damaged = m->damaged,
                                         .damage = m->damage,
                                         .sent_at = m->sent_at};
    out->relay = (struct replica_relay){
        .ask = m->relay, .progress = m->relay_progress, .caught_up = m->relay_caught_up, .failed = m->relay_failed};
    return m->status <= REPLICA_APPEND_REFUSED;
}

void replication_chunk(uint64_t partition, const struct replica_chunk *a, Mr__Chunk *out) {
    mr__chunk__init(out);
    out->partition = partition;
    out->from = a->from;
    out->to = a->to;
    out->epoch = a->epoch;
    out->base_index = a->base_index;
    out->base_epoch = a->base_epoch;
    out->number = a->number;
    out->last = a->last;
    out->offer = a->offer;
    out->list_bytes = a->list_bytes;
    out->state_bytes = a->state_bytes;
    out->needed = a->needed;
    out->may_empty = a->may_empty;
}

void replication_read_chunk(const Mr__Chunk *m, struct body *body, struct replica_chunk *out) {
    *out = (struct replica_chunk){.from = m->from,
                                  .to = m->to,
                                  .epoch = m->epoch,
                                  .base_index = m->base_index,
                                  .base_epoch = m->base_epoch,
                                  .number = m->number,
                                  .last = m->last,
                                  .offer = m->offer,
                                  .list_bytes = m->list_bytes,
                                  .state_bytes = m->state_bytes,
                                  .needed = m->needed,
                                  .may_empty = m->may_empty,
                                  .state = body};
}

void replication_chunk_reply(uint64_t partition, const struct replica_chunk_reply *a, Mr__ChunkReply *out) {
    mr__chunk_reply__init(out);
    out->partition = partition;
    out->from = a->from;
    out->to = a->to;
    out->epoch = a->epoch;
    out->base_index = a->base_index;
    out->number = a->number;
    out->done = a->done;
    out->refused = a->refused;
    out->offer = a->offer;
    out->until = a->until;
    out->no_room = a->no_room;
    out->lacks_bytes = a->lacks_bytes;
    out->promise = a->promise;
}

void replication_read_chunk_reply(const Mr__ChunkReply *m, struct replica_chunk_reply *out) {
    *out = (struct replica_chunk_reply){.from = m->from,
                                        .to = m->to,
                                        .epoch = m->epoch,
                                        .base_index = m->base_index,
                                        .number = m->number,
                                        .done = m->done,
                                        .refused = m->refused,
                                        .offer = m->offer,
                                        .until = m->until,
                                        .no_room = m->no_room,
                                        .lacks_bytes = m->lacks_bytes,
                                        .promise = m->promise};
}

bool replication_read_set(const Mr__Set *in, struct replica_set *out) {
    *out = (struct replica_set){0};
    if (!in)
        return true;
    if (in->n_members > REPLICA_SET_MAX)
        return false;
    for (size_t i = 0; i < in->n_members; i++)
        out->members[out->count++] = in->members[i];
    return true;
}

/* ---- marks ---- */

static Mr__HistoryMark message_of(struct history_mark mark) {
    Mr__HistoryMark m = MR__HISTORY_MARK__INIT;
    m.start = mark.start;
    m.random = mark.random;
    m.step = mark.step;
    return m;
}

static struct history_mark mark_of(const Mr__HistoryMark *m) {
    return m ? (struct history_mark){m->start, m->random, m->step} : (struct history_mark){0};
}

void marks_ask(struct link *link, const struct rlogs *s, member_t peer) {
    Mr__HistoryMark yours = message_of(history_of(s, peer));
    Mr__History m = MR__HISTORY__INIT;
    m.asks = true;
    m.yours = &yours;
    frame_send_history(link, &m, NULL, 0);
}

void marks_tell(struct link *link, const struct rlogs *s, const struct replica *group) {
    Mr__HistoryMark mine = message_of(history_own(s));
    Mr__History m = MR__HISTORY__INIT;
    m.mine = &mine;
    struct replica_set voters = group ? *replica_voters(group) : (struct replica_set){0};
    Mr__Set set = MR__SET__INIT;
    set.members = voters.members;
    set.n_members = voters.count;
    if (group) {
        m.set_back = replica_tail_suspect(group);
        m.voters = &set;
        m.voters_index = replica_config_index(group);
    }
    frame_send_history(link, &m, NULL, 0);
}

bool marks_show_original(const struct rlogs *s, const Mr__History *m) {
    return history_is_foreign(s, mark_of(m->yours));
}

bool marks_receive(struct rlogs *s, member_t peer, const Mr__History *m, usec_t now) {
    history_heard(s, peer, mark_of(m->mine));
    return history_check(s, mark_of(m->yours), now);
}
