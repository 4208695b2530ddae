// SPDX-License-Identifier: Apache-2.0
#include "cluster/metadata/metadata_quotas.h"

#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/metadata/metadata_asides.h"
#include "model/removal.h"

/* These numbers are an effect of a log entry, so others need another release level. */
enum { REPLY_SHARES = 16, REPLY_BYTES_MIN = 4 << 10, REPLY_BYTES_MAX = 16 << 20 };

struct quota_use {
    const struct user_rule *rule;
    uint64_t mailboxes, bytes;
    uint64_t asides, aside_bytes; /* that are not exempt. They have an allowance, which equals the quota */
};

/* A mailbox's share of a quota. A policy may be deleted, so the bytes by which it lowers the mailbox's cap
 * cannot be given to others. */
static uint64_t quota_bytes(const struct metadata *m, const struct declaration *d,
                            const struct mailbox_settings *in_force) {
    return d->own.max_bytes || !past_quotas_count_caps(m) ? d->own.max_bytes : in_force->max_bytes;
}

static uint64_t quota_bytes_of(const struct metadata *m, const struct metadata_mailbox *b) {
    struct declaration d;
    if (!b->declaration_size)
        return b->settings.max_bytes;
    declaration_decode(b->declaration, b->declaration_size, &b->settings, &d);
    return quota_bytes(m, &d, &b->settings);
}

/* A pattern that begins with the prefix of a virtual host matches only there. */
static const struct metadata_mailbox *next_candidate(const struct metadata *m, const struct user_rule *r,
                                                     uint64_t after) {
    size_t prefix = route_prefix_size(r->pattern);
    bool in_one_host = prefix && strcspn(r->pattern, "*") >= prefix;
    return in_one_host ? metadata_mailbox_next_in(m, r->pattern, after) : metadata_mailbox_next(m, after);
}

struct rule_cursor {
    size_t user;
    uint32_t rule;
};

/* The next rule that has a quota and matches the mailbox; NULL: none. */
static const struct user_rule *next_quota(const struct metadata *m, const char *name,
                                          struct rule_cursor *at) {
    for (; at->user < m->users.count; at->user++, at->rule = 0)
        while (at->rule < m->users.items[at->user].rules_count) {
            const struct user_rule *r = &m->users.items[at->user].rules[at->rule++];
            if ((r->mailboxes_max || r->bytes_max) && user_pattern_matches(r->pattern, name))
                return r;
        }
    return NULL;
}

/* Quotas ignore an aside while its mailbox exists, and has as much room in all its subscriptions. */
static bool is_exempt(const struct metadata *m, const char *name, const struct mailbox_settings *s) {
    const struct metadata_mailbox *source = s->aside ? asides_source(m, name) : NULL;
    if (!source)
        return false;
    uint64_t limit = source->settings.max_bytes;
    return !limit_is_lower(s->max_bytes, past_asides_follow(m) ? asides_room_for(source, limit) : limit);
}

/* After a limit was lowered, the source still gets the aside that it would have got before. */
static bool has_default_size(const struct metadata *m, const char *name, const struct mailbox_settings *s) {
    const struct metadata_mailbox *source = s->aside ? asides_source(m, name) : NULL;
    return source && source->settings.peak_bytes && s->max_bytes == asides_default_bytes(m, source);
}

/* The size of an aside grows with the subscriptions of its mailbox. So that no single aside can block its
 * owner, an aside counts at most as much as the whole allowance. */
static struct quota_use use_apart(const struct metadata *m, const struct user_rule *r,
                                  const struct metadata_mailbox *left_out) {
    struct quota_use use = {.rule = r};
    for (const struct metadata_mailbox *b = next_candidate(m, r, 0); b; b = next_candidate(m, r, b->id)) {
        if (b == left_out || !user_pattern_matches(r->pattern, b->name) ||
            is_exempt(m, b->name, &b->settings))
            continue;
        uint64_t bytes = r->bytes_max ? quota_bytes_of(m, b) : 0;
        if (b->settings.aside && past_asides_follow(m)) {
            use.asides++;
            use.aside_bytes += MIN(bytes, r->bytes_max);
        } else {
            use.mailboxes++;
            use.bytes += bytes;
        }
    }
    return use;
}

/* Counts the asides beyond their allowance like other mailboxes. */
static struct quota_use with_asides(struct quota_use use) {
    use.mailboxes += use.asides - MIN(use.asides, use.rule->mailboxes_max);
    use.bytes += use.aside_bytes - MIN(use.aside_bytes, use.rule->bytes_max);
    return use;
}

static struct quota_use use_of(const struct metadata *m, const struct user_rule *r) {
    return with_asides(use_apart(m, r, NULL));
}

static uint64_t bytes_left(struct quota_use use) {
    return use.bytes < use.rule->bytes_max ? use.rule->bytes_max - use.bytes : 0;
}

/* Returns the aside that a new mailbox with this name and size makes exempt again, or NULL. */
static const struct metadata_mailbox *returning_aside(const struct metadata *m, const char *name,
                                                      uint64_t max_bytes) {
    const struct metadata_mailbox *aside = asides_find(m, name);
    if (!aside || past_asides_follow(m)) /* the subscriptions come later */
        return aside;
    return limit_is_lower(aside->settings.max_bytes, max_bytes) ? NULL : aside;
}

/* Check the mailbox against the limits of this rule. `old`: its current settings. */
static bool within_rule(struct apply *a, const struct user_rule *r, const char *name, uint64_t max_bytes,
                        bool is_orphan, const struct metadata_mailbox *old) {
    struct quota_use use = use_apart(a->m, r, old ? old : returning_aside(a->m, name, max_bytes));
    if (is_orphan) {
        use.asides++;
        use.aside_bytes += max_bytes;
    } else {
        use.mailboxes++;
        use.bytes += max_bytes;
    }
    uint64_t count = with_asides(use).mailboxes, bytes = with_asides(use).bytes;
    if (r->mailboxes_max && count > r->mailboxes_max && !old)
        refuse(a, ERR_FULL, "at most %u mailboxes may be named %s%s", r->mailboxes_max, r->pattern,
               count > use.mailboxes ? TEXT_ORPHANS_COUNT : "");
    else if (r->bytes_max && !max_bytes)
        refuse(a, ERR_INVALID, "mailbox %s needs max-bytes: mailboxes named %s may have %llu bytes in total",
               name, r->pattern, (unsigned long long)r->bytes_max);
    else if (r->bytes_max && bytes > r->bytes_max)
        refuse(a, ERR_FULL, "the mailboxes named %s would have more than %llu bytes%s", r->pattern,
               (unsigned long long)r->bytes_max, bytes > use.bytes ? TEXT_ORPHANS_COUNT : "");
    return a->result->code == ERR_OK;
}

bool within_quotas(struct apply *a, const char *name, const struct declaration *d,
                   const struct mailbox_settings *in_force, const struct metadata_mailbox *old) {
    uint64_t max_bytes = quota_bytes(a->m, d, in_force);
    struct rule_cursor at = {0};
    if (is_exempt(a->m, name, in_force) || (!old && has_default_size(a->m, name, in_force)))
        return true;
    bool is_orphan = in_force->aside && past_asides_follow(a->m) && !asides_source(a->m, name);
    for (const struct user_rule *r; (r = next_quota(a->m, name, &at));)
        if (!within_rule(a, r, name, max_bytes, is_orphan, old))
            return false;
    return true;
}

bool quota_counts(const struct metadata *m, const char *name) {
    const struct vhost *host = metadata_vhost(m, name);
    if (host && host->limits[VHOST_QUEUES] != VHOST_UNLIMITED)
        return true;
    return next_quota(m, name, &(struct rule_cursor){0}) != NULL;
}

static bool have_same_quotas(const struct metadata *m, const char *a, const char *b) {
    struct rule_cursor at_a = {0}, at_b = {0};
    const struct user_rule *r;
    do {
        r = next_quota(m, a, &at_a);
        if (r != next_quota(m, b, &at_b))
            return false;
    } while (r);
    return metadata_vhost(m, a) == metadata_vhost(m, b);
}

const struct metadata_mailbox *quota_predecessor(const struct metadata *m, const struct command *create) {
    const char *name = create->mailbox_create.name;
    const struct metadata_mailbox *old = metadata_mailbox_named(m, create->mailbox_create.replaces);
    struct mailbox_settings in_force;
    struct declaration d;
    if (!old || !old->settings.owner[0] || old->settings.durability != DURABILITY_NONE)
        return NULL;
    if (!metadata_is_queue(old->name, &old->settings) || !have_same_quotas(m, name, old->name))
        return NULL;
    metadata_settle_new(m, create, &d, &in_force);
    return in_force.owner[0] && quota_bytes(m, &d, &in_force) == quota_bytes_of(m, old) ? old : NULL;
}

uint64_t quota_for_replies(const struct metadata *m, const char *name) {
    struct rule_cursor at = {0};
    uint64_t bytes = REPLY_BYTES_MAX;
    bool limited = false;
    for (const struct user_rule *r; (r = next_quota(m, name, &at));) {
        if (!r->bytes_max)
            continue;
        uint64_t share = bytes_left(use_of(m, r)) / REPLY_SHARES;
        bytes = MIN(share, bytes);
        limited = true;
    }
    if (!limited)
        return 0;
    return MAX(bytes, REPLY_BYTES_MIN);
}

static struct quota_use *use_in(struct quota_sums *sums, const struct metadata *m,
                                const struct user_rule *r) {
    for (size_t i = 0; i < sums->count; i++)
        if (sums->items[i].rule == r)
            return &sums->items[i];
    xgrow(&sums->items, &sums->capacity, sums->count + 1, sizeof *sums->items);
    sums->items[sums->count] = use_of(m, r);
    return &sums->items[sums->count++];
}

bool quotas_follow_policy(const struct metadata *m, struct quota_sums *sums, const struct metadata_mailbox *b,
                          uint64_t max_bytes) {
    uint64_t before = b->settings.max_bytes;
    bool loosens = before && (!max_bytes || max_bytes > before);
    struct rule_cursor at = {0};
    if (is_exempt(m, b->name, &b->settings))
        return true;
    for (const struct user_rule *r; loosens && (r = next_quota(m, b->name, &at));)
        if (r->bytes_max && (!max_bytes || max_bytes - before > bytes_left(*use_in(sums, m, r))))
            return false;
    for (size_t i = 0; i < sums->count; i++)
        if (user_pattern_matches(sums->items[i].rule->pattern, b->name))
            sums->items[i].bytes = sums->items[i].bytes - before + max_bytes;
    return true;
}
