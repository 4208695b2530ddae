// SPDX-License-Identifier: Apache-2.0
/* Decides which mailboxes are asides (model/aside.h), and adapts the defaults of an aside to its source. */
#include "cluster/metadata/metadata_asides.h"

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

/* ---- derived settings ---- */

static bool is_name_taken(const struct metadata *m, const char *mailbox, const struct mailbox_settings *s) {
    char name[NAME_BYTES_MAX + 1];
    bool is_wanted = past_asides_follow(m) ? aside_is_wanted(s) : aside_takes_rejected(s);
    if (!past_has_safe_defaults(m) || !is_wanted || !aside_name(mailbox, name))
        return false;
    const struct metadata_mailbox *b = metadata_mailbox_named(m, name);
    return b && !b->settings.aside && !MUTATED(any_mailbox_is_aside);
}

uint64_t asides_room_for(const struct metadata_mailbox *source, uint64_t limit) {
    uint64_t subscriptions = MAX(source->subscriptions_count, 1);
    return limit > UINT64_MAX / subscriptions ? UINT64_MAX : limit * subscriptions;
}

static uint64_t chosen_rows(const struct declaration *d) {
    return (declaration_named(d) | settings_rows_of(d->chosen)) & ~SETTING_BIT(aside);
}

/* Whether somebody has given the aside a job beyond the letters of its source. */
static bool has_other_use(const struct metadata *m, const char *name) {
    const struct metadata_mailbox *b = metadata_mailbox_named(m, name);
    struct dead_letter_slot *as_target;
    HASH_FIND_STR(m->dead_letters, name, as_target);
    return as_target || exchanges_bindings_to(&m->exchanges, name) || (b && b->subscriptions_count > 1);
}

/* Returns the size that the aside needs for one subscription of a source with these settings. */
static uint64_t bytes_needed(const struct mailbox_settings *s) {
    return MAX(s->max_bytes ? s->max_bytes : ASIDE_BYTES, s->peak_bytes);
}

/* The same for the number of letters that the aside keeps whatever their size. */
static uint64_t letters_needed(const struct mailbox_settings *s) {
    return MAX(s->max_bytes ? 0 : s->max_messages, s->peak_messages);
}

/* A mailbox keeps its messages when its limit is lowered, and its aside may be created only later. */
static void remember_peaks(const struct mailbox_settings *before, struct mailbox_settings *next) {
    next->peak_bytes = next->peak_messages = 0;
    if (!before || !aside_is_wanted(next))
        return;
    if (bytes_needed(before) > bytes_needed(next))
        next->peak_bytes = bytes_needed(before);
    if (letters_needed(before) > letters_needed(next))
        next->peak_messages = letters_needed(before);
}

void asides_derive(const struct metadata *m, const char *mailbox, const struct declaration *d,
                   struct mailbox_settings *in_force) {
    in_force->aside_taken = is_name_taken(m, mailbox, in_force);
    if (!past_asides_follow(m))
        return;
    const struct metadata_mailbox *before = metadata_mailbox_named(m, mailbox);
    remember_peaks(before ? &before->settings : NULL, in_force);
    if (!in_force->aside)
        return;
    const struct metadata_mailbox *source = asides_source(m, mailbox);
    in_force->source_messages = before ? before->settings.source_messages : 0;
    if (source) {
        uint64_t letters = asides_room_for(source, letters_needed(&source->settings));
        in_force->source_messages = MAX(in_force->source_messages, letters);
    }
    /* Only partition 0 decides the end. A program that has declared a queue expects the queue to stay. */
    bool is_plain = !chosen_rows(d) && in_force->partitions == 1 && !in_force->limit_ready;
    in_force->is_leftover = !source && is_plain && !has_other_use(m, mailbox);
}

/* ---- creations ---- */

bool asides_is_created(const struct metadata *m, const struct command *create) {
    const struct mailbox_settings *s = &create->mailbox_create.settings;
    if (s->aside || create->mailbox_create.named & SETTING_BIT(aside))
        return s->aside;
    const struct metadata_mailbox *source = asides_source(m, create->mailbox_create.name);
    bool is_claimed = source && aside_name_is_claimed(&source->settings, metadata_level(m));
    return past_has_safe_defaults(m) && is_claimed && aside_may_be(s);
}

uint64_t asides_default_bytes(const struct metadata *m, const struct metadata_mailbox *source) {
    if (!source)
        return ASIDE_BYTES;
    uint64_t bytes = bytes_needed(&source->settings);
    bool has_limit = source->settings.max_bytes || source->settings.peak_bytes;
    return has_limit && past_asides_follow(m) ? asides_room_for(source, bytes) : bytes;
}

/* Only a mailbox with enough replicas may expire. An aside with fewer ends as a leftover. */
static void take_replicas(const struct mailbox_settings *source, struct declaration *d) {
    uint64_t chosen = chosen_rows(d);
    bool may_expire = source->replicas >= SETTINGS_LIFETIME_REPLICAS_MIN;
    bool needs_more = !may_expire && d->own.expires && chosen & SETTING_BIT(expires);
    if (chosen & SETTING_BIT(replicas) || needs_more)
        return;
    d->own.replicas = source->replicas;
    if (!may_expire)
        d->own.expires = 0;
}

void asides_take_defaults(const struct metadata *m, const char *name, struct declaration *d) {
    const struct metadata_mailbox *source = asides_source(m, name);
    const struct mailbox_settings none = {0}, *from = source ? &source->settings : &none;
    struct mailbox_settings *s = &d->own;
    uint64_t named = declaration_named(d);
    declaration_set_named(d, named);
    s->aside = true;
    if (past_asides_follow(m) && source)
        take_replicas(from, d);
    if (past_asides_follow(m) && s->limit_ready && from->limit_ready)
        return; /* a program for RabbitMQ may keep messages of its own in the queue, and expects no limits */
    if (named & SETTING_BIT(overflow) && s->overflow == OVERFLOW_REJECT)
        return; /* with a limit that nobody has chosen, such an aside would stop its mailbox */
    if (!(named & SETTING_BIT(ttl)))
        s->ttl = ASIDE_AGE_US;
    if (!(named & SETTING_BIT(max_bytes)))
        s->max_bytes = asides_default_bytes(m, source);
    if (!(named & SETTING_BIT(overflow)) && !MUTATED(full_aside_refuses))
        s->overflow = OVERFLOW_DROP_OLDEST;
    if (named & ~SETTING_BIT(aside))
        return; /* a later aside would not have the chosen settings, so this one does not expire */
    if (!past_asides_follow(m))
        s->replicas = MAX(s->replicas, from->replicas);
    if (!past_asides_follow(m) || s->replicas >= SETTINGS_LIFETIME_REPLICAS_MIN)
        s->expires = ASIDE_AGE_US;
    if (from->durability == DURABILITY_WRITTEN)
        s->durability = DURABILITY_WRITTEN;
}

/* ---- changes of the source ---- */

/* Returns true if the limit has grown. */
static bool grow_limit(const struct metadata *m, const struct metadata_mailbox *source,
                       struct declaration *d) {
    bool has_default = d->own.max_bytes && !(declaration_named(d) & SETTING_BIT(max_bytes));
    if (!has_default || d->own.max_bytes >= asides_default_bytes(m, source))
        return false;
    d->own.max_bytes = asides_default_bytes(m, source);
    return true;
}

static void put_aside(struct apply *a, const struct metadata_mailbox *aside, struct declaration *d) {
    const struct policy *policies[POLICY_LAYERS];
    struct mailbox_settings next;
    policies_named(a->m, aside->name, d, policies);
    settings_in_force(policies, aside->name, d, &next);
    asides_derive(a->m, aside->name, d, &next);
    mailbox_put(a, &metadata_slot_named(a->m, aside->name)->mailbox, d, &next);
}

void asides_follow(struct apply *a, const char *mailbox) {
    const struct metadata_mailbox *aside = past_asides_follow(a->m) ? asides_find(a->m, mailbox) : NULL;
    struct declaration d;
    if (!aside)
        return;
    const struct metadata_mailbox *source = asides_source(a->m, aside->name);
    mailbox_declaration(aside, &d);
    if (source) {
        grow_limit(a->m, source, &d);
        take_replicas(&source->settings, &d);
    }
    put_aside(a, aside, &d);
}

void asides_follow_limit(struct apply *a, const struct metadata_mailbox *source) {
    const struct metadata_mailbox *aside = source->settings.aside ? NULL : asides_find(a->m, source->name);
    struct declaration d;
    if (!aside || past_asides_follow(a->m))
        return;
    mailbox_declaration(aside, &d);
    if (grow_limit(a->m, source, &d))
        put_aside(a, aside, &d);
}

void asides_note_name(struct apply *a, const char *name) {
    const struct metadata_mailbox *source = asides_source(a->m, name);
    if (!source)
        return;
    struct mailbox_settings next = source->settings;
    struct declaration d;
    next.aside_taken = is_name_taken(a->m, source->name, &next);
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
