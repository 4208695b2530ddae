// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/shares.h"

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/vhost_share.h"
#include "model/vhosts.h"
#include "shard/core/limits/layer.h"

enum {
    FINE_STEPS = 1024, /* the node knows each host's sum to this part of the backlog limit, */
    COARSE_STEPS = 64, /* or to this part while no host can be near its share */
    LIST_ITEMS_MAX = 4096
};

struct vhost_account {
    char prefix[ROUTE_PREFIX_BYTES];
    Mr__VhostMemory shard;                           /* the sum of this shard's partitions */
    Mr__VhostMemory node;                            /* at the last review */
    uint64_t reported_bytes, reported_history_bytes; /* of `shard`, as the siblings know them */
    uint64_t announced_bytes;                        /* of `node`, as all peers know it during a shortage */
    size_t partitions;                               /* that point here */
    struct room_ceilings aside_ceilings;
    bool is_logged; /* its current shortage */
    UT_hash_handle hh;
};

static uint64_t used_bytes(const Mr__VhostMemory *m) {
    return m->stored_bytes + m->exchange_bytes;
}

static uint64_t distance(uint64_t a, uint64_t b) {
    return a > b ? a - b : b - a;
}

/* ---- lists ---- */

/* One allocation that includes the prefix. */
static Mr__VhostMemory *copy_of(const Mr__VhostMemory *m) {
    size_t size = route_prefix_size(m->prefix);
    Mr__VhostMemory *copy = xcalloc(1, sizeof *copy + size + 1);
    *copy = *m;
    copy->base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&mr__vhost_memory__descriptor);
    copy->prefix = memcpy(copy + 1, m->prefix, size);
    return copy;
}

static void list_add(struct vhost_list *list, const Mr__VhostMemory *m) {
    if (list->count == LIST_ITEMS_MAX)
        return;
    xgrow(&list->items, &list->capacity, list->count + 1, sizeof *list->items);
    list->items[list->count++] = copy_of(m);
}

static void list_clear(struct vhost_list *list) {
    for (size_t i = 0; i < list->count; i++)
        free(list->items[i]);
    free(list->items);
    *list = (struct vhost_list){0};
}

static void report_clear(struct share_report *report) {
    list_clear(&report->holdings);
    list_clear(&report->shortages);
}

static const Mr__VhostMemory *list_find(const struct vhost_list *list, const char *stored_name) {
    for (size_t i = 0; i < list->count; i++)
        if (vhost_contains(list->items[i]->prefix, stored_name))
            return list->items[i];
    return NULL;
}

const Mr__VhostMemory *shares_largest(const struct vhost_list *list) {
    const Mr__VhostMemory *largest = NULL;
    for (size_t i = 0; i < list->count; i++)
        if (!largest || used_bytes(list->items[i]) > used_bytes(largest))
            largest = list->items[i];
    return largest;
}

/* ---- counting ---- */

static struct vhost_account *account_of(struct shares *all, const char *stored_name) {
    struct vhost_account *a;
    size_t size = route_prefix_size(stored_name);
    HASH_FIND(hh, all->accounts, stored_name, size, a);
    if (a)
        return a;
    a = xcalloc(1, sizeof *a);
    a->shard.prefix = a->node.prefix = memcpy(a->prefix, stored_name, size);
    HASH_ADD(hh, all->accounts, prefix, size, a);
    return a;
}

static void forget_if_unused(struct shares *all, struct vhost_account *a) {
    if (a->partitions || a->node.stored_bytes || a->node.state)
        return;
    HASH_DEL(all->accounts, a);
    free(a);
}

/* No host reaches a state of shortage before half of the backlog is used. */
static uint64_t step_bytes(const struct shard *s) {
    const struct budget *b = &s->budget;
    bool is_near = s->shares.apply && budget_is_half_full(b);
    return b->backlog_limit / (is_near ? FINE_STEPS : COARSE_STEPS) / b->shards;
}

static bool has_drifted(const struct shard *s, const struct vhost_account *a) {
    uint64_t step = step_bytes(s);
    return distance(used_bytes(&a->shard), a->reported_bytes) > step ||
           distance(a->shard.history_bytes, a->reported_history_bytes) > step;
}

void shares_count(struct hosted_partition *h, const struct partition_memory *now) {
    struct shard *s = h->shard;
    if (!h->account) {
        h->account = account_of(&s->shares, h->name);
        h->account->partitions++;
    }
    struct vhost_account *a = h->account;
    a->shard.stored_bytes += now->backlog_bytes - h->memory.backlog_bytes;
    a->shard.history_bytes += now->history_bytes - h->memory.history_bytes;
    a->shard.id_bytes += now->id_bytes - h->memory.id_bytes;
    a->shard.aside_bytes += now->aside_bytes - h->memory.aside_bytes;
    if (s->budget.limit && has_drifted(s, a))
        s->shares.review_due = true;
    if (h->partition)
        return;
    h->account = NULL;
    a->partitions--;
    forget_if_unused(&s->shares, a);
}

void shares_apply(struct shard *s, bool apply) {
    s->shares.review_due |= s->shares.apply != apply;
    s->shares.apply = apply;
}

static bool has_other_states(const struct vhost_list *known, const Mr__DiskState *m) {
    if (known->count != (m ? m->n_shortages : 0))
        return true;
    for (size_t i = 0; i < known->count; i++) {
        const Mr__VhostMemory *before = known->items[i], *now = m->shortages[i];
        if (before->state != now->state || strcmp(before->prefix, now->prefix) != 0)
            return true;
    }
    return false;
}

void shares_forget_peer(struct shard *s, struct peer *p) {
    s->shares.review_due |= p->share_report.holdings.count > 0;
    s->shares.short_peers -= p->share_report.shortages.count > 0;
    report_clear(&p->share_report);
}

void shares_received(struct shard *s, struct peer *p, const Mr__DiskState *m) {
    struct share_report *report = &p->share_report;
    if (has_other_states(&report->shortages, m))
        sweep_add(s, NULL, 0); /* scheduled messages and merging depend on the states */
    shares_forget_peer(s, p);
    for (size_t i = 0; m && i < m->n_holdings; i++)
        list_add(&report->holdings, m->holdings[i]);
    for (size_t i = 0; m && i < m->n_shortages; i++)
        list_add(&report->shortages, m->shortages[i]);
    s->shares.review_due |= report->holdings.count > 0;
    s->shares.short_peers += report->shortages.count > 0;
}

void shares_free(struct shard *s) {
    HASH_FREE_ALL(s->shares.accounts, free);
    report_clear(&s->shares.report);
}

/* ---- the review ---- */

static void report_holdings(struct shard *s) {
    struct shares *all = &s->shares;
    for (struct vhost_account *a = all->accounts; a; a = a->hh.next) {
        if (has_drifted(s, a)) {
            all->tell_siblings = true;
            a->reported_bytes = used_bytes(&a->shard);
            a->reported_history_bytes = a->shard.history_bytes;
        }
        if (used_bytes(&a->shard) > step_bytes(s))
            list_add(&all->report.holdings, &a->shard);
    }
}

static void sum_node(struct shard *s) {
    for (struct vhost_account *a = s->shares.accounts; a; a = a->hh.next) {
        uint32_t state = a->node.state;
        a->node = a->shard;
        a->node.state = state;
    }
    for (const struct peer *p = s->peers; p; p = p->hh.next)
        for (size_t i = 0; i < p->share_report.holdings.count; i++) {
            const Mr__VhostMemory *part = p->share_report.holdings.items[i];
            Mr__VhostMemory *sum = &account_of(&s->shares, part->prefix)->node;
            sum->stored_bytes += part->stored_bytes;
            sum->history_bytes += part->history_bytes;
            sum->id_bytes += part->id_bytes;
            sum->aside_bytes += part->aside_bytes;
        }
}

/* The host's part of what the table takes of the backlog. */
static uint64_t exchange_bytes(const struct shard *s, const char *prefix) {
    uint64_t own = exchanges_usage_of(&s->exchanges, prefix).memory;
    return own ? s->budget.exchanges_bytes * own / s->exchanges.memory : 0;
}

/* A host leaves a state a little below the size at which it has entered. */
static bool reaches(const Mr__VhostMemory *m, enum share_state state, uint64_t bytes) {
    return used_bytes(m) > (m->state >= state ? bytes / 100 * BUDGET_RESUME_PERCENT : bytes);
}

static enum share_state next_state(const Mr__VhostMemory *m, uint64_t backlog_limit) {
    uint64_t share = m->share_bytes;
    if (!share)
        return SHARE_FREE;
    if (m->stored_bytes <= vhost_share_min(backlog_limit)) /* exchanges alone stop no publisher */
        return SHARE_FREE;
    if (reaches(m, SHARE_EXCEEDED, share + share / 8))
        return SHARE_EXCEEDED;
    if (reaches(m, SHARE_FULL, share))
        return SHARE_FULL;
    if (m->history_bytes > share / 4 && reaches(m, SHARE_HISTORIES_FULL, share / 4 * 3))
        return SHARE_HISTORIES_FULL;
    return SHARE_FREE;
}

/* A host passes its share with its last message, and may have filled the backlog before it got a share.
 * Neither must stop the other hosts. */
static uint64_t overshoot_bytes(const struct shares *all, const Mr__VhostMemory *m) {
    uint64_t last_message = MIN(saturating_sub(used_bytes(m), m->share_bytes), all->message_bytes_max);
    uint64_t stored_before = saturating_sub(used_bytes(m), all->backlog_limit / 8 * 7);
    return MAX(last_message, stored_before);
}

/* The batches that are on their way when a publisher is stopped can be more than a quarter of a small
 * backlog. */
static uint64_t overshoot_max(uint64_t backlog_limit) {
    return MAX(backlog_limit / 4, MIN(backlog_limit / 2, 16 * MIB));
}

static void report_shortage(struct shares *all, struct vhost_account *a) {
    list_add(&all->report.shortages, &a->node);
    if (distance(used_bytes(&a->node), a->announced_bytes) <= all->backlog_limit / COARSE_STEPS)
        return;
    a->announced_bytes = used_bytes(&a->node);
    all->tell_all = true;
}

static void review_account(struct shard *s, struct vhost_account *a) {
    struct shares *all = &s->shares;
    Mr__VhostMemory *m = &a->node;
    m->exchange_bytes = exchange_bytes(s, a->prefix);
    m->others_bytes = saturating_sub(all->node_bytes, used_bytes(m));
    if (all->apply) {
        m->share_bytes = vhost_share(all->backlog_limit, m->others_bytes);
        all->overshoot_bytes += overshoot_bytes(all, m);
    }
    enum share_state state = next_state(m, all->backlog_limit);
    if (state != m->state) {
        m->state = state;
        a->is_logged &= state != SHARE_FREE;
        all->tell_all = true;
        sweep_add(s, NULL, 0);
    }
    if (state != SHARE_FREE)
        report_shortage(all, a);
}

static void report_largest(struct shares *all) {
    struct vhost_account *largest = all->accounts;
    for (struct vhost_account *a = all->accounts; a; a = a->hh.next)
        if (used_bytes(&a->node) > used_bytes(&largest->node))
            largest = a;
    if (largest && largest->node.state == SHARE_FREE)
        report_shortage(all, largest);
}

static bool review_is_due(const struct shares *all, const struct budget *b) {
    if (all->review_due || all->was_full != b->full || all->backlog_limit != b->backlog_limit)
        return true;
    return distance(budget_node_backlog(b), all->node_bytes) > b->backlog_limit / COARSE_STEPS;
}

void shares_review(struct shard *s) {
    struct shares *all = &s->shares;
    const struct budget *b = &s->budget;
    struct vhost_account *a, *next;
    if (!b->limit || !review_is_due(all, b))
        return;
    all->review_due = false;
    all->was_full = b->full;
    all->backlog_limit = b->backlog_limit;
    all->node_bytes = budget_node_backlog(b);
    all->overshoot_bytes = 0;
    report_clear(&all->report);
    report_holdings(s);
    sum_node(s);
    HASH_ITER(hh, all->accounts, a, next) {
        review_account(s, a);
        forget_if_unused(all, a);
    }
    all->overshoot_bytes = MIN(all->overshoot_bytes, overshoot_max(b->backlog_limit));
    if (b->full)
        report_largest(all);
}

void shares_each_new_shortage(struct shard *s, void (*log)(void *ctx, const Mr__VhostMemory *m), void *ctx) {
    const struct vhost_list *list = &s->shares.report.shortages;
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i]->state == SHARE_FREE)
            continue;
        struct vhost_account *a = account_of(&s->shares, list->items[i]->prefix);
        if (!a->is_logged)
            log(ctx, list->items[i]);
        a->is_logged = true;
    }
}

/* Follows the rules of next_state. */
static uint32_t percent_of(const Mr__VhostMemory *m, uint64_t backlog_limit) {
    if (!m->share_bytes || m->stored_bytes <= vhost_share_min(backlog_limit))
        return 0;
    uint64_t of_share = used_bytes(m) * 100 / m->share_bytes;
    uint64_t of_histories = MIN(m->history_bytes * 400 / m->share_bytes, of_share * 4 / 3);
    return (uint32_t)MAX(of_share, of_histories);
}

void shares_each_percent(struct shard *s, void (*take)(void *ctx, const Mr__VhostMemory *m, uint32_t percent),
                         void *ctx) {
    for (const struct vhost_account *a = s->shares.accounts; a; a = a->hh.next)
        if (a->node.share_bytes)
            take(ctx, &a->node, percent_of(&a->node, s->shares.backlog_limit));
}

void shares_each_account(struct shard *s, vhost_account_visit *visit) {
    s->shares.review_due |= s->shedding.asides != NULL;
    shares_review(s);
    for (struct vhost_account *a = s->shares.accounts; a; a = a->hh.next)
        visit(s, a, &(struct vhost_memory_use){&a->shard, &a->node, &a->aside_ceilings});
}

/* ---- a partition's replicas ---- */

struct shortage {
    const Mr__VhostMemory *host; /* NULL: there is none */
    member_t member;
};

static const struct vhost_list *shortages_at(struct shard *s, member_t member) {
    static const struct vhost_list none;
    if (member == s->self)
        return &s->shares.report.shortages;
    const struct peer *p = peers_find(s, member);
    return p ? &p->share_report.shortages : &none;
}

static struct shortage own_shortage(const struct hosted_partition *h) {
    const struct replica_set *set = &h->record.current;
    struct shortage worst = {0};
    uint32_t least = h->memory.history_bytes ? SHARE_HISTORIES_FULL : SHARE_FULL;
    if (!h->shard->shares.short_peers && !h->shard->shares.report.shortages.count)
        return worst;
    for (uint32_t i = 0; i < set->count; i++) {
        const Mr__VhostMemory *m = list_find(shortages_at(h->shard, set->members[i]), h->name);
        if (m && m->state >= least && !full_nodes_ignores_memory(h, set->members[i])) {
            worst = (struct shortage){m, set->members[i]};
            least = m->state + 1;
        }
    }
    return worst;
}

static struct shortage node_shortage(const struct hosted_partition *h) {
    struct shard *s = h->shard;
    member_t member = s->self;
    for (uint32_t i = 0; !s->budget.full && i < h->record.current.count; i++) {
        const struct peer *p = peers_find(s, h->record.current.members[i]);
        if (p && p->resources.memory_full)
            member = p->member;
    }
    return (struct shortage){shares_largest(shortages_at(s, member)), member};
}

enum share_state shares_state(const struct hosted_partition *h) {
    const Mr__VhostMemory *m = own_shortage(h).host;
    return m ? (enum share_state)MIN(m->state, SHARE_EXCEEDED) : SHARE_FREE;
}

Mr__VhostMemory *shares_show(const struct hosted_partition *h) {
    struct shortage found = peers_memory_full(h) ? node_shortage(h) : own_shortage(h);
    if (!found.host)
        return NULL;
    Mr__VhostMemory *copy = copy_of(found.host);
    copy->member = found.member;
    return copy;
}
