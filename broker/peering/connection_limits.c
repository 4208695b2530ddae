// SPDX-License-Identifier: Apache-2.0
#include "peering/connection_limits.h"

#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/level.h"
#include "base/log.h"

#define ANSWER_US     (2 * USEC_S) /* longer than the controller waits for the others */
#define LIMITS_US     (1 * USEC_S)
#define CONTESTED_US  (10 * USEC_MS) /* the longest pauses before the next census */
#define INCOMPLETE_US (100 * USEC_MS)

enum { ASKED_MAX = 512 }; /* claims in one census */

#define KEYS_EACH(c, e) for (struct census_entry **e = (c)->keys; e < (c)->keys + CLAIM_KEYS && *e; e++)

/* ---- decisions ---- */

/* list NULL: the claim no longer waits. */
static void move(struct places *p, struct claim *c, struct claim **list) {
    KEYS_EACH(c, e) {
        (*e)->item.wanted += (uint32_t)((list == &p->asked) - (c->list == &p->asked));
    }
    if (c->list)
        DL_DELETE(*c->list, c);
    c->list = list;
    if (list)
        DL_APPEND(*list, c);
}

static void decide(struct places *p, struct claim *c, const Mr__CensusItem *reached) {
    move(p, c, NULL);
    c->held += !reached;
    KEYS_EACH(c, e) {
        (*e)->item.held += !reached;
    }
    c->decided(c, reached);
}

static bool is_limited(const struct places *p, struct claim *c) {
    KEYS_EACH(c, e) {
        if (census_find(p->limits, (*e)->item.key))
            return true;
    }
    return false;
}

static const Mr__CensusItem *limit_reached(const struct places *p, struct claim *c,
                                           struct census_entry *others, bool with_wanted) {
    KEYS_EACH(c, e) {
        const struct census_entry *limit = census_find(p->limits, (*e)->item.key);
        const struct census_entry *other = census_find(others, (*e)->item.key);
        uint64_t taken = (*e)->item.held;
        if (other)
            taken += other->item.held + (with_wanted ? other->item.wanted : 0);
        if (limit && taken >= limit->item.limit)
            return &limit->item;
    }
    return NULL;
}

/* ---- the census ---- */

static void conclude(struct places *p, const Mr__Census *m) {
    struct census_entry *others = NULL;
    usec_t now = loop_now(p->loop), pause = 0;
    census_add(&others, m);
    for (struct claim *c; (c = p->asked);) {
        const Mr__CensusItem *full = limit_reached(p, c, others, false);
        const Mr__CensusItem *contested = limit_reached(p, c, others, true);
        if (full || now >= c->deadline || (!contested && !m->incomplete)) {
            decide(p, c, full ? full : contested);
        } else {
            move(p, c, &p->queued);
            pause = m->incomplete ? INCOMPLETE_US : CONTESTED_US;
        }
    }
    census_clear(&others);
    loop_timer_start(p->loop, &p->timer, now + (usec_t)loop_random(p->loop, (uint64_t)pause + 1));
}

static void ask(struct places *p) {
    char *keys[ASKED_MAX * CLAIM_KEYS];
    size_t count = 0;
    for (int i = 0; i < ASKED_MAX && p->queued; i++) {
        struct claim *c = p->queued;
        if (!is_limited(p, c)) {
            decide(p, c, NULL);
            continue;
        }
        move(p, c, &p->asked);
        KEYS_EACH(c, e) {
            if ((*e)->item.wanted == 1) /* each key once */
                keys[count++] = (*e)->item.key;
        }
    }
    p->number++;
    bool sent = count && p->controller &&
                SEND(p->controller, census_ask, .number = p->number, .keys = keys, .n_keys = count) == ERR_OK;
    loop_timer_start(p->loop, &p->timer, loop_now(p->loop) + (sent ? ANSWER_US : 0));
}

static void on_timer(struct loop_timer *timer) {
    struct places *p = (struct places *)((char *)timer - offsetof(struct places, timer));
    p->lacks_limits = false;
    if (p->asked)
        conclude(p, NEW(census, .incomplete = true));
    else if (p->queued)
        ask(p);
}

static void wake(struct places *p, usec_t after) {
    p->timer.fire = on_timer;
    loop_timer_start(p->loop, &p->timer, loop_now(p->loop) + after);
}

/* ---- the controller ---- */

void places_connect(struct places *p, struct link *controller) {
    bool counts = controller && link_level(controller) >= LEVEL_TENANTS;
    p->controller = counts ? controller : NULL;
    if (p->asked || (controller && !counts))
        wake(p, 0);
}

static void on_ask(const struct places *p, struct link *link, const Mr__CensusAsk *m) {
    struct census_entry *named = NULL;
    for (size_t i = 0; i < m->n_keys; i++) {
        struct census_entry *e = census_find(p->own, m->keys[i]);
        if (e && !census_find(named, m->keys[i]))
            census_add(&named, NEW(census, .items = (Mr__CensusItem *[]){&e->item}, .n_items = 1));
    }
    struct census_entry *told = m->n_keys ? named : p->own;
    Mr__CensusItem **items = census_items(told);
    SEND(link, census, .number = m->number, .items = items, .n_items = HASH_COUNT(told));
    free(items);
    census_clear(&named);
}

static void on_limits(struct places *p, const Mr__CensusLimits *m) {
    if (m->replaces)
        census_clear(&p->limits);
    for (size_t i = 0; i < m->n_items; i++) {
        struct census_entry *e = census_at(&p->limits, m->items[i]->key);
        e->item.limit = m->items[i]->limit;
        if (!m->items[i]->limited)
            census_remove(&p->limits, e);
    }
    if (p->lacks_limits)
        wake(p, 0);
}

bool places_receive(struct places *p, struct link *link, const struct frame *frame) {
    bool ours =
        frame->type == FRAME_CENSUS_ASK || frame->type == FRAME_CENSUS || frame->type == FRAME_CENSUS_LIMITS;
    const void *m = ours ? frame_read(link, frame) : NULL;
    if (m && frame->type == FRAME_CENSUS_ASK)
        on_ask(p, link, m);
    else if (m && frame->type == FRAME_CENSUS_LIMITS)
        on_limits(p, m);
    else if (m && ((const Mr__Census *)m)->number == p->number)
        conclude(p, m);
    return ours;
}

const char *places_most(const struct places *p, char text[ERR_DETAIL_BYTES]) {
    const Mr__CensusItem *most = NULL;
    for (const struct census_entry *e = p->own; e; e = e->hh.next)
        if (e->item.key[0] == CENSUS_USER && (!most || e->item.held > most->held))
            most = &e->item;
    if (!most)
        return "";
    snprintf(text, ERR_DETAIL_BYTES, "; user '%.128s' has the most connections, %u", most->key + 1,
             most->held);
    return text;
}

void places_free(struct places *p) {
    loop_timer_stop(p->loop, &p->timer);
    census_clear(&p->limits);
}

/* ---- claims ---- */

void claim_under(struct places *p, struct claim *c, enum census_kind kind, const char *name) {
    struct census_entry *e = census_of(&p->own, kind, name);
    e->claims++;
    c->keys[c->keys[0] != NULL] = e;
}

void claim_more(struct places *p, struct claim *c) {
    const Mr__CensusItem *reached = limit_reached(p, c, NULL, false);
    if (reached || (!p->lacks_limits && !is_limited(p, c))) {
        decide(p, c, reached);
        return;
    }
    c->deadline = loop_now(p->loop) + PLACES_WAIT_US;
    move(p, c, &p->queued);
    if (!loop_timer_started(&p->timer))
        wake(p, p->lacks_limits ? LIMITS_US : 0);
}

void claim_less(struct claim *c) {
    if (!c->held)
        return;
    c->held--;
    KEYS_EACH(c, e) {
        (*e)->item.held--;
    }
}

void claim_end(struct places *p, struct claim *c) {
    move(p, c, NULL);
    KEYS_EACH(c, e) {
        (*e)->item.held -= c->held;
        if (--(*e)->claims == 0)
            census_remove(&p->own, *e);
    }
    *c = (struct claim){0};
}

void claim_refusal(const Mr__CensusItem *reached, const char *user, const char *vhost, const char *peer,
                   char text[ERR_DETAIL_BYTES]) {
    bool of_host = reached->key[0] == CENSUS_VHOST;
    if (of_host)
        snprintf(text, ERR_DETAIL_BYTES,
                 "access to vhost '%.70s' refused for user '%.70s': connection limit (%u) is reached", vhost,
                 user, reached->limit);
    else if (reached->key[0] == CENSUS_USER)
        snprintf(text, ERR_DETAIL_BYTES,
                 "connection refused for user '%.128s': user connection limit (%u) is reached", user,
                 reached->limit);
    else
        snprintf(
            text, ERR_DETAIL_BYTES,
            "number of channels opened for user '%.128s' has reached the maximum allowed user limit of (%u)",
            user, reached->limit);
    log_event(LOG_WARN, EVENT_LIMIT_REACHED, of_host ? vhost : user, "%s: %s, from %s",
              reached->key[0] == CENSUS_CHANNELS ? "max-channels" : "max-connections", text, peer);
}
