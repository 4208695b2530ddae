// SPDX-License-Identifier: Apache-2.0
/* A pin copies what is settled, but not the list of batches: it notes a batch only when that dies. */
#include "mailbox/requests/backup_pin.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/minmax.h"
#include "mailbox/requests/layer.h"

struct held_subscription {
    char *name;
    struct ranges settled, replayed;
};

struct backup_pin {
    struct backup_pin *next;
    const struct mailbox *mailbox;
    uint64_t backup;
    struct backup_pin_state state;
    struct held_subscription *subscriptions;
    size_t subscriptions_count;
    uint64_t retained_from; /* UINT64_MAX: no retention */
    uint64_t deleted;       /* messages, before the pin began */
    uint64_t next_offset;   /* these two are as of the beginning */
    uint64_t next_subscription;
    uint64_t end;          /* the first offset to leave out */
    struct ranges dead;    /* batches; a: the log index; b: with durability none, the place in `bodies` */
    struct ranges removed; /* offsets, until the seal */
    struct body **bodies;
    size_t bodies_count, bodies_capacity, bodies_bytes;
    struct schedule schedule; /* these two are as of the seal */
    usec_t skew;
};

/* Adds those that the pin does not know yet. */
static void add_subscriptions(struct backup_pin *h, bool with_settlements) {
    const struct ledger *l = &h->mailbox->ledger;
    size_t known = h->subscriptions_count;
    for (size_t i = 0; i < l->subscriptions_count; i++) {
        const struct subscription *s = l->subscriptions[i];
        size_t k = 0;
        while (k < known && strcmp(h->subscriptions[k].name, s->name) != 0)
            k++;
        if (k < known)
            continue;
        struct held_subscription copy = {.name = xstrdup(s->name), .replayed = ranges_copy(&s->replayed)};
        if (with_settlements)
            copy.settled = ranges_copy(&s->settled);
        else
            ranges_add(&copy.settled, 0, s->start);
        h->subscriptions = xrealloc(h->subscriptions, (h->subscriptions_count + 1) * sizeof copy);
        h->subscriptions[h->subscriptions_count++] = copy;
    }
}

struct backup_pin *backup_pin_begin(struct mailbox *m, uint64_t backup, usec_t now) {
    const struct ledger *l = &m->ledger;
    bool retains = settings_retain(&l->settings);
    struct backup_pin *h = xmalloc(sizeof *h);
    *h = (struct backup_pin){
        .mailbox = m,
        .backup = backup,
        .state = {.began = now, .untouched = l->messages == l->next_offset, .messages = 1},
        .next_offset = l->next_offset,
        .next_subscription = l->next_subscription,
        .retained_from = retains ? l->release_below : UINT64_MAX,
        .deleted = l->next_offset - l->stored_messages,
        .end = UINT64_MAX};
    add_subscriptions(h, true);
    for (size_t i = 0; i < h->subscriptions_count; i++)
        h->state.untouched &= !h->subscriptions[i].settled.total;
    LL_PREPEND(m->pins, h);
    return h;
}

struct backup_pin *backup_pin_find(const struct mailbox *m, uint64_t backup) {
    struct backup_pin *h;
    LL_SEARCH_SCALAR(m->pins, h, backup, backup);
    return h;
}

/* A message that has left the schedule has an offset below the end, so the pin has each one once. */
void backup_pin_seal(struct backup_pin *h) {
    const struct ledger *l = &h->mailbox->ledger;
    if (h->state.sealed)
        return;
    size_t known = h->subscriptions_count;
    add_subscriptions(h, false);
    bool some_came_and_went = l->next_subscription - h->next_subscription > h->subscriptions_count - known;
    if (some_came_and_went && h->next_offset < h->retained_from)
        h->retained_from = h->next_offset;
    for (size_t i = 0; i < l->schedule.count; i++) {
        const struct scheduled_batch *b = &l->schedule.items[i];
        if (b->taken == b->count)
            continue;
        schedule_add(&h->schedule, b);
        body_keep(b->body);
    }
    h->schedule.cancelled = ranges_copy(&l->schedule.cancelled);
    ranges_add_all(&h->removed, &l->removed);
    h->skew = mailbox_skew(h->mailbox);
    h->end = l->next_offset;
    h->state.sealed = true;
    h->state.messages = h->end - h->deleted + h->schedule.messages;
}

struct backup_pin_state backup_pin_state(const struct backup_pin *h) {
    return h->state;
}

bool backup_pin_suits_new(const struct mailbox *m) {
    return !m->ledger.next_offset && mailbox_admits(m, &(struct consumer_id){{0}});
}

static void backup_pin_clear(struct backup_pin *h) {
    for (size_t i = 0; i < h->subscriptions_count; i++) {
        free(h->subscriptions[i].name);
        ranges_free(&h->subscriptions[i].settled);
        ranges_free(&h->subscriptions[i].replayed);
    }
    for (size_t i = 0; i < h->bodies_count; i++)
        body_drop(h->bodies[i]);
    schedule_free(&h->schedule);
    ranges_free(&h->dead);
    ranges_free(&h->removed);
    free(h->subscriptions);
    free(h->bodies);
    *h = (struct backup_pin){.next = h->next, .mailbox = h->mailbox, .backup = h->backup, .state = h->state};
}

void backup_pins_give_way(struct mailbox *m) {
    for (struct backup_pin *h = m->pins; h; h = h->next) {
        backup_pin_clear(h);
        h->state.sealed = h->state.gave_way = true;
    }
}

void backup_pins_drop(struct mailbox *m, uint64_t backup) {
    for (struct backup_pin **at = &m->pins, *h; (h = *at);) {
        if (backup && h->backup != backup) {
            at = &h->next;
        } else {
            *at = h->next;
            backup_pin_clear(h);
            free(h);
        }
    }
}

/* ---- dead batches ---- */

void backup_pins_keep(void *mailbox, const struct stored_batch *batch) {
    const struct mailbox *m = mailbox;
    struct body *body = batch_extra(&m->ledger.batches, batch)->body;
    for (struct backup_pin *h = m->pins; h; h = h->next) {
        if (batch->base >= h->end)
            continue;
        ranges_set(&h->dead, batch->base, batch_end(batch),
                   (struct range_value){.a = batch->index, .b = h->bodies_count});
        const struct range *r = h->state.sealed ? NULL : ranges_from(&m->ledger.removed, batch->base);
        for (; r && r->first < batch_end(batch); r = ranges_from(&m->ledger.removed, r->end))
            ranges_add(&h->removed, r->first, r->end);
        if (!body)
            continue;
        xgrow(&h->bodies, &h->bodies_capacity, h->bodies_count + 1, sizeof(struct body *));
        h->bodies[h->bodies_count++] = body_keep(body);
        h->bodies_bytes += body->size + BODY_OVERHEAD_BYTES;
    }
}

bool backup_pins_need_log(const struct mailbox *m) {
    for (const struct backup_pin *h = m->pins; h; h = h->next)
        if (h->dead.total || h->schedule.count)
            return m->ledger.settings.durability != DURABILITY_NONE;
    return false;
}

size_t backup_pins_memory(const struct mailbox *m) {
    size_t sum = 0;
    for (const struct backup_pin *h = m->pins; h; h = h->next)
        sum += ranges_memory(&h->dead) + ranges_memory(&h->removed) + ranges_memory(&h->schedule.cancelled) +
               h->bodies_bytes;
    return sum;
}

/* ---- reading ---- */

/* The first batch, dead or not, that ends above the offset. */
static struct mailbox_peeked batch_from(const struct backup_pin *h, uint64_t offset) {
    const struct batches *all = &h->mailbox->ledger.batches;
    const struct range *dead = ranges_from(&h->dead, offset);
    const struct stored_batch *b = dead && dead->first <= offset ? NULL : batches_from(all, offset);
    if (b && (!dead || b->base < dead->first))
        return (struct mailbox_peeked){
            .index = b->index, .base = b->base, .count = b->count, .body = batch_extra(all, b)->body};
    if (!dead)
        return (struct mailbox_peeked){0};
    return (struct mailbox_peeked){.index = dead->value.a,
                                   .base = dead->first,
                                   .count = (uint32_t)(dead->end - dead->first),
                                   .body = h->bodies ? h->bodies[dead->value.b] : NULL};
}

struct mailbox_peeked backup_pin_peek(const struct backup_pin *h, uint64_t from) {
    for (;;) {
        uint64_t first = MAX(from, h->retained_from), end = h->end, stop;
        for (size_t i = 0; i < h->subscriptions_count; i++) {
            uint64_t at = from;
            if (ranges_gap(&h->subscriptions[i].settled, &at, h->end, &stop) && at < first) {
                first = at;
                end = stop;
            }
        }
        struct mailbox_peeked run = batch_from(h, first);
        if (!run.count || first >= h->end)
            return (struct mailbox_peeked){0};
        if (run.base <= first) {
            run.first = first;
            run.count = (uint32_t)(MIN(end, run.base + run.count) - first);
            run.state = "stored";
            return run;
        }
        from = run.base;
    }
}

struct mailbox_peeked backup_pin_peek_scheduled(const struct backup_pin *h, uint64_t index, struct due *from,
                                                struct due until) {
    return schedule_peek(&h->schedule, h->skew, index, from, until);
}

bool backup_pin_hides(const struct backup_pin *h, bool scheduled, uint64_t number) {
    return ranges_has(scheduled ? &h->schedule.cancelled : &h->removed, number);
}

size_t backup_pin_settled_by(const struct backup_pin *h, uint64_t offset,
                             struct settler out[MAILBOX_SUBSCRIPTIONS_MAX]) {
    size_t count = 0;
    for (size_t i = 0; i < h->subscriptions_count && count < MAILBOX_SUBSCRIPTIONS_MAX; i++) {
        const struct held_subscription *s = &h->subscriptions[i];
        out[count] = (struct settler){s->name, replay_label(&s->replayed, offset)};
        count += out[count].label || ranges_has(&s->settled, offset);
    }
    return count;
}
