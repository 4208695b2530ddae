// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/detector.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/xalloc.h"
#include "config/failure_times.h"
#include "model/status/states.h"

struct process {
    struct {
        uint32_t node;
        int index;
    } key;
    member_t member;
    enum detector_health health;
    bool distant;
    usec_t heard_at;
    usec_t vouched_at;
    usec_t refused_at; /* the latest refusal */
    usec_t dialled_at; /* its attempt did not begin before */
    UT_hash_handle hh;
    UT_hash_handle by_member;
};

struct node {
    uint32_t id;
    enum detector_health health;
    usec_t alone_since; /* since when its controller is not up; USEC_NEVER: it is up */
    usec_t dead_since;
    bool changed; /* the state of a process changed since the node was evaluated */
    UT_hash_handle hh;
};

struct detector {
    usec_t timeout;
    usec_t heartbeat;
    usec_t ticked_at;
    usec_t pause;     /* planned until the next tick */
    usec_t change_at; /* silence changes nothing before this time */
    struct process *processes;
    struct process *members;
    struct node *nodes;
};

const char *detector_health_name(enum detector_health h) {
    static const char *const names[] = {"unknown", "up", "suspect", "dead", "gone"};
    return names[h];
}

const char *detector_node_word(enum detector_health h) {
    if (h == DETECTOR_UP)
        return state_word(STATE_ALIVE);
    return state_word(h == DETECTOR_DEAD || h == DETECTOR_GONE ? STATE_DEAD : STATE_SUSPECT);
}

void detector_changes_clear(struct detector_changes *c) {
    c->count = 0;
}

void detector_changes_free(struct detector_changes *c) {
    free(c->items);
    *c = (struct detector_changes){0};
}

static void changed(struct detector_changes *out, const struct detector_change *change) {
    xgrow(&out->items, &out->capacity, out->count + 1, sizeof *out->items);
    out->items[out->count++] = *change;
}

/* ---- tables ---- */

struct detector *detector_new(usec_t timeout, usec_t heartbeat, usec_t now) {
    struct detector *d = xcalloc(1, sizeof *d);
    d->timeout = timeout;
    d->heartbeat = d->pause = heartbeat;
    d->change_at = USEC_NEVER;
    d->ticked_at = now;
    return d;
}

static void process_free(struct detector *d, struct process *p) {
    HASH_DEL(d->processes, p);
    if (p->member)
        HASH_DELETE(by_member, d->members, p);
    free(p);
}

void detector_free(struct detector *d) {
    if (!d)
        return;
    struct process *p, *next;
    HASH_ITER(hh, d->processes, p, next)
    process_free(d, p);
    HASH_FREE_ALL(d->nodes, free);
    free(d);
}

static struct process *process_find(const struct detector *d, uint32_t node, int index) {
    struct process *p, key = {0};
    key.key.node = node;
    key.key.index = index;
    HASH_FIND(hh, d->processes, &key.key, sizeof key.key, p);
    return p;
}

static struct process *process_of(const struct detector *d, member_t member) {
    struct process *p;
    HASH_FIND(by_member, d->members, &member, sizeof member, p);
    return p;
}

static struct node *node_find(const struct detector *d, uint32_t id) {
    struct node *n;
    HASH_FIND(hh, d->nodes, &id, sizeof id, n);
    return n;
}

bool detector_watch(struct detector *d, uint32_t node, int index, member_t member, usec_t now) {
    struct process *p = process_find(d, node, index);
    if (!p) {
        CHECK(HASH_COUNT(d->processes) < DETECTOR_PROCESSES_MAX);
        p = xcalloc(1, sizeof *p);
        p->key.node = node;
        p->key.index = index;
        p->heard_at = now;
        HASH_ADD(hh, d->processes, key, sizeof p->key, p);
        struct node *n = node_find(d, node);
        if (!n) {
            n = xcalloc(1, sizeof *n);
            *n = (struct node){.id = node, .alone_since = USEC_NEVER, .dead_since = USEC_NEVER};
            HASH_ADD(hh, d->nodes, id, sizeof n->id, n);
        }
        n->changed = true;
    }
    if (p->member == member)
        return false;
    if (p->member)
        HASH_DELETE(by_member, d->members, p);
    /* If two processes have the same member (a copied folder, a replaced disk), the last call counts. */
    struct process *other = process_of(d, member);
    if (other) {
        HASH_DELETE(by_member, d->members, other);
        other->member = 0;
    }
    p->member = member;
    if (member)
        HASH_ADD(by_member, d->members, member, sizeof p->member, p);
    return true;
}

void detector_set_distant(struct detector *d, uint32_t node, bool distant) {
    struct process *p;
    for (int index = DETECTOR_CONTROLLER; (p = process_find(d, node, index)); index++)
        p->distant = distant;
}

void detector_forget_node(struct detector *d, uint32_t id) {
    struct process *p, *next;
    HASH_ITER(hh, d->processes, p, next) {
        if (p->key.node == id)
            process_free(d, p);
    }
    struct node *n = node_find(d, id);
    if (n) {
        HASH_DEL(d->nodes, n);
        free(n);
    }
}

/* ---- evaluation ---- */

static usec_t earlier(usec_t a, usec_t b) {
    return a < b ? a : b;
}

static usec_t alive_at(const struct process *p) {
    return p->heard_at > p->vouched_at ? p->heard_at : p->vouched_at;
}

static struct failure_times times_of(const struct detector *d, const struct process *p) {
    return failure_times(d->timeout * (p->distant ? FAILURE_DISTANT_FACTOR : 1));
}

/* When the process changes its state if it stays silent. */
static usec_t next_change(const struct detector *d, const struct process *p) {
    if (p->health == DETECTOR_GONE || p->health == DETECTOR_DEAD)
        return USEC_NEVER;
    return alive_at(p) + (p->health == DETECTOR_UP ? times_of(d, p).suspect : times_of(d, p).dead);
}

static void process_set_health(struct detector *d, struct process *p, enum detector_health to, usec_t now,
                               struct detector_changes *out) {
    if (p->health == to)
        return;
    changed(out, &(struct detector_change){.node = p->key.node,
                                           .index = p->key.index,
                                           .member = p->member,
                                           .from = p->health,
                                           .to = to,
                                           .silent = now - alive_at(p)});
    p->health = to;
    node_find(d, p->key.node)->changed = true;
}

static void node_evaluate(struct detector *d, struct node *n, usec_t now, struct detector_changes *out) {
    bool any_up = false, any_suspect = false, any_unknown = false;
    enum detector_health controller = DETECTOR_UNKNOWN;
    usec_t heard_at = 0;
    for (const struct process *p = d->processes; p; p = p->hh.next) {
        if (p->key.node != n->id)
            continue;
        any_up |= p->health == DETECTOR_UP;
        any_suspect |= p->health == DETECTOR_SUSPECT;
        any_unknown |= p->health == DETECTOR_UNKNOWN;
        if (p->key.index == DETECTOR_CONTROLLER)
            controller = p->health;
        if (p->heard_at > heard_at)
            heard_at = p->heard_at;
    }
    n->changed = false;
    if (controller == DETECTOR_UP)
        n->alone_since = USEC_NEVER;
    else if (n->alone_since == USEC_NEVER)
        n->alone_since = now;
    enum detector_health to = any_unknown ? DETECTOR_UNKNOWN : DETECTOR_DEAD;
    if (controller == DETECTOR_UP || (any_up && now - n->alone_since < DETECTOR_CONTROLLER_GRACE_US))
        to = DETECTOR_UP;
    else if (any_up || any_suspect)
        to = DETECTOR_SUSPECT;
    if (to == n->health)
        return;
    n->dead_since = to == DETECTOR_DEAD ? now : USEC_NEVER;
    changed(out, &(struct detector_change){
                     .is_node = true, .node = n->id, .from = n->health, .to = to, .silent = now - heard_at});
    n->health = to;
}

void detector_heard(struct detector *d, uint32_t node, int index, usec_t now, struct detector_changes *out) {
    struct process *p = process_find(d, node, index);
    if (!p)
        return;
    p->heard_at = now;
    if (p->health == DETECTOR_UP)
        return;
    process_set_health(d, p, DETECTOR_UP, now, out);
    node_evaluate(d, node_find(d, node), now, out);
}

void detector_vouch(struct detector *d, member_t member, usec_t at) {
    struct process *p = process_of(d, member);
    if (!p)
        return;
    p->vouched_at = at;
    d->change_at = earlier(d->change_at, next_change(d, p));
}

void detector_gone(struct detector *d, uint32_t node, int index, usec_t now, struct detector_changes *out) {
    struct process *p = process_find(d, node, index);
    if (!p || p->health == DETECTOR_GONE)
        return;
    process_set_health(d, p, DETECTOR_GONE, now, out);
    node_evaluate(d, node_find(d, node), now, out);
}

void detector_refused(struct detector *d, uint32_t node, int index, usec_t now,
                      struct detector_changes *out) {
    struct process *p = process_find(d, node, index);
    if (!p)
        return;
    p->dialled_at = p->refused_at;
    p->refused_at = now;
    detector_gone(d, node, index, now, out);
}

void detector_tick(struct detector *d, usec_t now, struct detector_changes *out) {
    usec_t late = now - d->ticked_at - d->pause;
    d->change_at = USEC_NEVER;
    d->ticked_at = now;
    for (struct process *p = d->processes; p; p = p->hh.next) {
        if (late >= d->heartbeat) /* this process was suspended and has read nothing meanwhile */
            p->heard_at = earlier(now, alive_at(p) + late);
        usec_t silent = now - alive_at(p);
        if (p->health == DETECTOR_GONE || p->health == DETECTOR_DEAD)
            continue;
        if (silent >= times_of(d, p).dead)
            process_set_health(d, p, DETECTOR_DEAD, now, out);
        else if (silent >= times_of(d, p).suspect && p->health == DETECTOR_UP)
            process_set_health(d, p, DETECTOR_SUSPECT, now, out);
        d->change_at = earlier(d->change_at, next_change(d, p));
    }
    for (struct node *n = d->nodes; n; n = n->hh.next) {
        if (n->changed || (n->alone_since != USEC_NEVER && n->health == DETECTOR_UP))
            node_evaluate(d, n, now, out);
    }
}

usec_t detector_deadline(const struct detector *d) {
    usec_t at = d->ticked_at + d->pause;
    if (d->change_at >= at)
        return at;
    for (const struct process *p = d->processes; p; p = p->hh.next) /* frames may have arrived since */
        at = earlier(at, next_change(d, p));
    return at;
}

void detector_plan_tick(struct detector *d, usec_t pause) {
    d->pause = pause > d->heartbeat ? pause : d->heartbeat;
}

/* ---- questions ---- */

enum detector_health detector_node(const struct detector *d, uint32_t id) {
    const struct node *n = node_find(d, id);
    return n ? n->health : DETECTOR_UNKNOWN;
}

enum detector_health detector_process(const struct detector *d, uint32_t node, int index) {
    const struct process *p = process_find(d, node, index);
    return p ? p->health : DETECTOR_UNKNOWN;
}

enum detector_health detector_member(const struct detector *d, member_t member) {
    const struct process *p = process_of(d, member);
    return p ? p->health : DETECTOR_UNKNOWN;
}

bool detector_refused_since(const struct detector *d, member_t member, usec_t since) {
    const struct process *p = process_of(d, member);
    return p && p->dialled_at > since;
}

bool detector_majority(const struct detector *d, const struct replica_set *set) {
    uint32_t usable = 0;
    for (uint32_t i = 0; i < set->count; i++)
        usable += detector_usable(detector_member(d, set->members[i]));
    return usable * 2 > set->count;
}

usec_t detector_shards_heard_at(const struct detector *d, uint32_t node) {
    usec_t at = 0;
    const struct process *p;
    for (int index = 0; (p = process_find(d, node, index)); index++) {
        if (p->health != DETECTOR_UP)
            return 0;
        at = index ? earlier(at, p->heard_at) : p->heard_at;
    }
    return at;
}

usec_t detector_dead_since(const struct detector *d, uint32_t id) {
    const struct node *n = node_find(d, id);
    return n ? n->dead_since : USEC_NEVER;
}
