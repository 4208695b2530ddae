// SPDX-License-Identifier: Apache-2.0
/*
 * Changes the metadata of earlier releases when their level rises. Each migration is an effect of the command
 * LEVEL or FORM, and old logs hold these commands. So a released migration never changes.
 */
#include "base/level.h"
#include "cluster/metadata/metadata_asides.h"

bool metadata_awaits_migration(const struct metadata *m) {
    return m->cluster_id && m->level < LEVEL_OLDEST;
}

/* ---- to STORED_VHOST_RECORDS ---- */

/* Records "/", and each host that a permission, a policy, a mailbox or an exchange names. */
static void vhosts_get_records(struct apply *a) {
    const struct metadata *m = a->m;
    vhosts_mention(a, "", NULL);
    for (size_t i = 0; i < m->users.count; i++) {
        const struct user *u = &m->users.items[i];
        for (uint32_t k = 0; k < u->permissions_count; k++)
            vhosts_mention(a, u->permissions[k].prefix, u->permissions[k].vhost);
    }
    for (size_t i = 0; i < m->policies.all.count; i++)
        vhosts_mention(a, m->policies.all.items[i]->prefix, m->policies.all.items[i]->vhost);
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(m, after)); after = b->id)
        vhosts_mention(a, b->name, NULL);
    EXCHANGES_EACH(&m->exchanges, e) {
        vhosts_mention(a, e->name, NULL);
    }
}

static void vhosts_lose_markers(struct apply *a) {
    struct exchanges *x = &a->m->exchanges;
    struct exchange_change removal = {.action = EXCHANGE_DELETE, .if_unused = true};
    VHOSTS_EACH(&a->m->vhosts, v) {
        route_exchange_name(v->prefix, VHOST_MARKER, removal.exchange);
        const struct exchange *e = exchanges_find(x, removal.exchange);
        if (e && vhost_is_marker(e->name, e->internal))
            exchanges_change(x, &removal, NULL);
    }
}

/* Choices now count within a host, so the new versions refuse those that are on their way. An unfinished walk
 * begins again in every host, because it may be for a host's last policy, which is gone. */
static void policies_count_by_host(struct apply *a) {
    struct policies *table = &a->m->policies;
    for (size_t i = 0; i < table->hosts.count; i++)
        table->hosts.items[i]->walk.version = a->m->index;
    if (table->all.walk.next) {
        VHOSTS_EACH(metadata_vhosts(a->m), v) {
            policies_begin_walk(a->m, v->prefix, false);
        }
    }
    table->all.walk = (struct policy_walk){0};
}

/* ---- to STORED_STREAM_CAP_SETTING ---- */

/* Marks the streams whose retention a policy would lengthen under the new rule. */
static void streams_keep_retention(struct apply *a) {
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id)
        if (metadata_outranked_policy(a->m, b))
            stream_set_lowest_counts(a, b, true);
}

/* Gives each stream the stream_cap of its operator policy. */
static void streams_take_caps(struct apply *a) {
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id) {
        if (!b->settings.stream)
            continue;
        const struct policy *policies[POLICY_LAYERS];
        struct mailbox_settings next = b->settings;
        struct declaration d;
        mailbox_declaration(b, &d);
        policies_named(a->m, b->name, &d, policies);
        next.stream_cap = policy_stream_cap(policies[POLICY_OF_OPERATOR]);
        if (next.stream_cap)
            mailbox_put(a, &metadata_slot_named(a->m, b->name)->mailbox, &d, &next);
    }
}

/* ---- to STORED_FORWARDING_SETTING ---- */

/* Gives a stored reject-publish-dlx its effect. */
static void queues_forward_refused(struct apply *a) {
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id) {
        if (!settings_refuse_when_full(&b->settings))
            continue;
        const struct policy *policies[POLICY_LAYERS];
        struct mailbox_settings next = b->settings;
        struct declaration d;
        mailbox_declaration(b, &d);
        policies_named(a->m, b->name, &d, policies);
        next.forwards_refused = settings_ask_to_forward_refused(policies, &d, &next);
        if (next.forwards_refused)
            mailbox_put(a, &metadata_slot_named(a->m, b->name)->mailbox, &d, &next);
    }
}

/* ---- to STORED_SAFE_DEFAULTS ---- */

/* An update that has turned the back-off off counts as a named 0. */
static void name_missing_backoff(struct declaration *d) {
    bool was_updated = d->chosen & SETTINGS_RETRY_BACKOFF;
    bool has_policy = settings_from_policies(d) & SETTINGS_RETRY_BACKOFF;
    if (was_updated && !has_policy && !d->has_names && !d->own.retry_min)
        declaration_set_named(d, declaration_named(d) | settings_rows_of(SETTINGS_RETRY_BACKOFF));
}

/* Gives each mailbox the derived settings of that level, and changes no other setting. */
static void mailboxes_take_safe_defaults(struct apply *a) {
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id) {
        const struct policy *policies[POLICY_LAYERS];
        struct mailbox_settings derived, next = b->settings;
        struct declaration d;
        mailbox_declaration(b, &d);
        name_missing_backoff(&d);
        policies_named(a->m, b->name, &d, policies);
        struct declaration scratch = d;
        settings_in_force(policies, b->name, &scratch, &derived);
        SETTINGS_FOREACH_DERIVED(row) {
            if (row->level == STORED_SAFE_DEFAULTS)
                setting_copy(row, &next, &derived);
        }
        if (!settings_equal(&next, &b->settings))
            mailbox_put(a, &metadata_slot_named(a->m, b->name)->mailbox, &d, &next);
    }
}

/* Tells the mailboxes that `mailbox set-aside` has made from others with the name of an aside. */
static void mailboxes_become_asides(struct apply *a) {
    const struct metadata_mailbox *b;
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id)
        if (asides_source(a->m, b->name))
            asides_adopt(a, metadata_slot_named(a->m, b->name));
}

/* ---- to STORED_FOLLOWING_ASIDES ---- */

/* Queues learn that an ordinary mailbox has the name of their aside, and asides adapt to their sources. */
static void asides_follow_sources(struct apply *a) {
    const struct metadata_mailbox *b;
    char source[ROUTE_NAME_BYTES];
    for (uint64_t after = 0; (b = metadata_mailbox_next(a->m, after)); after = b->id) {
        asides_note_name(a, b->name);
        if (aside_source(b->name, source))
            asides_follow(a, source);
    }
}

/* ---- all migrations ---- */

static bool is_crossed(uint32_t step, uint32_t from, uint32_t to) {
    return from < step && step <= to;
}

void migrate_to_level(struct apply *a, uint32_t level) {
    uint32_t from = a->m->level;
    if (level <= from)
        return;
    if (is_crossed(STORED_STREAM_CAP_SETTING, from, level))
        streams_keep_retention(a); /* by the rules of the old level */
    a->m->level = level;
    a->changes->level = true;
    if (is_crossed(STORED_VHOST_RECORDS, from, level)) {
        vhosts_get_records(a);
        vhosts_lose_markers(a);
        policies_count_by_host(a);
    }
    if (is_crossed(STORED_STREAM_CAP_SETTING, from, level))
        streams_take_caps(a);
    if (is_crossed(STORED_FORWARDING_SETTING, from, level))
        queues_forward_refused(a);
    if (is_crossed(STORED_SAFE_DEFAULTS, from, level)) {
        mailboxes_take_safe_defaults(a);
        mailboxes_become_asides(a);
    }
    if (is_crossed(STORED_FOLLOWING_ASIDES, from, level))
        asides_follow_sources(a);
}
