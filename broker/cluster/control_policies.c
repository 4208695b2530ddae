// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the policies of mailboxes. Only the leading controller runs patterns, and the log has its choices,
 * so that the metadata never depend on a node's version of PCRE2.
 *
 * A new mailbox gets its choice with the command that creates it. After a change of the policies, all
 * mailboxes are walked in slices. The metadata know how far the walk is, so a new controller continues it.
 */
#include "base/expression.h"
#include "cluster/control_private.h"

/* A slice ends after so much work. A pattern counts 1, or more if it reaches the match limit. */
enum { SLICE_WORK = 2048, UNDECIDED_WORK = 64 };

static struct policy_choice choose(struct control *c, const char *mailbox, const struct mailbox_settings *s,
                                   unsigned *work) {
    const struct policies *all = metadata_policies(c->m);
    const char *name = route_queue_declared(mailbox, s->declared_name);
    struct policy_choice choice = {0};
    for (size_t i = 0; i < all->count; i++) {
        const struct policy *p = &all->items[i];
        uint32_t *best = &choice.numbers[policy_layer(p)];
        if ((*best && p->priority <= all->items[*best - 1].priority) || !policy_aims_at(p, mailbox, s))
            continue;
        enum expression_result result = expression_match(p->pattern, name);
        *work += result == EXPRESSION_UNDECIDED ? UNDECIDED_WORK : 1;
        if (result == EXPRESSION_YES)
            *best = (uint32_t)i + 1;
    }
    return choice;
}

void control_choose_policies(struct control *c, struct command *create, struct mailbox_settings *in_force) {
    struct declaration d;
    unsigned work = 0;
    create->mailbox_create.policies_version = metadata_policy_walk(c->m).version;
    create->mailbox_create.choice =
        choose(c, create->mailbox_create.name, &create->mailbox_create.settings, &work);
    metadata_settle_new(c->m, create, &d, in_force);
}

void control_walk_policies(struct control *c, usec_t now, struct control_effects *fx) {
    struct policy_walk walk = metadata_policy_walk(c->m);
    if (!walk.next ||
        (walk.version == c->walk.version && walk.next == c->walk.next && now < c->walk_again_at))
        return;
    c->walk = walk;
    c->walk_again_at = now + control_wait(c, CONTROL_PROPOSE_US);
    struct policy_match matches[COMMAND_MATCHES_MAX];
    struct command command = {.type = COMMAND_POLICIES_MATCHED,
                              .matched = {.version = walk.version, .first = walk.next, .items = matches}};
    const struct metadata_mailbox *b = metadata_mailbox_next(c->m, walk.next - 1);
    for (unsigned work = 0; b && work < SLICE_WORK && command.matched.count < COMMAND_MATCHES_MAX;
         b = metadata_mailbox_next(c->m, b->id)) {
        work += b->partitions_count;
        matches[command.matched.count++] =
            (struct policy_match){b->id, choose(c, b->name, &b->settings, &work)};
    }
    command.matched.next = b ? b->id : 0;
    control_propose(c, &command, fx);
}
