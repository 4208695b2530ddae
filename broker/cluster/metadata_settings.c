// SPDX-License-Identifier: Apache-2.0
/* The settings of mailboxes: their checks, and the commands that change them, directly or by policies. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata_apply.h"

static void declaration_of(const struct metadata_mailbox *b, struct declaration *out) {
    declaration_decode(b->declaration, b->declaration_size, &b->settings, out);
}

/* After b->settings. True: it has changed. */
static bool declaration_put(struct metadata_mailbox *b, const struct declaration *d) {
    struct encoder e = {0};
    declaration_encode(d, &b->settings, &e);
    bool differs = e.size != b->declaration_size || (e.size && memcmp(e.data, b->declaration, e.size) != 0);
    if (differs) {
        free(b->declaration);
        b->declaration = e.size ? memcpy(xmalloc(e.size), e.data, e.size) : NULL;
        b->declaration_size = e.size;
    }
    encoder_free(&e);
    return differs;
}

/* ---- checks ---- */

static bool dead_letter_valid(struct apply *a, const char *name, const char *target) {
    for (int depth = 0; target[0] && a->m->level < LEVEL_JOBS; depth++) {
        if (strcmp(target, name) == 0 || depth > METADATA_DEAD_LETTER_DEPTH_MAX) {
            refuse(a, ERR_INVALID, "dead-letter mailbox %s would form a cycle with %s", target, name);
            return false;
        }
        const struct metadata_mailbox *next = metadata_mailbox_named(a->m, target);
        target = next ? next->settings.dead_letter : "";
    }
    return true;
}

/* A policy may be deleted, so what it saves cannot be given to other mailboxes. */
static uint64_t own_max_bytes(const struct metadata_mailbox *b) {
    struct declaration d;
    if (!b->declaration_size)
        return b->settings.max_bytes;
    declaration_of(b, &d);
    return d.own.max_bytes;
}

/* Check the mailbox against the limits of this rule. `old`: its current settings. */
static bool within_rule(struct apply *a, const struct user_rule *r, const char *name,
                        const struct mailbox_settings *s, const struct metadata_mailbox *old) {
    uint64_t count = 1, bytes = s->max_bytes;
    for (size_t i = 0; i < a->m->mailboxes_count; i++) {
        const struct metadata_mailbox *b = &a->m->mailboxes[i]->mailbox;
        if (b == old || !user_pattern_matches(r->pattern, b->name))
            continue;
        count++;
        bytes += r->bytes_max ? own_max_bytes(b) : 0;
    }
    if (r->mailboxes_max && count > r->mailboxes_max && !old)
        refuse(a, ERR_FULL, "at most %u mailboxes may be named %s", r->mailboxes_max, r->pattern);
    else if (r->bytes_max && !s->max_bytes)
        refuse(a, ERR_INVALID, "mailbox %s needs max-bytes: mailboxes named %s may have %llu bytes in total",
               name, r->pattern, (unsigned long long)r->bytes_max);
    else if (r->bytes_max && bytes > r->bytes_max)
        refuse(a, ERR_FULL, "the mailboxes named %s would have more than %llu bytes", r->pattern,
               (unsigned long long)r->bytes_max);
    return a->result->code == ERR_OK;
}

bool mailbox_within_limits(struct apply *a, const char *name, const struct mailbox_settings *s,
                           const struct metadata_mailbox *old) {
    for (size_t i = 0; i < a->m->users.count; i++)
        for (uint32_t k = 0; k < a->m->users.items[i].rules_count; k++) {
            const struct user_rule *r = &a->m->users.items[i].rules[k];
            if ((r->mailboxes_max || r->bytes_max) && user_pattern_matches(r->pattern, name) &&
                !within_rule(a, r, name, s, old))
                return false;
        }
    return true;
}

bool mailbox_settings_valid(struct apply *a, const char *name, const struct mailbox_settings *s) {
    struct err_detail detail;
    if (!name_valid(name))
        refuse(a, ERR_INVALID, TEXT_BAD_NAME, "mailbox", name, NAME_BYTES_MAX);
    else if (settings_check(s, &detail) != ERR_OK)
        refuse(a, ERR_INVALID, "%s", detail.text);
    return a->result->code == ERR_OK && dead_letter_valid(a, name, s->dead_letter);
}

/* A program may also pass on the settings that it has been shown. */
void mailbox_compare(struct apply *a, const struct metadata_mailbox *b, const struct mailbox_settings *s) {
    struct declaration d;
    declaration_of(b, &d);
    const char *differs = settings_difference(&d.own, s);
    if (differs && !settings_equal(&b->settings, s))
        refuse(a, ERR_EXISTS, "mailbox %s already exists with a different %s", b->name, differs);
}

/* ---- new mailboxes ---- */

static void policies_chosen(const struct metadata *m, const struct policy_choice *choice,
                            const struct policy *out[POLICY_LAYERS]) {
    for (int i = 0; i < POLICY_LAYERS; i++) {
        uint32_t number = choice->numbers[i];
        out[i] = number && number <= m->policies.count ? &m->policies.items[number - 1] : NULL;
    }
}

void metadata_settle_new(const struct metadata *m, const struct command *create, struct declaration *d,
                         struct mailbox_settings *in_force) {
    const struct policy *policies[POLICY_LAYERS];
    *d = (struct declaration){.own = create->mailbox_create.settings};
    if (m->level >= LEVEL_SAFETY) /* earlier checkpoints cannot hold them */
        strcpy(d->arguments, create->mailbox_create.arguments);
    policies_chosen(m, &create->mailbox_create.choice, policies);
    policies_settle(policies, create->mailbox_create.name, d, in_force);
}

bool mailbox_choice_current(struct apply *a, const struct command *create) {
    if (create->mailbox_create.policies_version != a->m->walk.version)
        refuse(a, ERR_STALE, "the policies changed meanwhile");
    return a->result->code == ERR_OK;
}

void mailbox_declare(struct apply *a, struct metadata_mailbox *b, const struct command *create) {
    struct declaration d;
    metadata_settle_new(a->m, create, &d, &b->settings);
    declaration_put(b, &d);
}

/* ---- changes ---- */

static void mailbox_settle(struct apply *a, struct metadata_mailbox *b, struct declaration *d,
                           const struct policy *const policies[POLICY_LAYERS]) {
    struct mailbox_settings next;
    policies_settle(policies, b->name, d, &next);
    bool differs = !settings_equal(&next, &b->settings);
    if (differs) {
        metadata_dead_letter_count(a->m, b->settings.dead_letter, -1);
        metadata_dead_letter_count(a->m, next.dead_letter, 1);
        if (next.replicas != b->settings.replicas)
            b->operation = operation_begins(a);
        b->settings = next;
        touch_mailbox(a, b);
    }
    if (declaration_put(b, d) && !differs)
        metadata_changed_mailbox(a->changes, b->id);
}

void apply_mailbox_update(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->mailbox_update.name);
    uint32_t fields = c->mailbox_update.fields;
    const struct policy *policies[POLICY_LAYERS];
    struct declaration d;
    if (!slot)
        return;
    struct metadata_mailbox *b = &slot->mailbox;
    declaration_of(b, &d);
    uint64_t max_bytes = d.own.max_bytes;
    settings_merge(&d.own, &c->mailbox_update.settings, fields);
    if (!mailbox_settings_valid(a, b->name, &d.own) ||
        (d.own.max_bytes != max_bytes && !mailbox_within_limits(a, b->name, &d.own, b)))
        return;
    if (a->m->level >= LEVEL_SAFETY) /* the defaults of other settings mean "off" */
        d.chosen |= fields & (SETTINGS_OVERFLOW | SETTINGS_ACK_TIMEOUT | SETTINGS_REPLICAS);
    d.has_ignored = d.has_ignored && !settings_equal(&d.ignored, &d.own);
    for (int i = 0; i < POLICY_LAYERS; i++)
        policies[i] = policies_find(&a->m->policies, b->name, i, d.policies[i].name);
    mailbox_settle(a, b, &d, policies);
    if (fields & SETTINGS_REPLICAS)
        a->result->operation = b->operation;
}

void apply_mailbox_ignored(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->mailbox_update.name);
    struct declaration d;
    if (!slot || a->m->level < LEVEL_SAFETY)
        return;
    declaration_of(&slot->mailbox, &d);
    d.ignored = c->mailbox_update.settings;
    memcpy(d.ignored.owner, d.own.owner, sizeof d.own.owner);
    memcpy(d.ignored.declared_name, d.own.declared_name, sizeof d.own.declared_name);
    d.has_ignored = c->mailbox_update.fields && !settings_equal(&d.ignored, &d.own);
    if (declaration_put(&slot->mailbox, &d))
        metadata_changed_mailbox(a->changes, slot->mailbox.id);
}

/* ---- policies ---- */

const struct policies *metadata_policies(const struct metadata *m) {
    return &m->policies;
}

struct policy_walk metadata_policy_walk(const struct metadata *m) {
    return m->walk;
}

void apply_policy(struct apply *a, const struct command *c) {
    struct err_detail detail = {0};
    if (a->m->level < LEVEL_SAFETY)
        refuse(a, ERR_VERSION, "all nodes must be upgraded first");
    else if ((c->policy.removed ? policies_remove : policies_put)(&a->m->policies, &c->policy.item, &detail))
        refuse(a, detail.code, "%s", detail.text);
    else
        a->m->walk = (struct policy_walk){.version = a->m->index, .next = 1};
}

void apply_policies_matched(struct apply *a, const struct command *c) {
    struct policy_walk *walk = &a->m->walk;
    if (!walk->next || c->matched.version != walk->version || c->matched.first != walk->next) {
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
        return;
    }
    for (uint32_t i = 0; i < c->matched.count; i++) {
        const struct metadata_mailbox *b = metadata_mailbox(a->m, c->matched.items[i].mailbox);
        const struct policy *policies[POLICY_LAYERS];
        struct declaration d;
        if (!b)
            continue;
        declaration_of(b, &d);
        policies_chosen(a->m, &c->matched.items[i].choice, policies);
        mailbox_settle(a, &metadata_slot_named(a->m, b->name)->mailbox, &d, policies);
    }
    walk->next = c->matched.next;
}
