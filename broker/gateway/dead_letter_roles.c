// SPDX-License-Identifier: Apache-2.0
#include "gateway/dead_letter_roles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/route.h"
#include "base/xalloc.h"

/* The way of dead letters. Thousands of mailboxes may share one, so each is followed once. */
struct way {
    char *name;
    size_t sources[2]; /* mailboxes that use it, by their `delays` */
    struct role **targets;
    size_t count;
    UT_hash_handle hh;
};

struct role {
    Mr__MailboxStats *stats;
    const struct way *way; /* of its own dead letters; NULL: none */
    bool consumed;
    bool forwards; /* its dead letters reach another mailbox */
    bool fed[2];   /* by other mailboxes, by their `delays` */
    UT_hash_handle hh;
};

struct survey {
    const struct map *map;
    const struct exchanges *exchanges;
    struct role *roles; /* by name */
    struct way *ways;   /* by name */
};

/* An operator may take a few messages out of a delay queue; that does not make it a work queue. */
static bool is_consumed(const Mr__MailboxStats *m) {
    for (size_t i = 0; i < m->n_subscriptions; i++) {
        const Mr__SubscriptionShow *s = m->subscriptions[i];
        uint64_t taken = s->acked > s->delivered ? s->acked : s->delivered;
        if (s->consumer_count || taken > s->dead / 2)
            return true;
    }
    return false;
}

static void add_target(struct survey *v, struct way *w, const char *address) {
    struct map_resolved resolved;
    struct role *target;
    if (!map_find(v->map, address) && map_resolve(v->map, address, &resolved))
        address = resolved.mailbox;
    HASH_FIND_STR(v->roles, address, target);
    if (target)
        w->targets[w->count++] = target;
}

/* Where each message has a key or headers of its own, the targets are all that it may reach. */
static struct way *way_of(struct survey *v, const struct mailbox_settings *s) {
    const struct exchange *e = exchanges_find(v->exchanges, s->dead_letter_exchange);
    bool by_key = s->dead_letter_key[0] && (!e || e->type == EXCHANGE_DIRECT || e->type == EXCHANGE_TOPIC);
    char name[sizeof s->dead_letter + sizeof s->dead_letter_exchange + sizeof s->dead_letter_key];
    struct way *w;
    snprintf(name, sizeof name, "%s %s %s", s->dead_letter, s->dead_letter_exchange,
             by_key ? s->dead_letter_key : "");
    HASH_FIND_STR(v->ways, name, w);
    if (w)
        return w;
    struct routes routes = {0};
    struct route_message message = {strcmp(s->dead_letter_key, "\"\"") == 0 ? "" : s->dead_letter_key};
    if (s->dead_letter_exchange[0])
        route_targets(v->exchanges, s->dead_letter_exchange, by_key ? &message : NULL, &routes);
    w = xmalloc(sizeof *w);
    *w = (struct way){.name = xstrdup(name), .targets = xcalloc(routes.count + 1, sizeof *w->targets)};
    HASH_ADD_KEYPTR(hh, v->ways, w->name, strlen(w->name), w);
    if (s->dead_letter[0])
        add_target(v, w, s->dead_letter);
    for (size_t i = 0; i < routes.count; i++)
        add_target(v, w, routes.items[i].mailbox);
    routes_free(&routes);
    return w;
}

static void add_source(struct survey *v, struct role *r) {
    const struct mailbox_settings *s = &map_find(v->map, r->stats->name)->settings;
    if (!s->dead_letter[0] && !s->dead_letter_exchange[0])
        return;
    struct way *w = way_of(v, s);
    r->way = w;
    r->forwards = w->count > 1 || (w->count && w->targets[0] != r);
    r->stats->delays = r->forwards && s->dead_letter_on & DEAD_LETTER_ON_EXPIRED && !r->consumed;
    w->sources[r->stats->delays]++;
}

static void feed_targets(const struct way *w) {
    for (size_t i = 0; i < w->count; i++) {
        struct role *r = w->targets[i];
        for (int delays = 0; delays < 2; delays++)
            r->fed[delays] |= w->sources[delays] > (size_t)(r->way == w && r->stats->delays == delays);
    }
}

void dead_letter_roles(const struct map *map, const struct exchanges *exchanges, Mr__MailboxStats *stats,
                       size_t count) {
    struct survey v = {map, exchanges};
    struct role *roles = xcalloc(count + 1, sizeof *roles);
    struct way *w, *next;
    for (size_t i = 0; i < count; i++) {
        roles[i] = (struct role){.stats = &stats[i], .consumed = is_consumed(&stats[i])};
        HASH_ADD_KEYPTR(hh, v.roles, stats[i].name, strlen(stats[i].name), &roles[i]);
    }
    for (size_t i = 0; i < count; i++)
        add_source(&v, &roles[i]);
    HASH_ITER(hh, v.ways, w, next) {
        feed_targets(w);
    }
    /* What only delay queues feed is a work queue, unless it is a dead end that nobody has consumed. */
    for (struct role *r = roles; r < roles + count; r++)
        r->stats->collects = r->fed[false] || (r->fed[true] && !r->forwards && !r->consumed);
    HASH_ITER(hh, v.ways, w, next) {
        HASH_DEL(v.ways, w);
        free(w->name);
        free(w->targets);
        free(w);
    }
    HASH_CLEAR(hh, v.roles);
    free(roles);
}
