// SPDX-License-Identifier: Apache-2.0
/*
 * Sends changes of the exchanges to this node's gateway and shards, at most once a turn, and waits until they
 * confirm them. They get the whole table only when they connect, or have missed changes. Until they confirm,
 * this node's heartbeats do not report the change as applied, so the request that made it gets no reply
 * (request_results.c). A publish after that reply is therefore routed by the new table on all nodes.
 *
 * The gateway also confirms the deletion of a mailbox, so that no later publish goes into the deleted one.
 * Shards also confirm changed settings and subscriptions, whose records were sent earlier in the turn, so
 * that no later publish misses a new subscription.
 */
#include "controller/core/host/pending_request.h"
#include "controller/core/status/layer.h"

void exchanges_update(struct controller_link *l) {
    struct controller *c = l->controller;
    c->news.to = metadata_exchanges(c->metadata)->version;
    if (l->table_version < c->news.from)
        exchanges_table(l);
    else if (l->table_version != c->news.to)
        exchanges_send_news(l, &c->news);
}

void exchanges_drop_edits(struct controller *c) {
    encoder_free(&c->news.bytes);
    c->news.from = metadata_exchanges(c->metadata)->version;
}

static bool is_pending(const struct controller_link *l) {
    return l->link && l->exchanges_used < l->exchanges_sent && controller_now(l->controller) < l->confirm_by;
}

static void ask_to_confirm(struct controller_link *l, bool with_changes) {
    struct controller *c = l->controller;
    if (!is_pending(l))
        l->exchanges_used = c->exchanges_changed - 1;
    l->exchanges_sent = metadata_index(c->metadata);
    l->confirm_by = controller_now(c) + CONTROLLER_CONFIRM_US;
    if (l->confirm_by < c->lease_until) /* it may use its table until then */
        l->confirm_by = c->lease_until;
    if (l->confirm_by < c->inherited_until)
        l->confirm_by = c->inherited_until;
    if (with_changes)
        exchanges_update(l);
    if (l->kind == LINK_GATEWAY)
        status_map_exchanges(l, l->exchanges_sent);
    else
        SEND(l->link, records, .confirm = l->exchanges_sent);
    controller_sent(c);
}

void exchanges_turn(struct controller *c) {
    if (!c->exchanges_changed || !c->caught_up) /* until then, a shard may have a newer table */
        return;
    LINKS_EACH(c, l) {
        if (l->kind == LINK_GATEWAY)
            ask_to_confirm(l, c->exchanges_differ);
    }
    SHARDS_EACH(c, s) {
        if (s->own && s->link.link && (c->exchanges_differ || c->settings_differ))
            ask_to_confirm(&s->link, c->exchanges_differ);
    }
    exchanges_drop_edits(c);
    c->exchanges_changed = 0;
    c->exchanges_differ = c->settings_differ = false;
}

void on_applied(struct controller_link *from, const void *message, struct body *body) {
    const Mr__Applied *m = message;
    from->unreached_until = 0;
    from->returned_lease |= m->returns_lease;
    if (m->serves_until)
        from->serves_until = m->serves_until;
    if (m->confirm > from->exchanges_used)
        from->exchanges_used = m->confirm;
}

uint64_t exchanges_visible_index(struct controller *c) {
    uint64_t index = c->exchanges_changed ? c->exchanges_changed - 1 : metadata_index(c->metadata);
    LINKS_EACH(c, l) {
        if (is_pending(l) && l->exchanges_used < index)
            index = l->exchanges_used;
    }
    SHARDS_EACH(c, s) {
        if (is_pending(&s->link) && s->link.exchanges_used < index)
            index = s->link.exchanges_used;
    }
    return index;
}

/* A shard gets its records from its own controller, and from the leading one. */
static bool shard_has(struct controller *c, const struct metadata_node *n, member_t member,
                      const struct pending_request *r) {
    const struct peer *peer = controllers_member(c, n->info.controller);
    uint64_t applied = n->info.controller == c->self ? exchanges_visible_index(c) : peer ? peer->applied : 0;
    if (applied >= r->visible_index)
        return true;
    SHARDS_EACH(c, s) {
        if (s->member == member && s->pings.answered > r->applied_at)
            return true;
    }
    return false;
}

bool exchanges_visible_to_leaders(struct controller *c, const struct pending_request *r) {
    const struct metadata_mailbox *b = metadata_mailbox(c->metadata, r->mailbox);
    for (uint32_t i = 0; b && i < b->partitions_count; i++) {
        const struct metadata_partition *p = metadata_partition(c->metadata, b->partitions[i]);
        const struct metadata_node *n = metadata_node_of(c->metadata, p->record.leader, NULL);
        enum partition_state state = partition_state(p, c->detector);
        if (n && state != PARTITION_NO_MAJORITY && state != PARTITION_QUARANTINED &&
            !shard_has(c, n, p->record.leader, r))
            return false;
    }
    return true;
}
