// SPDX-License-Identifier: Apache-2.0
/*
 * The guarantees of a standby site, from what the clients have seen and what `promote` has reported. Clients
 * may reach a new generation before the operator has that report, so checks that need it run at the end.
 */
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/xalloc.h"
#include "sites.h"

enum {
    STEADY_WAIT_US_MAX = 150000,
    SWITCH_WAIT_US_MAX = 3000000,
    EARLY_US_MAX = 200000, /* as for the invariant `timely` */
    RECENT_MESSAGES = 32,
    PEEKED_MAX = 100
};

struct visit { /* what happened at an offset in one generation */
    uint32_t generation;
    uint32_t deliveries;
    uint32_t first_attempt, failed_attempt, acked_number;
    struct moment acked, nacked; /* confirmed */
    bool held_calmly;            /* its latest delivery came while no fault was injected */
};

struct place { /* an offset that a client has seen */
    struct place_key {
        uint64_t box, partition, offset;
    } key;
    struct site_message *message;
    uint32_t generation; /* in which it was first seen */
    struct visit visits[PROMOTIONS_MAX + 1];
    int visits_count;
    UT_hash_handle hh;
};

/* ---- the clients' records ---- */

#define VIOLATION(s, invariant, m, format, ...)                                                              \
    sim_violation(s, invariant, "message %u in %s/%u " format, (m)->number, clients_box(s, (m)->box)->name,  \
                  (m)->partition, __VA_ARGS__)

struct site_message *site_message_new(struct sim *s, int box, uint32_t generation,
                                      struct site_message *cause) {
    struct sites *t = s->sites;
    struct site_message *m = xcalloc(1, sizeof *m);
    m->number = (uint32_t)t->messages_count;
    m->box = box;
    m->partition = (uint32_t)rng_below(&s->work, clients_box(s, box)->settings.partitions);
    m->sent = (struct moment){s->now, generation};
    if (cause) {
        sim_trace(s, "message %u leads to message %u", cause->number, m->number);
        m->next_result = cause->first_result;
        cause->first_result = m;
    }
    xgrow(&t->messages, &t->messages_capacity, t->messages_count + 1, sizeof *t->messages);
    return t->messages[t->messages_count++] = m;
}

struct site_message *place_message(const struct place *p) {
    return p->message;
}

static struct place *place_of(struct sim *s, struct site_message *m, uint32_t generation, uint64_t offset) {
    /* With durability none, each new leader may start the offsets again. */
    struct place_key key = {(uint64_t)m->box, m->partition, m->box == BOX_MEMORY ? m->number : offset};
    struct place *p;
    HASH_FIND(hh, s->sites->places, &key, sizeof key, p);
    if (p && p->message != m)
        VIOLATION(s, "offsets", m, "has offset %llu in generation %u, like message %u in generation %u",
                  (unsigned long long)offset, generation, p->message->number, p->generation);
    if (p)
        return p;
    /* Each generation may give an offset to a delayed message, and store a dead letter. */
    bool again = m->place && (m->box == BOX_DEAD ? m->sent.generation < generation
                                                 : m->delay && m->place->generation != generation);
    if (m->place && !again)
        VIOLATION(s, "once", m, "is stored at offsets %llu and %llu",
                  (unsigned long long)m->place->key.offset, (unsigned long long)offset);
    p = m->place = xcalloc(1, sizeof *p);
    *p = (struct place){.key = key, .message = m, .generation = generation};
    HASH_ADD(hh, s->sites->places, key, sizeof key, p);
    return p;
}

static struct visit *visit_of(struct sim *s, struct place *p, uint32_t generation) {
    for (int i = 0; i < p->visits_count; i++)
        if (p->visits[i].generation == generation)
            return &p->visits[i];
    if (p->visits_count > PROMOTIONS_MAX)
        VIOLATION(s, "generation", p->message, "is delivered by more than %d generations", p->visits_count);
    p->visits[p->visits_count].generation = generation;
    return &p->visits[p->visits_count++];
}

static void check_serving(struct sim *s, const struct site_message *m, uint32_t generation) {
    if (generation < s->sites->superseded_below)
        VIOLATION(s, "generation", m, "is served by generation %u, which is superseded", generation);
}

void site_check_receipt(struct sim *s, struct site_message *m, const Mr__Receipt *r) {
    sim_trace(s, "message %u has a receipt: %s/%u offset %lld, generation %u", m->number,
              clients_box(s, m->box)->name, m->partition, (long long)r->base_offset, m->sent.generation);
    check_serving(s, m, m->sent.generation);
    if (r->n_known && !m->original)
        VIOLATION(s, "unique", m, "is left out, but its id %u is new", m->id);
    if (r->n_known && m->original->stored.generation < m->sent.generation)
        sim_count(s, SITE_ids_kept);
    if (r->n_known || (m->original && r->duplicate))
        return;
    if (!m->stored.at)
        m->stored = (struct moment){s->now, m->sent.generation};
    if (!m->delay && r->base_offset != UINT64_MAX)
        place_of(s, m, m->sent.generation, r->base_offset);
}

static struct site_message *message_in(struct sim *s, int box, const void *payload, size_t size) {
    struct stamp stamp;
    struct site_message *m = NULL;
    if (payload_check(payload, size, &stamp) && stamp.number < s->sites->messages_count)
        m = s->sites->messages[stamp.number];
    if (m && box == BOX_DEAD)
        m = m->dead_letter;
    if (!m || m->box != box)
        sim_violation(s, "honest", "%s has a message that nobody has sent there", clients_box(s, box)->name);
    return m;
}

void site_check_damaged(struct sim *s, int box, struct batch_string payload) {
    message_in(s, box, payload.data, payload.size)->damaged = true;
}

static bool was_given_up(const struct sites *t, const struct site_message *m) {
    return m->damaged && t->recovered[m->box];
}

struct place *site_check_delivery(struct sim *s, int box, uint32_t generation, const Mr__Delivery *d,
                                  uint64_t offset, struct batch_string payload) {
    struct site_message *m = message_in(s, box, payload.data, payload.size);
    sim_trace(s, "message %u is delivered: offset %llu, delivery %u, generation %u", m->number,
              (unsigned long long)offset, d->delivery_number, generation);
    struct place *p = place_of(s, m, generation, offset);
    struct visit *v = visit_of(s, p, generation);
    bool redelivered = d->delivery_number && !d->unseen;
    check_serving(s, m, generation);
    if (box != BOX_DEAD &&
        (generation < m->sent.generation ||
         (box == BOX_MEMORY && generation > m->sent.generation && !s->sites->lost_in_switch)))
        VIOLATION(s, "generation", m, "of generation %u is delivered by %u", m->sent.generation, generation);
    if (p->generation < generation && !redelivered && box != BOX_MEMORY)
        VIOLATION(s, "told", m, "is not marked as redelivered in generation %u", generation);
    if (s->now + EARLY_US_MAX < m->sent.at + m->delay)
        VIOLATION(s, "scheduled", m, "comes %lld ms early",
                  (long long)((m->sent.at + m->delay - s->now) / USEC_MS));
    if (v->acked.at && d->delivery_number > v->acked_number)
        VIOLATION(s, "fenced", m, "was acked by delivery %u and comes again", v->acked_number);
    if (s->sites->calm_switch && v->held_calmly)
        VIOLATION(s, "switched", m, "is repeated as delivery %u", d->delivery_number);
    if (m->delay && m->sent.generation < p->generation)
        sim_count(s, SITE_delays_kept);
    if (!v->deliveries++)
        v->first_attempt = d->attempt;
    v->held_calmly = s->sites->calm_switch || s->now >= s->sites->steady_from;
    m->delivered = (struct moment){s->now, generation};
    if (!m->stored.at)
        m->stored = m->delivered;
    return p;
}

void site_check_settling(struct sim *s, struct place *p, uint32_t generation, enum settle_kind kind) {
    if (kind == SETTLE_NACK)
        visit_of(s, p, generation)->held_calmly = false;
    if (kind == SETTLE_REJECT && !p->message->dead_letter)
        p->message->dead_letter = site_message_new(s, BOX_DEAD, generation, p->message);
}

void site_check_settled(struct sim *s, struct place *p, uint32_t generation, const Mr__Settlement *item,
                        uint32_t attempt, enum settle_result result) {
    struct visit *v = visit_of(s, p, generation);
    sim_trace(s, "message %u is settled: kind %u, result %d, generation %u", p->message->number, item->kind,
              (int)result, generation);
    if (result != SETTLE_DONE)
        return;
    if (item->kind == SETTLE_NACK) {
        v->nacked = (struct moment){s->now, generation};
        v->failed_attempt = attempt;
        return;
    }
    if (v->acked.at && v->acked_number != item->delivery_number)
        VIOLATION(s, "fenced", p->message, "is settled by the deliveries %u and %u", v->acked_number,
                  item->delivery_number);
    if (item->kind == SETTLE_REJECT) /* that of an outlier only returns the message */
        return;
    v->acked = (struct moment){s->now, generation};
    v->acked_number = item->delivery_number;
}

/* ---- nobody waits for the standby, or for long in a switch ---- */

void site_check_wait(struct sim *s, usec_t since, const char *what) {
    const struct sites *t = s->sites;
    if (t->calm_switch && s->now - since > SWITCH_WAIT_US_MAX)
        sim_violation(s, "switched", "%s takes more than %d ms", what, SWITCH_WAIT_US_MAX / 1000);
    if (s->now - (since > t->steady_from ? since : t->steady_from) > STEADY_WAIT_US_MAX)
        sim_violation(s, "undelayed", "%s is due since %lld ms, although the active site is well", what,
                      (long long)(since / USEC_MS));
}

void site_check_deliveries(struct sim *s) {
    const struct sites *t = s->sites;
    for (size_t n = 1; n <= RECENT_MESSAGES && n <= t->messages_count; n++) {
        const struct site_message *m = t->messages[t->messages_count - n];
        if ((m->box == BOX_JOBS || m->box == BOX_STEPS) && m->stored.at && !m->delivered.at && !m->delay &&
            m->stored.generation == t->generation)
            site_check_wait(s, m->stored.at, "a delivery");
    }
}

/* ---- what a promotion keeps ---- */

/* True if every promotion up to generation `until` had to keep what was confirmed at that moment. */
static bool is_safe(const struct sites *t, struct moment when, int box, uint32_t until) {
    for (const struct promotion *p = t->promotions; p < t->promotions + t->promotions_count; p++)
        if (p->generation > when.generation && p->generation <= until &&
            (when.at >= p->safe_point || (box != NO_BOX && p->affected[box])))
            return false;
    return when.at != 0;
}

static bool is_below_floor(const struct sites *t, struct moment when) {
    for (const struct promotion *p = t->promotions; p < t->promotions + t->promotions_count; p++)
        if (p->generation > when.generation && when.at >= p->floor)
            return false;
    return when.at != 0;
}

/* True if the message, or a result of it, has reached the end of the chain, or an affected mailbox. */
static bool has_arrived(const struct sites *t, const struct site_message *m) {
    if (was_given_up(t, m))
        return true;
    for (const struct promotion *p = t->promotions; p < t->promotions + t->promotions_count; p++)
        if (p->generation > m->sent.generation && p->affected[m->box])
            return true;
    for (const struct site_message *result = m->first_result; result; result = result->next_result)
        if (has_arrived(t, result))
            return true;
    return m->box != BOX_JOBS && m->box != BOX_STEPS && m->delivered.at;
}

static void check_generation(struct sim *s, const struct site_message *m, uint32_t generation) {
    bool reported = generation == 0;
    for (int i = 0; i < s->sites->promotions_count; i++)
        reported |= s->sites->promotions[i].generation == generation;
    if (!reported)
        VIOLATION(s, "generation", m, "was served by generation %u, which has not won", generation);
}

static void check_message(struct sim *s, const struct site_message *m) {
    const struct sites *t = s->sites;
    long long stored_ms = m->stored.at / USEC_MS;
    check_generation(s, m, m->stored.generation);
    check_generation(s, m, m->delivered.generation);
    if (m->box == BOX_MEMORY) {
        if (m->stored.at && m->sent.at > t->faultless_from && !m->delivered.at)
            VIOLATION(s, "switched", m, "is lost, without a fault since its receipt at %lld ms", stored_ms);
        return;
    }
    if (was_given_up(t, m) || (m->original && was_given_up(t, m->original)))
        return;
    if (m->original && m->stored.at && m->original->stored.generation <= m->sent.generation &&
        is_safe(t, m->original->stored, m->box, m->sent.generation))
        VIOLATION(s, "unique", m, "is stored, but has the id of message %u", m->original->number);
    if (m->box == BOX_RESULTS && !m->delivered.at && is_below_floor(t, m->stored))
        VIOLATION(s, "safe", m, "is lost, but the standby had it: it was confirmed at %lld ms", stored_ms);
    if (!m->stored.at || has_arrived(t, m))
        return;
    if (!is_safe(t, m->stored, m->box, UINT32_MAX))
        sim_count(s, SITE_messages_lost);
    else if (m->first_result)
        VIOLATION(s, "chained", m, "from %lld ms has vanished, and so has its result, message %u", stored_ms,
                  m->first_result->number);
    else
        VIOLATION(s, "safe", m, "is lost, but was confirmed at %lld ms", stored_ms);
}

static void check_visits(struct sim *s, const struct site_message *m, const struct visit *before,
                         const struct visit *after) {
    if (is_safe(s->sites, before->acked, m->box, after->generation))
        VIOLATION(s, "safe", m, "was settled at %lld ms, and comes again in generation %u",
                  (long long)(before->acked.at / USEC_MS), after->generation);
    if (before->acked.at)
        sim_count(s, SITE_acks_undone);
    if (!is_safe(s->sites, before->nacked, m->box, after->generation))
        return;
    if (after->first_attempt <= before->failed_attempt)
        VIOLATION(s, "safe", m, "has failed attempt %u, and comes as attempt %u in generation %u",
                  before->failed_attempt, after->first_attempt, after->generation);
    sim_count(s, SITE_attempts_kept);
}

void site_check_end(struct sim *s) {
    for (size_t i = s->sites->messages_count; i-- > 0;) /* results first: their loss is the cause */
        check_message(s, s->sites->messages[i]);
    for (const struct place *p = s->sites->places; p; p = p->hh.next)
        for (int i = 0; i < p->visits_count; i++)
            for (int k = 0; k < p->visits_count; k++)
                if (p->visits[i].generation < p->visits[k].generation)
                    check_visits(s, p->message, &p->visits[i], &p->visits[k]);
}

void site_check_definitions(struct sim *s, const struct metadata *m) {
    struct sites *t = s->sites;
    for (const struct definition *d = t->definitions; d < t->definitions + t->definitions_count; d++) {
        bool exists = d->box == NO_BOX ? exchanges_find(metadata_exchanges(m), d->name) != NULL
                                       : metadata_mailbox_named(m, d->name) != NULL;
        if (exists ? is_safe(t, d->deleted, NO_BOX, UINT32_MAX)
                   : !d->deleting && is_safe(t, d->created, NO_BOX, UINT32_MAX))
            sim_violation(s, "safe", "%s is %s, although the opposite was confirmed at %lld ms", d->name,
                          exists ? "there" : "missing",
                          (long long)((exists ? d->deleted.at : d->created.at) / USEC_MS));
        if (!exists && !d->deleting && d->created.at)
            sim_count(s, SITE_definitions_lost);
        if (d->box != NO_BOX)
            clients_box(s, d->box)->created &= exists;
    }
}

/* ---- a superseded site keeps its messages ---- */

void site_check_export(struct sim *s, int site, uint32_t generation) {
    struct box *b = clients_box(s, BOX_RESULTS);
    for (uint32_t partition = 0; partition < b->settings.partitions; partition++) {
        Mr__MailboxPeek *peek = NEW(mailbox_peek, .name = b->name, .subscription = (char *)"default",
                                    .partition = partition, .messages = PEEKED_MAX, .bytes = SITE_BULK_BYTES);
        do {
            const Mr__Response *r = operator_call(s, site, MR__REQUEST__WHAT_MAILBOX_PEEK, peek);
            for (size_t i = 0; i < r->n_peeked; i++)
                message_in(s, BOX_RESULTS, r->peeked[i]->body.data, r->peeked[i]->body.len)->exported = true;
            peek->from = r->next;
        } while (peek->from);
    }
    for (size_t i = 0; i < s->sites->messages_count; i++) {
        const struct site_message *m = s->sites->messages[i];
        if (m->delivered.at) /* sites_copies.c consumes results early */
            continue;
        if (m->box == BOX_RESULTS && m->stored.at && m->stored.generation == generation && !m->exported)
            VIOLATION(s, "generation", m, "cannot be exported from site %s", site_names[site]);
    }
    sim_count(s, SITE_exported);
}

void site_check_free(struct sim *s) {
    struct sites *t = s->sites;
    struct place *p = t->places;
    HASH_CLEAR(hh, t->places);
    for (struct place *next; p; p = next) {
        next = p->hh.next;
        free(p);
    }
    for (size_t i = 0; i < t->messages_count; i++)
        free(t->messages[i]);
    free(t->messages);
}
