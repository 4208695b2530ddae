// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/watched.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uthash.h>

#include "base/name.h"
#include "base/now.h"
#include "base/xalloc.h"

enum {
    REVIEWS_MAX = 512,   /* in one request; instead of more, all mailboxes are listed */
    CLOCK_STEP_MS = 2000 /* after a larger step of the wall clock, the known times are outdated */
};

struct sample {
    bool known;
    struct tally_sums sums;
};

struct watched_mailbox {
    struct heap_node review;    /* first, so that the node's address is the mailbox's */
    uint64_t listed_in;         /* the number of a collection */
    struct sample last, before; /* from that collection on, and until then */
    uint64_t ready;
    UT_hash_handle hh;
    char name[];
};

static struct watched_mailbox *find(const struct watched *w, const char *name) {
    struct watched_mailbox *m;
    HASH_FIND_STR(w->mailboxes, name, m);
    return m;
}

/* False: too many reviews are due. */
static bool add_reviews(struct watched *w, struct proxy_stats_query *query) {
    for (struct heap_node *n; (n = heap_first(&w->reviews)) && n->key <= w->asked_ms;) {
        if (query->also_count == REVIEWS_MAX)
            return false;
        query->also[query->also_count++] = ((struct watched_mailbox *)n)->name;
        heap_remove(&w->reviews, n);
    }
    return true;
}

int watched_ask(struct watched *w, mr_client *client, int64_t timeout_ms, struct proxy_stats *out) {
    const char *due[REVIEWS_MAX];
    struct proxy_stats_query query = {.also = due};
    w->asked_ms = now_ms();
    int64_t wall_offset_ms = (int64_t)time(NULL) * 1000 - w->asked_ms;
    if (w->in_step && llabs(wall_offset_ms - w->wall_offset_ms) < CLOCK_STEP_MS)
        query.only_changes = add_reviews(w, &query);
    if (!query.only_changes)
        w->wall_offset_ms = wall_offset_ms;
    return proxy_stats_watch(client, &query, timeout_ms, out);
}

static void withdraw(struct watched *w, struct watched_mailbox *m) {
    w->ready -= m->ready;
    w->without_leader -= m->last.sums.without_leader;
    heap_remove(&w->reviews, &m->review);
}

static void put(struct watched *w, const struct mailbox_status *stats) {
    struct watched_mailbox *m = find(w, stats->name);
    if (!m) {
        size_t size = strlen(stats->name);
        m = xcalloc(1, sizeof *m + size + 1);
        memcpy(m->name, stats->name, size + 1);
        HASH_ADD_KEYPTR(hh, w->mailboxes, m->name, size, m);
    }
    withdraw(w, m);
    m->listed_in = w->collections;
    m->before = m->last;
    m->last = (struct sample){true, tally_sums_of(stats)};
    m->ready = 0;
    int64_t lasts_us = INT64_MAX;
    for (size_t i = 0; i < stats->subscriptions_count; i++) {
        m->ready += stats->subscriptions[i]->ready;
        if (stats->subscriptions[i]->verdict_lasts_us < lasts_us)
            lasts_us = stats->subscriptions[i]->verdict_lasts_us;
    }
    w->ready += m->ready;
    w->without_leader += stats->without_leader;
    if (lasts_us != INT64_MAX)
        heap_put(&w->reviews, &m->review, w->asked_ms + lasts_us / 1000);
}

static void forget(struct watched *w, struct watched_mailbox *m) {
    w->deleted(w->ctx, m->name);
    withdraw(w, m);
    HASH_DEL(w->mailboxes, m);
    free(m);
}

void watched_update(struct watched *w, const struct proxy_stats *news) {
    struct watched_mailbox *m, *next;
    w->collections++;
    w->in_step = news->stats && news->stats->complete;
    if (!news->stats)
        return;
    for (size_t i = 0; i < news->stats->count; i++)
        put(w, news->stats->mailboxes[i]);
    for (size_t i = 0; i < news->deleted_count; i++) {
        m = find(w, news->deleted[i]);
        if (m)
            forget(w, m);
    }
    if (news->only_changes)
        return;
    HASH_ITER(hh, w->mailboxes, m, next) {
        if (m->listed_in != w->collections)
            forget(w, m);
    }
}

struct tally_marks *watched_marks(const struct watched *w, const struct status_list *stats,
                                  bool before_last) {
    struct tally_marks *all = xmalloc(sizeof *all + stats->count * sizeof all->items[0]);
    all->count = 0;
    for (size_t i = 0; i < stats->count; i++) {
        const struct watched_mailbox *m = find(w, stats->mailboxes[i]->name);
        if (!m)
            continue;
        const struct sample *s = before_last && m->listed_in == w->collections ? &m->before : &m->last;
        if (!s->known)
            continue;
        struct tally_mark *mark = &all->items[all->count++];
        name_copy(mark->name, m->name);
        mark->sums = s->sums;
    }
    return all;
}

size_t watched_count(const struct watched *w) {
    return HASH_COUNT(w->mailboxes);
}
