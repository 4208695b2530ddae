// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/stored.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>
#include <xxhash.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata.h"
#include "mailbox/retention/aside.h"
#include "model/queue_names.h"
#include "model/removal.h"
#include "model/vhost_share.h"
#include "proto/batch.h"
#include "shard/core/limits/layer.h"

enum {
    REPORT_US = 1000000,       /* after a change in a host without a limit */
    REPORT_LIMITED_US = 50000, /* after a small change in a host with one */
    REPORT_STEPS = 100,        /* a change by this part of a limit is reported at once */
    REPORT_PARTITIONS_MAX = 2048,
    UNSEEN_MAX = 16,
    BURST_MESSAGES = 65536, /* these two are more than publishers overshoot */
    BURST_BYTES = 16 << 20
};

struct limited_vhost {
    char prefix[ROUTE_PREFIX_BYTES];
    struct stored_amount limit, sum;
    struct stored_amount aside_ceiling;
    struct aside_orders orders;
    bool sum_complete;
    struct stored_amount unreported;
    size_t partitions; /* that point here */
    struct unseen_change {
        uint64_t report;
        struct stored_amount change;
    } unseen[UNSEEN_MAX]; /* reported, but not in `sum`; oldest first */
    size_t unseen_count;
    UT_hash_handle hh;
};

static void add(struct stored_amount *to, int sign, struct stored_amount amount) {
    to->messages += sign * amount.messages;
    to->bytes += sign * amount.bytes;
    to->aside_messages += sign * amount.aside_messages;
    to->aside_bytes += sign * amount.aside_bytes;
}

static struct limited_vhost *vhost_of(const struct shard_stored *all, const char *name) {
    struct limited_vhost *v = NULL;
    if (all->vhosts)
        HASH_FIND(hh, all->vhosts, name, route_prefix_size(name), v);
    return v;
}

static void vhost_free(struct limited_vhost *v) {
    aside_orders_clear(&v->orders);
    free(v);
}

static void forget_if_unlimited(struct shard_stored *all, struct limited_vhost *v) {
    if (v->partitions || v->limit.messages < INT64_MAX || v->limit.bytes < INT64_MAX)
        return;
    HASH_DEL(all->vhosts, v);
    vhost_free(v);
}

/* ---- counting ---- */

static void report_within(struct hosted_partition *h, usec_t span) {
    struct shard_stored *all = &h->shard->stored;
    usec_t at = shard_now(h->shard) + span;
    if (!all->changed || at < all->report_at)
        all->report_at = at;
    if (!h->stored.prev)
        DL_APPEND2(all->changed, h, stored.prev, stored.next);
}

static void drop_change(struct hosted_partition *h) {
    struct partition_stored *p = &h->stored;
    if (p->prev)
        DL_DELETE2(h->shard->stored.changed, h, stored.prev, stored.next);
    if (p->vhost) {
        add(&p->vhost->unreported, -1, p->unreported);
        p->vhost->partitions--;
        forget_if_unlimited(&h->shard->stored, p->vhost);
    }
    p->unreported = (struct stored_amount){0};
    p->is_inherited = false;
    p->vhost = NULL;
    p->prev = p->next = NULL;
}

static void note_change(struct hosted_partition *h, struct stored_amount change) {
    struct partition_stored *p = &h->stored;
    struct limited_vhost *v = p->vhost ? p->vhost : vhost_of(&h->shard->stored, h->name);
    if (!p->prev)
        p->limit_at_change = v ? v->limit : (struct stored_amount){INT64_MAX, INT64_MAX};
    add(&p->unreported, 1, change);
    if (!v) {
        report_within(h, REPORT_US);
        return;
    }
    add(&v->unreported, 1, p->vhost ? change : p->unreported);
    v->partitions += !p->vhost;
    p->vhost = v;
    bool large = llabs(v->unreported.messages) > v->limit.messages / REPORT_STEPS ||
                 llabs(v->unreported.bytes) > v->limit.bytes / REPORT_STEPS;
    report_within(h, large ? 0 : REPORT_LIMITED_US);
}

/* A letter counts at its size in the source, so that a full host fits into its asides. */
static struct stored_amount amount_of_aside(const struct hosted_partition *h, struct stored_amount stored) {
    int64_t weight = mailbox_letter_weight(h->partition->mailbox);
    if (weight < 0)
        weight = h->stored.epoch ? h->stored.amount.bytes : stored.bytes;
    weight = MAX(weight, MIN(stored.messages, 1));
    return (struct stored_amount){stored.messages, weight, stored.messages, weight};
}

void stored_count(struct hosted_partition *h) {
    struct partition_stored *p = &h->stored;
    shedding_count(h);
    if (!h->partition || !mailbox_leading(h->partition->mailbox)) {
        drop_change(h); /* the next leader reports */
        p->epoch = 0;
        return;
    }
    struct stored_amount now = mailbox_stored(h->partition->mailbox);
    if (shedding_gives_way(h))
        now = amount_of_aside(h, now);
    struct stored_amount change = now;
    uint64_t epoch = replica_epoch(h->partition->replica);
    add(&change, -1, p->epoch ? p->amount : now); /* the sums have what the previous leader has stored */
    bool took_over = epoch != p->epoch && (now.bytes || epoch > METADATA_RECORD_EPOCH_FIRST);
    if (change.messages || change.bytes || change.aside_bytes || took_over)
        note_change(h, change);
    bool grows_without_letters = change.aside_bytes > 0 && change.messages <= 0;
    p->is_inherited |= grows_without_letters || (took_over && now.bytes);
    p->amount = now;
    p->epoch = epoch;
}

/* ---- reports ---- */

static void note_unseen(struct limited_vhost *v, uint64_t report, struct stored_amount change) {
    bool same_report = v->unseen_count && v->unseen[v->unseen_count - 1].report == report;
    if (!same_report && v->unseen_count < UNSEEN_MAX)
        v->unseen[v->unseen_count++] = (struct unseen_change){0};
    v->unseen[v->unseen_count - 1].report = report;
    add(&v->unseen[v->unseen_count - 1].change, 1, change);
}

static void describe_aside(const struct hosted_partition *h, Mr__PartitionStored *out) {
    if (h->partition && mailbox_leading(h->partition->mailbox))
        out->step_bytes = mailbox_shed_step(h->partition->mailbox, BY_WEIGHT);
    out->knew_limits = !h->stored.is_inherited;
    out->messages_max = h->stored.limit_at_change.messages;
    out->bytes_max = h->stored.limit_at_change.bytes;
}

static void send_report(struct shard *s) {
    struct item {
        Mr__PartitionStored message;
        char prefix[ROUTE_PREFIX_BYTES];
    };
    Mr__PartitionStored *list[REPORT_PARTITIONS_MAX];
    Mr__Stored *m = NEW(stored, .number = ++s->stored.reports, .partitions = list);
    while (s->stored.changed && m->n_partitions < REPORT_PARTITIONS_MAX) {
        struct hosted_partition *h = s->stored.changed;
        const struct partition_stored *p = &h->stored;
        struct item *item = xcalloc(1, sizeof *item);
        memcpy(item->prefix, h->name, route_prefix_size(h->name));
        item->message = *NEW(partition_stored, .partition = h->id, .epoch = p->epoch, .prefix = item->prefix,
                             .messages = p->amount.messages, .bytes = p->amount.bytes,
                             .gives_way = p->amount.aside_bytes > 0);
        if (item->message.gives_way)
            describe_aside(h, &item->message);
        list[m->n_partitions++] = &item->message;
        struct limited_vhost *v = vhost_of(&s->stored, h->name);
        if (v)
            note_unseen(v, m->number, p->unreported);
        drop_change(h);
    }
    LINKS_EACH(s, l) {
        if (l->gets_stored)
            frame_send_stored(shard_out(l), m, NULL, 0);
    }
    for (size_t i = 0; i < m->n_partitions; i++)
        free(list[i]);
}

/* A controller on a new link may have missed any report. */
static void greet_controllers(struct shard *s) {
    bool any = false;
    LINKS_EACH(s, l) {
        if (l->kind == LINK_CONTROLLER && !l->gets_stored)
            any = l->gets_stored = true;
    }
    if (!any)
        return;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        if (!h->stored.epoch)
            continue;
        h->stored.is_inherited = true;
        report_within(h, 0);
    }
    send_report(s); /* even an empty one tells the number */
}

bool stored_turn(struct shard *s) {
    greet_controllers(s);
    if (!s->stored.changed || shard_now(s) < s->stored.report_at)
        return false;
    send_report(s);
    return s->stored.changed;
}

/* ---- sums ---- */

static void set_limit(struct shard *s, struct limited_vhost *v, struct stored_amount limit) {
    if (v->limit.bytes < INT64_MAX && limit.bytes == INT64_MAX)
        sweep_add(s, NULL, 0); /* the host's backlogs may merge now */
    v->limit = limit;
}

static void take_sum(struct shard *s, const Mr__StoredSums *m, const Mr__VhostStored *in) {
    struct limited_vhost *v = vhost_of(&s->stored, in->prefix);
    size_t seen = 0;
    if (!v && in->messages_max == INT64_MAX && in->bytes_max == INT64_MAX)
        return;
    if (!v) {
        v = xcalloc(1, sizeof *v);
        memcpy(v->prefix, in->prefix, route_prefix_size(in->prefix));
        HASH_ADD(hh, s->stored.vhosts, prefix, strlen(v->prefix), v);
        s->stored.report_at = 0;
    }
    set_limit(s, v, (struct stored_amount){in->messages_max, in->bytes_max});
    aside_orders_replace(&v->orders, in->orders, in->n_orders);
    if (!m->partial || !v->sum_complete) {
        v->aside_ceiling = (struct stored_amount){in->aside_messages_max, in->aside_bytes_max};
        v->sum = (struct stored_amount){in->messages, in->bytes, in->aside_messages, in->aside_bytes};
        v->sum_complete = !m->partial;
        while (seen < v->unseen_count && v->unseen[seen].report <= m->seen)
            seen++;
        v->unseen_count -= seen;
        memmove(v->unseen, v->unseen + seen, v->unseen_count * sizeof *v->unseen);
    }
    forget_if_unlimited(&s->stored, v);
}

void on_stored_sums(struct shard_link *l, struct hosted_partition *h, const void *message,
                    struct body *body) {
    const Mr__StoredSums *m = message;
    struct limited_vhost *v, *next;
    if (!l->own_node)
        return;
    if (m->all)
        shares_apply(l->shard, m->has_shares);
    for (v = m->all ? l->shard->stored.vhosts : NULL; v; v = v->hh.next) {
        set_limit(l->shard, v, (struct stored_amount){INT64_MAX, INT64_MAX});
        aside_orders_clear(&v->orders);
    }
    for (size_t i = 0; i < m->n_vhosts; i++)
        take_sum(l->shard, m, m->vhosts[i]);
    for (v = m->all ? l->shard->stored.vhosts : NULL; v; v = next) {
        next = v->hh.next;
        forget_if_unlimited(&l->shard->stored, v);
    }
}

void stored_free(struct shard_stored *all) {
    HASH_FREE_ALL(all->vhosts, vhost_free);
}

bool stored_limits_bytes(const struct hosted_partition *h) {
    const struct limited_vhost *v = vhost_of(&h->shard->stored, h->name);
    return v && v->limit.bytes < INT64_MAX;
}

/* ---- refusing ---- */

bool stored_in_same_vhost(const struct hosted_partition *h, const char *target) {
    size_t size = route_prefix_size(h->name);
    return size == route_prefix_size(target) && memcmp(h->name, target, size) == 0;
}

static bool has_idle_consumer(const struct hosted_partition *h) {
    return !h->stored.amount.messages && mailbox_consumers(h->partition->mailbox);
}

/* One burst can take a host beyond twice a small limit. Its cycles of retries must still turn. */
static bool is_empty_retry_queue(const struct hosted_partition *h) {
    return !h->stored.amount.messages && (h->settings.dead_letter[0] || h->settings.dead_letter_exchange[0]);
}

static struct stored_amount used_by(const struct limited_vhost *v) {
    struct stored_amount used = v->sum;
    add(&used, 1, v->unreported);
    for (size_t i = 0; i < v->unseen_count; i++)
        add(&used, 1, v->unseen[i].change);
    return used;
}

/* The asides may pass their ceiling by the limit before they give way. Letters that a consumer holds cannot
 * be dropped, so those beyond that count. */
static int64_t without_asides(int64_t used, int64_t in_asides, int64_t ceiling, int64_t limit) {
    int64_t excess = in_asides - MIN(in_asides, MAX(ceiling, limit));
    return used - in_asides + (excess - MIN(excess, limit));
}

static struct stored_amount used_against_publishers(const struct limited_vhost *v) {
    struct stored_amount used = used_by(v), ceiling = v->aside_ceiling;
    return (struct stored_amount){
        without_asides(used.messages, used.aside_messages, ceiling.messages, v->limit.messages),
        without_asides(used.bytes, used.aside_bytes, ceiling.bytes, v->limit.bytes)};
}

static struct mailbox_refusal limit_refusal(const struct hosted_partition *h, bool dead_letters) {
    const struct limited_vhost *v = vhost_of(&h->shard->stored, h->name);
    if (!v)
        return (struct mailbox_refusal){0};
    struct stored_amount used = used_against_publishers(v);
    if (dead_letters && is_empty_retry_queue(h))
        add(&used, -1, (struct stored_amount){BURST_MESSAGES, BURST_BYTES});
    int room = dead_letters ? 2 : 1;
    if (used.messages / room >= v->limit.messages)
        return (struct mailbox_refusal){ERR_BUSY, "the virtual host has reached its limit max-messages",
                                        REASON_VHOST_FULL};
    if (used.bytes / room >= v->limit.bytes)
        return (struct mailbox_refusal){ERR_BUSY, "the virtual host has reached its limit max-bytes",
                                        REASON_VHOST_FULL};
    if (!v->sum_complete)
        return (struct mailbox_refusal){ERR_BUSY, "the node is still counting what the virtual host stores"};
    return (struct mailbox_refusal){0};
}

static bool share_has_room(const struct hosted_partition *h, bool dead_letters) {
    enum share_state state = shares_state(h);
    if (dead_letters)
        return state < SHARE_EXCEEDED || is_empty_retry_queue(h);
    return state == SHARE_FREE;
}

/* Consumers must go on at the limit, so a dead letter or a direct reply always reaches one that waits. Other
 * dead letters get only some more room, because an exchange can multiply them. Only administrators restore.
 */
struct mailbox_refusal stored_refusal(const struct hosted_partition *h, uint8_t batch_flags) {
    bool dead_letters = batch_flags & BATCH_FLAG_DEAD_LETTER;
    if (batch_flags & BATCH_FLAG_RESTORED)
        return (struct mailbox_refusal){0};
    if ((dead_letters || (h->settings.owner[0] && route_is_for_replies(h->name))) && has_idle_consumer(h))
        return (struct mailbox_refusal){0};
    if (!share_has_room(h, dead_letters))
        return (struct mailbox_refusal){
            ERR_BUSY, "the virtual host has used its share of a node's limits.memory; see 'mailroom explain'",
            REASON_VHOST_FULL};
    return limit_refusal(h, dead_letters);
}

uint64_t stored_full_digest(const struct shard *s) {
    uint64_t digest = 0;
    for (const struct limited_vhost *v = s->stored.vhosts; v; v = v->hh.next) {
        struct stored_amount used = used_against_publishers(v);
        if (used.messages >= v->limit.messages || used.bytes >= v->limit.bytes)
            digest += XXH64(v->prefix, strlen(v->prefix), 0);
    }
    return digest;
}

/* Without the controller, nobody would withdraw an order. */
const struct aside_orders *stored_orders(const struct hosted_partition *h) {
    const struct limited_vhost *v = vhost_of(&h->shard->stored, h->name);
    return v && v->orders.count && controllers_own(h->shard) ? &v->orders : NULL;
}
