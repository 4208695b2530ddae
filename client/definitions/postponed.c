// SPDX-License-Identifier: Apache-2.0
/*
 * Orders the changes of policies and mailboxes. One that would remove messages is postponed until the rest of
 * the document is applied: that may make it harmless, or give its dead letters a route.
 */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/definitions/apply.h"
#include "client/definitions/change_plan.h"

/* One harmless change can make another one harmless, so these have several turns. */
enum { HARMLESS_TURNS = 16 };
enum { FEW_MAILBOXES = 256 }; /* the cluster brings a policy to so many in one step */

struct postponed {
    struct change change;
    size_t number; /* among the changes of a pass */
    const char *verb, *place, *details;
    enum turn { TURN_OPEN, TURN_HARMLESS, TURN_COSTLY = TURN_HARMLESS + HARMLESS_TURNS, TURN_NEVER } turn;
};

struct change_write {
    struct write write;
    struct change change;
};

static int change_write(mr_client *client, void *write, mr_error *error) {
    return change_make(client, &((struct change_write *)write)->change, error);
}

static void make(struct apply *a, const struct change *c, bool alone, const char *verb, const char *details) {
    struct change_write w = {{sizeof w, change_write, .alone = alone}, *c};
    apply_write(a, &w.write, verb, "%s", details);
}

/* After each change of a policy, the cluster visits all mailboxes of the virtual host. In a large one, only
 * the last change waits for this visit, and so it must be made after the others. */
static void make_in_order(struct apply *a, struct change c, size_t number, const char *verb,
                          const char *details) {
    struct change_plan_host *host = NULL;
    if (c.kind == CHANGE_POLICY_SET)
        host = change_plan_host(price_plan(a->result->price), c.policy.vhost, &a->error);
    if (host && !a->writes) {
        host->last_policy = number;
    } else if (host && host->mailboxes_count > FEW_MAILBOXES) {
        c.more_follow = number < host->last_policy;
        if (!c.more_follow)
            apply_await(a);
    }
    make(a, &c, false, verb, details);
}

/* Among policies of equal priority the oldest applies, so new ones must keep their order. A replaced policy
 * keeps its age. */
static bool would_overtake(const struct apply *a, const struct change *c, size_t earlier) {
    for (size_t i = 0; c->is_new_policy && i < earlier; i++) {
        const struct postponed *other = &a->postponed.items[i];
        const struct policy *x = &other->change.policy, *y = &c->policy;
        if (other->turn == TURN_OPEN && other->change.is_new_policy && x->priority == y->priority &&
            policy_layer(x) == policy_layer(y) && strcmp(x->vhost, y->vhost) == 0)
            return true;
    }
    return false;
}

static bool add_if_harmless(struct apply *a, const struct change *c, size_t earlier) {
    enum price_limit limit = a->options->keeps ? a->options->keeps : PRICE_KEEPS_MESSAGES;
    return !would_overtake(a, c, earlier) && price_add(a->result->price, c, limit, &a->error);
}

static const char *kept_text(struct document *d, const char *text) {
    return json_string_value(document_keep(d, json_string_nocheck(text), 0));
}

void apply_change(struct apply *a, const struct change *c, const char *verb, const char *details) {
    struct postponed_changes *all = &a->postponed;
    struct document *d = a->document;
    size_t number = all->seen++;
    if (d->errors_count)
        return;
    if (a->writes && all->passed < all->count && all->items[all->passed].number == number) {
        all->passed++;
    } else if (a->writes || add_if_harmless(a, c, all->count)) {
        make_in_order(a, *c, number, verb, details);
    } else {
        xgrow(&all->items, &all->capacity, all->count + 1, sizeof *all->items);
        all->items[all->count++] =
            (struct postponed){*c, number, verb, kept_text(d, d->place), kept_text(d, details)};
    }
}

static enum turn decide(struct apply *a, size_t i, enum turn turn) {
    const struct postponed *p = &a->postponed.items[i];
    if (turn < TURN_COSTLY)
        return add_if_harmless(a, &p->change, i) ? turn : TURN_OPEN;
    if (price_add(a->result->price, &p->change, a->options->keeps, &a->error))
        return turn;
    apply_leave(a, "%s %s%s; %s", p->verb, p->place, p->details, price_refusal(a->result->price));
    return TURN_NEVER;
}

/* False: the turn has no change. */
static bool take_turn(struct apply *a, enum turn turn) {
    struct document *d = a->document;
    bool has_change = false;
    for (size_t i = 0; i < a->postponed.count && !a->error.code && !d->errors_count; i++) {
        struct postponed *p = &a->postponed.items[i];
        snprintf(d->place, sizeof d->place, "%s", p->place);
        if (p->turn == TURN_OPEN)
            p->turn = decide(a, i, turn);
        if (p->turn == turn)
            make(a, &p->change, true, p->verb, p->details); /* its price counts on the earlier ones */
        has_change |= p->turn == turn;
    }
    return has_change;
}

void postponed_apply(struct apply *a) {
    a->postponed.seen = 0;
    for (enum turn turn = TURN_HARMLESS; turn < TURN_COSTLY; turn++)
        if (!take_turn(a, turn))
            break;
    take_turn(a, TURN_COSTLY);
}
