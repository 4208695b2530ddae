// SPDX-License-Identifier: Apache-2.0
/* The settings of mailboxes: their checks, and the commands that change them, directly or by policies. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "cluster/metadata/metadata_asides.h"
#include "cluster/metadata/metadata_quotas.h"
#include "model/conflict.h"
#include "model/settings/redeclare.h"
#include "model/settings/setting_words.h"

void mailbox_declaration(const struct metadata_mailbox *b, struct declaration *out) {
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

/* settings_in_force by the rules of the cluster's level. */
static void derive(const struct metadata *m, const struct policy *const policies[POLICY_LAYERS],
                   const char *mailbox, struct declaration *d, struct mailbox_settings *out) {
    if (!past_policies_lengthen_streams(m))
        d->lowest_counts = true;
    settings_in_force(policies, mailbox, d, out);
    if (!past_policies_lengthen_streams(m)) { /* such a cluster stores neither */
        d->lowest_counts = false;
        out->stream_cap = 0;
    }
    if (!past_forwards_refused(m))
        out->forwards_refused = false;
    asides_derive(m, mailbox, d, out);
    SETTINGS_FOREACH_DERIVED(row) {
        if (row->level == STORED_SAFE_DEFAULTS && !past_has_safe_defaults(m))
            setting_put(out, row->place, 0);
    }
}

/* ---- checks ---- */

static bool dead_letter_valid(struct apply *a, const char *name, const char *target) {
    for (int depth = 0; target[0] && !past_allows_dead_letter_cycles(a->m); depth++) {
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
    char source[ROUTE_NAME_BYTES];
    struct err_detail detail;
    if (!name_valid(name))
        refuse(a, ERR_INVALID, TEXT_BAD_NAME, "mailbox", name, NAME_BYTES_MAX);
    else if (s->aside && !aside_source(name, source))
        refuse(a, ERR_INVALID, "mailbox %s cannot be an aside, expected a name like NAME" QUEUE_ASIDE, name);
    else if (settings_check(s, &detail) != ERR_OK)
        refuse(a, ERR_INVALID, "%s", detail.text);
    return a->result->code == ERR_OK && dead_letter_valid(a, name, s->dead_letter);
}

/* ---- new mailboxes ---- */

/* Neither a program nor a policy can give a cap to a mailbox of direct reply-to. */
static bool is_capped_by_quota(const struct metadata *m, const struct command *create) {
    const struct mailbox_settings *s = &create->mailbox_create.settings;
    return past_quotas_count_caps(m) && !s->max_bytes && !metadata_is_queue(create->mailbox_create.name, s);
}

void metadata_settle_new(const struct metadata *m, const struct command *create, struct declaration *d,
                         struct mailbox_settings *in_force) {
    const struct policy *policies[POLICY_LAYERS];
    *d = (struct declaration){.own = create->mailbox_create.settings, .is_new = past_has_safe_defaults(m)};
    if (is_capped_by_quota(m, create))
        d->own.max_bytes = quota_for_replies(m, create->mailbox_create.name);
    d->knows_updates = past_marks_all_updates(m) && settings_changed_fields(&d->own);
    if (create->mailbox_create.has_names) {
        declaration_set_named(d, create->mailbox_create.named);
        d->knows_updates = true;
    }
    if (past_has_typed_arguments(m) && create->mailbox_create.typed)
        declaration_set_arguments(d, create->mailbox_create.arguments);
    else if (past_has_declarations(m)) /* earlier checkpoints cannot hold the text */
        declaration_set_text(d, create->mailbox_create.text);
    d->has_exact_overflow = past_forwards_refused(m) && d->typed && d->said.overflow == OVERFLOW_REJECT;
    if (asides_is_created(m, create))
        asides_take_defaults(m, create->mailbox_create.name, d);
    policies_chosen(m, create->mailbox_create.name, &create->choice, policies);
    derive(m, policies, create->mailbox_create.name, d, in_force);
}

bool mailbox_admitted(struct apply *a, const struct command *create) {
    const char *name = create->mailbox_create.name;
    struct mailbox_settings in_force;
    struct declaration d;
    /* in the logs of release 0.3, the quotas come first, because they do not depend on policies there */
    if (past_quotas_count_caps(a->m) && !policies_choice_current(a, name, create))
        return false;
    if (quota_predecessor(a->m, create))
        return true;
    metadata_settle_new(a->m, create, &d, &in_force);
    return within_quotas(a, name, &d, &in_force, NULL) && policies_choice_current(a, name, create);
}

/* If large declarations have used up their share, only the arguments with an effect stay. */
static void arguments_fit(const struct metadata *m, struct declaration *d, struct encoder *room) {
    bool is_large = d->arguments.size > DECLARATION_SMALL_BYTES_MAX;
    if (!is_large || m->large_declarations_bytes + d->arguments.size <= DECLARATIONS_LARGE_BYTES_MAX)
        return;
    if (past_keeps_dispatch_argument(m) && queue_asks_for_dispatch(d->arguments, d->own.dispatch))
        arguments_add_text(room, ARGUMENT_DISPATCH, dispatch_name(d->own.dispatch));
    queue_arguments_acting((struct arguments){0}, &d->own, 0, room);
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

void policies_named(const struct metadata *m, const char *mailbox, const struct declaration *d,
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

void mailbox_put(struct apply *a, struct metadata_mailbox *b, const struct declaration *d,
                 const struct mailbox_settings *next) {
    bool differs = !settings_equal(next, &b->settings), resizes = next->max_bytes != b->settings.max_bytes;
    if (differs) {
        metadata_dead_letter_count(a->m, b->settings.dead_letter, -1);
        metadata_dead_letter_count(a->m, next->dead_letter, 1);
        if (next->replicas != b->settings.replicas)
            b->operation = operation_begins(a);
        b->settings = *next;
        touch_mailbox(a, b);
    }
    if (declaration_replace(a->m, b, d) && !differs)
        metadata_changed_mailbox(a->changes, b->id);
    if (resizes)
        asides_follow_limit(a, b);
    if (differs)
        asides_follow(a, b->name);
}

/* For a change of the mailbox itself. Until a walk has reached a stream, the policies that the stream names
 * may be outdated. So only the walk shortens its retention then. */
static void mailbox_derive_settings(struct apply *a, struct metadata_mailbox *b, struct declaration *d,
                                    const struct policy *const policies[POLICY_LAYERS]) {
    struct mailbox_settings next;
    uint64_t walk_at = metadata_policy_scope(a->m, b->name)->walk.next;
    bool awaits_walk = past_policies_lengthen_streams(a->m) && walk_at && walk_at <= b->id;
    derive(a->m, policies, b->name, d, &next);
    if (next.stream && awaits_walk && settings_retain_less(&b->settings, &next))
        settings_merge(&next, &b->settings, SETTINGS_RETAIN);
    mailbox_put(a, b, d, &next);
}

void mailbox_take_policies(struct apply *a, struct metadata_mailbox *b, const struct policy_choice *choice,
                           struct quota_sums *sums) {
    const struct policy *policies[POLICY_LAYERS];
    struct declaration d;
    struct mailbox_settings next;
    mailbox_declaration(b, &d);
    policies_chosen(a->m, b->name, choice, policies);
    const struct policy *ordinary = policies[POLICY_ORDINARY];
    if (ordinary && strcmp(ordinary->name, d.policies[POLICY_ORDINARY].name) != 0)
        d.lowest_counts = false;
    if (past_quotas_count_caps(a->m) && !d.own.max_bytes) {
        derive(a->m, policies, b->name, &d, &next);
        /* the overflow stays with the cap, so that a queue that has rejected does not begin to drop */
        if (!quotas_follow_policy(a->m, sums, b, next.max_bytes))
            settings_merge(&d.own, &b->settings, SETTINGS_MAX_BYTES | SETTINGS_OVERFLOW);
    }
    derive(a->m, policies, b->name, &d, &next);
    mailbox_put(a, b, &d, &next);
}

static void refuse_difference(struct apply *a, const char *mailbox, const struct setting *row,
                              const struct mailbox_settings *has, const struct mailbox_settings *wanted) {
    char current[OPTION_TEXT_BYTES], requested[OPTION_TEXT_BYTES];
    const char *setting = row->option + strlen("--");
    option_format(option_of(row), has, current);
    option_format(option_of(row), wanted, requested);
    refuse(a, ERR_EXISTS, "mailbox %s already exists with a different %s setting", mailbox, setting);
    conflict_add_values(a->result->text, current, requested);
}

/* A program may also pass on the settings that it has been shown. If neither side has names, all rows are
 * compared. A creation that agrees with the mailbox adds the choices and the arguments that the record lacks.
 */
void mailbox_declare_again(struct apply *a, struct metadata_mailbox *b, const struct command *create) {
    bool has_names = create->mailbox_create.has_names;
    struct settings_request asked = request_of_values(&create->mailbox_create.settings);
    const struct policy *policies[POLICY_LAYERS];
    struct encoder room = {0};
    struct declaration d;
    mailbox_declaration(b, &d);
    if (has_names)
        asked.named = create->mailbox_create.named;
    else if (!d.has_names) /* else the command is from a node that had not yet learnt of the level */
        asked.named = SETTINGS_ALL_ROWS;
    if (is_capped_by_quota(a->m, create))
        asked.values.max_bytes = d.own.max_bytes;
    struct declaration shown = d;
    declaration_set_named(&shown, declaration_named(&d));
    shown.own = b->settings;
    const struct setting *differs = redeclare_refusal(&(struct redeclaration){BY_CREATE, &asked, &d});
    if (differs && redeclare_refusal(&(struct redeclaration){BY_CREATE, &asked, &shown}))
        refuse_difference(a, b->name, differs, &d.own, &asked.values);
    uint64_t new_names = has_names ? declaration_new_names(&d, &asked) : 0;
    bool completes =
        past_has_typed_arguments(a->m) && declaration_is_completed_by(&d, create->mailbox_create.arguments);
    if (differs || !(new_names || completes))
        return;
    if (new_names)
        declaration_set_named(&d, declaration_named(&d) | new_names);
    if (completes) {
        declaration_set_arguments(&d, create->mailbox_create.arguments);
        arguments_fit(a->m, &d, &room);
    }
    policies_named(a->m, b->name, &d, policies);
    mailbox_derive_settings(a, b, &d, policies);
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
    mailbox_declaration(b, &d);
    uint64_t max_bytes = d.own.max_bytes;
    if (d.ignored.isolate_retries == d.own.isolate_retries) /* an update must not make it differ */
        settings_merge(&d.ignored, &c->mailbox_update.settings, fields & SETTINGS_ISOLATE_RETRIES);
    if (c->mailbox_update.has_names) {
        uint64_t named = declaration_named(&d) | settings_rows_of(fields);
        declaration_set_named(&d, named & ~settings_rows_of(c->mailbox_update.cleared & fields));
    }
    settings_merge(&d.own, &c->mailbox_update.settings, fields);
    struct err_detail detail;
    if (settings_check_change(&b->settings, &d.own, &detail) != ERR_OK) {
        refuse(a, detail.code, "%s", detail.text);
        return;
    }
    if (!mailbox_settings_valid(a, b->name, &d.own))
        return;
    struct mailbox_settings next;
    policies_named(a->m, b->name, &d, policies);
    derive(a->m, policies, b->name, &d, &next);
    if (d.own.max_bytes != max_bytes && !within_quotas(a, b->name, &d, &next, b))
        return;
    uint32_t implied = c->mailbox_update.cleared & settings_fields_of(request_of_values(&d.own).named);
    if (past_marks_all_updates(a->m))
        d.chosen |= c->mailbox_update.has_names ? fields & ~implied : fields;
    else if (past_has_declarations(a->m))
        d.chosen |= fields & DECLARATION_CHOOSABLE;
    if (fields & SETTINGS_DISPATCH && dispatch_may_become(d.ignored.dispatch, d.own.dispatch))
        d.ignored.dispatch = d.own.dispatch;
    d.has_ignored = d.has_ignored && !settings_equal(&d.ignored, &d.own);
    mailbox_derive_settings(a, b, &d, policies);
    if (fields & SETTINGS_REPLICAS)
        a->result->operation = b->operation;
}

void apply_mailbox_ignored(struct apply *a, const struct command *c) {
    struct mailbox_slot *slot = mailbox_wanted(a, c->mailbox_update.name);
    struct declaration d;
    if (!slot || !past_has_declarations(a->m))
        return;
    mailbox_declaration(&slot->mailbox, &d);
    d.ignored = c->mailbox_update.settings;
    memcpy(d.ignored.owner, d.own.owner, sizeof d.own.owner);
    memcpy(d.ignored.declared_name, d.own.declared_name, sizeof d.own.declared_name);
    d.has_ignored = c->mailbox_update.fields && !settings_equal(&d.ignored, &d.own);
    if (declaration_replace(a->m, &slot->mailbox, &d))
        metadata_changed_mailbox(a->changes, slot->mailbox.id);
}

/* ---- streams from an earlier level ---- */

const struct policy *metadata_outranked_policy(const struct metadata *m, const struct metadata_mailbox *b) {
    const struct policy *policies[POLICY_LAYERS];
    struct mailbox_settings unused;
    struct declaration d;
    if (!b->settings.stream)
        return NULL;
    mailbox_declaration(b, &d);
    d.lowest_counts |= !past_policies_lengthen_streams(m);
    if (!d.lowest_counts)
        return NULL;
    policies_named(m, b->name, &d, policies);
    settings_in_force(policies, b->name, &d, &unused);
    return d.lowest_counts ? policies[POLICY_ORDINARY] : NULL;
}

void stream_set_lowest_counts(struct apply *a, const struct metadata_mailbox *b, bool lowest_counts) {
    struct declaration d;
    mailbox_declaration(b, &d);
    d.lowest_counts = lowest_counts;
    if (declaration_replace(a->m, &metadata_slot_named(a->m, b->name)->mailbox, &d))
        metadata_changed_mailbox(a->changes, b->id);
}

void streams_follow_policy(struct apply *a, const struct policy *p) {
    const struct metadata_mailbox *b;
    struct declaration d;
    bool replaces = p->replacing.age_us || p->replacing.bytes;
    if (!past_policies_lengthen_streams(a->m) || !replaces)
        return;
    for (uint64_t after = 0; (b = metadata_mailbox_next_in(a->m, p->prefix, after)); after = b->id) {
        if (!b->settings.stream)
            continue;
        mailbox_declaration(b, &d);
        if (d.lowest_counts && strcmp(d.policies[POLICY_ORDINARY].name, p->name) == 0)
            stream_set_lowest_counts(a, b, false);
    }
}
