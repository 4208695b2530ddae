// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/shedding.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/search.h"
#include "base/xalloc.h"
#include "mailbox/retention/aside.h"
#include "shard/core/limits/layer.h"

enum {
    LOOK_US = 10000,   /* between two looks at the asides, */
    LOOK_EACH_US = 10, /* and for each aside */
    GRACE_US = 2000000 /* see is_due */
};

static const char *const causes[ASIDE_SHORTAGES] = {
    [SHORT_OF_MESSAGES] = "the asides of its virtual host hold more than the host's max-messages",
    [SHORT_OF_BYTES] = "the asides of its virtual host hold more than the host's max-bytes",
    [SHORT_OF_DISK] = "asides have filled the disk of the data folder",
    [SHORT_OF_MEMORY] = "asides have filled their part of limits.memory",
    [SHORT_OF_STATE] = "the aside has as many batches as a partition can have"};

/* ---- lists of orders ---- */

static size_t position_of(const struct aside_orders *list, uint64_t partition) {
    return LOWER_BOUND(i, 0, list->count, list->items[i]->partition < partition);
}

void aside_orders_add(struct aside_orders *list, const Mr__AsideOrder *order) {
    if (list->count == (size_t)ASIDE_SHORTAGES * ASIDE_ORDERS_MAX)
        return;
    Mr__AsideOrder *copy = xmalloc(sizeof *copy);
    *copy = *NEW(aside_order, .partition = order->partition, .shortage = order->shortage,
                 .keep = MAX(order->keep, 0), .is_pressing = order->is_pressing);
    size_t at = position_of(list, order->partition);
    xgrow(&list->items, &list->capacity, list->count + 1, sizeof *list->items);
    memmove(list->items + at + 1, list->items + at, (list->count - at) * sizeof *list->items);
    list->items[at] = copy;
    list->count++;
}

void aside_orders_clear(struct aside_orders *list) {
    for (size_t i = 0; i < list->count; i++)
        free(list->items[i]);
    free(list->items);
    *list = (struct aside_orders){0};
}

void aside_orders_replace(struct aside_orders *list, Mr__AsideOrder *const *orders, size_t count) {
    aside_orders_clear(list);
    for (size_t i = 0; i < count; i++)
        aside_orders_add(list, orders[i]);
}

static const Mr__AsideOrder *order_in(const struct aside_orders *list, uint64_t partition,
                                      enum aside_shortage shortage) {
    size_t at = list ? position_of(list, partition) : 0;
    for (; list && at < list->count && list->items[at]->partition == partition; at++)
        if (list->items[at]->shortage == shortage)
            return list->items[at];
    return NULL;
}

/* ---- counting ---- */

/* Dropping a retained letter would free nothing. */
bool shedding_gives_way(const struct hosted_partition *h) {
    return h->settings.aside && !settings_refuse_when_full(&h->settings) && !settings_retain(&h->settings);
}

void shedding_count(struct hosted_partition *h) {
    struct shard_shedding *all = &h->shard->shedding;
    struct partition_shedding *p = &h->shedding;
    struct stored_amount now = {0};
    if (h->partition && shedding_gives_way(h))
        now = mailbox_stored(h->partition->mailbox);
    all->bytes += now.bytes - p->amount.bytes;
    p->amount = now;
    p->step_bytes = now.messages ? mailbox_shed_step(h->partition->mailbox, BY_BYTES) : 0;
    if (now.messages && !p->prev)
        DL_APPEND2(all->asides, h, shedding.prev, shedding.next);
    if (!now.messages && p->prev) {
        DL_DELETE2(all->asides, h, shedding.prev, shedding.next);
        p->prev = NULL;
        p->over_since = 0;
    }
}

/* ---- the leader ---- */

static const struct aside_orders *orders_at(struct shard *s, member_t member) {
    if (member == s->self)
        return &s->aside_room.orders;
    const struct peer *p = peers_find(s, member);
    return p ? &p->aside_report.orders : NULL;
}

/* Returns the mildest order that leaves a majority of the replicas with room. */
static const Mr__AsideOrder *order_of_replicas(const struct hosted_partition *h,
                                               enum aside_shortage shortage) {
    const struct replica_set *set = &h->record.current;
    const Mr__AsideOrder *orders[sizeof set->members / sizeof *set->members], *mildest = NULL;
    for (uint32_t i = 0; i < set->count; i++)
        orders[i] = order_in(orders_at(h->shard, set->members[i]), h->id, shortage);
    for (uint32_t i = 0; i < set->count; i++) {
        uint32_t as_strict = 0;
        for (uint32_t k = 0; orders[i] && k < set->count; k++)
            as_strict += orders[k] && orders[k]->keep <= orders[i]->keep;
        bool blocks_majority = 2 * as_strict >= set->count;
        if (blocks_majority && (!mildest || orders[i]->keep < mildest->keep))
            mildest = orders[i];
    }
    return mildest;
}

static enum letter_measure measure_of(enum aside_shortage shortage) {
    if (shortage == SHORT_OF_BYTES)
        return BY_WEIGHT;
    return shortage == SHORT_OF_DISK ? BY_BYTES : BY_NUMBER;
}

static int64_t size_of(const struct hosted_partition *h, enum letter_measure measure) {
    if (measure == BY_WEIGHT)
        return h->stored.amount.bytes;
    return measure == BY_BYTES ? h->shedding.amount.bytes : h->shedding.amount.messages;
}

/* NULL: the aside may keep all that it has. */
static const Mr__AsideOrder *order_for(const struct hosted_partition *h, enum aside_shortage shortage) {
    enum letter_measure measure = measure_of(shortage);
    const Mr__AsideOrder *order;
    if (shortage == SHORT_OF_MESSAGES || shortage == SHORT_OF_BYTES)
        order = order_in(stored_orders(h), h->id, shortage);
    else if (shortage == SHORT_OF_STATE)
        order = order_in(&h->shard->aside_room.orders, h->id, shortage);
    else
        order = order_of_replicas(h, shortage);
    if (!order)
        return NULL;
    int64_t after_drop = size_of(h, measure) - mailbox_shed_step(h->partition->mailbox, measure);
    return order->keep <= after_drop ? order : NULL;
}

/* A letter counts twice while it moves into the aside, or out of it by a redrive. So a small excess counts
 * only if it lasts while the aside has no consumer. */
static bool is_due(struct hosted_partition *h, const Mr__AsideOrder *order) {
    struct partition_shedding *p = &h->shedding;
    usec_t now = shard_now(h->shard);
    if (!order || mailbox_consumers(h->partition->mailbox))
        p->over_since = 0;
    else if (!p->over_since)
        p->over_since = now;
    bool lasts = p->over_since && now - p->over_since >= GRACE_US;
    return order && (order->is_pressing || lasts);
}

static void follow_orders(struct hosted_partition *h) {
    const Mr__AsideOrder *order = NULL;
    for (enum aside_shortage shortage = 0; shortage < ASIDE_SHORTAGES; shortage++) {
        const Mr__AsideOrder *next = order_for(h, shortage);
        if (next && (!order || next->is_pressing))
            order = next;
    }
    if (!is_due(h, order))
        return;
    usec_t now = shard_now(h->shard);
    shard_touch(h);
    h->shedding.why = causes[order->shortage];
    h->shedding.unreported += mailbox_shed(h->partition->mailbox, measure_of(order->shortage), order->keep,
                                           now, &h->partition->mailbox_effects);
    partition_run(h->partition, now);
}

void shedding_turn(struct shard *s) {
    struct shard_shedding *all = &s->shedding;
    if (shard_now(s) < all->look_at)
        return;
    all->look_at = shard_now(s) + LOOK_US;
    aside_room_review(s);
    for (struct hosted_partition *h = all->asides; h; h = h->shedding.next) {
        all->look_at += LOOK_EACH_US;
        if (h->partition && mailbox_leading(h->partition->mailbox)) {
            follow_orders(h);
        } else {
            h->shedding.over_since = 0;
            h->shedding.unreported = 0;
        }
    }
}
