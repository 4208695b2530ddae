// SPDX-License-Identifier: Apache-2.0
#include "shard/core/replication/holes.h"

#include "journal/staging.h"
#include "testing/mutation.h"

enum { READS_MAX = 4096 }; /* while more wait for the disk, questions get no answer */

static struct hosted_partition *hosted(void *partition) {
    return ((struct partition *)partition)->user;
}

static struct shard_link *link_to(struct shard *s, member_t member) {
    const struct peer *p = peers_find(s, member);
    return p ? p->link : NULL;
}

/* ---- asking ---- */

bool holes_ask(void *partition, member_t member, struct hole_name name) {
    struct hosted_partition *h = hosted(partition);
    struct shard_link *l = link_to(h->shard, member);
    if (!l)
        return false;
    SEND(shard_out(l), entry_ask, .partition = h->id, .index = name.index, .anchor = name.anchor,
         .epoch = name.epoch);
    return true;
}

void holes_hand_over(void *partition, member_t successor) {
    struct hosted_partition *h = hosted(partition);
    controllers_report(h, CONTROL_NO_COMMIT, replica_epoch(h->partition->replica), successor);
}

void on_entry_reply(struct shard_link *l, struct hosted_partition *h, const void *message,
                    struct body *body) {
    const Mr__EntryReply *m = message;
    if (m->found > HOLE_FOUND_ABSENT || m->type > UINT8_MAX || m->crc != (body ? body_crc(0, body, 0) : 0)) {
        link_refuse(l->link, ERR_PROTOCOL, "ENTRY_REPLY: malformed, or a wrong checksum");
        return;
    }
    struct hole_answer answer = {
        .from = l->peer->member,
        .entry = {.index = m->index, .epoch = m->epoch, .type = (uint8_t)m->type, .body = body},
        .found = (enum hole_found)m->found,
        .applied = m->applied};
    struct journal_location own;
    if (MUTATED(hole_ignores_epoch) && journal_describe(l->shard->journal, m->partition, m->index, &own))
        answer.entry.epoch = own.epoch;
    if (h)
        rlog_hole_answered(h->partition->log, &answer);
}

/* ---- answering ---- */

static void answer(struct shard_link *l, const struct rlog *log, enum hole_found found, struct entry entry) {
    Mr__EntryReply *m = NEW(entry_reply, .partition = log->id, .index = entry.index, .epoch = entry.epoch,
                            .type = entry.type, .found = found);
    m->applied = entry.index <= log->applied && !replica_damaged(log->replica);
    m->crc = entry.body ? body_crc(0, entry.body, 0) : 0;
    frame_send_entry_reply(shard_out(l), m, &entry.body, entry.body != NULL);
}

/* If the entry has moved during the read, the next question finds it. */
static void on_read(struct rlog_read *job, usec_t now) {
    struct shard_link *l = link_to(hosted(job->log->owner)->shard, job->reader);
    enum err err = job->count ? job->errs[0] : ERR_DAMAGED;
    if (!l || err == ERR_STALE)
        return;
    if (err == ERR_OK)
        answer(l, job->log, HOLE_FOUND_BODY, rlog_read_result(job, 0));
    else
        answer(l, job->log, HOLE_FOUND_BAD, (struct entry){.index = job->from});
}

static bool is_asked(const Mr__EntryAsk *m, uint64_t index, uint64_t epoch) {
    return index == m->index && (epoch == m->epoch || MUTATED(hole_ignores_epoch));
}

static bool has_anchor(const struct shard *s, const struct hosted_partition *h, const Mr__EntryAsk *m) {
    struct journal_location at;
    if (m->anchor <= m->index || !m->epoch)
        return false;
    if (journal_describe(s->journal, m->partition, m->anchor, &at))
        return at.epoch == m->epoch;
    return h && replica_epoch_at(h->partition->replica, m->anchor) == m->epoch;
}

static bool is_staged(const struct journal *j, const Mr__EntryAsk *m) {
    struct journal_location at = {0};
    if (journal_has_staged(j, m->partition))
        journal_staged_from(j, m->partition, m->index, &at);
    return at.segment && is_asked(m, at.index, at.epoch);
}

void on_entry_ask(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body) {
    const Mr__EntryAsk *m = message;
    struct shard *s = l->shard;
    struct journal_location at;
    struct entry cached;
    bool is_in_log = journal_describe(s->journal, m->partition, m->index, &at) &&
                     (is_asked(m, at.index, at.epoch) || has_anchor(s, h, m));
    if (!h && !is_in_log)
        SEND(shard_out(l), entry_reply, .partition = m->partition, .index = m->index,
             .found = HOLE_FOUND_ABSENT);
    if (!h || s->logs.reads >= READS_MAX)
        return;
    struct rlog *log = h->partition->log;
    if (replica_cached_entry(log->replica, m->index, &cached) && is_asked(m, cached.index, cached.epoch))
        answer(l, log, HOLE_FOUND_BODY, cached);
    else if (is_staged(s->journal, m))
        rlog_read_staged(log, m->index, m->index, l->peer->member, on_read, shard_now(s));
    else if (is_in_log)
        rlog_read(log, m->index, m->index, l->peer->member, on_read, shard_now(s));
    else
        answer(l, log, HOLE_FOUND_ABSENT, (struct entry){.index = m->index});
}
