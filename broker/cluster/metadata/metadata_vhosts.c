// SPDX-License-Identifier: Apache-2.0
/*
 * The records of virtual hosts, and their limits of queues and bindings.
 *
 * From STORED_VHOST_RECORDS on, every mailbox, exchange, policy and permission is in a host that has a
 * record. The first of them creates the record, and a deletion removes the record last. The limits are exact,
 * because all controllers check them in the order of the log.
 */
#include <inttypes.h>
#include <string.h>

#include "base/level.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata_asides.h"
#include "cluster/metadata/metadata_quotas.h"
#include "model/conflict.h"

/* The size of a slice is an effect of a log entry, so other numbers need another release level. */
enum {
    SWEEP_WORK = 128, /* a removal counts 1, and so does each partition, */
    BINDINGS_PER_WORK = 64,
    SEARCH_WORK = 8 /* a policy or a user */
};

#define TEXT_DELETING "virtual host '%.200s' is being deleted"

const struct vhosts *metadata_vhosts(const struct metadata *m) {
    return &m->vhosts;
}

const struct vhost *metadata_vhost(const struct metadata *m, const char *stored_name) {
    return vhosts_find(&m->vhosts, stored_name);
}

const struct vhost *metadata_vhost_deleting(const struct metadata *m) {
    const struct vhost *v = m->vhosts_deleting ? vhosts_from(&m->vhosts, "") : NULL;
    while (v && !v->deleting)
        v = vhost_next(v);
    return v;
}

static void note_change(struct apply *a, const char *stored_name) {
    struct metadata_changes *c = a->changes;
    xgrow(&c->vhosts, &c->vhosts_capacity, c->vhosts_count + 1, sizeof *c->vhosts);
    snprintf(c->vhosts[c->vhosts_count++], sizeof *c->vhosts, "%.*s", (int)route_prefix_size(stored_name),
             stored_name);
}

static bool has_room(struct apply *a, const struct vhost *v) {
    struct err_detail detail;
    if (vhosts_check_room(&a->m->vhosts, v, &detail) != ERR_OK)
        refuse(a, detail.code, "%s", detail.text);
    return a->result->code == ERR_OK;
}

/* ---- commands that use a host ---- */

void vhosts_mention(struct apply *a, const char *stored_name, const char *name) {
    const struct vhost *old = metadata_vhost(a->m, stored_name);
    char derived[ROUTE_NAME_BYTES];
    bool completes_name = old && name && route_vhost_is_shortened(old->name);
    if (old && !completes_name)
        return;
    struct vhost v = old ? *old : vhost_named("/");
    route_vhost(stored_name, derived);
    memcpy(v.prefix, stored_name, route_prefix_size(stored_name));
    v.name = name && v.prefix[0] ? name : derived;
    if (!old)
        v.made = a->m->index;
    vhosts_put(&a->m->vhosts, &v);
    note_change(a, stored_name);
}

/* A stored name in the host to which the command adds something; NULL: it adds nothing. */
static const char *adds_to(const struct command *c) {
    if (c->type == COMMAND_MAILBOX_CREATE)
        return c->mailbox_create.name;
    if (c->type == COMMAND_POLICY && !c->policy.removed)
        return c->policy.item.prefix;
    if (c->type == COMMAND_EXCHANGE &&
        (c->exchange.action == EXCHANGE_CREATE || c->exchange.action == EXCHANGE_BIND))
        return c->exchange.exchange;
    return NULL;
}

static void check_queues(struct apply *a, const struct vhost *v, const struct command *create) {
    const char *name = create->mailbox_create.name;
    const struct mailbox_settings *s = &create->mailbox_create.settings;
    if (asides_is_created(a->m, create) && asides_source(a->m, name))
        return;
    bool is_new = !metadata_mailbox_named(a->m, name) && metadata_is_queue(name, s);
    bool orphans_count = metadata_vhost_orphans_beyond(a->m, name, 0) > 0;
    bool replaces_aside = orphans_count && asides_find(a->m, name) && !s->aside;
    bool has_allowance = s->aside && !metadata_vhost_orphans_beyond(a->m, name, 1);
    bool is_full = metadata_vhost_queues(a->m, name) >= v->limits[VHOST_QUEUES];
    if (is_new && is_full && !replaces_aside && !has_allowance)
        refuse(a, ERR_LIMIT,
               "cannot declare queue '%.64s': queue limit in vhost '%.64s' (%" PRIu64
               ") is reached (max-queues)%s",
               route_queue_declared(name, s->declared_name), v->name, v->limits[VHOST_QUEUES],
               orphans_count ? TEXT_ORPHANS_COUNT : "");
}

static void check_bindings(struct apply *a, const struct vhost *v, const struct exchange_change *c) {
    bool full = metadata_vhost_bindings(a->m, v->prefix) >= v->limits[VHOST_BINDINGS];
    if (full && !exchanges_bound(&a->m->exchanges, c))
        refuse(a, ERR_LIMIT,
               "cannot bind: binding limit in vhost '%.64s' (%" PRIu64 ") is reached (max-bindings)", v->name,
               v->limits[VHOST_BINDINGS]);
}

bool vhost_is_marker(const char *exchange, bool internal) {
    size_t size = route_prefix_size(exchange);
    return internal && size && strcmp(exchange + size, VHOST_MARKER) == 0 && name_valid(exchange);
}

bool vhosts_admit(struct apply *a, const struct command *c) {
    const char *name = adds_to(c);
    if (!name || !past_has_vhost_records(a->m))
        return true;
    const struct vhost *v = metadata_vhost(a->m, name);
    if (!v) {
        struct vhost added = vhost_named("/");
        memcpy(added.prefix, name, route_prefix_size(name));
        has_room(a, &added);
    } else if (v->deleting) {
        refuse(a, ERR_INVALID, TEXT_DELETING, v->name);
    } else if (c->type == COMMAND_MAILBOX_CREATE && !quota_predecessor(a->m, c)) {
        check_queues(a, v, c);
    } else if (c->type == COMMAND_EXCHANGE && c->exchange.action == EXCHANGE_BIND) {
        check_bindings(a, v, &c->exchange);
    }
    if (a->result->code != ERR_OK)
        return false;
    /* Exports and backups of release 0.3.0 contain markers. */
    bool only_host = c->type == COMMAND_EXCHANGE && vhost_is_marker(name, c->exchange.internal);
    if (only_host)
        vhosts_mention(a, name, NULL);
    return !only_host;
}

void vhosts_note_use(struct apply *a, const struct command *c) {
    const char *name = adds_to(c);
    if (!past_has_vhost_records(a->m))
        return;
    if (name)
        vhosts_mention(a, name, c->type == COMMAND_POLICY ? c->policy.item.vhost : NULL);
    const struct user *u = c->type == COMMAND_USER ? users_find(&a->m->users, c->user.user.name) : NULL;
    for (uint32_t i = 0; u && i < u->permissions_count; i++)
        vhosts_mention(a, u->permissions[i].prefix, u->permissions[i].vhost);
}

/* ---- commands for a record ---- */

static void refuse_value(struct apply *a, const struct vhost *old, const char *setting, const char *current,
                         const char *requested) {
    refuse(a, ERR_EXISTS, "virtual host '%.100s' already exists with other settings: %s", old->name, setting);
    conflict_add_values(a->result->text, current, requested);
}

static const char *limit_text(uint64_t limit, char out[32]) {
    snprintf(out, 32, "%" PRIu64, limit);
    return limit == VHOST_UNLIMITED ? "none" : out;
}

/* Names the first of the fields that differ. */
static void refuse_difference(struct apply *a, const struct vhost *old, const struct vhost *given,
                              uint32_t fields) {
    char current[32], requested[32];
    if (fields & VHOST_SET_DESCRIPTION) {
        refuse_value(a, old, "description", old->description, given->description);
    } else if (fields & VHOST_SET_TAGS) {
        refuse_value(a, old, "tags", old->tags, given->tags);
    } else if (fields & VHOST_SET_QUEUE_TYPE) {
        refuse_value(a, old, "default-queue-type", vhost_queue_types[old->default_queue_type],
                     vhost_queue_types[given->default_queue_type]);
    } else {
        int i = __builtin_ctz(fields / VHOST_SET_LIMIT);
        refuse_value(a, old, vhost_limits[i].name, limit_text(old->limits[i], current),
                     limit_text(given->limits[i], requested));
    }
}

/* Any use creates a host, so a creation may still give what the record does not have yet. */
void apply_vhost_set(struct apply *a, const struct command *c) {
    const struct vhost *given = c->vhost.item, *old = vhosts_named(&a->m->vhosts, given->name);
    bool creates = c->type == COMMAND_VHOST_CREATE;
    uint32_t conflicts = old ? vhost_differences(old, given) & vhost_fields(old) & c->vhost.fields : 0;
    if (!past_has_vhost_records(a->m))
        refuse(a, ERR_VERSION, TEXT_UNFINISHED);
    else if (!old && !creates)
        refuse(a, ERR_NOT_FOUND, TEXT_NO_VHOST, given->name);
    else if (old && old->deleting) /* after ERR_STALE, the client tries again */
        refuse(a, creates ? ERR_STALE : ERR_NOT_FOUND, TEXT_DELETING, old->name);
    else if (creates && conflicts)
        refuse_difference(a, old, given, conflicts);
    if (a->result->code != ERR_OK)
        return;
    struct vhost v = old ? *old : vhost_named(given->name);
    vhost_merge(&v, given, c->vhost.fields);
    if (!old)
        v.made = a->m->index;
    if (route_vhost_is_shortened(v.name))
        v.name = given->name;
    if (!has_room(a, &v))
        return;
    vhosts_put(&a->m->vhosts, &v);
    note_change(a, v.prefix);
}

void apply_vhost_delete(struct apply *a, const struct command *c) {
    const struct vhost *old = vhosts_named(&a->m->vhosts, c->vhost.item->name);
    if (!old) {
        refuse(a, ERR_NOT_FOUND, TEXT_NO_VHOST, c->vhost.item->name);
    } else if (!old->prefix[0]) {
        refuse(a, ERR_INVALID, TEXT_DEFAULT_VHOST_STAYS);
    } else if (!old->deleting) {
        struct vhost v = *old;
        v.deleting = true;
        v.made = a->m->index;
        a->m->vhosts_deleting++;
        vhosts_put(&a->m->vhosts, &v);
        note_change(a, v.prefix);
    }
}

static size_t weight(const struct metadata *m) {
    return m->partitions_count + m->exchanges.bindings_count / BINDINGS_PER_WORK;
}

void apply_vhost_sweep(struct apply *a, const struct command *c) {
    struct metadata *m = a->m;
    const char *prefix = c->vhost.item->prefix;
    const struct vhost *v = metadata_vhost(m, prefix);
    struct command removal;
    if (!v || !v->deleting)
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
    for (size_t work = 0; work < SWEEP_WORK && a->result->code == ERR_OK;) {
        if (!metadata_vhost_removal(m, prefix, &removal)) {
            m->vhosts_deleting--;
            vhosts_remove(&m->vhosts, prefix);
            note_change(a, prefix);
            return;
        }
        size_t before = weight(m);
        bool searched = removal.type == COMMAND_POLICY || removal.type == COMMAND_USER;
        apply_command(a, &removal);
        command_free(&removal);
        work += searched ? SEARCH_WORK : 1 + before - weight(m);
    }
}
