// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/stored.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>
#include <utlist.h>

#include "base/hash.h"
#include "base/xalloc.h"
#include "cluster/placement/allowance.h"
#include "controller/core/nodes/layer.h"
#include "model/vhosts.h"
#include "testing/mutation.h"

enum { COMPLETE_AFTER_US = 3000000, SUMS_PER_FRAME = 256 };

#define PARTITION_AMOUNT_MAX ((int64_t)1 << 44) /* so that no sum overflows */

struct stored_vhost {
    char prefix[ROUTE_PREFIX_BYTES];
    struct stored_sum sum, limit;
    struct stored_sum aside_ceiling;
    struct stored_partition *asides; /* that give way, and have letters */
    Mr__AsideOrder **orders;         /* for those, until the end of the turn */
    size_t orders_count, orders_capacity;
    size_t partitions;
    bool is_changed, was_limited;
    struct stored_vhost *next_changed;
    UT_hash_handle hh;
};

struct stored_partition {
    uint64_t id, epoch;
    struct stored_sum amount;
    int64_t step_bytes;
    struct stored_vhost *vhost;
    struct stored_partition *prev, *next; /* in the host's asides */
    UT_hash_handle hh;
};

static struct stored_vhost *find_vhost(const struct stored_sums *all, const char *prefix) {
    struct stored_vhost *v;
    HASH_FIND(hh, all->vhosts, prefix, route_prefix_size(prefix), v);
    return v;
}

struct stored_sum stored_in_vhost(const struct controller *c, const char *prefix) {
    const struct stored_vhost *v = find_vhost(&c->stored, prefix);
    return v ? v->sum : (struct stored_sum){0};
}

static struct stored_vhost *change_vhost(struct stored_sums *all, const char *prefix) {
    struct stored_vhost *v = find_vhost(all, prefix);
    if (!v) {
        v = xcalloc(1, sizeof *v);
        v->limit = v->aside_ceiling = (struct stored_sum){INT64_MAX, INT64_MAX};
        memcpy(v->prefix, prefix, route_prefix_size(prefix));
        HASH_ADD(hh, all->vhosts, prefix, strlen(v->prefix), v);
    }
    if (!v->is_changed) {
        v->is_changed = true;
        v->next_changed = all->changed;
        all->changed = v;
    }
    return v;
}

/* ---- partitions ---- */

static void set_amount(struct stored_partition *p, struct stored_sum amount) {
    p->vhost->sum.messages += amount.messages - p->amount.messages;
    p->vhost->sum.bytes += amount.bytes - p->amount.bytes;
    p->vhost->sum.aside_messages += amount.aside_messages - p->amount.aside_messages;
    p->vhost->sum.aside_bytes += amount.aside_bytes - p->amount.aside_bytes;
    if (amount.aside_bytes && !p->amount.aside_bytes)
        DL_APPEND(p->vhost->asides, p);
    if (!amount.aside_bytes && p->amount.aside_bytes)
        DL_DELETE(p->vhost->asides, p);
    p->amount = amount;
}

static int64_t raised(int64_t ceiling, int64_t held, int64_t growth) {
    return MAX(ceiling, MIN(ceiling, held) + growth);
}

/* Letters that were there before a limit was lowered raise the ceiling, also if their report comes later. */
static void inherit_letters(struct stored_partition *p, const Mr__PartitionStored *in,
                            struct stored_sum now) {
    struct stored_vhost *v = p->vhost;
    struct stored_sum *ceiling = &v->aside_ceiling;
    if (!in->knew_limits || in->messages_max > v->limit.messages)
        ceiling->messages =
            raised(ceiling->messages, v->sum.aside_messages, now.aside_messages - p->amount.aside_messages);
    if (!in->knew_limits || in->bytes_max > v->limit.bytes)
        ceiling->bytes = raised(ceiling->bytes, v->sum.aside_bytes, now.aside_bytes - p->amount.aside_bytes);
}

/* A report can arrive before this controller has applied the partition's creation. */
static bool is_deleted(const struct controller *c, uint64_t id) {
    return id < metadata_next_partition(c->metadata) && !metadata_partition(c->metadata, id);
}

static int64_t bounded(int64_t amount) {
    return (uint64_t)amount > PARTITION_AMOUNT_MAX ? PARTITION_AMOUNT_MAX : amount;
}

static void take_report(struct controller *c, const Mr__PartitionStored *in) {
    struct stored_sums *all = &c->stored;
    struct stored_vhost *v = change_vhost(all, in->prefix);
    struct stored_partition *p;
    HASH_FIND(hh, all->partitions, &in->partition, sizeof in->partition, p);
    if (!p && !is_deleted(c, in->partition) && HASH_COUNT(all->partitions) < 2 * CLUSTER_PARTITIONS_MAX) {
        p = xmalloc(sizeof *p);
        *p = (struct stored_partition){.id = in->partition, .vhost = v};
        v->partitions++;
        HASH_ADD(hh, all->partitions, id, sizeof p->id, p);
        if (p->id < all->awaited_below && all->awaited) {
            all->awaited--;
            all->complete_at = controller_now(c) + COMPLETE_AFTER_US;
        }
    }
    if (!p || in->epoch < p->epoch)
        return;
    p->epoch = in->epoch;
    int64_t messages = bounded(in->messages), bytes = bounded(in->bytes);
    struct stored_sum now = {messages, bytes};
    if (in->gives_way)
        now = (struct stored_sum){messages, bytes, messages, bytes};
    inherit_letters(p, in, now);
    set_amount(p, now);
    p->step_bytes = bounded(in->step_bytes);
}

void on_stored(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Stored *m = message;
    l->shard->stored_seen = m->number;
    for (size_t i = 0; i < m->n_partitions; i++)
        take_report(l->controller, m->partitions[i]);
}

static void forget_if_deleted(struct controller *c, uint64_t id) {
    struct stored_partition *p;
    HASH_FIND(hh, c->stored.partitions, &id, sizeof id, p);
    if (!p || !is_deleted(c, id))
        return;
    set_amount(p, (struct stored_sum){0});
    change_vhost(&c->stored, p->vhost->prefix)->partitions--;
    HASH_DEL(c->stored.partitions, p);
    free(p);
}

static void resend_all(struct controller *c) {
    SHARDS_EACH(c, s) {
        s->has_sums = false;
    }
}

void stored_sums_changed(struct controller *c, const struct metadata_changes *changes) {
    for (size_t i = 0; i < changes->partitions_count; i++)
        forget_if_deleted(c, changes->partitions[i]);
    for (size_t i = 0; i < changes->vhosts_count; i++)
        change_vhost(&c->stored, changes->vhosts[i]);
    if (!changes->everything)
        return;
    struct stored_partition *p, *next;
    HASH_ITER(hh, c->stored.partitions, p, next) {
        forget_if_deleted(c, p->id);
    }
    resend_all(c);
}

/* ---- asides beyond their ceilings ---- */

static int64_t part_of(struct stored_sum sum, enum aside_shortage shortage) {
    return shortage == SHORT_OF_BYTES ? sum.bytes : sum.messages;
}

static void give_orders(struct stored_vhost *v, enum aside_shortage shortage) {
    struct stored_sum in_asides = {v->sum.aside_messages, v->sum.aside_bytes};
    int64_t held = part_of(MUTATED(backlog_empties_asides) ? v->sum : in_asides, shortage);
    int64_t missing = held - part_of(v->aside_ceiling, shortage);
    bool is_pressing = missing > part_of(v->limit, shortage);
    struct aside_claim *claims = NULL;
    size_t count = 0, capacity = 0, given = 0;
    if (missing <= 0)
        return;
    for (const struct stored_partition *p = v->asides; p; p = p->next) {
        int64_t step = shortage == SHORT_OF_BYTES ? p->step_bytes : 1;
        xgrow(&claims, &capacity, count + 1, sizeof *claims);
        claims[count++] = (struct aside_claim){p->id, part_of(p->amount, shortage), step};
    }
    allowance_divide(claims, count, missing, is_pressing);
    for (size_t i = 0; i < count && given < ASIDE_ORDERS_MAX; i++) {
        if (claims[i].keep == claims[i].size)
            continue;
        Mr__AsideOrder *order = xmalloc(sizeof *order);
        *order = *NEW(aside_order, .partition = claims[i].partition, .shortage = shortage,
                      .keep = claims[i].keep, .is_pressing = is_pressing);
        xgrow(&v->orders, &v->orders_capacity, v->orders_count + 1, sizeof *v->orders);
        v->orders[v->orders_count++] = order;
        given++;
    }
    free(claims);
}

/* Returns the amount that the ceiling may fall to. A redriven job may fail again, so its letter keeps its
 * room while the job is in the host. Reports of the two mailboxes come in any order, hence the further limit.
 */
static int64_t still_needed(const struct stored_vhost *v, struct stored_sum limit_before,
                            enum aside_shortage kind) {
    struct stored_sum in_asides = {v->sum.aside_messages, v->sum.aside_bytes};
    int64_t limit = part_of(v->limit, kind), in_host = part_of(v->sum, kind);
    if (limit < part_of(limit_before, kind))
        return part_of(in_asides, kind);
    return in_host > limit ? in_host + limit : in_host;
}

static void review_asides(struct stored_vhost *v, struct stored_sum limit_before) {
    struct stored_sum *ceiling = &v->aside_ceiling;
    if (MUTATED(lower_limit_empties_asides))
        *ceiling = v->limit;
    ceiling->messages = allowance_ceiling(ceiling->messages, v->limit.messages,
                                          still_needed(v, limit_before, SHORT_OF_MESSAGES));
    ceiling->bytes =
        allowance_ceiling(ceiling->bytes, v->limit.bytes, still_needed(v, limit_before, SHORT_OF_BYTES));
    give_orders(v, SHORT_OF_MESSAGES);
    give_orders(v, SHORT_OF_BYTES);
}

static void forget_orders(struct stored_vhost *v) {
    for (size_t i = 0; i < v->orders_count; i++)
        free(v->orders[i]);
    free(v->orders);
    v->orders = NULL;
    v->orders_count = v->orders_capacity = 0;
}

/* ---- to this node's shards ---- */

static int64_t limit_of(const struct vhost *record, enum vhost_limit which) {
    return record && record->limits[which] < INT64_MAX ? (int64_t)record->limits[which] : INT64_MAX;
}

static bool is_limited(const struct stored_vhost *v) {
    return v->limit.messages < INT64_MAX || v->limit.bytes < INT64_MAX;
}

static bool gets_sums(const struct shard_peer *s) {
    return s->own && s->link.link;
}

static void send_sums(const struct stored_sums *all, struct shard_peer *s) {
    Mr__VhostStored items[SUMS_PER_FRAME], *list[SUMS_PER_FRAME];
    Mr__StoredSums *m = NEW(stored_sums, .seen = s->stored_seen, .partial = !all->complete,
                            .all = !s->has_sums, .has_shares = all->has_shares, .vhosts = list);
    for (struct stored_vhost *v = all->changed; v; v = v->next_changed) {
        if (!is_limited(v) && !v->was_limited)
            continue;
        list[m->n_vhosts] = &items[m->n_vhosts];
        items[m->n_vhosts++] =
            *NEW(vhost_stored, .prefix = v->prefix, .messages = v->sum.messages, .bytes = v->sum.bytes,
                 .aside_messages = v->sum.aside_messages, .aside_bytes = v->sum.aside_bytes,
                 .messages_max = v->limit.messages, .bytes_max = v->limit.bytes,
                 .aside_messages_max = v->aside_ceiling.messages, .aside_bytes_max = v->aside_ceiling.bytes,
                 .orders = v->orders, .n_orders = v->orders_count);
        if (m->n_vhosts == SUMS_PER_FRAME) {
            frame_send_stored_sums(s->link.link, m, NULL, 0);
            m->n_vhosts = 0;
            m->all = false;
        }
    }
    if (m->n_vhosts || m->all)
        frame_send_stored_sums(s->link.link, m, NULL, 0);
    s->has_sums = true;
}

static void end_changes(struct stored_sums *all) {
    while (all->changed) {
        struct stored_vhost *v = all->changed;
        all->changed = v->next_changed;
        v->is_changed = false;
        forget_orders(v);
        v->was_limited = is_limited(v);
        if (!v->partitions && !v->was_limited) {
            HASH_DEL(all->vhosts, v);
            free(v);
        }
    }
}

static void await_reports(struct controller *c) {
    struct stored_sums *all = &c->stored;
    all->awaited_below = metadata_next_partition(c->metadata);
    all->awaited = metadata_partitions_count(c->metadata);
    for (const struct stored_partition *p = all->partitions; p; p = p->hh.next)
        all->awaited -= metadata_partition(c->metadata, p->id) != NULL;
    all->complete_at = controller_now(c) + COMPLETE_AFTER_US;
}

void stored_sums_turn(struct controller *c) {
    struct stored_sums *all = &c->stored;
    bool all_wanted = false;
    if (!c->caught_up) /* the shards' limits may be newer than this controller's */
        return;
    if (!all->complete_at)
        await_reports(c);
    if (!all->complete && (!all->awaited || controller_now(c) >= all->complete_at)) {
        all->complete = true;
        resend_all(c);
    }
    if (all->has_shares != metadata_shares_backlog(c->metadata)) {
        all->has_shares = !all->has_shares;
        resend_all(c);
    }
    SHARDS_EACH(c, s) {
        all_wanted |= gets_sums(s) && !s->has_sums;
    }
    if (all_wanted) {
        VHOSTS_EACH(metadata_vhosts(c->metadata), record) {
            change_vhost(all, record->prefix);
        }
    }
    for (struct stored_vhost *v = all->changed; v; v = v->next_changed) {
        const struct vhost *record = metadata_vhost(c->metadata, v->prefix);
        struct stored_sum limit_before = v->limit;
        v->limit = (struct stored_sum){limit_of(record, VHOST_MESSAGES), limit_of(record, VHOST_BYTES)};
        review_asides(v, limit_before);
    }
    SHARDS_EACH(c, s) {
        if (gets_sums(s))
            send_sums(all, s);
    }
    end_changes(all);
}

void stored_sums_free(struct stored_sums *all) {
    HASH_FREE_ALL(all->partitions, free);
    HASH_FREE_ALL(all->vhosts, free);
}
