// SPDX-License-Identifier: Apache-2.0
/* The settings of mailboxes: their checks, and the commands that change them, directly or by policies. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata_quotas.h"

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

bool mailbox_settings_valid(struct apply *a, const char *name, const struct mailbox_settings *s) {
    struct err_detail detail;
    if (!name_valid(name))
        refuse(a, ERR_INVALID, TEXT_BAD_NAME, "mailbox", name, NAME_BYTES_MAX);
    else if (settings_check(s, &detail) != ERR_OK)
        refuse(a, ERR_INVALID, "%s", detail.text);
    return a->result->code == ERR_OK && dead_letter_valid(a, name, s->dead_letter);
}

/* ---- new mailboxes ---- */

/* Neither a program nor a policy can give a cap to a mailbox of direct reply-to. */
static bool is_capped_by_quota(const struct metadata *m, const struct command *create) {
    const struct mailbox_settings *s = &create->mailbox_create.settings;
    return m->level >= LEVEL_TENANTS && !s->max_bytes && !metadata_is_queue(create->mailbox_create.name, s);
}

void metadata_settle_new(const struct metadata *m, const struct command *create, struct declaration *d,
                         struct mailbox_settings *in_force) {
    const struct policy *policies[POLICY_LAYERS];
    *d = (struct declaration){.own = create->mailbox_create.settings};
    if (is_capped_by_quota(m, create))
        d->own.max_bytes = quota_for_replies(m, create->mailbox_create.name);
    if (m->level >= LEVEL_TENANTS && create->mailbox_create.typed)
        declaration_set_arguments(d, create->mailbox_create.arguments);
    else if (m->level >= LEVEL_SAFETY) /* earlier checkpoints cannot hold the text */
        declaration_set_text(d, create->mailbox_create.text);
    policies_chosen(m, create->mailbox_create.name, &create->choice, policies);
    settings_in_force(policies, create->mailbox_create.name, d, in_force);
}

bool mailbox_admitted(struct apply *a, const struct command *create) {
    const char *name = create->mailbox_create.name;
    struct mailbox_settings in_force;
    struct declaration d;
    /* release 0.3 checks the quotas first, which do not depend on policies there */
    if (a->m->level >= LEVEL_TENANTS && !policies_choice_current(a, name, create))
        return false;
    metadata_settle_new(a->m, create, &d, &in_force);
    return within_quotas(a, name, quota_bytes(a->m, &d, &in_force), NULL) &&
           policies_choice_current(a, name, create);
}

/* If large declarations have used up their share, only the arguments with an effect stay. */
static void arguments_fit(const struct metadata *m, struct declaration *d, struct encoder *room) {
    bool is_large = d->arguments.size > DECLARATION_SMALL_BYTES_MAX;
    if (is_large && m->large_declarations_bytes + d->arguments.size > DECLARATIONS_LARGE_BYTES_MAX)
        declaration_set_arguments(d, queue_arguments_known(d->arguments, room));
}

void mailbox_declare(struct apply *a, struct metadata_mailbox *b, const struct command *create) {
    struct declaration d;
    struct encoder room = {0};
    metadata_settle_new(a->m, create, &d, &b->settings);
    arguments_fit(a->m, &d, &room);
    declaration_put(b, &d);
    encoder_free(&room);
}

/* ---- changes ---- */

static bool declaration_replace(struct metadata *m, struct metadata_mailbox *b, const struct declaration *d) {
    m->large_declarations_bytes -= large_declaration_bytes(b);
    bool differs = declaration_put(b, d);
    m->large_declarations_bytes += large_declaration_bytes(b);
    return differs;
}

static void policies_named(const struct metadata *m, const char *mailbox, const struct declaration *d,
                           const struct policy *out[POLICY_LAYERS]) {
    for (int i = 0; i < POLICY_LAYERS; i++)
        out[i] = policies_find(&m->policies, mailbox, i, d->policies[i].name);
}

enum leader_locator metadata_locator(const struct metadata *m, const char *mailbox,
                                     const struct declaration *d) {
    const struct policy *policies[POLICY_LAYERS];
    enum leader_locator locator = d->said.locator;
    policies_named(m, mailbox, d, policies);
    for (int i = 0; i < POLICY_LAYERS; i++)
        if (policies[i] && policies[i]->said.locator)
            locator = policies[i]->said.locator;
    return d->own.limit_ready ? locator : LOCATOR_BALANCED;
}

static void mailbox_settle(struct apply *a, struct metadata_mailbox *b, struct declaration *d,
                           const struct policy *const policies[POLICY_LAYERS]) {
    struct mailbox_settings next;
    settings_in_force(policies, b->name, d, &next);
    bool differs = !settings_equal(&next, &b->settings);
    if (differs) {
        metadata_dead_letter_count(a->m, b->settings.dead_letter, -1);
        metadata_dead_letter_count(a->m, next.dead_letter, 1);
        if (next.replicas != b->settings.replicas)
            b->operation = operation_begins(a);
        b->settings = next;
        touch_mailbox(a, b);
    }
    if (declaration_replace(a->m, b, d) && !differs)
        metadata_changed_mailbox(a->changes, b->id);
}

void mailbox_take_policies(struct apply *a, struct metadata_mailbox *b, const struct policy_choice *choice,
                           struct quota_sums *sums) {
    const struct policy *policies[POLICY_LAYERS];
    struct declaration d;
    declaration_of(b, &d);
    policies_chosen(a->m, b->name, choice, policies);
    if (a->m->level >= LEVEL_TENANTS && !d.own.max_bytes) {
        struct mailbox_settings next;
        settings_in_force(policies, b->name, &d, &next);
        /* the overflow stays with the cap, so that a queue that has rejected does not begin to drop */
        if (!quotas_follow_policy(a->m, sums, b, next.max_bytes))
            settings_merge(&d.own, &b->settings, SETTINGS_MAX_BYTES | SETTINGS_OVERFLOW);
    }
    mailbox_settle(a, b, &d, policies);
}

/* A program may also pass on the settings that it has been shown. */
void mailbox_declare_again(struct apply *a, struct metadata_mailbox *b, const struct command *create) {
    struct mailbox_settings s = create->mailbox_create.settings;
    const struct policy *policies[POLICY_LAYERS];
    struct encoder room = {0};
    struct declaration d;
    declaration_of(b, &d);
    if (is_capped_by_quota(a->m, create))
        s.max_bytes = d.own.max_bytes;
    const char *differs = settings_difference(&d.own, &s);
    if (differs && settings_difference(&b->settings, &s))
        refuse(a, ERR_EXISTS, "mailbox %s already exists with a different %s", b->name, differs);
    if (differs || a->m->level < LEVEL_TENANTS ||
        !declaration_is_completed_by(&d, create->mailbox_create.arguments))
        return;
    declaration_set_arguments(&d, create->mailbox_create.arguments);
    arguments_fit(a->m, &d, &room);
    policies_named(a->m, b->name, &d, policies);
    mailbox_settle(a, b, &d, policies);
    encoder_free(&room);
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
    if (!mailbox_settings_valid(a, b->name, &d.own))
        return;
    struct mailbox_settings next;
    policies_named(a->m, b->name, &d, policies);
    settings_in_force(policies, b->name, &d, &next);
    if (d.own.max_bytes != max_bytes && !within_quotas(a, b->name, quota_bytes(a->m, &d, &next), b))
        return;
    if (a->m->level >= LEVEL_SAFETY)
        d.chosen |= fields & DECLARATION_CHOOSABLE;
    d.has_ignored = d.has_ignored && !settings_equal(&d.ignored, &d.own);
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
    if (declaration_replace(a->m, &slot->mailbox, &d))
        metadata_changed_mailbox(a->changes, slot->mailbox.id);
}
