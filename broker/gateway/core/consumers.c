// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/consumers.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/check.h"
#include "testing/mutation.h"
#include "base/utf8.h"
#include "base/xalloc.h"

/* Lend at least this part (1/8) of a consumer's credit at once, so that many small settlements do not
 * cause a Lend frame each. */
enum { LEND_SHARE = 8 };
enum { LINE_ORDERS = 16 };
/* One consumer takes this part of the bytes that are left for kept credit. */
enum { KEEP_SHARE = 16 };
/* The credit of a reader that is so far behind may wait for the disk. Such readers leave a part of the limits
 * in bytes to the other consumers. */
enum { REPLAY_BYTES_MIN = 1 << 20, REPLAY_SPARED_SHARE = 4 };

void consumers_init(struct consumers *t, uint64_t lent_bytes_max) {
    memset(t, 0, sizeof *t);
    t->lent_bytes_max = lent_bytes_max;
}

/* ---- groups ---- */

static struct group_list *group_list_find(const struct consumers *t, uint64_t mailbox) {
    struct group_list *l;
    HASH_FIND(hh, t->mailboxes, &mailbox, sizeof mailbox, l);
    return l;
}

struct group *consumers_groups(const struct consumers *t, uint64_t mailbox) {
    struct group_list *l = group_list_find(t, mailbox);
    return l ? l->first : NULL;
}

struct group *consumers_group(const struct consumers *t, uint64_t mailbox, const char *subscription) {
    struct group *g = consumers_groups(t, mailbox);
    while (g && strcmp(g->subscription, subscription) != 0)
        g = g->next_of_mailbox;
    return g;
}

/* ---- consumers ---- */

/* The key is hashed as bytes, including its padding. */
static struct consumer_key key_of(const struct group *group, const uint8_t id[CONSUMER_ID_BYTES]) {
    struct consumer_key key;
    memset(&key, 0, sizeof key);
    memcpy(key.id, id, CONSUMER_ID_BYTES);
    key.group = group;
    return key;
}

struct consumer *consumers_find(const struct consumers *t, const struct group *group,
                                const uint8_t id[CONSUMER_ID_BYTES]) {
    struct consumer_key key = key_of(group, id);
    struct consumer *c;
    HASH_FIND(hh, t->by_key, &key, sizeof key, c);
    return c;
}

struct consumer *consumers_numbered(const struct consumers *t, uint64_t number) {
    struct consumer *c;
    HASH_FIND(hh_number, t->by_number, &number, sizeof number, c);
    return c;
}

static void pending_add(struct consumers *t, struct consumer *c) {
    if (c->pending || c->paused || (!c->wanting && !c->eager))
        return;
    c->pending = true;
    DL_APPEND2(t->pending, c, prev_pending, next_pending);
}

static void pending_remove(struct consumers *t, struct consumer *c) {
    if (!c->pending)
        return;
    c->pending = false;
    DL_DELETE2(t->pending, c, prev_pending, next_pending);
}

void consumer_unfinished(struct consumers *t, struct consumer *c, bool unfinished) {
    if (unfinished && !c->prev_unfinished)
        DL_APPEND2(t->unfinished, c, prev_unfinished, next_unfinished);
    if (!unfinished && c->prev_unfinished) {
        DL_DELETE2(t->unfinished, c, prev_unfinished, next_unfinished);
        c->prev_unfinished = NULL;
    }
}

struct consumer *consumers_add(struct consumers *t, uint64_t mailbox, const char *subscription,
                               uint32_t partitions, const uint8_t id[CONSUMER_ID_BYTES], const char *client,
                               uint32_t credit, uint64_t *session_lent_bytes) {
    if (t->parts + partitions > CONSUMERS_PARTS_MAX)
        return NULL;
    struct group *g = consumers_group(t, mailbox, subscription);
    if (!g) {
        struct group_list *l = group_list_find(t, mailbox);
        if (!l) {
            l = xcalloc(1, sizeof *l);
            l->mailbox = mailbox;
            HASH_ADD(hh, t->mailboxes, mailbox, sizeof l->mailbox, l);
        }
        CHECK(strlen(subscription) <= NAME_BYTES_MAX);
        g = xcalloc(1, sizeof *g);
        g->mailbox = mailbox;
        strcpy(g->subscription, subscription);
        g->partitions = partitions;
        g->lines = xcalloc(partitions, sizeof *g->lines);
        LL_PREPEND2(l->first, g, next_of_mailbox);
    }
    CHECK(g->partitions == partitions && !consumers_find(t, g, id));
    struct consumer *c = xcalloc(1, sizeof *c);
    c->key = key_of(g, id);
    c->number = ++t->last_number;
    c->group = g;
    utf8_copy(c->client, sizeof c->client, client);
    c->credit = credit < CONSUMER_CREDIT_MAX ? credit : CONSUMER_CREDIT_MAX;
    c->session_lent_bytes = session_lent_bytes;
    c->parts = xcalloc(partitions, sizeof *c->parts);
    for (uint32_t i = 0; i < partitions; i++) {
        c->parts[i].consumer = c;
        c->parts[i].number = i;
    }
    DL_APPEND(g->consumers, c);
    g->count++;
    HASH_ADD(hh, t->by_key, key, sizeof c->key, c);
    HASH_ADD(hh_number, t->by_number, number, sizeof c->number, c);
    t->parts += partitions;
    consumer_unfinished(t, c, true);
    return c;
}

/* ---- the lines ---- */

static struct line *line_of(const struct part *p) {
    return &p->consumer->group->lines[p->number];
}

bool group_is_asked_by_load(const struct group *group) {
    return group->by_load && !group->automatic;
}

static void line_rotate(struct line *l) {
    struct part *p = l->first;
    DL_DELETE2(l->first, p, prev_in_line, next_in_line);
    DL_APPEND2(l->first, p, prev_in_line, next_in_line);
}

static void line_join(struct part *p, bool in_front) {
    struct line *l = line_of(p);
    p->last_want = 0;
    if (p->prev_in_line || p->state != PART_ATTACHED)
        return;
    if (in_front)
        DL_PREPEND2(l->first, p, prev_in_line, next_in_line);
    else
        DL_APPEND2(l->first, p, prev_in_line, next_in_line);
    l->count++;
    p->used = false;
}

static void line_leave(struct part *p) {
    struct line *l = line_of(p);
    if (!p->prev_in_line)
        return;
    DL_DELETE2(l->first, p, prev_in_line, next_in_line);
    p->prev_in_line = NULL;
    l->count--;
}

static void set_demand(struct consumers *t, struct line *l, uint64_t demand) {
    if (demand && !l->demand)
        DL_APPEND(t->demanding, l);
    if (!demand && l->demand)
        DL_DELETE(t->demanding, l);
    l->demand = demand < UINT32_MAX ? demand : UINT32_MAX;
}

/* ---- credit ---- */

static struct part *part_of(struct consumer *c, uint32_t partition) {
    CHECK(partition < c->group->partitions);
    return &c->parts[partition];
}

/* Only this function changes `lent`, so that the sums stay correct. */
static void set_lent(struct consumers *t, struct part *p, uint32_t lent) {
    struct consumer *c = p->consumer;
    uint64_t before = (uint64_t)p->lent * p->lent_message_bytes;
    uint64_t after = (uint64_t)lent * p->lent_message_bytes;
    c->lent = c->lent - p->lent + lent;
    c->lent_bytes = c->lent_bytes - before + after;
    *c->session_lent_bytes = *c->session_lent_bytes - before + after;
    t->lent_bytes = t->lent_bytes - before + after;
    line_of(p)->lent = line_of(p)->lent - p->lent + lent;
    p->lent = lent;
}

void part_guess(struct part *p, uint32_t messages) {
    p->consumer->guessed = p->consumer->guessed - p->guessed + messages;
    p->guessed = messages;
}

/* Follows larger messages at once, and smaller ones slowly (a moving mean). */
static void update_message_bytes(struct consumer *c, uint32_t count, size_t bytes) {
    uint64_t mean = bytes / count + 1;
    if (mean > UINT32_MAX)
        mean = UINT32_MAX;
    if (mean > c->message_bytes)
        c->message_bytes = (uint32_t)mean;
    else
        c->message_bytes = (uint32_t)((c->message_bytes * 7ull + mean) / 8);
}

uint64_t consumer_unsettled(const struct consumer *c) {
    return c->held > c->acking ? c->held - c->acking : 0;
}

static uint64_t credit_free(const struct consumer *c) {
    uint64_t used = c->lent + (MUTATED(held_not_counted) ? 0 : consumer_unsettled(c));
    return used < c->credit && !c->unresolved ? c->credit - used : 0;
}

void consumers_remove(struct consumers *t, struct consumer *c) {
    struct group *g = c->group;
    consumer_pause(t, c, false);
    consumer_unfinished(t, c, false);
    pending_remove(t, c);
    for (uint32_t i = 0; i < g->partitions; i++) {
        set_lent(t, &c->parts[i], 0);
        line_leave(&c->parts[i]);
        t->ranges -= c->parts[i].unacked.capacity;
        unacked_free(&c->parts[i].unacked);
    }
    HASH_DELETE(hh, t->by_key, c);
    HASH_DELETE(hh_number, t->by_number, c);
    DL_DELETE(g->consumers, c);
    g->count--;
    consumer_set_automatic(c, false);
    t->parts -= g->partitions;
    free(c->parts);
    free(c->starts);
    free(c);
    if (g->consumers)
        return;
    struct group_list *l = group_list_find(t, g->mailbox);
    LL_DELETE2(l->first, g, next_of_mailbox);
    if (!l->first) {
        HASH_DEL(t->mailboxes, l);
        free(l);
    }
    for (uint32_t i = 0; i < g->partitions; i++)
        set_demand(t, &g->lines[i], 0);
    free(g->lines);
    free(g);
}

void consumers_free(struct consumers *t) {
    struct consumer *c, *tmp;
    HASH_ITER(hh, t->by_key, c, tmp) {
        consumers_remove(t, c);
    }
}

size_t consumers_memory(const struct consumers *t) {
    return HASH_COUNT(t->by_key) * sizeof(struct consumer) + t->parts * sizeof(struct part) +
           t->ranges * sizeof(struct unacked_range);
}

/* Applies unacked_add or unacked_remove, and counts the memory that this takes. */
static uint64_t change_unacked(struct consumers *t, struct part *p,
                               uint64_t (*change)(struct unacked *, const struct unacked_range *),
                               const struct unacked_range *range) {
    t->ranges -= p->unacked.capacity;
    uint64_t messages = change(&p->unacked, range);
    t->ranges += p->unacked.capacity;
    return messages;
}

void consumer_present(struct consumers *t, struct consumer *c, uint32_t partition,
                      const struct unacked_range *range) {
    c->held += change_unacked(t, part_of(c, partition), unacked_add, range);
    c->workload.pending = c->held;
}

void consumer_credit(struct consumers *t, struct consumer *c, uint32_t credit) {
    c->credit = credit < CONSUMER_CREDIT_MAX ? credit : CONSUMER_CREDIT_MAX;
    c->credit_changed = true;
    consumer_unfinished(t, c, true);
    pending_add(t, c);
}

void consumer_set_automatic(struct consumer *c, bool automatic) {
    c->group->automatic = c->group->automatic - c->automatic + automatic;
    c->automatic = automatic;
}

void consumer_bytes_until(struct consumers *t, struct consumer *c, uint64_t bytes) {
    c->bytes_until = bytes;
    pending_add(t, c);
}

void consumer_pause(struct consumers *t, struct consumer *c, bool paused) {
    if (c->gate && paused && !c->paused)
        DL_APPEND2(c->gate->paused, c, prev_paused, next_paused);
    if (c->gate && !paused && c->paused)
        DL_DELETE2(c->gate->paused, c, prev_paused, next_paused);
    c->paused = paused;
    if (paused)
        pending_remove(t, c);
    else
        pending_add(t, c);
}

void consumer_set_hung(struct consumer *c, bool hung) {
    c->hung = hung;
    for (uint32_t i = 0; !hung && i < c->group->partitions; i++)
        if (!c->parts[i].last_want)
            line_join(&c->parts[i], false);
}

bool consumer_paused(struct consumers *t, struct consumer *c) {
    if (c->gate && c->gate->closed)
        consumer_pause(t, c, true);
    return c->paused;
}

static void part_set_state(struct consumers *t, struct part *p, enum part_state state) {
    struct consumer *c = p->consumer;
    if (p->state == PART_IDLE && state != PART_IDLE)
        c->parts_open++;
    if (p->state != PART_IDLE && state == PART_IDLE)
        c->parts_open--;
    p->state = state;
    line_leave(p);
    part_guess(p, 0);
    p->drains = 0;
    p->keeps = p->declines = false;
    p->want = 0;
    p->last_want = 0;
    p->next_message_bytes = 0;
    if (!MUTATED(credit_lost_with_leader))
        set_lent(t, p, 0);
    pending_add(t, c);
}

void consumer_attaching(struct consumers *t, struct consumer *c, uint32_t partition, uint64_t epoch) {
    struct part *p = part_of(c, partition);
    part_set_state(t, p, PART_ATTACHING);
    p->epoch = epoch;
}

void consumer_attached(struct consumers *t, struct consumer *c, uint32_t partition) {
    struct part *p = part_of(c, partition);
    if (p->state == PART_ATTACHING) {
        p->state = PART_ATTACHED;
        line_join(p, false);
        /* Each line gets an order of its own. Otherwise all partitions would ask the same consumers. */
        for (size_t steps = partition % LINE_ORDERS; steps > 0; steps--)
            line_rotate(line_of(p));
    }
    pending_add(t, c);
}

void consumer_idle(struct consumers *t, struct consumer *c, uint32_t partition) {
    part_set_state(t, part_of(c, partition), PART_IDLE);
    consumer_unfinished(t, c, true);
}

static void want(struct consumer *c, struct part *p, uint64_t messages) {
    p->want = messages < CONSUMER_CREDIT_MAX ? messages : CONSUMER_CREDIT_MAX;
    p->last_want = (uint32_t)p->want;
    line_leave(p);
    if (!p->prev_wanting)
        DL_APPEND2(c->wanting, p, prev_wanting, next_wanting);
}

void consumer_ready(struct consumers *t, struct consumer *c, uint32_t partition, uint64_t messages,
                    uint32_t message_bytes) {
    struct part *p = part_of(c, partition);
    if (p->state != PART_ATTACHED || messages == 0)
        return;
    if (message_bytes == 0)
        message_bytes = CONSUMER_MESSAGE_BYTES_GUESS;
    if (p->next_message_bytes < message_bytes)
        p->next_message_bytes = message_bytes;
    c->replays = c->starts && messages > 1 + REPLAY_BYTES_MIN / message_bytes;
    want(c, p, messages);
    pending_add(t, c);
}

void consumers_ready(struct consumers *t, struct group *group, uint32_t partition, uint64_t messages,
                     uint32_t message_bytes) {
    struct consumer *c;
    DL_FOREACH(group->consumers, c) {
        consumer_ready(t, c, partition, messages, message_bytes);
    }
    group->lines[partition].in_use = false;
}

void consumers_ready_any(struct consumers *t, struct group *group, uint32_t partition, uint64_t messages,
                         uint32_t message_bytes) {
    CHECK(partition < group->partitions);
    struct line *l = &group->lines[partition];
    uint64_t demand = messages > CONSUMERS_ASKED_MIN ? messages : CONSUMERS_ASKED_MIN;
    l->in_use = true;
    l->message_bytes = message_bytes;
    set_demand(t, l, demand > l->demand ? demand : l->demand);
}

bool consumer_delivered(struct consumers *t, struct consumer *c, uint32_t partition,
                        const struct unacked_range *run, size_t bytes) {
    struct part *p = part_of(c, partition);
    if (p->state != PART_ATTACHED || run->epoch != p->epoch)
        return false;
    update_message_bytes(c, run->count, bytes);
    part_guess(p, 0);
    c->delivered_bytes += bytes;
    p->declines = false;
    p->next_message_bytes /= 2; /* those after it may be large, too */
    set_lent(t, p, p->lent > run->count ? p->lent - run->count : 0);
    c->held += change_unacked(t, p, unacked_add, run);
    p->used = p->last_want > 0;
    struct line *l = line_of(p);
    bool others_wait = l->in_use && l->first;
    if (others_wait && (p->last_want || (!p->keeps && !p->drains)))
        l->earned += 2ull * run->count;
    if (l->earned > l->lent) {
        l->message_bytes = c->message_bytes;
        set_demand(t, l, l->demand + l->earned);
        l->earned = 0;
    }
    /* it has used up at least half of its credit and has returned none, so the partition needs more */
    if (p->last_want > 0 && p->want == 0 && p->lent <= p->last_want / 2) {
        if (others_wait && !group_is_asked_by_load(c->group))
            line_join(p, false);
        else
            want(c, p, 2ull * p->last_want);
    }
    pending_add(t, c);
    return true;
}

void consumer_credit_back(struct consumers *t, struct consumer *c, uint32_t partition, uint32_t credit) {
    struct part *p = part_of(c, partition);
    part_guess(p, 0);
    p->declines = p->keeps && !p->drains;
    if (!MUTATED(credit_leaks))
        set_lent(t, p, p->lent > credit ? p->lent - credit : 0);
    p->want = 0;
    p->next_message_bytes = 0;
    line_of(p)->earned = 0;
    /* One that got nothing keeps its turn, unless the leader has passed it over for its load. */
    line_join(p, !p->used && !group_is_asked_by_load(c->group));
    pending_add(t, c);
}

uint64_t consumer_settled(struct consumers *t, struct consumer *c, uint32_t partition,
                          const struct unacked_range *range) {
    uint64_t freed = change_unacked(t, part_of(c, partition), unacked_remove, range);
    CHECK(freed <= c->held);
    c->held -= freed;
    pending_add(t, c);
    return freed;
}

void consumer_acking(struct consumers *t, struct consumer *c, int64_t messages) {
    c->acking += (uint64_t)messages;
    pending_add(t, c);
}

void consumer_draining(struct consumers *t, struct consumer *c, uint32_t partition, uint32_t more) {
    struct part *p = part_of(c, partition);
    p->drains++;
    set_lent(t, p, p->lent + more);
}

/* ---- lending ---- */

/* How many more bytes may be lent. One message may exceed this: the size of a message is not limited here. */
static uint64_t bytes_free(const struct consumers *t, const struct consumer *c) {
    uint64_t session = *c->session_lent_bytes, all = t->lent_bytes;
    if (c->replays) {
        session += SESSION_LENT_BYTES_MAX / REPLAY_SPARED_SHARE;
        all += t->lent_bytes_max / REPLAY_SPARED_SHARE;
    }
    uint64_t session_free = session < SESSION_LENT_BYTES_MAX ? SESSION_LENT_BYTES_MAX - session : 0;
    uint64_t all_free = all < t->lent_bytes_max ? t->lent_bytes_max - all : 0;
    return session_free < all_free ? session_free : all_free;
}

static uint32_t expected_bytes(const struct part *p) {
    uint32_t recent = p->consumer->message_bytes, next = p->next_message_bytes;
    uint32_t bytes = recent > next ? recent : next;
    return bytes > CONSUMER_MESSAGE_BYTES_MIN ? bytes : CONSUMER_MESSAGE_BYTES_MIN;
}

/* How many more messages the consumer accepts from a partition. */
static uint64_t accepted(const struct part *p) {
    const struct consumer *c = p->consumer;
    uint64_t by_credit = credit_free(c), used = c->delivered_bytes + c->lent_bytes;
    if (c->message_bytes_max && expected_bytes(p) > c->message_bytes_max)
        return 0;
    if (!c->bytes_until)
        return by_credit;
    uint64_t by_bytes = used < c->bytes_until ? (c->bytes_until - used - 1) / expected_bytes(p) + 1 : 0;
    return by_credit < by_bytes ? by_credit : by_bytes;
}

/* How many more messages may be lent to a partition. */
static uint64_t lendable(const struct consumers *t, const struct part *p) {
    uint64_t by_credit = accepted(p), each = expected_bytes(p);
    uint64_t by_bytes = (bytes_free(t, p->consumer) + each - 1) / each;
    return by_credit < by_bytes ? by_credit : by_bytes;
}

/* How much credit the partition's leader may keep. */
static uint64_t keepable(const struct consumers *t, const struct part *p) {
    const struct consumer *c = p->consumer;
    int64_t session = (int64_t)(SESSION_LENT_BYTES_MAX / 2) - (int64_t)*c->session_lent_bytes;
    int64_t all = (int64_t)(t->lent_bytes_max / 2) - (int64_t)t->lent_bytes;
    int64_t left = (session < all ? session : all) + (int64_t)p->lent * p->lent_message_bytes;
    return c->eager && left > 0 ? ((uint64_t)left / expected_bytes(p) + KEEP_SHARE - 1) / KEEP_SHARE : 0;
}

static void add_lent(struct consumers *t, struct part *p, uint32_t more) {
    uint32_t lent = p->lent + more;
    p->keeps = lent <= keepable(t, p);
    set_lent(t, p, 0);
    p->lent_message_bytes = expected_bytes(p);
    set_lent(t, p, lent);
}

/* How much to lend to a partition that has not asked. */
static uint32_t ahead(const struct consumers *t, const struct part *p) {
    if (p->state != PART_ATTACHED || p->want || p->declines || p->drains)
        return 0;
    uint64_t most = p->lent + accepted(p), kept = keepable(t, p);
    most = most < kept ? most : kept;
    return p->lent <= most / 2 ? (uint32_t)(most - p->lent) : 0;
}

/* One pass over the partitions that want credit. False: nothing was lent. */
static bool lend_round(struct consumers *t, struct consumer *c,
                       void (*lend)(void *ctx, const struct part *part, uint32_t more), void *ctx) {
    bool progress = false;
    struct part *p;
    size_t left;
    DL_COUNT2(c->wanting, p, left, next_wanting);
    if (consumer_put_succeeding_first(c))
        left = 1;
    for (; left > 0 && lendable(t, c->wanting) > 0; left--) {
        p = c->wanting;
        DL_DELETE2(c->wanting, p, prev_wanting, next_wanting);
        p->prev_wanting = NULL;
        if (p->state != PART_ATTACHED || p->want == 0)
            continue;
        uint64_t share = lendable(t, p) / left;
        uint64_t amount = share > 0 ? share : 1;
        if (amount > p->want)
            amount = p->want;
        /* too little for a frame of its own, because the partition still has credit */
        bool too_small = p->lent > 0 && amount < p->want && amount * LEND_SHARE < c->credit;
        if (!too_small) {
            p->want -= amount;
            add_lent(t, p, (uint32_t)amount);
            lend(ctx, p, (uint32_t)amount);
            progress = true;
        }
        if (p->want > 0)
            DL_APPEND2(c->wanting, p, prev_wanting, next_wanting);
    }
    return progress;
}

static uint64_t load_of(const struct part *p) {
    return workload_load(&p->consumer->workload, consumer_unsettled(p->consumer));
}

/* Least-loaded: a leader compares only the consumers that were asked. So of the first few in the line, the
 * one with the least load is asked, and those before it go to the end. */
static struct part *next_in_line(struct line *l) {
    struct part *best = l->first, *p = best;
    bool by_load = group_is_asked_by_load(best->consumer->group);
    for (int i = 0; p && i < CONSUMERS_COMPARED && by_load; i++, p = p->next_in_line)
        if (load_of(p) < load_of(best))
            best = p;
    while (l->first != best)
        line_rotate(l);
    return best;
}

/* Asks the consumers of a line, one after the other, until they have lent enough. Those that cannot lend now
 * stay asked. */
static void meet_demand(struct consumers *t, struct line *l,
                        void (*lend)(void *ctx, const struct part *part, uint32_t more), void *ctx) {
    uint64_t left = l->demand;
    set_demand(t, l, 0);
    while (left > 0 && l->first) {
        struct part *p = next_in_line(l);
        struct consumer *c = p->consumer;
        uint64_t share = (left + l->count - 1) / l->count, before = p->lent;
        line_leave(p);
        if (c->passive || c->hung)
            continue;
        consumer_ready(t, c, p->number, share, l->message_bytes);
        if (consumer_paused(t, c))
            continue;
        while (bytes_free(t, c) > 0 && lend_round(t, c, lend, ctx)) {
        }
        /* one that only waits for the limits in bytes will lend soon */
        uint64_t lent = p->lent == before && accepted(p) && !bytes_free(t, c) ? 1 : p->lent - before;
        left -= lent < left ? lent : left;
    }
}

static bool wants_little(const struct consumer *c) {
    enum { LITTLE_BYTES = 65536 };
    const struct part *p = c->wanting;
    return p && !c->lent_bytes && (p->want < accepted(p) ? p->want : accepted(p)) * expected_bytes(p) <= LITTLE_BYTES;
}

/* After a broadcast, thousands of consumers may wait for room for a large message. Small ones pass them. */
static void lend_little(struct consumers *t, void (*lend)(void *ctx, const struct part *part, uint32_t more),
                        void *ctx) {
    struct consumer *c, *tmp;
    bool behind_large = false;
    DL_FOREACH_SAFE2(t->pending, c, tmp, next_pending) {
        if (!wants_little(c))
            behind_large |= c->wanting && !c->lent_bytes;
        else if (behind_large && !consumer_paused(t, c))
            lend_round(t, c, lend, ctx);
    }
}

void consumers_pump(struct consumers *t, void (*lend)(void *ctx, const struct part *part, uint32_t more),
                    void *ctx) {
    struct consumer *c, *tmp;
    lend_little(t, lend, ctx);
    DL_FOREACH_SAFE2(t->pending, c, tmp, next_pending) {
        if (consumer_paused(t, c))
            continue;
        while (bytes_free(t, c) > 0 && lend_round(t, c, lend, ctx)) {
        }
        uint32_t more = ahead(t, &c->parts[0]);
        if (more) {
            add_lent(t, &c->parts[0], more);
            lend(ctx, &c->parts[0], more);
        }
        /* if only the limits in bytes prevent lending, try again in the next turn */
        if (credit_free(c) == 0 || !c->wanting || bytes_free(t, c) > 0)
            pending_remove(t, c);
    }
    while (t->demanding)
        meet_demand(t, t->demanding, lend, ctx);
}
