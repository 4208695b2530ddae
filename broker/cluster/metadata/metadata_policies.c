// SPDX-License-Identifier: Apache-2.0
/* The commands that change policies, and that bring the leading controller's choices to what they match. */
#include <stdlib.h>
#include <string.h>

#include "base/level.h"
#include "cluster/metadata/metadata_quotas.h"

const struct policies *metadata_policies(const struct metadata *m) {
    return &m->policies;
}

const struct policy_scope *metadata_policy_scope(const struct metadata *m, const char *stored_name) {
    return past_has_typed_policies(m) ? policies_of_host(&m->policies, stored_name) : &m->policies.all;
}

/* ---- choices ---- */

void policies_chosen(const struct metadata *m, const char *name, const struct policy_choice *choice,
                     const struct policy *out[POLICY_LAYERS]) {
    const struct policy_scope *scope = metadata_policy_scope(m, name);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        uint32_t number = choice->numbers[i];
        out[i] = number && number <= scope->count ? scope->items[number - 1] : NULL;
    }
}

bool policies_choice_current(struct apply *a, const char *name, const struct command *create) {
    if (create->policies_version != metadata_policy_scope(a->m, name)->walk.version)
        refuse(a, ERR_STALE, "the policies changed meanwhile");
    return a->result->code == ERR_OK;
}

bool metadata_exchange_needs_policy(const struct metadata *m, const struct command *c) {
    if (c->type != COMMAND_EXCHANGE || c->exchange.action != EXCHANGE_CREATE)
        return false;
    const char *name = c->exchange.exchange;
    return metadata_policy_scope(m, name)->alternates && !exchange_is_built_in(name) &&
           !exchanges_find(&m->exchanges, name);
}

void exchange_take_policy(struct apply *a, const char *name, const struct policy_choice *choice) {
    const struct policy *policies[POLICY_LAYERS];
    policies_chosen(a->m, name, choice, policies);
    const struct policy *p = policies[POLICY_ORDINARY];
    exchanges_set_policy_alternate(&a->m->exchanges, name, p ? p->alternate : "");
}

/* ---- walks ---- */

void policies_begin_walk(struct metadata *m, const char *prefix, bool with_exchanges) {
    struct policy_walk walk = {.version = m->index, .next = 1, .with_exchanges = with_exchanges};
    if (!past_has_typed_policies(m)) {
        m->policies.all.walk = walk;
        return;
    }
    if (!metadata_mailbox_next_in(m, prefix, 0))
        walk.next = with_exchanges ? POLICY_WALK_EXCHANGES : 0;
    policies_set_walk(&m->policies, prefix, &walk);
}

void apply_policy(struct apply *a, const struct command *c) {
    const struct policy *p = &c->policy.item;
    const struct policy_scope *before = metadata_policy_scope(a->m, p->prefix);
    bool with_exchanges = p->alternate[0] || before->alternates || before->walk.with_exchanges;
    struct err_detail detail = {0};
    bool can_be_stored = p->typed ? past_has_typed_policies(a->m) : past_has_declarations(a->m);
    if (!can_be_stored)
        refuse(a, ERR_VERSION, TEXT_UNFINISHED);
    else if ((c->policy.removed ? policies_remove : policies_put)(&a->m->policies, p, &detail))
        refuse(a, detail.code, "%s", detail.text);
    else
        policies_begin_walk(a->m, p->prefix, with_exchanges);
    if (a->result->code == ERR_OK)
        streams_follow_policy(a, p);
}

void apply_policies_matched(struct apply *a, const struct command *c) {
    const struct policy_scope *scope = metadata_policy_scope(a->m, c->matched.prefix);
    struct policy_walk walk = scope->walk;
    bool continues = c->matched.first == walk.next && strcmp(c->matched.first_exchange, walk.exchange) == 0;
    if (!walk.next || c->matched.version != walk.version || !continues) {
        refuse(a, ERR_STALE, "%s", err_text(ERR_STALE));
        return;
    }
    struct quota_sums sums = {0};
    for (uint32_t i = 0; i < c->matched.count; i++) {
        const struct policy_match *match = &c->matched.items[i];
        const struct metadata_mailbox *b = metadata_mailbox(a->m, match->mailbox);
        if (b)
            mailbox_take_policies(a, &metadata_slot_named(a->m, b->name)->mailbox, &match->choice, &sums);
        else if (!match->mailbox)
            exchange_take_policy(a, match->exchange, &match->choice);
    }
    free(sums.items);
    walk.next = c->matched.next;
    name_copy(walk.exchange, c->matched.next_exchange);
    if (!past_has_typed_policies(a->m))
        a->m->policies.all.walk.next = walk.next;
    else
        policies_set_walk(&a->m->policies, scope->prefix, &walk);
}
