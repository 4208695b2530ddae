// SPDX-License-Identifier: Apache-2.0
#include "gateway/requests/dead_letter_roles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/dead_letter_key.h"
#include "model/forecast.h"

/* The way of dead letters. Thousands of mailboxes may share one, so only the first few follow it. */
struct way {
    char *name;
    size_t sources[2]; /* mailboxes that use it, by their `delays` */
    size_t targets;
    uint64_t last_target;
    UT_hash_handle hh;
};

struct role {
    uint64_t mailbox;
    bool forwards; /* its dead letters reach another mailbox */
    bool delays;
    bool fed[2]; /* by other mailboxes, by their `delays` */
    bool consumed;
    unsigned before; /* its flags when the review began */
    UT_hash_handle hh;
};

/* A mailbox whose dead letters are being followed. */
struct source {
    struct roles *all;
    const struct map *map;
    const struct exchanges *exchanges;
    const struct mailbox_settings *settings;
    bool by_key;             /* else each message has a key or headers of its own, and may reach any target */
    const struct role *role; /* NULL: only count the targets */
};

/* An operator may take a few messages out of a delay queue; that does not make it a work queue. */
static bool is_consumed(const Mr__MailboxStats *m) {
    for (size_t i = 0; i < m->n_subscriptions; i++) {
        const Mr__SubscriptionShow *s = m->subscriptions[i];
        uint64_t taken = MAX(s->acked, s->delivered);
        if (s->consumer_count || taken > s->dead / 2)
            return true;
    }
    return false;
}

static struct role *role_of(struct roles *all, uint64_t mailbox) {
    struct role *r;
    HASH_FIND(hh, all->by_id, &mailbox, sizeof mailbox, r);
    if (!r) {
        r = xcalloc(1, sizeof *r);
        r->mailbox = mailbox;
        HASH_ADD(hh, all->by_id, mailbox, sizeof mailbox, r);
    }
    return r;
}

static void reach(const struct source *from, struct way *w, const char *address) {
    struct map_resolved resolved;
    const struct map_mailbox *target = map_find(from->map, address);
    if (!target)
        target = map_resolve(from->map, address, &resolved);
    if (!target)
        return;
    w->targets++;
    w->last_target = target->id;
    if (from->role && from->role->mailbox != target->id)
        role_of(from->all, target->id)->fed[from->role->delays] = true;
}

static void follow(const struct source *from, struct way *w) {
    const struct mailbox_settings *s = from->settings;
    struct routes routes = {0};
    const char *key = from->by_key ? dead_letter_key_fixed(s->dead_letter_key) : NULL;
    w->targets = 0;
    forecast_targets(from->exchanges, s, key, &routes);
    for (size_t i = 0; i < routes.count; i++)
        reach(from, w, routes.items[i].mailbox);
    routes_free(&routes);
}

static struct way *way_of(const struct source *from) {
    const struct mailbox_settings *s = from->settings;
    char name[sizeof s->dead_letter + sizeof s->dead_letter_exchange + sizeof s->dead_letter_key];
    struct way *w;
    snprintf(name, sizeof name, "%s %s %s", s->dead_letter, s->dead_letter_exchange,
             from->by_key ? s->dead_letter_key : "");
    HASH_FIND_STR(from->all->ways, name, w);
    if (w)
        return w;
    w = xmalloc(sizeof *w);
    *w = (struct way){.name = xstrdup(name)};
    HASH_ADD_KEYPTR(hh, from->all->ways, w->name, strlen(w->name), w);
    follow(from, w);
    return w;
}

static bool is_source(const struct map_mailbox *box) {
    return box->settings.dead_letter[0] || box->settings.dead_letter_exchange[0];
}

static void add_source(struct roles *all, const struct map *map, const struct exchanges *exchanges,
                       const struct map_mailbox *box, bool consumed) {
    const struct mailbox_settings *s = &box->settings;
    const struct exchange *e = exchanges_find(exchanges, s->dead_letter_exchange);
    bool by_key = s->dead_letter_key[0] && (!e || e->type == EXCHANGE_DIRECT || e->type == EXCHANGE_TOPIC);
    struct source from = {all, map, exchanges, s, by_key};
    struct way *w = way_of(&from);
    struct role *r = role_of(all, box->id);
    r->forwards = w->targets > 1 || (w->targets && w->last_target != box->id);
    r->delays = r->forwards && s->dead_letter_on & DEAD_LETTER_ON_EXPIRED && !consumed;
    r->consumed = consumed;
    from.role = r;
    if (++w->sources[r->delays] <= 2) /* each feeds all targets but itself, so a third adds nothing */
        follow(&from, w);
}

void roles_add(struct roles *all, const struct map *map, const struct exchanges *exchanges,
               const struct map_mailbox *box, const Mr__MailboxStats *stats) {
    if (is_source(box))
        add_source(all, map, exchanges, box, is_consumed(stats));
}

/* What only delay queues feed is a work queue, unless it is a dead end that nobody has consumed. */
void roles_tell(const struct roles *all, const struct map_mailbox *box, Mr__MailboxStats *stats) {
    const struct role *r;
    HASH_FIND(hh, all->by_id, &box->id, sizeof box->id, r);
    stats->delays = r && r->delays;
    stats->collects = r && (r->fed[false] || (r->fed[true] && !r->forwards && !is_consumed(stats)));
    stats->collects |= route_is_aside(box->name, box->settings.declared_name);
}

void roles_update(struct roles *all, const struct map_mailbox *box, const Mr__MailboxStats *stats) {
    if (!is_source(box))
        return;
    struct role *r = role_of(all, box->id);
    all->outdated |= r->consumed != is_consumed(stats);
    r->consumed = is_consumed(stats);
}

static void way_free(struct way *w) {
    free(w->name);
    free(w);
}

static void clear_ways(struct roles *all) {
    HASH_FREE_ALL(all->ways, way_free);
}

static unsigned flags_of(const struct role *r) {
    return (unsigned)(r->forwards | r->delays << 1 | r->fed[false] << 2 | r->fed[true] << 3);
}

static void begin_review(struct roles *all) {
    clear_ways(all);
    for (struct role *r = all->by_id; r; r = r->hh.next) {
        r->before = flags_of(r);
        r->forwards = r->delays = r->fed[false] = r->fed[true] = false;
    }
    all->outdated = all->comparing = false;
    all->next = all->by_id;
}

bool roles_review(struct roles *all, const struct map *map, const struct exchanges *exchanges,
                  const struct map_mailbox **changed) {
    *changed = NULL;
    if (all->outdated && !all->next)
        begin_review(all);
    struct role *r = all->next;
    if (!r)
        return false;
    const struct map_mailbox *box = map_find_id(map, r->mailbox);
    all->next = r->hh.next;
    if (!box) {
        HASH_DEL(all->by_id, r);
        free(r);
    } else if (!all->comparing && is_source(box)) {
        add_source(all, map, exchanges, box, r->consumed);
    } else if (all->comparing && r->before != flags_of(r)) {
        *changed = box;
    }
    if (!all->next && !all->comparing) {
        all->comparing = true;
        all->next = all->by_id;
    }
    return true;
}

void roles_clear(struct roles *all) {
    clear_ways(all);
    HASH_FREE_ALL(all->by_id, free);
    *all = (struct roles){0};
}
