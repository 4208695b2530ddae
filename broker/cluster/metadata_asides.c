// SPDX-License-Identifier: Apache-2.0
/* Decides which mailboxes are asides (model/aside.h), and gives a new aside its limits. */
#include "cluster/metadata_asides.h"

#include "base/minmax.h"
#include "testing/mutation.h"

const struct metadata_mailbox *asides_source(const struct metadata *m, const char *name) {
    char source[ROUTE_NAME_BYTES];
    const struct metadata_mailbox *b = aside_source(name, source) ? metadata_mailbox_named(m, source) : NULL;
    return b && !b->settings.aside ? b : NULL;
}

const struct metadata_mailbox *asides_find(const struct metadata *m, const char *mailbox) {
    char name[NAME_BYTES_MAX + 1];
    const struct metadata_mailbox *b = aside_name(mailbox, name) ? metadata_mailbox_named(m, name) : NULL;
    return b && b->settings.aside ? b : NULL;
}

bool asides_name_is_taken(const struct metadata *m, const char *mailbox, const struct mailbox_settings *s) {
    char name[NAME_BYTES_MAX + 1];
    if (!past_has_safe_defaults(m) || !aside_is_wanted(s) || !aside_name(mailbox, name))
        return false;
    const struct metadata_mailbox *b = metadata_mailbox_named(m, name);
    return b && !b->settings.aside && !MUTATED(any_mailbox_is_aside);
}

/* ---- creations ---- */

bool asides_is_created(const struct metadata *m, const struct command *create) {
    const struct mailbox_settings *s = &create->mailbox_create.settings;
    if (s->aside || create->mailbox_create.named & SETTING_BIT(aside))
        return s->aside;
    const struct metadata_mailbox *source = asides_source(m, create->mailbox_create.name);
    return past_has_safe_defaults(m) && source && aside_is_wanted(&source->settings) && aside_may_be(s);
}

static uint64_t default_bytes(const struct mailbox_settings *source) {
    return source->max_bytes ? source->max_bytes : ASIDE_BYTES;
}

void asides_take_defaults(const struct metadata *m, const char *name, struct declaration *d) {
    const struct metadata_mailbox *source = asides_source(m, name);
    const struct mailbox_settings none = {0}, *from = source ? &source->settings : &none;
    struct mailbox_settings *s = &d->own;
    uint64_t named = declaration_named(d);
    declaration_set_named(d, named);
    s->aside = true;
    if (named & SETTING_BIT(overflow) && s->overflow == OVERFLOW_REJECT)
        return; /* with a limit that nobody has chosen, such an aside would stop its mailbox */
    if (!(named & SETTING_BIT(ttl)))
        s->ttl = ASIDE_AGE_US;
    if (!(named & SETTING_BIT(max_bytes)))
        s->max_bytes = default_bytes(from);
    if (!(named & SETTING_BIT(overflow)) && !MUTATED(full_aside_refuses))
        s->overflow = OVERFLOW_DROP_OLDEST;
    if (named & ~SETTING_BIT(aside))
        return; /* a later aside would not have the chosen settings, so this one does not expire */
    s->expires = ASIDE_AGE_US;
    s->replicas = MAX(s->replicas, from->replicas);
    if (from->durability == DURABILITY_WRITTEN)
        s->durability = DURABILITY_WRITTEN;
}

void asides_follow_limit(struct apply *a, const struct metadata_mailbox *source) {
    const struct metadata_mailbox *aside = source->settings.aside ? NULL : asides_find(a->m, source->name);
    const struct policy *policies[POLICY_LAYERS];
    struct mailbox_settings next;
    struct declaration d;
    if (!aside)
        return;
    mailbox_declaration(aside, &d);
    bool has_default = d.own.max_bytes && !(declaration_named(&d) & SETTING_BIT(max_bytes));
    if (!has_default || d.own.max_bytes >= default_bytes(&source->settings))
        return;
    d.own.max_bytes = default_bytes(&source->settings);
    policies_named(a->m, aside->name, &d, policies);
    settings_in_force(policies, aside->name, &d, &next);
    mailbox_put(a, &metadata_slot_named(a->m, aside->name)->mailbox, &d, &next);
}

void asides_note_name(struct apply *a, const char *name) {
    const struct metadata_mailbox *source = asides_source(a->m, name);
    if (!source)
        return;
    struct mailbox_settings next = source->settings;
    struct declaration d;
    next.aside_taken = asides_name_is_taken(a->m, source->name, &next);
    if (next.aside_taken == source->settings.aside_taken)
        return;
    mailbox_declaration(source, &d);
    mailbox_put(a, &metadata_slot_named(a->m, source->name)->mailbox, &d, &next);
}

/* ---- mailboxes from an earlier level ---- */

/* Below STORED_SAFE_DEFAULTS, `mailbox set-aside` created its target without settings, and then chose the
 * overflow `reject` by an update. */
static bool was_made_by_set_aside(const struct declaration *d) {
    const struct mailbox_settings *s = &d->own;
    bool began_plain = !d->knows_updates && !(settings_changed_fields(s) & ~d->chosen);
    return began_plain && d->chosen & SETTINGS_OVERFLOW && aside_is_like_earlier(s);
}

void asides_adopt(struct apply *a, struct mailbox_slot *slot) {
    struct metadata_mailbox *b = &slot->mailbox;
    const struct policy *policies[POLICY_LAYERS];
    struct mailbox_settings next;
    struct declaration d;
    mailbox_declaration(b, &d);
    if (was_made_by_set_aside(&d)) {
        d.own.aside = true;
        policies_named(a->m, b->name, &d, policies);
        settings_in_force(policies, b->name, &d, &next);
        metadata_contents_remove(a->m, slot);
        mailbox_put(a, b, &d, &next);
        metadata_contents_add(a->m, slot);
    }
    asides_note_name(a, b->name);
}
