// SPDX-License-Identifier: Apache-2.0
/* Finds and counts what a virtual host contains. All of this is derived. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata_asides.h"

/* Exists while the host has a mailbox. */
struct vhost_contents {
    char prefix[ROUTE_PREFIX_BYTES];
    struct avl mailboxes; /* by id */
    uint64_t queues, orphans;
    UT_hash_handle hh;
};

static struct vhost_contents *contents_find(const struct metadata *m, const char *stored_name) {
    struct vhost_contents *c;
    size_t size = route_prefix_size(stored_name);
    HASH_FIND(hh, m->contents, stored_name, size, c);
    return c;
}

static struct vhost_contents *contents_get(struct metadata *m, const char *stored_name) {
    struct vhost_contents *c = contents_find(m, stored_name);
    if (!c) {
        c = xcalloc(1, sizeof *c);
        memcpy(c->prefix, stored_name, route_prefix_size(stored_name));
        HASH_ADD_STR(m->contents, prefix, c);
    }
    return c;
}

static void contents_drop_if_empty(struct metadata *m, struct vhost_contents *c) {
    if (c->mailboxes.root)
        return;
    HASH_DEL(m->contents, c);
    free(c);
}

void metadata_contents_clear(struct metadata *m) {
    HASH_FREE_ALL(m->contents, free);
}

/* ---- mailboxes ---- */

bool metadata_is_queue(const char *mailbox, const struct mailbox_settings *s) {
    return !s->owner[0] || !route_is_for_replies(mailbox);
}

static void count_aside_of(struct metadata *m, const struct metadata_mailbox *source, bool is_orphan) {
    char name[NAME_BYTES_MAX + 1];
    struct mailbox_slot *aside = aside_name(source->name, name) ? metadata_slot_named(m, name) : NULL;
    if (!aside || !aside->mailbox.settings.aside || source->settings.aside)
        return;
    struct vhost_contents *c = contents_find(m, name);
    c->orphans = c->orphans - aside->is_orphan + is_orphan;
    aside->is_orphan = is_orphan;
}

void metadata_contents_add(struct metadata *m, struct mailbox_slot *slot) {
    struct vhost_contents *c = contents_get(m, slot->mailbox.name);
    bool is_aside = slot->mailbox.settings.aside;
    slot->is_queue = !is_aside && metadata_is_queue(slot->mailbox.name, &slot->mailbox.settings);
    slot->is_orphan = is_aside && !asides_source(m, slot->mailbox.name);
    c->queues += slot->is_queue;
    c->orphans += slot->is_orphan;
    count_aside_of(m, &slot->mailbox, false);
    avl_insert(&c->mailboxes, &slot->in_vhost, NULL);
}

void metadata_contents_remove(struct metadata *m, struct mailbox_slot *slot) {
    struct vhost_contents *c = contents_find(m, slot->mailbox.name);
    CHECK(c);
    c->queues -= slot->is_queue;
    c->orphans -= slot->is_orphan;
    count_aside_of(m, &slot->mailbox, true);
    avl_remove(&c->mailboxes, &slot->in_vhost);
    contents_drop_if_empty(m, c);
}

static int above_id(const void *id, const struct avl_node *node) {
    return *(const uint64_t *)id < AVL_ITEM(node, struct mailbox_slot, in_vhost)->mailbox.id ? -1 : 1;
}

const struct metadata_mailbox *metadata_mailbox_next_in(const struct metadata *m, const char *stored_name,
                                                        uint64_t after) {
    const struct vhost_contents *c = contents_find(m, stored_name);
    const struct avl_node *node = c ? avl_from(c->mailboxes.root, above_id, &after) : NULL;
    return node ? &AVL_ITEM(node, struct mailbox_slot, in_vhost)->mailbox : NULL;
}

uint64_t metadata_vhost_orphans_beyond(const struct metadata *m, const char *stored_name, unsigned more) {
    const struct vhost_contents *c = contents_find(m, stored_name);
    const struct vhost *v = metadata_vhost(m, stored_name);
    uint64_t orphans = (c ? c->orphans : 0) + more;
    uint64_t allowance = v && past_asides_follow(m) ? v->limits[VHOST_QUEUES] : 0;
    return orphans - MIN(orphans, allowance);
}

uint64_t metadata_vhost_queues(const struct metadata *m, const char *stored_name) {
    const struct vhost_contents *c = contents_find(m, stored_name);
    return c ? c->queues + metadata_vhost_orphans_beyond(m, stored_name, 0) : 0;
}

uint64_t metadata_vhost_bindings(const struct metadata *m, const char *stored_name) {
    return exchanges_usage_of(&m->exchanges, stored_name).bindings;
}

/* ---- shares ---- */

bool metadata_has_shares(const struct metadata *m) {
    size_t hosts = m->vhosts.count;
    bool default_is_empty = !contents_find(m, "") && !exchanges_usage_of(&m->exchanges, "").exchanges;
    if (default_is_empty && metadata_vhost(m, ""))
        hosts--;
    return hosts > 1;
}

bool metadata_shares_backlog(const struct metadata *m) {
    return HASH_COUNT(m->contents) > 1;
}

/* ---- emptying a host ---- */

static bool has_right_only_in(const struct user *u, const char *prefix) {
    for (uint32_t i = 0; i < u->permissions_count; i++)
        if (strcmp(u->permissions[i].prefix, prefix) == 0)
            return true;
    for (uint32_t i = 0; i < u->rules_count; i++)
        if (vhost_contains(prefix, u->rules[i].pattern))
            return true;
    return false;
}

static struct user user_without(const struct user *u, const char *prefix) {
    struct user kept = *u;
    kept.rules = xcalloc(u->rules_count + 1, sizeof *kept.rules);
    kept.permissions = xcalloc(u->permissions_count + 1, sizeof *kept.permissions);
    kept.rules_count = kept.permissions_count = 0;
    for (uint32_t i = 0; i < u->rules_count; i++)
        if (!vhost_contains(prefix, u->rules[i].pattern))
            kept.rules[kept.rules_count++] = u->rules[i];
    for (uint32_t i = 0; i < u->permissions_count; i++)
        if (strcmp(u->permissions[i].prefix, prefix) != 0)
            kept.permissions[kept.permissions_count++] = u->permissions[i];
    struct user copy = user_copy(&kept);
    free(kept.rules);
    free(kept.permissions);
    return copy;
}

/* Users come last, because finding them takes a search. */
bool metadata_vhost_removal(const struct metadata *m, const char *prefix, struct command *out) {
    const struct metadata_mailbox *b = metadata_mailbox_next_in(m, prefix, 0);
    const struct exchange *e = exchanges_from(&m->exchanges, prefix);
    memset(out, 0, sizeof *out);
    if (b) {
        out->type = COMMAND_MAILBOX_DELETE;
        name_copy(out->mailbox.name, b->name);
        return true;
    }
    if (e && vhost_contains(prefix, e->name)) {
        out->type = COMMAND_EXCHANGE;
        out->exchange.action = EXCHANGE_DELETE;
        name_copy(out->exchange.exchange, e->name);
        return true;
    }
    const struct policy_scope *policies = policies_of_host(&m->policies, prefix);
    if (policies->count) {
        out->type = COMMAND_POLICY;
        out->policy.item = *policies->items[policies->count - 1];
        out->policy.item.definition = (struct arguments){0};
        out->policy.removed = true;
        return true;
    }
    for (size_t i = 0; i < m->users.count; i++) {
        if (!has_right_only_in(&m->users.items[i], prefix))
            continue;
        out->type = COMMAND_USER;
        out->user = (struct user_change){.version = m->users.version,
                                         .user = user_without(&m->users.items[i], prefix)};
        return true;
    }
    return false;
}
