// SPDX-License-Identifier: Apache-2.0
/*
 * Before a shard stops: it hands over what it leads, and sees to it that messages with durability none are
 * saved (saving.h).
 *
 * Saving needs a majority, and the last nodes of a stopping cluster have none. So a shard tells its peers
 * that it leaves, and waits for their answers. A leader whose staying replicas are no majority saves at once,
 * while the leaving ones still store entries. No leader takes saved messages back until a majority stays. Any
 * majority then has the messages, whichever nodes start first.
 */
#include "base/xalloc.h"
#include "mailbox/queue/drops.h"
#include "shard/core/replication/layer.h"

enum { ASK_US = 50000, PROGRESS_US = 1000000, REPORT_US = 500000, SEARCH_US = 1000000 };

static uint32_t replicas_up(struct shard *s, const struct replica_set *set, bool with_leaving) {
    uint32_t up = 0;
    for (uint32_t i = 0; i < set->count; i++) {
        const struct peer *p = peers_find(s, set->members[i]);
        if (set->members[i] == s->self)
            up += with_leaving || !s->leaves;
        else
            up += p && p->link && (with_leaving || !p->link->leaves);
    }
    return up;
}

static bool has_majority(const struct hosted_partition *h, bool with_leaving) {
    const struct replica_record *r = &h->record;
    return replicas_up(h->shard, &r->current, with_leaving) * 2 > r->current.count &&
           (!r->activating || replicas_up(h->shard, &r->previous, with_leaving) * 2 > r->previous.count);
}

static bool is_volatile(const struct hosted_partition *h) {
    return h->partition && h->settings.durability == DURABILITY_NONE;
}

static void note_progress(struct shard_stop *out, const struct partition *p) {
    out->left++;
    if (p->saving.stage != SAVING_IDLE && p->saving.progress_at > out->progress_at)
        out->progress_at = p->saving.progress_at;
}

/* ---- a peer leaves ---- */

void leaving_prepare(struct hosted_partition *h) {
    struct saving *saving = &h->partition->saving;
    usec_t now = shard_now(h->shard);
    saving->lacks_majority = is_volatile(h) && !has_majority(h, false);
    if (!saving_needs_epoch(h->partition) || now < saving->wanted_until)
        return;
    saving->wanted_until = now + REPORT_US;
    controllers_report(h, CONTROL_CANNOT, replica_epoch(h->partition->replica), 0);
}

/* Adds the partition to s->awaited, if the stopping peers must wait for its messages. h may be NULL. */
static void save_for_peers(struct shard *s, struct hosted_partition *h, struct shard_stop *unsaved) {
    if (!h || !is_volatile(h) || !replica_leading(h->partition->replica) || has_majority(h, false) ||
        !has_majority(h, true))
        return;
    h->partition->saving.lacks_majority = h->partition->saving.for_peer = true;
    if (saving_done(h->partition) || !seals_request_saving(h, shard_now(s) + PARTITION_HOLD_US_MAX))
        return;
    note_progress(unsaved, h->partition);
    xgrow(&s->awaited.ids, &s->awaited.capacity, s->awaited.count + 1, sizeof *s->awaited.ids);
    s->awaited.ids[s->awaited.count++] = h->id;
}

/* A repeated question visits only the awaited partitions. Leaders may change meanwhile, so all partitions are
 * searched now and then, and before the peer may go. */
void on_leaving(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body) {
    struct shard *s = l->shard;
    struct shard_stop unsaved = {0};
    size_t known = l->leaves && shard_now(s) < s->awaited.search_at ? s->awaited.count : 0;
    l->leaves = true;
    s->awaited.count = 0;
    for (size_t i = 0; i < known; i++)
        save_for_peers(s, shard_find(s, s->awaited.ids[i]), &unsaved);
    if (!unsaved.left) {
        s->awaited.search_at = shard_now(s) + SEARCH_US;
        for (struct hosted_partition *h = s->partitions; h; h = h->hh.next)
            save_for_peers(s, h, &unsaved);
    }
    SEND(shard_out(l), leaving_reply, .unsaved = unsaved.left,
         .advances = unsaved.progress_at && unsaved.progress_at + PROGRESS_US > shard_now(s));
}

/* ---- this shard leaves ---- */

void on_leaving_reply(struct shard_link *l, struct hosted_partition *none, const void *message,
                      struct body *body) {
    const Mr__LeavingReply *m = message;
    l->leaving.awaits_reply = false;
    l->leaving.may_go = !m->unsaved;
    if (m->advances)
        l->leaving.progress_at = shard_now(l->shard);
}

static void tell_peers(struct shard *s) {
    s->leaves = true;
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        struct shard_link *l = p->link;
        if (!l || l->leaving.may_go || l->leaving.awaits_reply || shard_now(s) < l->leaving.ask_at)
            continue;
        l->leaving.awaits_reply = true;
        l->leaving.ask_at = shard_now(s) + ASK_US;
        SEND(shard_out(l), leaving);
    }
}

struct shard_stop shard_leave(struct shard *s, bool ask) {
    struct shard_stop out = {0};
    tell_peers(s);
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        bool leads = h->partition && replica_leading(h->partition->replica);
        uint32_t up = leads ? replicas_up(s, &h->record.current, true) : 0;
        if (up > 1 && up * 2 > h->record.current.count)
            note_progress(&out, h->partition);
    }
    if (ask && out.left)
        controllers_report_all(s, CONTROL_LEAVING);
    return out;
}

/* Any replica may be the leader by now. NULL: they all let this shard go. */
static const struct shard_link *awaited_peer(const struct hosted_partition *h) {
    for (uint32_t i = 0; i < h->record.current.count; i++) {
        const struct peer *p = peers_find(h->shard, h->record.current.members[i]);
        if (p && p->link && !p->link->leaving.may_go)
            return p->link;
    }
    return NULL;
}

struct shard_stop shard_save(struct shard *s) {
    struct shard_stop out = {0};
    tell_peers(s);
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        if (!is_volatile(h))
            continue;
        bool saves =
            seals_request_saving(h, USEC_NEVER) && !saving_done(h->partition) && has_majority(h, true);
        const struct shard_link *awaited = awaited_peer(h);
        if (saves || awaited)
            note_progress(&out, h->partition);
        if (awaited && awaited->leaving.progress_at > out.progress_at)
            out.progress_at = awaited->leaving.progress_at;
    }
    return out;
}

const char *shard_why_unsaved(const struct hosted_partition *h) {
    const struct partition *p = h->partition;
    if (!is_volatile(h) || !h->to_save)
        return NULL;
    bool uncommitted = p->saving.stage == SAVING_FINISHED && !p->saving.complete;
    if (!mailbox_leading(p->mailbox) && !uncommitted)
        return NULL;
    if (!has_majority(h, true))
        return "no majority of its replicas is up";
    return seals_has_room(h) ? "saving made no progress" : "a replica's disk has no room";
}

bool seals_has_room(const struct hosted_partition *h) {
    const struct journal *j = h->shard->journal;
    const struct partition *p = h->partition;
    uint64_t needed = p->saving.stage == SAVING_COPIES ? 0 : mailbox_memory(p->mailbox);
    return !peers_disk_full(h) && journal_space(j) > journal_reserve(j) + needed;
}

bool seals_request_saving(struct hosted_partition *h, usec_t until) {
    struct partition *p = h->partition;
    if (h->settings.durability != DURABILITY_NONE)
        return false;
    if (mailbox_leading(p->mailbox)) {
        h->to_save = mailbox_volatile_messages(h->partition->mailbox);
        if (!seals_has_room(h))
            return false;
    }
    if (until > p->saving.wanted_until)
        p->saving.wanted_until = until;
    shard_touch(h);
    return mailbox_leading(p->mailbox) || p->saving.stage != SAVING_IDLE;
}
