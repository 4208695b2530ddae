// SPDX-License-Identifier: Apache-2.0
/*
 * Dead letters take three entries:
 *
 *   DYING                marks messages, with the reason
 *   DEAD_LETTER_ROUTED   the intent: the leader has read some of them and names their targets. These must be
 *                        in the log: a retry that is routed anew could pass as a duplicate and be lost
 *   DEAD_LETTER_DONE     every target has stored them
 *
 * Below LEVEL_JOBS, one DEAD_LETTER_STARTED entry for each message takes the place of the first two.
 *
 * Each target gets one batch, with a sequence that follows from the intent's log index. `after` is the
 * previous one in flight to the same target. It keeps them in order, so that none is mistaken for a duplicate
 * of a later one. After a refusal, those for that target wait for some time and then start again with the
 * oldest.
 */
#include <stdlib.h>
#include <string.h>

#include "mailbox/dispatcher.h"

enum {
    BACKOFF_FIRST_US = 100000,
    BACKOFF_MAX_US = 2000000,
    INTENT_BYTES = 1 << 20, /* of its messages; the first may be larger */
    GATHER_BYTES = 4 << 20, /* of the batches that are read for one intent */
    PACKED_BYTES_MAX = 8 << 20
};

enum copy_state { COPY_UNSENT, COPY_SENT, COPY_REFUSED, COPY_STORED, COPY_SKIPPED };

struct letter { /* what this leader has done for an intent */
    uint64_t intent;
    UT_hash_handle hh;
    struct batch_builder packed;
    bool ended;       /* the entry that ends it is proposed */
    uint8_t copies[]; /* enum copy_state, for each target */
};

struct fetched { /* a batch with dying messages */
    uint64_t index;
    UT_hash_handle hh;
    struct body *body; /* NULL: being read */
    bool needed;       /* in this turn */
};

bool dead_letters_wanted(const struct mailbox_settings *s) {
    return s->dead_letter[0] || s->dead_letter_exchange[0];
}

void dead_letters_start(struct queue *q, const struct range *r, enum dead_letter_reason reason,
                        const struct reply_to *reply_to) {
    struct dispatcher *d = q->dispatcher;
    bool wanted = dead_letters_wanted(&d->latest_settings);
    messages_move(q, r, MESSAGE_ACKING, NULL);
    if (!wanted || has_level(d, LEVEL_JOBS)) {
        struct turn_list *list = wanted ? &d->dying : &d->settles;
        turn_add(list, q, r, wanted ? (uint8_t)reason : SETTLED_DROPPED, 0);
        wait_settle(d, &list->waiters, reply_to, SETTLE_DONE);
        return;
    }
    struct entry_dead_letter l = {.subscription = q->id, .reason = (uint8_t)reason};
    memcpy(l.target, d->latest_settings.dead_letter, sizeof l.target);
    l.target_partition = d->letters.partitions ? d->mailbox->options.partition % d->letters.partitions : 0;
    for (l.offset = r->first; l.offset < r->end; l.offset++) {
        struct proposal p = {.type = ENTRY_DEAD_LETTER_STARTED};
        wait_settle(d, &p.waiters, reply_to, SETTLE_DONE);
        propose(d, p, entry_encode_dead_letter(&l));
    }
}

static void back_off(struct dispatcher *d, enum err code) {
    struct letters *all = &d->letters;
    if ((code != ERR_OUT_OF_ORDER && code != ERR_FORGOTTEN) || all->error == ERR_OK)
        all->error = code;
    if (all->timer.place)
        return;
    usec_t backoff = all->backoff ? all->backoff : BACKOFF_FIRST_US;
    heap_put(&d->timers, &all->timer, d->now + backoff);
    all->backoff = backoff * 2 < BACKOFF_MAX_US ? backoff * 2 : BACKOFF_MAX_US;
}

/* ---- reading ---- */

/* NULL: it is being read. */
static const struct body *fetch(struct dispatcher *d, const struct stored_batch *b) {
    const struct body *body = batch_extra(&d->ledger->batches, b)->body;
    struct fetched *f;
    if (body)
        return body;
    HASH_FIND(hh, d->letters.fetched, &b->index, sizeof b->index, f);
    if (!f) {
        f = xcalloc(1, sizeof *f);
        f->index = b->index;
        HASH_ADD(hh, d->letters.fetched, index, sizeof f->index, f);
        effect_add(d->fx, MAILBOX_READ)->index = b->index;
    }
    f->needed = true;
    return f->body;
}

static void fetched_free(struct letters *all, struct fetched *f) {
    all->fetched_bytes -= f->body ? f->body->size : 0;
    HASH_DEL(all->fetched, f);
    body_drop(f->body);
    free(f);
}

void dead_letters_read(struct dispatcher *d, uint64_t index, struct body *body) {
    struct fetched *f;
    HASH_FIND(hh, d->letters.fetched, &index, sizeof index, f);
    if (!f || f->body)
        return;
    if (body) {
        f->body = body_keep(body);
        d->letters.fetched_bytes += body->size;
        d->letters.due = true;
    } else {
        fetched_free(&d->letters, f);
        back_off(d, ERR_DAMAGED);
    }
}

/* False: some of the messages have to be read first. */
static bool gather(struct dispatcher *d, const struct subscription *s, const struct entry_intent *plan,
                   struct dying_message *out) {
    const struct stored_batch *b = NULL;
    struct batch_cursor cursor = {0};
    struct returned history;
    uint64_t at = 0;
    bool all = true;
    for (size_t i = 0; i < plan->count; i++) {
        uint64_t offset = plan->offsets[i];
        if (!b || offset >= batch_end(b)) {
            b = batches_of(&d->ledger->batches, offset);
            const struct body *body = fetch(d, b);
            all &= body != NULL;
            cursor = body ? batch_messages(body->data, body->size) : cursor;
            at = b->base;
        }
        returned_run(s, offset, offset + 1, &history);
        out[i] = (struct dying_message){.offset = offset,
                                        .attempts = history.attempts,
                                        .reason = plan->direct_reason ? plan->direct_reason : history.reason};
        for (; all && at <= offset; at++)
            CHECK(batch_next(&cursor, &out[i].message));
    }
    return all;
}

/* ---- routing ---- */

/* The oldest messages without an intent. */
static size_t choose(const struct queue *q, uint64_t offsets[MAILBOX_INTENT_MESSAGES_MAX]) {
    const struct stored_batch *b = NULL;
    const struct range *r;
    size_t count = 0, bytes = 0;
    for (uint64_t at = 0;
         count < MAILBOX_INTENT_MESSAGES_MAX && (r = ranges_find(&q->messages, at, MESSAGE_DYING));) {
        at = r->first > at ? r->first : at;
        if (!b || at >= batch_end(b)) {
            b = batches_of(&q->dispatcher->ledger->batches, at);
            bytes += b->bytes;
            if (count && bytes > GATHER_BYTES)
                break;
        }
        offsets[count++] = at++;
    }
    return count;
}

static bool same_targets(const struct routes *a, const struct routes *b) {
    for (size_t i = 0; i < a->count && i < b->count; i++)
        if (strcmp(a->items[i].mailbox, b->items[i].mailbox) != 0)
            return false;
    return a->count == b->count;
}

static void propose_intent(struct queue *q, struct entry_intent plan, const struct routes *targets) {
    struct dispatcher *d = q->dispatcher;
    struct encoder e = {0};
    for (size_t i = 0; i < plan.count; i++) {
        struct range r = {plan.offsets[i], plan.offsets[i] + 1, {MESSAGE_DYING, 0, 0}};
        messages_move(q, &r, MESSAGE_ROUTED, NULL);
        if (targets->count == 0)
            turn_add(&d->settles, q, &r, SETTLED_DROPPED, 0);
    }
    if (targets->count == 0) {
        effect_notice(d, NOTICE_UNROUTABLE, plan.count);
        return;
    }
    plan.targets = xmalloc(targets->count * sizeof *plan.targets);
    for (; plan.targets_count < targets->count; plan.targets_count++)
        plan.targets[plan.targets_count] = (char *)(uintptr_t)targets->items[plan.targets_count].mailbox;
    entry_write_intent(&plan, &e);
    free(plan.targets);
    d->letters.proposed++;
    propose(d, (struct proposal){.type = ENTRY_DEAD_LETTER_ROUTED}, encoder_body(&e));
}

static bool has_room(const struct dispatcher *d) {
    return HASH_COUNT(d->ledger->dead_letters_by_intent) + d->letters.proposed < MAILBOX_DEAD_LETTERS_MAX;
}

/* Consecutive messages with equal targets share an intent. False: the queue has to wait. */
static bool route(struct queue *q) {
    struct dispatcher *d = q->dispatcher;
    struct dying_message messages[MAILBOX_INTENT_MESSAGES_MAX];
    uint64_t offsets[MAILBOX_INTENT_MESSAGES_MAX];
    struct routes targets = {0}, others = {0};
    size_t count = choose(q, offsets), at = 0;
    struct entry_intent plan = {.subscription = q->id,
                                .target_partition = d->mailbox->options.partition,
                                .time = time_shifted(log_time(d), d->skew),
                                .offsets = offsets,
                                .count = count};
    if (!gather(d, q->subscription, &plan, messages))
        return false;
    memcpy(plan.exchange, d->latest_settings.dead_letter_exchange, sizeof plan.exchange);
    memcpy(plan.key, d->latest_settings.dead_letter_key, sizeof plan.key);
    for (; at < count && has_room(d); at += plan.count) {
        size_t bytes = messages[at].message.bytes;
        if (!death_targets(d, &plan, &messages[at], &targets)) {
            back_off(d, ERR_NOT_FOUND);
            break;
        }
        plan.offsets = offsets + at;
        for (plan.count = 1; at + plan.count < count; plan.count++) {
            const struct dying_message *next = &messages[at + plan.count];
            bytes += next->message.bytes;
            if (bytes > INTENT_BYTES || !death_targets(d, &plan, next, &others) ||
                !same_targets(&targets, &others))
                break;
        }
        propose_intent(q, plan, &targets);
    }
    routes_free(&targets);
    routes_free(&others);
    return at == count;
}

/* ---- sending ---- */

static struct letter *letter_find(const struct dispatcher *d, uint64_t intent) {
    struct letter *l;
    HASH_FIND(hh, d->letters.open, &intent, sizeof intent, l);
    return l;
}

static void unpack(struct dispatcher *d, struct letter *l) {
    d->letters.packed_bytes -= l->packed.capacity;
    batch_builder_free(&l->packed);
}

void dead_letter_forget(struct dispatcher *d, uint64_t intent) {
    struct letter *l = letter_find(d, intent);
    d->letters.due = true;
    if (!l)
        return;
    unpack(d, l);
    HASH_DEL(d->letters.open, l);
    free(l);
}

/* Each message of an intent has a number, so that a target with little room can store some of them. The batch
 * has that of its last. */
static uint64_t sequence_of(const struct dead_letter *l) {
    uint64_t counter = l->intent & ((UINT64_C(1) << LOCAL_INDEX_BITS) - 1);
    return l->plan.direct_reason ? l->intent : l->intent - counter + counter * MAILBOX_INTENT_MESSAGES_MAX;
}

/* The latest earlier intent of the same producer that the target has not stored, and *state; or NULL. */
static const struct dead_letter *previous(const struct dispatcher *d, const struct dead_letter *l,
                                          const char *target, enum copy_state *state) {
    for (const struct dead_letter *before = l; before != d->ledger->dead_letters;) {
        before = before->prev;
        const struct letter *sent = letter_find(d, before->intent);
        if (before->subscription != l->subscription ||
            before->plan.target_partition != l->plan.target_partition ||
            !before->plan.direct_reason != !l->plan.direct_reason)
            continue;
        for (size_t i = 0; i < before->plan.targets_count; i++)
            if (sent->copies[i] < COPY_STORED && strcmp(before->plan.targets[i], target) == 0) {
                *state = sent->copies[i];
                return before;
            }
    }
    return NULL;
}

static bool pack(struct dispatcher *d, const struct dead_letter *l, struct letter *sent) {
    struct dying_message messages[MAILBOX_INTENT_MESSAGES_MAX];
    if (sent->packed.count)
        return true;
    if ((d->letters.packed_bytes > PACKED_BYTES_MAX && l != d->ledger->dead_letters) ||
        !gather(d, l->subscription, &l->plan, messages))
        return false;
    for (size_t i = 0; i < l->plan.count; i++)
        death_pack(d->mailbox, l, &messages[i], &sent->packed);
    d->letters.packed_bytes += sent->packed.capacity;
    return true;
}

/* False: later intents have to wait. */
static bool send_copies(struct dispatcher *d, const struct dead_letter *l, struct letter *sent) {
    size_t bytes = 0;
    for (size_t i = 0; i < l->plan.targets_count; i++) {
        const char *target = l->plan.targets[i];
        enum copy_state state = COPY_SENT;
        struct producer_id producer;
        bytes += sent->copies[i] == COPY_SENT ? sent->packed.size : 0;
        if (sent->copies[i] != COPY_UNSENT)
            continue;
        const struct dead_letter *before = previous(d, l, target, &state);
        if (state != COPY_SENT)
            continue;
        if (bytes > GATHER_BYTES || !pack(d, l, sent))
            return false;
        /* All leaders must use the same producer id. Two names of one mailbox must not share it. */
        put_u64(producer.bytes, d->mailbox->options.id);
        put_u64(producer.bytes + 8,
                l->subscription->id ^ (l->plan.direct_reason ? 0 : batch_key_hash(target, strlen(target))));
        batch_finish(&sent->packed, &producer, sequence_of(l), before ? sequence_of(before) : 0, log_time(d),
                     BATCH_FLAG_DEAD_LETTER);
        struct mailbox_effect *e = effect_add(d->fx, MAILBOX_DEAD_LETTER);
        e->dead_letter.intent = l->intent;
        e->dead_letter.copy = (uint32_t)i;
        e->dead_letter.target = xstrdup(target);
        e->dead_letter.target_partition = l->plan.target_partition;
        e->dead_letter.body = body_copy(sent->packed.data, sent->packed.size);
        sent->copies[i] = COPY_SENT;
        bytes += sent->packed.size;
    }
    return true;
}

static bool outdated(const struct dispatcher *d, const struct entry_intent *plan) {
    const struct mailbox_settings *s = &d->latest_settings;
    if (!plan->exchange[0])
        return strcmp(plan->targets[0], s->dead_letter) != 0;
    return strcmp(plan->exchange, s->dead_letter_exchange) != 0 || strcmp(plan->key, s->dead_letter_key) != 0;
}

/* An intent ends when its targets have stored it. It is cancelled if they are all gone, or if one has refused
 * it and the setting was corrected since. */
static void end_if_possible(struct dispatcher *d, const struct dead_letter *l, struct letter *sent) {
    size_t n[COPY_SKIPPED + 1] = {0};
    for (size_t i = 0; i < l->plan.targets_count; i++)
        n[sent->copies[i]]++;
    bool all = n[COPY_STORED] + n[COPY_SKIPPED] == l->plan.targets_count;
    if (n[COPY_STORED] && (all || MUTATED(done_after_one_target))) {
        encode_varint(&d->letters.done, l->intent);
        effect_notice(d, NOTICE_DEAD_LETTERED, l->plan.count);
    } else if (all ||
               (n[COPY_REFUSED] && !n[COPY_SENT] && has_level(d, LEVEL_JOBS) && outdated(d, &l->plan))) {
        encode_varint(&d->letters.cancelled, l->intent);
    } else {
        return;
    }
    sent->ended = true;
    unpack(d, sent);
}

static void send_all(struct dispatcher *d) {
    size_t open = 0;
    for (const struct dead_letter *l = d->ledger->dead_letters; l && open < MAILBOX_DEAD_LETTERS_MAX;
         l = l->next) {
        struct letter *sent = letter_find(d, l->intent);
        if (!sent) {
            sent = xcalloc(1, sizeof *sent + l->plan.targets_count);
            sent->intent = l->intent;
            HASH_ADD(hh, d->letters.open, intent, sizeof sent->intent, sent);
        }
        open += !sent->ended;
        if (!sent->ended && !send_copies(d, l, sent))
            return;
    }
}

void dead_letters_turn(struct dispatcher *d) {
    struct letters *all = &d->letters;
    struct fetched *f, *next;
    if (all->done.size)
        propose(d, (struct proposal){.type = ENTRY_DEAD_LETTER_DONE}, encoder_body(&all->done));
    if (all->cancelled.size)
        propose(d, (struct proposal){.type = ENTRY_DEAD_LETTER_CANCELLED}, encoder_body(&all->cancelled));
    if (!all->due)
        return;
    all->due = false;
    for (size_t i = 0; i < d->queues_count && has_room(d); i++) { /* the queues take turns */
        struct queue *q = d->queues[all->next_queue % d->queues_count];
        if (q->counts[MESSAGE_DYING] && !route(q))
            break;
        all->due |= q->counts[MESSAGE_DYING] > 0;
        all->next_queue++;
    }
    send_all(d);
    HASH_ITER(hh, all->fetched, f, next) { /* an intent in flight will need its batches again */
        if (!f->needed &&
            (!all->proposed || all->fetched_bytes > GATHER_BYTES || HASH_COUNT(all->fetched) > 4096))
            fetched_free(all, f);
        else
            f->needed = false;
    }
}

/* ---- events ---- */

void dead_letters_retry(struct dispatcher *d) {
    heap_remove(&d->timers, &d->letters.timer);
    if (!d->letters.open)
        d->letters.error = ERR_OK;
    for (struct letter *sent = d->letters.open; sent; sent = sent->hh.next) {
        const struct dead_letter *l = dead_letter_find(d->ledger, sent->intent);
        if (!sent->ended)
            end_if_possible(d, l, sent);
        for (size_t i = 0; i < l->plan.targets_count; i++)
            if (sent->copies[i] == COPY_REFUSED)
                sent->copies[i] = COPY_UNSENT;
    }
    d->letters.due = true;
}

/* A mailbox that was deleted has lost its bindings. While it has them, the gateway's map may be behind. */
static bool unbound(const struct dispatcher *d, const struct entry_intent *plan, const char *target) {
    struct routes all = {0};
    bool found = false;
    if (!plan->exchange[0] || route_is_default(plan->exchange) || !d->exchanges)
        return false;
    route_targets(d->exchanges, plan->exchange, NULL, &all);
    for (size_t i = 0; i < all.count; i++)
        found |= strcmp(all.items[i].mailbox, target) == 0;
    routes_free(&all);
    return !found;
}

void mailbox_dead_lettered(struct mailbox *m, uint64_t intent, uint32_t copy, enum err code, usec_t now,
                           struct mailbox_effects *fx) {
    struct dispatcher *d = dispatcher_at(m, now, fx);
    struct letter *sent = d ? letter_find(d, intent) : NULL;
    if (!sent || sent->ended || sent->copies[copy] != COPY_SENT)
        return;
    const struct dead_letter *l = dead_letter_find(d->ledger, intent);
    if (code == ERR_OK) {
        sent->copies[copy] = COPY_STORED;
        if (!d->letters.timer.place) {
            d->letters.error = ERR_OK;
            d->letters.backoff = 0;
        }
    } else if (code == ERR_NOT_FOUND && unbound(d, &l->plan, l->plan.targets[copy])) {
        sent->copies[copy] = COPY_SKIPPED;
    } else if (code == ERR_STALE) { /* the target has stored a part, so it may soon have room again */
        sent->copies[copy] = COPY_REFUSED;
        d->letters.backoff = BACKOFF_FIRST_US / 10;
        back_off(d, ERR_FULL);
    } else {
        sent->copies[copy] = COPY_REFUSED;
        back_off(d, code);
    }
    end_if_possible(d, l, sent);
    d->letters.due = true;
}

void mailbox_dead_letter_partitions(struct mailbox *m, uint32_t partitions) {
    if (m->dispatcher)
        m->dispatcher->letters.partitions = partitions;
}

void dead_letters_free(struct dispatcher *d) {
    while (d->letters.open)
        dead_letter_forget(d, d->letters.open->intent);
    while (d->letters.fetched)
        fetched_free(&d->letters, d->letters.fetched);
    encoder_free(&d->letters.done);
    encoder_free(&d->letters.cancelled);
}
