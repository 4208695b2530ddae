// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the policies of mailboxes. Only the leading controller runs patterns, and the log has its choices,
 * so that the metadata never depend on a node's version of PCRE2.
 *
 * A new mailbox or exchange gets its choice with the command that creates it. After a change of a policy, its
 * scope is walked in slices. The metadata know how far each walk is, so a new controller continues them.
 * Both pause between two matches when base/matcher.h needs more time.
 */
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/matcher.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "cluster/control/control_private.h"

enum {
    SLICE_WORK = 2048,      /* a partition or binding counts 1, */
    POLICIES_PER_WORK = 64, /* and so does looking at this many policies */
    WARNING_WORK = 64,      /* a warning about the match limit */
    SLICES_MAX = 4,         /* on their way, of all hosts together */
    LARGE_PARTITIONS = 128, /* see control_slice_applied_at */
    SHARDS_US = 1000000,    /* a walk waits at most so long for the shards */
    MATCHES_MIN = 8         /* of a search, also while others have used up the time */
};

/* The leading controller's part of an unfinished walk. */
struct walker {
    char prefix[ROUTE_PREFIX_BYTES];
    struct policy_walk tried; /* where the last slice begins */
    bool proposed;            /* that slice is on its way */
    bool large;               /* that slice has at least LARGE_PARTITIONS */
    usec_t applied_at;        /* of a large slice that some shard has not read yet; 0: none */
    usec_t again_at;
    struct policy_match at;      /* the mailbox or exchange at which the walk stands, */
    struct policy_search search; /* and its policies so far */
    UT_hash_handle hh;
};

/* s NULL: for an exchange. False: the search has paused. */
static bool choose(struct control *c, const char *stored, const char *name, const struct mailbox_settings *s,
                   struct policy_search *search, struct control_effects *fx) {
    const struct policy_scope *scope = metadata_policy_scope(c->m, stored);
    if (search->version != scope->walk.version)
        *search = (struct policy_search){.version = scope->walk.version};
    for (unsigned matches = 0; search->next < scope->count; search->next++) {
        const struct policy *p = scope->items[search->next];
        uint32_t *best = &search->choice.numbers[policy_layer(p)];
        bool aims = s ? policy_aims_at(p, stored, s) : policy_aims_at_exchanges(p);
        if (!aims || (*best && p->priority <= scope->items[*best - 1]->priority))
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
                "the pattern of policy '%.64s' reaches the match limit, so it does not apply to %s %s",
                p->name, s ? "mailbox" : "exchange", stored);
    }
    return true;
}

static bool choose_for_mailbox(struct control *c, const char *mailbox, const struct mailbox_settings *s,
                               struct policy_search *search, struct control_effects *fx) {
    return choose(c, mailbox, route_queue_declared(mailbox, s->declared_name), s, search, fx);
}

static bool choose_for_exchange(struct control *c, const char *exchange, const struct as_declared *declared,
                                struct policy_search *search, struct control_effects *fx) {
    char name[ROUTE_NAME_BYTES];
    route_exchange_declared(exchange, name);
    return choose(c, exchange, declared->name ? declared->name : name, NULL, search, fx);
}

bool control_choose_policies(struct control *c, struct command *create, struct policy_search *search,
                             usec_t now, struct control_effects *fx) {
    bool chosen;
    if (create->type == COMMAND_MAILBOX_CREATE && !metadata_mailbox_named(c->m, create->mailbox_create.name))
        chosen =
            choose_for_mailbox(c, create->mailbox_create.name, &create->mailbox_create.settings, search, fx);
    else if (metadata_exchange_needs_policy(c->m, create))
        chosen = choose_for_exchange(c, create->exchange.exchange, &create->exchange.declared, search, fx);
    else
        return true;
    if (!chosen)
        c->match_again_at = now + MATCHER_AGAIN_US;
    create->policies_version = search->version;
    create->choice = search->choice;
    return chosen;
}

/* ---- one slice ---- */

struct slice {
    struct control *control;
    struct control_effects *fx;
    struct walker *walker;
    struct command command;
    size_t work, partitions;
};

/* Adds the mailbox or the exchange. False: the slice ends before that one. */
static bool slice_add(struct slice *s, const struct metadata_mailbox *b, const struct exchange *e) {
    struct walker *w = s->walker;
    struct policy_match match = {.mailbox = b ? b->id : 0};
    size_t count = s->command.matched.count, effects = s->fx->count;
    if (s->work >= SLICE_WORK || count == COMMAND_MATCHES_MAX || (count && matcher_is_spent()))
        return false;
    name_copy(match.exchange, b ? "" : e->name);
    if (w->at.mailbox != match.mailbox || strcmp(w->at.exchange, match.exchange) != 0)
        w->search = (struct policy_search){0};
    w->at = match;
    bool chosen = b ? choose_for_mailbox(s->control, b->name, &b->settings, &w->search, s->fx)
                    : choose_for_exchange(s->control, e->name, &e->declared, &w->search, s->fx);
    if (!chosen)
        return false;
    s->work += b ? b->partitions_count + b->declaration_size / DECLARATION_TEXT_BYTES_MAX : 1 + e->count;
    s->work += w->search.next / POLICIES_PER_WORK + WARNING_WORK * (s->fx->count - effects);
    s->partitions += b ? b->partitions_count : 0;
    match.choice = w->search.choice;
    s->command.matched.items[s->command.matched.count++] = match;
    return true;
}

/* These two return true if they have reached the end. */
static bool slice_mailboxes(struct slice *s, const struct policy_walk *walk) {
    const struct metadata *m = s->control->m;
    for (uint64_t after = walk->next - 1;; after = s->command.matched.next) {
        const struct metadata_mailbox *b = s->command.matched.by_host
                                               ? metadata_mailbox_next_in(m, s->walker->prefix, after)
                                               : metadata_mailbox_next(m, after);
        if (!b) {
            s->command.matched.next = walk->with_exchanges ? POLICY_WALK_EXCHANGES : 0;
            return true;
        }
        s->command.matched.next = b->id;
        if (!slice_add(s, b, NULL))
            return false;
    }
}

static bool slice_exchanges(struct slice *s, const struct policy_walk *walk) {
    const struct exchanges *all = metadata_exchanges(s->control->m);
    const char *prefix = s->walker->prefix;
    const struct exchange *e = exchanges_from(all, walk->exchange[0] ? walk->exchange : prefix);
    while (e && strncmp(e->name, prefix, strlen(prefix)) == 0) {
        if (!vhost_contains(prefix, e->name)) { /* the names of other hosts lie among those of "/" */
            char behind[NAME_BYTES_MAX + 1] = "";
            size_t size = route_prefix_size(e->name);
            memcpy(behind, e->name, size);
            behind[size] = CHAR_MAX;
            e = exchanges_from(all, behind);
        } else if (exchange_is_built_in(e->name) || slice_add(s, NULL, e)) {
            e = exchange_next(e);
        } else {
            s->command.matched.next = POLICY_WALK_EXCHANGES;
            name_copy(s->command.matched.next_exchange, e->name);
            return false;
        }
    }
    return true;
}

static void slice_propose(struct control *c, struct walker *w, usec_t now, struct control_effects *fx) {
    const struct policy_walk *walk = &w->tried;
    struct policy_match matches[COMMAND_MATCHES_MAX];
    struct slice s = {
        c, fx, w,
        .command = {
            .type = COMMAND_POLICIES_MATCHED,
            .matched = {.version = walk->version, .first = walk->next, .items = matches, .by_host = true}}};
    strcpy(s.command.matched.prefix, w->prefix);
    name_copy(s.command.matched.first_exchange, walk->exchange);
    bool ended = walk->next == POLICY_WALK_EXCHANGES ? slice_exchanges(&s, walk) : slice_mailboxes(&s, walk);
    w->proposed = ended || s.command.matched.count;
    w->large = s.partitions >= LARGE_PARTITIONS;
    w->again_at = now + (w->proposed ? control_wait(c, CONTROL_PROPOSE_US) : MATCHER_AGAIN_US);
    if (w->proposed)
        control_propose(c, &s.command, fx);
}

/* ---- all walks ---- */

static void walker_add(struct control *c, const struct policy_scope *scope) {
    struct walker *w;
    HASH_FIND_STR(c->walkers, scope->prefix, w);
    if (w || !scope->walk.next)
        return;
    w = xcalloc(1, sizeof *w);
    strcpy(w->prefix, scope->prefix);
    HASH_ADD_STR(c->walkers, prefix, w);
}

static void walker_free(struct control *c, struct walker *w) {
    HASH_DEL(c->walkers, w);
    free(w);
}

void control_forget_walks(struct control *c) {
    while (c->walkers)
        walker_free(c, c->walkers);
}

/* Returns the number of slices that are on their way. */
static unsigned walkers_follow_metadata(struct control *c, usec_t now) {
    const struct policies *table = metadata_policies(c->m);
    struct walker *w, *next;
    unsigned proposed = 0;
    walker_add(c, &table->all);
    for (size_t i = 0; i < table->walking.count; i++)
        walker_add(c, table->walking.items[i]);
    HASH_ITER(hh, c->walkers, w, next) {
        const struct policy_walk *walk = &metadata_policy_scope(c->m, w->prefix)->walk;
        bool has_moved = walk->version != w->tried.version || walk->next != w->tried.next ||
                         strcmp(walk->exchange, w->tried.exchange) != 0;
        if (has_moved && w->proposed && w->large)
            w->applied_at = now;
        else if (now >= w->applied_at + SHARDS_US)
            w->applied_at = 0;
        if (has_moved || now >= w->again_at) {
            w->tried = *walk;
            w->proposed = false;
            w->again_at = 0;
        }
        proposed += w->proposed;
        if (!walk->next)
            walker_free(c, w);
    }
    return proposed;
}

usec_t control_slice_applied_at(const struct control *c) {
    usec_t latest = 0;
    for (const struct walker *w = c->walkers; w; w = w->hh.next)
        latest = MAX(w->applied_at, latest);
    return latest;
}

void control_shards_have_read(struct control *c, usec_t until) {
    for (struct walker *w = c->walkers; w; w = w->hh.next)
        if (w->applied_at <= until)
            w->applied_at = 0;
}

/* The hosts take turns, and one that waits for a slow pattern holds up no other. */
void control_walk_policies(struct control *c, usec_t now, struct control_effects *fx) {
    unsigned slices = walkers_follow_metadata(c, now), left = HASH_COUNT(c->walkers);
    for (struct walker *w = c->walkers, *next; left > 0; w = next, left--) {
        next = w->hh.next;
        if (!w->again_at && !w->applied_at && slices++ < SLICES_MAX) {
            slice_propose(c, w, now, fx);
            HASH_DEL(c->walkers, w);
            HASH_ADD_STR(c->walkers, prefix, w);
        }
        if (!w->proposed && c->match_again_at <= now)
            c->match_again_at = now + MATCHER_AGAIN_US;
    }
}
