// SPDX-License-Identifier: Apache-2.0
/* The effects of a death on a message: its history, its headers, and where it goes next. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "mailbox/annotate.h"
#include "model/dead_letter_key.h"
#include "proto/batch_body.h"

enum { NUMBER_BYTES = 24, ADDED_HEADERS_MAX = 8 };

static struct batch_string text(const char *s) {
    return (struct batch_string){s, strlen(s)};
}

static bool equals(struct batch_string a, const char *b) {
    return a.size == strlen(b) && (a.size == 0 || memcmp(a.data, b, a.size) == 0);
}

/* Cut to the size of a routing key; data NULL: there is no such header. */
static struct batch_string header(const struct batch_message *m, const char *wanted) {
    struct batch_string value = batch_header_value(m, wanted);
    value.size = MIN(value.size, ROUTE_NAME_BYTES - 1);
    return value;
}

/* With the setting "", the result is the key that the message was published with. */
static struct batch_string routing_key(const struct mailbox *box, const char *setting,
                                       const struct batch_message *m) {
    struct batch_string own = header(m, ROUTE_KEY_HEADER), properties = header(m, PROPERTIES_HEADER);
    if (!subject_is_key(header(m, ROUTE_EXCHANGE_HEADER).data, properties.data, properties.size))
        own.data = NULL;
    const char *chosen =
        dead_letter_key_choose(setting, own.data, box->options.settings.declared_name, box->options.name);
    return chosen == own.data ? own : text(chosen); /* a header's value has no NUL at its end */
}

static bool unattended(enum dead_letter_reason reason) {
    return reason == DEAD_LETTER_EXPIRED || reason == DEAD_LETTER_OVERFLOW;
}

/* ---- targets ---- */

static bool names_mailbox(const char *target, struct batch_string mailbox, struct batch_string declared) {
    struct queue_names names;
    if (!route_candidates(target, &names))
        return equals(mailbox, target);
    if (declared.size && !equals(declared, names.declared))
        return false;
    return equals(mailbox, names.hashed) || equals(mailbox, names.escaped) || equals(mailbox, names.older);
}

/* A cycle in which no consumer takes part would never end. */
static bool closes_cycle(const struct mailbox *box, const struct dying_message *m, const char *target) {
    struct batch_attributes a;
    if (!unattended(m->reason))
        return false;
    attributes_read(m->message.attributes, &a);
    if (a.unattended >= ATTRIBUTE_DEATHS_MAX ||
        names_mailbox(target, text(box->options.name), text(box->options.settings.declared_name)))
        return true;
    for (struct batch_death death; deaths_next(&a.deaths, &death) && unattended(death.reason);)
        if (names_mailbox(target, death.mailbox, death.declared))
            return true;
    return false;
}

bool death_targets(const struct dispatcher *d, const struct entry_intent *plan, const struct dying_message *m,
                   struct routes *out) {
    const char *mailbox = d->latest_settings.dead_letter;
    struct batch_field fields[BATCH_HEADERS_MAX];
    struct route_header headers[BATCH_HEADERS_MAX];
    char key[ROUTE_NAME_BYTES];
    size_t kept = 0;
    if (plan->exchange[0]) {
        struct batch_string chosen = routing_key(d->mailbox, plan->key, &m->message);
        struct route_message message = {key, NULL, 0, headers, batch_fields(&m->message, fields)};
        memcpy(key, chosen.data, chosen.size);
        key[chosen.size] = 0;
        for (size_t i = 0; i < message.headers_count; i++)
            headers[i] = (struct route_header){fields[i].name, fields[i].name_size, fields[i].value,
                                               fields[i].value_size};
        if (!d->exchanges || !route_targets(d->exchanges, plan->exchange, &message, out))
            return false;
    } else {
        xgrow(&out->items, &out->capacity, 1, sizeof *out->items);
        out->items[0] = (struct route_target){.mailbox = mailbox};
        out->count = mailbox[0] != 0;
    }
    out->unbound = plan->exchange[0] && !out->count;
    for (size_t i = 0; i < out->count; i++)
        if (!closes_cycle(d->mailbox, m, out->items[i].mailbox))
            out->items[kept++] = out->items[i];
    out->count = kept;
    return true;
}

static bool same_string(struct batch_string a, struct batch_string b) {
    return a.size == b.size && (!a.size || memcmp(a.data, b.data, a.size) == 0);
}

/* True: closes_cycle gives the same results for both. */
static bool same_cycles(const struct dying_message *m, const struct dying_message *other) {
    struct batch_attributes a, b;
    if (!unattended(m->reason) || !unattended(other->reason))
        return unattended(m->reason) == unattended(other->reason);
    attributes_read(m->message.attributes, &a);
    attributes_read(other->message.attributes, &b);
    return a.unattended == b.unattended && same_string(a.deaths, b.deaths);
}

bool death_goes_along(const struct mailbox *box, const struct entry_intent *plan,
                      const struct dying_message *m, const struct routes *targets,
                      const struct dying_message *other) {
    if (targets->by_headers || !same_cycles(m, other))
        return false;
    return !targets->by_key || same_string(routing_key(box, plan->key, &m->message),
                                           routing_key(box, plan->key, &other->message));
}

/* ---- the dead letter ---- */

static void write_history(const struct mailbox *box, const struct entry_intent *plan,
                          const struct dying_message *m, const struct batch_attributes *a,
                          struct encoder *out) {
    struct batch_death death, latest = {.reason = m->reason,
                                        .time = plan->time,
                                        .ttl = a->ttl,
                                        .mailbox = text(box->options.name),
                                        .declared = text(box->options.settings.declared_name),
                                        .exchange = header(&m->message, ROUTE_EXCHANGE_HEADER),
                                        .key = routing_key(box, "", &m->message)};
    struct batch_string list = a->deaths;
    while (deaths_next(&list, &death))
        if (death.reason == m->reason && equals(death.mailbox, box->options.name) &&
            death.declared.size + death.exchange.size + death.key.size < (size_t)3 * ROUTE_NAME_BYTES)
            latest = death;
    latest.count += latest.count < ATTRIBUTE_DEATH_COUNT_MAX;
    deaths_append(out, &latest);
    list = a->deaths;
    for (size_t count = 1; count < ATTRIBUTE_DEATHS_MAX && deaths_next(&list, &death);) {
        size_t before = out->size;
        if (death.reason == m->reason && equals(death.mailbox, box->options.name))
            continue;
        deaths_append(out, &death);
        count++;
        if (out->size > ATTRIBUTE_DEATHS_BYTES_MAX) {
            out->size = before;
            return;
        }
    }
}

static struct batch_field field(const char *name, struct batch_string value) {
    return (struct batch_field){name, strlen(name), value.data, value.size};
}

/* The message's headers without those of an earlier death: at most `room`. AMQP properties are cut last. */
static size_t own_headers(const struct batch_message *m, bool routed, size_t room, struct batch_field *out) {
    size_t count = batch_fields(m, out), kept = 0;
    for (size_t i = 0; i < count; i++) {
        struct batch_string name = {out[i].name, out[i].name_size};
        bool dead =
            name.size > strlen(DEAD_PREFIX) && memcmp(name.data, DEAD_PREFIX, strlen(DEAD_PREFIX)) == 0;
        if (!dead && !(routed && (equals(name, ROUTE_KEY_HEADER) || equals(name, ROUTE_EXCHANGE_HEADER))))
            out[kept++] = out[i];
    }
    for (size_t i = kept; kept > room && i-- > 0;) {
        struct batch_string name = {out[i].name, out[i].name_size};
        if (!equals(name, PROPERTIES_HEADER) && !equals(name, "amqp"))
            memmove(&out[i], &out[i + 1], (--kept - i) * sizeof *out);
    }
    return MIN(kept, room);
}

/* A dead letter has no id, because its target could take it for a duplicate. A header keeps the id if there
 * is room. One of that name, from an earlier death or from the publisher, stays as it is. Returns the number
 * of headers: 0 or 1. */
static size_t id_header(const struct batch_message *m, struct batch_string id, size_t room,
                        struct batch_field *out) {
    struct batch_string kept = batch_header_value(m, DEAD_ID_HEADER);
    if (!room || (!kept.data && !id.size))
        return 0;
    *out = field(DEAD_ID_HEADER, kept.data ? kept : id);
    return 1;
}

void death_pack(const struct mailbox *box, const struct dead_letter *letter, const struct dying_message *m,
                struct batch_builder *out) {
    const struct entry_intent *plan = &letter->plan;
    struct batch_field headers[BATCH_HEADERS_MAX], added[ADDED_HEADERS_MAX];
    char partition[NUMBER_BYTES], offset[NUMBER_BYTES], attempts[NUMBER_BYTES];
    struct batch_attributes before = {0}, after = {0};
    struct encoder history = {0};
    struct batch_builder room = {0};
    struct batch_message annotated = m->message;
    size_t n = 0;
    bool routed = plan->exchange[0] && !m->set_aside;
    annotate_message(letter->subscription, m->offset, &annotated, &room);
    snprintf(partition, sizeof partition, "%u", box->options.partition);
    snprintf(offset, sizeof offset, "%" PRIu64, m->offset);
    snprintf(attempts, sizeof attempts, "%u", m->attempts + !unattended(m->reason));
    if (routed) {
        added[n++] = field(ROUTE_KEY_HEADER, routing_key(box, plan->key, &m->message));
        added[n++] = field(ROUTE_EXCHANGE_HEADER, text(plan->exchange));
    }
    added[n++] = field(DEAD_PREFIX "reason", text(death_reason_name(m->reason)));
    added[n++] = field(DEAD_PREFIX "mailbox", text(box->options.name));
    added[n++] = field(DEAD_PREFIX "partition", text(partition));
    added[n++] = field(DEAD_PREFIX "offset", text(offset));
    added[n++] = field(DEAD_PREFIX "subscription", text(letter->subscription->name));
    added[n++] = field(DEAD_PREFIX "attempts", text(attempts));
    if (!plan->direct_reason) { /* otherwise the target may be of a release without attributes */
        attributes_read(m->message.attributes, &before);
        write_history(box, plan, m, &before, &history);
        after.priority = before.priority;
        after.unattended = unattended(m->reason) ? before.unattended + 1 : 0;
        after.deaths = (struct batch_string){(const char *)history.data, history.size};
    }
    size_t own = own_headers(&annotated, routed, BATCH_HEADERS_MAX - n - !plan->direct_reason, headers);
    memcpy(headers + own, added, n * sizeof *added);
    n += id_header(&m->message, before.id, BATCH_HEADERS_MAX - own - n - !plan->direct_reason,
                   headers + own + n);
    CHECK(batch_add_with(out, &after, m->message.key.data, m->message.key.size, headers, own + n,
                         m->message.payload.data, m->message.payload.size) == ERR_OK);
    encoder_free(&history);
    batch_builder_free(&room);
}
