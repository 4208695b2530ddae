// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the policies of mailboxes. Only the leading controller runs patterns, and the log has its choices,
 * so that the metadata never depend on a node's version of PCRE2.
 *
 * A new mailbox gets its choice with the command that creates it. After a change of the policies, all
 * mailboxes are walked in slices. The metadata know how far the walk is, so a new controller continues it.
 * Both pause between two matches when base/matcher.h needs more time.
 */
#include "base/matcher.h"
#include "cluster/control_private.h"

enum {
    SLICE_WORK = 2048,      /* a partition counts 1, */
    POLICIES_PER_WORK = 64, /* and so does looking at this many policies */
    WARNING_WORK = 64,      /* a warning about the match limit */
    MATCHES_MIN = 8         /* of a search, also while others have used up the time */
};

/* False: the search has paused. */
static bool choose(struct control *c, const char *mailbox, const struct mailbox_settings *s,
                   struct policy_search *search, struct control_effects *fx) {
    const struct policies *all = metadata_policies(c->m);
    const char *name = route_queue_declared(mailbox, s->declared_name);
    uint64_t version = metadata_policy_walk(c->m).version;
    if (search->version != version)
        *search = (struct policy_search){.version = version};
    for (unsigned matches = 0; search->next < all->count; search->next++) {
        const struct policy *p = &all->items[search->next];
        uint32_t *best = &search->choice.numbers[policy_layer(p)];
        if ((*best && p->priority <= all->items[*best - 1].priority) || !policy_aims_at(p, mailbox, s))
            continue;
        bool yields = ++matches % MATCHES_MIN == 0 && matcher_is_spent();
        enum expression_result result = yields ? EXPRESSION_PENDING : matcher_ask(p->pattern, name);
        if (result == EXPRESSION_PENDING)
            return false;
        if (result == EXPRESSION_YES)
            *best = (uint32_t)search->next + 1;
        if (result == EXPRESSION_UNDECIDED)
            control_event(
                c, fx, LOG_WARN, EVENT_LIMIT_REACHED, p->name,
                "the pattern of policy '%.64s' reaches the match limit, so it does not apply to mailbox %s",
                p->name, mailbox);
    }
    return true;
}

bool control_choose_policies(struct control *c, struct command *create, struct policy_search *search,
                             usec_t now, struct control_effects *fx) {
    if (metadata_mailbox_named(c->m, create->mailbox_create.name))
        return true;
    if (!choose(c, create->mailbox_create.name, &create->mailbox_create.settings, search, fx)) {
        c->match_again_at = now + MATCHER_AGAIN_US;
        return false;
    }
    create->mailbox_create.policies_version = search->version;
    create->mailbox_create.choice = search->choice;
    return true;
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
        if (c->searched != b->id)
            c->search = (struct policy_search){0};
        c->searched = b->id;
        size_t effects = fx->count;
        if ((command.matched.count && matcher_is_spent()) ||
            !choose(c, b->name, &b->settings, &c->search, fx))
            break;
        work += b->partitions_count + (unsigned)(metadata_policies(c->m)->count / POLICIES_PER_WORK);
        work += WARNING_WORK * (unsigned)(fx->count - effects);
        matches[command.matched.count++] = (struct policy_match){b->id, c->search.choice};
    }
    if (b && !command.matched.count) {
        c->walk_again_at = c->match_again_at = now + MATCHER_AGAIN_US;
        return;
    }
    command.matched.next = b ? b->id : 0;
    control_propose(c, &command, fx);
}
