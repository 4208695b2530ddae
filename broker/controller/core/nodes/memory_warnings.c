// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/memory_warnings.h"

#include <stdio.h>

#include "base/minmax.h"
#include "base/text.h"
#include "controller/core/nodes/layer.h"
#include "model/removal.h"

enum { TEXT_BYTES = 1024, NAMED_MAX = 3 };

/* ---- reports ---- */

static struct memory_bound bound_of(const Mr__MemoryBound *m) {
    struct memory_bound bound = {.kind = (enum bound_kind)m->kind,
                                 .partition = m->partition,
                                 .percent = m->percent,
                                 .stops = m->stops};
    snprintf(bound.prefix, sizeof bound.prefix, "%s", m->prefix);
    for (size_t i = 0; i < m->n_largest; i++) {
        const Mr__Backlog *b = m->largest[i];
        bound_add_backlog(&bound, (struct backlog){b->partition, b->bytes, b->id_bytes});
    }
    return bound;
}

void memory_warnings_note(struct controller *c, const struct node_info *n, member_t shard,
                          const Mr__ShardLoad *m) {
    struct memory_bound report[BOUNDS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < m->n_bounds && count < BOUNDS_MAX; i++)
        if (m->bounds[i]->kind < BOUND_KINDS)
            report[count++] = bound_of(m->bounds[i]);
    bounds_replace(&usage_shard(control_usage(c->control), shard)->bounds, report, count, controller_now(c));
}

/* ---- the sum of a node's shards ---- */

static const struct memory_bounds *bounds_of(struct controller *c, const struct node_info *n,
                                             uint32_t shard) {
    return &usage_of_shard(control_usage(c->control), n->shards[shard])->bounds;
}

static const struct memory_bound *same_in(const struct memory_bounds *all, const struct memory_bound *bound) {
    for (size_t i = 0; i < all->count; i++)
        if (bound_is_same(&all->items[i], bound))
            return &all->items[i];
    return NULL;
}

/* Several shards report the same limit, which gets one warning. */
static bool is_first_warning(struct controller *c, const struct node_info *n, uint32_t shard,
                             const struct memory_bound *bound) {
    for (uint32_t i = 0; i < shard; i++) {
        const struct memory_bound *other = same_in(bounds_of(c, n, i), bound);
        if (other && other->warns)
            return false;
    }
    return bound->warns;
}

/* NULL: it was deleted. */
static const struct metadata_mailbox *mailbox_of(const struct controller *c, uint64_t partition) {
    const struct metadata_partition *p = metadata_partition(c->metadata, partition);
    return p ? metadata_mailbox(c->metadata, p->mailbox) : NULL;
}

struct backlogs {
    const struct metadata_mailbox *mailboxes[NODE_SHARDS_MAX * BOUND_BACKLOGS_MAX];
    struct backlog sums[NODE_SHARDS_MAX * BOUND_BACKLOGS_MAX];
    size_t count;
};

static void count_backlog(const struct controller *c, struct backlogs *all, const struct backlog *part) {
    const struct metadata_mailbox *mailbox = mailbox_of(c, part->partition);
    size_t at = 0;
    if (!mailbox)
        return;
    while (at < all->count && all->mailboxes[at] != mailbox)
        at++;
    all->count = MAX(all->count, at + 1);
    all->mailboxes[at] = mailbox;
    all->sums[at].partition = part->partition;
    all->sums[at].bytes += part->bytes;
    all->sums[at].id_bytes += part->id_bytes;
}

static struct memory_bound sum_of_shards(struct controller *c, const struct node_info *n,
                                         const struct memory_bound *bound) {
    struct memory_bound sum = *bound;
    struct backlogs all = {0};
    memset(sum.largest, 0, sizeof sum.largest);
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct memory_bound *part = same_in(bounds_of(c, n, i), bound);
        if (!part)
            continue;
        sum.percent = MAX(sum.percent, part->percent);
        sum.stops |= part->stops;
        for (size_t k = 0; k < BOUND_BACKLOGS_MAX; k++)
            count_backlog(c, &all, &part->largest[k]);
    }
    for (size_t i = 0; i < all.count; i++)
        bound_add_backlog(&sum, all.sums[i]);
    return sum;
}

/* ---- texts ---- */

__attribute__((format(printf, 2, 3))) static void append(char text[TEXT_BYTES], const char *format, ...) {
    size_t size = strlen(text);
    TEXT_FORMAT(text + size, TEXT_BYTES - size, format);
}

static void append_subject(const struct controller *c, const struct node_info *n,
                           const struct memory_bound *bound, bool with_names, char text[TEXT_BYTES]) {
    const struct metadata_partition *p = metadata_partition(c->metadata, bound->partition);
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(bound->prefix, vhost);
    if (bound->kind == BOUND_BACKLOG)
        append(text, "the backlog memory of node %s", n->name);
    else if (bound->kind == BOUND_HISTORIES)
        append(text, "the memory of node %s for retained messages", n->name);
    else if (bound->kind == BOUND_SHARE && with_names)
        append(text, "the share of virtual host '%s' in the memory of node %s", vhost, n->name);
    else if (bound->kind == BOUND_SHARE)
        append(text, "the share of a virtual host in the memory of node %s", n->name);
    else if (p && with_names)
        append(text, "partition %s/%u on node %s", mailbox_of(c, p->id)->name, p->number, n->name);
    else
        append(text, "a partition on node %s", n->name);
}

static bool is_mostly_ids(const struct backlog *b) {
    return b->id_bytes > b->bytes / 2;
}

static void append_largest(const struct controller *c, const struct memory_bound *bound,
                           char text[TEXT_BYTES]) {
    char size[32];
    for (size_t i = 0; i < NAMED_MAX && bound->largest[i].bytes; i++) {
        const struct backlog *b = &bound->largest[i];
        append(text, "%s %s (%s%s)", i ? "," : ". The largest backlogs:", mailbox_of(c, b->partition)->name,
               size_about(b->bytes, size), is_mostly_ids(b) ? ", mostly dedup ids" : "");
    }
}

/* Returns advice to remove the byte limit that keeps the mailbox from merging, or NULL without such a limit.
 */
static const char *limit_against_merging(const struct controller *c, const struct metadata_mailbox *m) {
    const struct vhost *vhost = metadata_vhost(c->metadata, m->name);
    bool vhost_has_limit = vhost && vhost->limits[VHOST_BYTES] < INT64_MAX;
    if (!settings_limit_whole_batches(&m->settings))
        return vhost_has_limit ? "without the --max-bytes of its virtual host" : NULL;
    return vhost_has_limit ? "without its --max-bytes and that of its virtual host"
                           : "without its --max-bytes";
}

static void append_way_to_merge(const struct controller *c, const struct memory_bound *bound,
                                char text[TEXT_BYTES]) {
    for (size_t i = 0; i < NAMED_MAX && bound->largest[i].bytes; i++) {
        const struct backlog *b = &bound->largest[i];
        const struct metadata_mailbox *m = mailbox_of(c, b->partition);
        if (is_mostly_ids(b) || m->settings.stream || m->settings.durability == DURABILITY_NONE)
            continue;
        const char *limit = limit_against_merging(c, m);
        if (!limit)
            continue;
        append(text, ". Small batches of %s could merge and take far less memory %s", m->name, limit);
        return;
    }
}

static char *describe(struct controller *c, const struct node_info *n, const struct memory_bound *bound,
                      bool with_names) {
    static const struct {
        const char *consequence, *advice;
    } texts[BOUND_KINDS] = {
        [BOUND_BACKLOG] = {"the node takes no new messages",
                           "Let the consumers catch up, or raise limits.memory"},
        [BOUND_HISTORIES] = {"the node takes no new messages for histories",
                             "Lower --retain, or raise limits.memory"},
        [BOUND_SHARE] = {"the host's publishers wait",
                         "Let its consumers catch up, retain less, or raise limits.memory"},
        [BOUND_PARTITION] = {
            "it refuses publishes, because a larger one could not be copied",
            "Let the consumers catch up, retain less, shorten --dedup-window, or use a mailbox with more "
            "partitions"}};
    char *text = controller_part(c, TEXT_BYTES);
    text[0] = 0;
    append_subject(c, n, bound, with_names, text);
    if (bound->stops)
        append(text, " is full: %s", texts[bound->kind].consequence);
    else
        append(text, " is %u %% full: at 100 %%, %s", MIN(bound->percent, 99),
               texts[bound->kind].consequence);
    if (with_names)
        append_largest(c, bound, text);
    if (with_names && bound->kind != BOUND_HISTORIES)
        append_way_to_merge(c, bound, text);
    if (is_mostly_ids(&bound->largest[0]))
        append(text, ". A shorter --dedup-window frees ids");
    append(text, ". %s", texts[bound->kind].advice);
    return text;
}

/* ---- warnings ---- */

bool memory_warnings_any(struct controller *c, const struct node_info *n) {
    for (uint32_t i = 0; i < n->shards_count; i++)
        for (size_t k = 0; k < bounds_of(c, n, i)->count; k++)
            if (bounds_of(c, n, i)->items[k].warns)
                return true;
    return false;
}

void memory_warnings_add(struct controller *c, const struct node_info *n, Mr__ClusterStatus *status,
                         size_t most) {
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct memory_bounds *all = bounds_of(c, n, i);
        for (size_t k = 0; k < all->count && status->n_warnings < most; k++) {
            if (!is_first_warning(c, n, i, &all->items[k]))
                continue;
            struct memory_bound sum = sum_of_shards(c, n, &all->items[k]);
            const char *kind = sum.kind == BOUND_PARTITION ? "partition-filling" : "memory-filling";
            status->warnings[status->n_warnings++] =
                PART(c, cluster_warning, .kind = (char *)kind, .subject = (char *)n->name,
                     .text = describe(c, n, &sum, false), .text_with_names = describe(c, n, &sum, true));
        }
    }
}
