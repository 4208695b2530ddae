// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/aside_room.h"

#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "base/xalloc.h"
#include "shard/core/limits/layer.h"

enum {
    SEGMENT_US = 1,      /* pause of the disk's review, for each segment that it visits */
    MEMORY_US = 1000000, /* between two reviews of memory, which returns only with a checkpoint */
    MEMORY_MARGIN_PART = 10,
    DISK_MARGIN_RESERVES = 2, /* the space of dropped letters takes a while to return */
    REPORT_STEPS = 16,        /* siblings know a disk's use to this part of the reserve */
    STATE_PART = 64           /* of an aside at a time, if its state is too large */
};

/* prefix: of the virtual host whose memory is meant; NULL: the disk is. */
static int64_t asides_at(const struct peer *sibling, const char *prefix) {
    const struct vhost_list *holdings = &sibling->share_report.holdings;
    for (size_t i = 0; prefix && i < holdings->count; i++)
        if (strcmp(holdings->items[i]->prefix, prefix) == 0)
            return (int64_t)holdings->items[i]->aside_bytes;
    return prefix ? 0 : sibling->aside_report.disk.aside_bytes;
}

/* The shard whose asides are the largest gives way. Reports lag, so shards that are close share the loss. */
static int64_t own_part(const struct shard *s, const struct shared_room *r, int64_t missing,
                        const char *prefix) {
    int64_t lag = r->margin / REPORT_STEPS, sharers = 1;
    if (missing <= 0)
        return 0;
    for (const struct peer *p = s->peers; p; p = p->hh.next) {
        if (!p->sibling)
            continue;
        if (asides_at(p, prefix) > r->own_asides + lag)
            return 0;
        sharers += asides_at(p, prefix) >= r->own_asides - lag;
    }
    return missing / sharers;
}

/* ---- orders ---- */

static void withdraw_orders(struct aside_room *all, enum aside_shortage shortage) {
    struct aside_orders *list = &all->orders;
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i]->shortage == shortage)
            free(list->items[i]);
        else
            list->items[kept++] = list->items[i];
    }
    list->count = kept;
}

static struct aside_claim claim_of(const struct hosted_partition *h, enum aside_shortage shortage) {
    const struct partition_shedding *p = &h->shedding;
    if (shortage == SHORT_OF_DISK)
        return (struct aside_claim){h->id, p->amount.bytes, p->step_bytes};
    int64_t memory = (int64_t)h->memory.aside_bytes;
    return (struct aside_claim){h->id, memory, memory / p->amount.messages};
}

/* An order for memory names letters, because the leader's memory is not that of this replica. */
static int64_t keep_of(struct shard *s, const struct aside_claim *c, enum aside_shortage shortage) {
    if (shortage == SHORT_OF_DISK)
        return c->keep;
    int64_t letters = shard_find(s, c->partition)->shedding.amount.messages;
    return letters - letters * (c->size - c->keep) / c->size;
}

/* account, prefix: only the asides of this virtual host give way; NULL: all do. */
static void give_orders(struct shard *s, const struct shared_room *r, struct room_ceilings *ceilings,
                        const struct vhost_account *account, const char *prefix) {
    enum aside_shortage shortage = account ? SHORT_OF_MEMORY : SHORT_OF_DISK;
    int64_t missing = own_part(s, r, allowance_missing(r, ceilings, shard_now(s)), prefix);
    bool is_pressing = r->used > r->usable - r->margin / 4 * 3;
    struct aside_claim *claims = NULL;
    size_t count = 0, capacity = 0, given = 0;
    if (!missing)
        return;
    for (struct hosted_partition *h = s->shedding.asides; h; h = h->shedding.next) {
        if (account && h->account != account)
            continue;
        xgrow(&claims, &capacity, count + 1, sizeof *claims);
        claims[count++] = claim_of(h, shortage);
    }
    allowance_divide(claims, count, missing, false);
    for (size_t i = 0; i < count && given < ASIDE_ORDERS_MAX; i++) {
        if (claims[i].keep == claims[i].size)
            continue;
        aside_orders_add(&s->aside_room.orders,
                         NEW(aside_order, .partition = claims[i].partition, .shortage = shortage,
                             .keep = keep_of(s, &claims[i], shortage), .is_pressing = is_pressing));
        given++;
    }
    free(claims);
}

/* ---- the disk ---- */

static bool has_drifted(int64_t now, int64_t reported, int64_t step) {
    return llabs(now - reported) > step || !now != !reported;
}

static void report_to_siblings(struct shard *s, const struct disk_use *own) {
    struct aside_room *all = &s->aside_room;
    int64_t step = (int64_t)journal_reserve(s->journal) / REPORT_STEPS / MAX(s->budget.shards, 1);
    if (!has_drifted(own->aside_bytes, all->reported.aside_bytes, step) &&
        !has_drifted(own->needed_bytes, all->reported.needed_bytes, step) &&
        !has_drifted(own->occupied_bytes, all->reported.occupied_bytes, step))
        return;
    all->reported = *own;
    all->tell_siblings = true;
}

/* Adds the reports of the other shards. False: one of them is missing. */
static bool add_siblings(const struct shard *s, struct disk_use *sum) {
    unsigned measuring = 1, shards = 1;
    for (const struct peer *p = s->peers; p; p = p->hh.next) {
        const struct disk_use *part = &p->aside_report.disk;
        sum->aside_bytes += part->aside_bytes;
        sum->needed_bytes += part->needed_bytes;
        sum->occupied_bytes += part->occupied_bytes;
        measuring += part->occupied_bytes > 0;
        shards += p->sibling && p->link;
    }
    return measuring >= MAX(shards, s->budget.shards);
}

/* The asides' first size becomes their ceiling. Sums are renewed at the end of a turn, so they still lack the
 * entries with which the replicas have just caught up. */
static void start_measuring(struct shard *s) {
    s->aside_room.has_started = true;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        budget_count(h);
        shedding_count(h);
    }
}

/* Returns whether the sums of the node are complete. Without asides, the shards measure nothing. */
static bool sum_disk(struct shard *s, struct disk_use *node) {
    struct aside_room *all = &s->aside_room;
    *node = (struct disk_use){0};
    bool is_complete = add_siblings(s, node);
    bool has_asides = node->aside_bytes || s->shedding.bytes;
    if (has_asides && !all->has_started && shard_caught_up(s))
        start_measuring(s);
    struct disk_use own = {.aside_bytes = s->shedding.bytes};
    node->aside_bytes += own.aside_bytes;
    if (node->aside_bytes && all->has_started) {
        struct journal_statistics journal;
        journal_statistics(s->journal, &journal);
        own.needed_bytes = (int64_t)journal_needed(s->journal);
        own.occupied_bytes = (int64_t)journal.occupied_bytes;
        all->disk_at = shard_now(s) + (usec_t)journal.segments * SEGMENT_US;
    }
    report_to_siblings(s, &own);
    node->needed_bytes += own.needed_bytes;
    node->occupied_bytes += own.occupied_bytes;
    return is_complete && own.occupied_bytes;
}

static void review_disk(struct shard *s) {
    struct aside_room *all = &s->aside_room;
    struct disk_use node;
    withdraw_orders(all, SHORT_OF_DISK);
    if (!sum_disk(s, &node)) {
        all->disk.is_known = false;
        return;
    }
    int64_t reserve = (int64_t)journal_reserve(s->journal);
    int64_t space = (int64_t)MIN(journal_space(s->journal), (uint64_t)INT64_MAX / 4);
    struct shared_room r = {.usable = space + node.occupied_bytes - reserve,
                            .margin = DISK_MARGIN_RESERVES * reserve,
                            .used = node.needed_bytes,
                            .asides = node.aside_bytes,
                            .own_asides = s->shedding.bytes};
    if (r.asides > r.usable / 2)
        journal_measure(s->journal); /* the free space must be as new as the reports of the siblings */
    give_orders(s, &r, &all->disk, NULL, NULL);
}

/* ---- memory ---- */

static void review_vhost(struct shard *s, struct vhost_account *account, const struct vhost_memory_use *use) {
    uint64_t usable = use->node->share_bytes ? use->node->share_bytes : s->budget.backlog_limit;
    struct shared_room r = {.usable = (int64_t)usable,
                            .margin = (int64_t)usable / MEMORY_MARGIN_PART,
                            .used = (int64_t)(use->node->stored_bytes + use->node->exchange_bytes),
                            .asides = (int64_t)use->node->aside_bytes,
                            .own_asides = (int64_t)use->shard->aside_bytes};
    if (s->aside_room.disk.is_known) /* so all shards of the node have started */
        give_orders(s, &r, use->ceilings, account, use->node->prefix);
    else
        use->ceilings->is_known = false;
}

static void review_states(struct shard *s) {
    for (struct hosted_partition *h = s->shedding.asides; h; h = h->shedding.next) {
        int64_t letters = h->shedding.amount.messages;
        if (h->memory.state_percent >= 100)
            aside_orders_add(&s->aside_room.orders,
                             NEW(aside_order, .partition = h->id, .shortage = SHORT_OF_STATE,
                                 .keep = letters - letters / STATE_PART - 1, .is_pressing = true));
    }
}

static void review_memory(struct shard *s) {
    struct aside_room *all = &s->aside_room;
    all->memory_at = shard_now(s) + MEMORY_US;
    withdraw_orders(all, SHORT_OF_MEMORY);
    withdraw_orders(all, SHORT_OF_STATE);
    if (s->budget.limit)
        shares_each_account(s, review_vhost);
    review_states(s);
}

static uint64_t digest_of(const struct aside_orders *list) {
    uint64_t digest = 0;
    for (size_t i = 0; i < list->count; i++) {
        const Mr__AsideOrder *o = list->items[i];
        const uint64_t fields[] = {o->partition, o->shortage, (uint64_t)o->keep, (uint64_t)o->is_pressing};
        digest += XXH64(fields, sizeof fields, 0);
    }
    return digest;
}

void aside_room_review(struct shard *s) {
    struct aside_room *all = &s->aside_room;
    bool was_known = all->disk.is_known;
    uint64_t before = digest_of(&all->orders);
    if (shard_now(s) >= all->disk_at)
        review_disk(s);
    if (shard_now(s) >= all->memory_at || was_known != all->disk.is_known)
        review_memory(s);
    all->tell_all |= digest_of(&all->orders) != before;
}

/* ---- reports ---- */

void aside_room_fill(const struct shard *s, const struct peer *to, Mr__DiskState *m) {
    const struct aside_room *all = &s->aside_room;
    m->orders = all->orders.items;
    m->n_orders = all->orders.count;
    if (!to->sibling)
        return;
    m->aside_bytes = all->reported.aside_bytes;
    m->needed_bytes = all->reported.needed_bytes;
    m->occupied_bytes = all->reported.occupied_bytes;
}

static int64_t bounded(int64_t bytes) {
    const int64_t most = (int64_t)1 << 50; /* so that no sum overflows */
    return MIN(MAX(bytes, 0), most);
}

void aside_room_received(struct peer *p, const Mr__DiskState *m) {
    struct aside_report *report = &p->aside_report;
    aside_orders_replace(&report->orders, m ? m->orders : NULL, m ? m->n_orders : 0);
    report->disk = (struct disk_use){0};
    if (m)
        report->disk =
            (struct disk_use){bounded(m->aside_bytes), bounded(m->needed_bytes), bounded(m->occupied_bytes)};
}
