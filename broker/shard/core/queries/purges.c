// SPDX-License-Identifier: Apache-2.0
#include "shard/core/queries/purges.h"

#include "base/xalloc.h"
#include "shard/core/queries/peek.h"
#include "testing/mutation.h"

enum { PURGES_MAX = 4096 };

static void reply(struct shard_link *l, struct purge *p, enum err code) {
    const struct rewound *r = &p->rewound;
    bool may_commit = code != ERR_OK && p->removed.messages; /* under the next leader */
    SEND(shard_out(l), purge_partition_reply, .request = p->request, .partition = p->partition, .code = code,
         .text = (char *)err_text(code), .clock = shard_now(l->shard), .purged = p->purged,
         .rest = p->removed.is_partial ? &p->rest : NULL,
         .removed = NEW(removed, .messages = p->removed.messages, .running = p->removed.running,
                        .dying = p->removed.dying, .moving = p->removed.moving, .maybe_more = may_commit),
         .rewound = NEW(rewound, .messages = r->messages, .starts = r->starts, .incomplete = r->incomplete,
                        .ended = r->ended));
}

/* UINT64_MAX: that entry is not proposed yet. */
static uint64_t last_entry_of_purge(const struct partition *p) {
    return mailbox_purging(p->mailbox) ? UINT64_MAX : replica_last_index(p->replica);
}

void purges_finish(struct shard_link *l, struct hosted_partition *h, struct purge purge, enum err code) {
    if (h)
        partition_run(h->partition, shard_now(l->shard));
    if (code != ERR_OK) { /* the gateway retries */
        reply(l, &purge, code);
        return;
    }
    purge.epoch = replica_epoch(h->partition->replica);
    purge.index = last_entry_of_purge(h->partition);
    xgrow(&l->purges, &l->purges_capacity, l->purges_count + 1, sizeof *l->purges);
    l->purges[l->purges_count++] = purge;
}

static enum err carry_out(struct hosted_partition *h, const Mr__PurgePartition *m, struct purge *out) {
    struct mailbox *box = h->partition->mailbox;
    struct mailbox_effects *fx = &h->partition->mailbox_effects;
    usec_t now = shard_now(h->shard);
    if (m->cancel) {
        struct batch_string id = {(const char *)m->cancel->id.data, m->cancel->id.len};
        return mailbox_cancel(box, id, &out->removed, now, fx);
    }
    if (m->rewind) {
        const struct rewind in = {m->rewind->name, m->rewind->from, m->rewind->value, m->rewind->id,
                                  m->rewind->dry_run};
        enum err code = mailbox_rewind(box, &in, &out->rewound, now, fx);
        out->rewound.starts = mailbox_wall_time(box, out->rewound.starts);
        return code;
    }
    if (m->aside)
        return mailbox_set_aside(box, m->aside->subscription, m->aside->offset, m->aside->only_checks, now,
                                 fx);
    if (*m->ready_of)
        return mailbox_purge_ready(box, m->ready_of, &out->purged, now, fx);
    mailbox_purge(box, fx);
    return ERR_OK;
}

void on_purge(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body) {
    const Mr__PurgePartition *m = message;
    struct purge purge = {.request = m->request, .partition = m->partition, .rest = MR__SEARCH_PLACE__INIT};
    enum err code = !h ? ERR_NOT_LEADER : l->purges_count >= PURGES_MAX ? ERR_BUSY : ERR_OK;
    if (h && (mailbox_purging(h->partition->mailbox) || subscriptions_lag(h)))
        code = ERR_BUSY;
    if (m->expires && m->expires <= shard_now(l->shard))
        code = ERR_UNAVAILABLE;
    if (code == ERR_OK)
        mailbox_use_level(h->partition->mailbox, l->shard->cluster_level);
    const Mr__MailboxSearch *what = m->cancel ? m->cancel : m->remove;
    bool searches = code == ERR_OK && (m->cancel ? m->cancel->from != NULL : what != NULL);
    if (code == ERR_OK && !searches) {
        code = carry_out(h, m, &purge);
        searches = m->cancel && code == ERR_NO_MEMORY;
    }
    if (searches)
        search_begin(l, h, peek_new(l, m->request, m->partition), what, m);
    else
        purges_finish(l, h, purge, code);
}

void purges_reply(struct shard_link *l) {
    size_t left = 0;
    for (size_t i = 0; i < l->purges_count; i++) {
        struct purge *p = &l->purges[i];
        const struct hosted_partition *h = shard_leader(l->shard, p->partition);
        bool leads = h && replica_epoch(h->partition->replica) == p->epoch;
        if (leads && p->index == UINT64_MAX) {
            p->index = last_entry_of_purge(h->partition);
            p->purged = mailbox_purged(h->partition->mailbox);
        }
        if (leads && h->partition->log->applied < p->index && !MUTATED(removal_unconfirmed))
            l->purges[left++] = *p;
        else
            reply(l, p, leads ? ERR_OK : ERR_NOT_LEADER);
    }
    l->purges_count = left;
}
