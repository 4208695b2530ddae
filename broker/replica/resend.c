// SPDX-License-Identifier: Apache-2.0
/*
 * A follower asks its leader for an entry again, because it cannot read its own. It pretends that its log
 * ends before that entry, so this works with leaders of every release. The leader sends the entry, or a
 * snapshot if a checkpoint covers the entry. That snapshot replaces the log only up to its base.
 *
 * The follower deletes nothing, and grants seals as usual. But it takes no new entries meanwhile, so it gives
 * up if the leader sends nothing.
 */
#include "replica/core.h"

enum { PATIENCE_US = 3000000, PAUSE_US = 10000000 };

static struct replica_append_reply *reply(struct replica *r, enum replica_append_status status,
                                          uint64_t verified, struct replica_effects *fx) {
    struct replica_append_reply *a = follow_reply(r, r->follow_leader, r->follow_epoch, status, fx);
    a->verified = verified;
    return a;
}

void replica_resend(struct replica *r, uint64_t index, usec_t now, struct replica_effects *fx) {
    if (leads(r) || !is_whole(r) || r->follow_epoch != r->promise)
        return;
    if (r->resend.index || now < r->resend.again_at || r->snapshot_receive.open)
        return;
    if (index > r->verified || index > r->log.stored)
        return;
    r->resend = (struct resend){.index = index, .until = now + PATIENCE_US};
    r->reply_pending = false;
    /* An idle leader goes back only for a new damage. The second reply lets this replica count again. */
    r->damage++;
    reply(r, REPLICA_APPEND_MISMATCH, index - 1, fx)->damaged = true;
    reply(r, REPLICA_APPEND_MISMATCH, index - 1, fx);
}

uint64_t replica_resending(const struct replica *r) {
    return r->resend.index;
}

void replica_resend_end(struct replica *r, struct replica_effects *fx) {
    r->resend.index = 0;
    if (r->snapshot_receive.installing)
        return;
    if (r->snapshot_receive.keeps_log)
        snapshot_receive_pass(r, fx);
    r->reply_pending = r->follow_epoch == r->promise;
    follow_stored(r, fx);
}

bool resend_on_append(struct replica *r, const struct replica_append *m, usec_t now,
                      struct replica_effects *fx) {
    uint64_t wanted = r->resend.index, last = m->prev_index + m->count;
    if (m->prev_index >= wanted) {
        reply(r, REPLICA_APPEND_MISMATCH, wanted - 1, fx)->sent_at = m->sent_at;
        return false;
    }
    if (last < wanted) {
        if (r->parts.body)
            resend_progress(r, now);
        reply(r, REPLICA_APPEND_STORED, last, fx)->sent_at = m->sent_at;
        return false;
    }
    for (size_t i = 0; i < m->count; i++) {
        fx_push(fx, REPLICA_RESENT)->entry = m->entries[i];
        body_keep(m->entries[i].body);
    }
    replica_resend_end(r, fx);
    return true;
}

void resend_progress(struct replica *r, usec_t now) {
    r->resend.until = now + PATIENCE_US;
}

void resend_tick(struct replica *r, usec_t now, struct replica_effects *fx) {
    if (!r->resend.index || now < r->resend.until)
        return;
    r->resend.again_at = now + PAUSE_US;
    replica_resend_end(r, fx);
}
