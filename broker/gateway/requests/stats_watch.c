// SPDX-License-Identifier: Apache-2.0
#include "gateway/requests/stats_watch.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/hash.h"
#include "base/xalloc.h"

enum {
    NAMES_MAX = 8192,
    WATCHES_MAX = 4 /* further ones are only for the node's own admin process */
};

struct shard_mark {
    uint64_t owner, mark;
    UT_hash_handle hh;
};

/* ---- names ---- */

bool changed_names_add(struct changed_names *set, const char *name) {
    struct changed_name *n;
    size_t size = strlen(name);
    HASH_FIND(hh, set->first, name, size, n);
    if (n)
        return false;
    set->overflowed |= HASH_COUNT(set->first) == NAMES_MAX;
    if (set->overflowed)
        return false;
    n = xmalloc(sizeof *n + size + 1);
    memcpy(n->text, name, size + 1);
    HASH_ADD_KEYPTR(hh, set->first, n->text, size, n);
    return true;
}

static void clear_names(struct changed_names *set) {
    HASH_FREE_ALL(set->first, free);
    set->overflowed = false;
}

static void on_map_change(void *gateway, const struct map_mailbox *box) {
    for (struct stats_watch *w = ((struct gateway *)gateway)->requests->watches; w; w = w->next)
        if (!w->pending.overflowed)
            changed_names_add(&w->pending, box->name);
}

uint64_t *watch_mailboxes(const struct stats_watch *w, size_t *count) {
    uint64_t *ids = xcalloc(HASH_COUNT(w->selected.first) + 1, sizeof *ids);
    *count = 0;
    for (const struct changed_name *n = w->selected.first; n; n = n->hh.next) {
        const struct map_mailbox *box = map_find(&w->gateway->map, n->text);
        if (box)
            ids[(*count)++] = box->id;
    }
    return ids;
}

uint64_t *watch_partitions(const struct stats_watch *w, size_t *count) {
    uint64_t *ids = NULL;
    size_t capacity = 0;
    *count = 0;
    for (const struct changed_name *n = w->selected.first; n; n = n->hh.next) {
        const struct map_mailbox *box = map_find(&w->gateway->map, n->text);
        for (size_t i = 0; box && i < box->partition_count; i++) {
            xgrow(&ids, &capacity, *count + 1, sizeof *ids);
            if (box->partitions[i])
                ids[(*count)++] = box->partitions[i]->id;
        }
    }
    return ids;
}

/* ---- shards ---- */

static struct shard_mark *find_mark(const struct stats_watch *w, const struct shard_link *l) {
    struct shard_mark *known;
    HASH_FIND(hh, w->marks, &l->owner, sizeof l->owner, known);
    return known;
}

uint64_t watch_mark_of(const struct stats_watch *w, const struct shard_link *l) {
    const struct shard_mark *known = find_mark(w, l);
    return known ? known->mark : 0;
}

void watch_take_reply(struct stats_watch *w, const struct shard_link *l, const Mr__ShowLedReply *m) {
    struct shard_mark *known = find_mark(w, l);
    if (!known) {
        known = xcalloc(1, sizeof *known);
        known->owner = l->owner;
        HASH_ADD(hh, w->marks, owner, sizeof known->owner, known);
    }
    known->mark = m->mark;
    for (size_t i = 0; i < m->n_changed; i++) {
        const struct map_partition *p = map_find_partition(&w->gateway->map, m->changed[i]);
        if (p && p->mailbox)
            changed_names_add(&w->selected, p->mailbox->name);
    }
}

bool watch_knows_changes(const struct stats_watch *w) {
    size_t links = 0;
    for (const struct shard_link *l = shards_first(w->gateway); l; l = l->next) {
        if (!l->link || !link_is_open(l->link))
            continue;
        if (!watch_mark_of(w, l))
            return false;
        links++;
    }
    return links == HASH_COUNT(w->marks) && !w->selected.overflowed;
}

/* ---- requests ---- */

static struct stats_watch *watch_of(const struct session *s) {
    struct stats_watch *w;
    LL_SEARCH_SCALAR(s->gateway->requests->watches, w, session, s->number);
    return w;
}

/* NULL: there are too many. */
static struct stats_watch *watch_new(const struct session *s) {
    struct gateway *g = s->gateway;
    struct stats_watch *w;
    int count;
    LL_COUNT(g->requests->watches, w, count);
    if (count >= WATCHES_MAX && !s->of_admin)
        return NULL;
    w = xmalloc(sizeof *w);
    *w = (struct stats_watch){.gateway = g, .session = s->number};
    LL_PREPEND(g->requests->watches, w);
    g->map.observer = on_map_change;
    g->map.observer_ctx = g;
    return w;
}

struct stats_watch *watch_begin(struct session *s, const Mr__StatsGet *what, bool *only_changes) {
    const struct gateway *g = s->gateway;
    *only_changes = false;
    if (!what->watch || what->node[0] || what->mailbox[0])
        return NULL;
    struct stats_watch *w = watch_of(s);
    if (!rights_allow(s, MAY_SEE_ALL, "") || (w && w->in_use)) {
        if (w)
            w->pending.overflowed = true; /* the client gets a reply of which the watch knows nothing */
        return NULL;
    }
    if (!w)
        w = watch_new(s);
    if (!w)
        return NULL;
    w->in_use = true;
    w->selected = w->pending;
    w->pending = (struct changed_names){0};
    for (size_t i = 0; i < what->n_also && !w->selected.overflowed; i++)
        if (name_valid(what->also[i]))
            changed_names_add(&w->selected, what->also[i]);
    w->roles.outdated |= w->map_version != g->map.version || w->exchanges_version != routes_table(g)->version;
    w->map_version = g->map.version;
    w->exchanges_version = routes_table(g)->version;
    *only_changes = what->only_changes && w->in_step && watch_knows_changes(w);
    return w;
}

void watch_end(struct stats_watch *w, bool complete) {
    w->in_use = false;
    w->in_step = complete && !w->selected.overflowed;
    clear_names(&w->selected);
}

void watch_reset(struct stats_watch *w) {
    HASH_FREE_ALL(w->marks, free);
    clear_names(&w->selected);
    roles_clear(&w->roles);
}

void watch_forget_session(const struct session *s) {
    struct stats_watch *w = watch_of(s);
    if (!w)
        return;
    LL_DELETE(s->gateway->requests->watches, w);
    watch_reset(w);
    clear_names(&w->pending);
    free(w);
}
