// SPDX-License-Identifier: Apache-2.0
/* The effects of a death on a message: its history and its headers. */
#include "mailbox/dead_letters/deaths.h"

#include <string.h>

#include "base/minmax.h"
#include "mailbox/dead_letters/annotate.h"
#include "model/annotations.h"
#include "model/dead_letter_key.h"
#include "model/death_headers.h"
#include "proto/batch_body.h"

/* Cut to the size of a routing key; data NULL: there is no such header. */
static struct batch_string header(const struct batch_message *m, const char *wanted) {
    struct batch_string value = batch_header_value(m, wanted);
    value.size = MIN(value.size, ROUTE_NAME_BYTES - 1);
    return value;
}

struct batch_string death_key(const struct mailbox *box, const char *setting, const struct batch_message *m) {
    struct batch_string own = header(m, ROUTE_KEY_HEADER), properties = header(m, PROPERTIES_HEADER);
    if (!subject_is_key(header(m, ROUTE_EXCHANGE_HEADER).data, properties.data, properties.size))
        own.data = NULL;
    const char *chosen =
        dead_letter_key_choose(setting, own.data, box->options.settings.declared_name, box->options.name);
    return chosen == own.data ? own : text(chosen); /* a header's value has no NUL at its end */
}

void death_write_history(const struct mailbox *box, const struct entry_intent *plan,
                         const struct dying_message *m, const struct batch_attributes *a,
                         struct encoder *out) {
    struct batch_death death, latest = {.reason = m->reason,
                                        .time = plan->time,
                                        .ttl = a->ttl,
                                        .mailbox = text(box->options.name),
                                        .declared = text(box->options.settings.declared_name),
                                        .exchange = header(&m->message, ROUTE_EXCHANGE_HEADER),
                                        .key = death_key(box, "", &m->message)};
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
size_t death_id_header(const struct batch_message *m, struct batch_string id, size_t room,
                       struct batch_field *out) {
    struct batch_string kept = batch_header_value(m, DEAD_ID_HEADER);
    if (!room || (!kept.data && !id.size))
        return 0;
    *out = field(DEAD_ID_HEADER, kept.data ? kept : id);
    return 1;
}

bool death_may_have_copy_keys(const struct batch_message *m) {
    struct annotation unused;
    struct batch_string head = batch_header_value(m, PROPERTIES_HEADER);
    if (head.size)
        return copy_keys_possible(head.data, head.size);
    head = batch_header_value(m, HEAD_HEADER);
    return head.size && annotation_find(head.data, head.size, ANNOTATION_CC, &unused);
}

static bool has_lost_copy_keys(const struct entry_intent *plan, const struct dying_message *m) {
    if (!death_may_have_copy_keys(&m->message))
        return false;
    bool replaces = plan->exchange[0] && plan->key[0] && !m->set_aside;
    return replaces || batch_header_value(&m->message, DEAD_CC_HEADER).data;
}

/* With snprintf, moving expired messages to a dead-letter queue takes about 6 % more processor time. */
static struct batch_string decimal(uint64_t number, char room[DEATH_NUMBER_BYTES]) {
    char *end = room + DEATH_NUMBER_BYTES, *at = end;
    do
        *--at = (char)('0' + number % 10);
    while (number /= 10);
    return (struct batch_string){at, (size_t)(end - at)};
}

void death_describe(const struct mailbox *box, const struct entry_intent *plan, const struct subscription *s,
                    const struct dying_message *m, struct death_description *out) {
    struct batch_field *next = out->headers;
    if (plan->exchange[0] && !m->set_aside) {
        *next++ = field(ROUTE_KEY_HEADER, death_key(box, plan->key, &m->message));
        *next++ = field(ROUTE_EXCHANGE_HEADER, text(plan->exchange));
    }
    *next++ = field(DEAD_PREFIX "reason", text(death_reason_name(m->reason)));
    *next++ = field(DEAD_PREFIX "mailbox", text(box->options.name));
    *next++ = field(DEAD_PREFIX "partition", decimal(box->options.partition, out->partition));
    *next++ = field(DEAD_PREFIX "offset", decimal(m->offset, out->offset));
    *next++ = field(DEAD_PREFIX "subscription", text(s->name));
    *next++ = field(DEAD_PREFIX "attempts", decimal(m->attempts + !unattended(m->reason), out->attempts));
    if (has_lost_copy_keys(plan, m))
        *next++ = field(DEAD_CC_HEADER, text("replaced"));
    out->count = (size_t)(next - out->headers);
}

void death_pack(const struct mailbox *box, const struct dead_letter *letter, const struct dying_message *m,
                struct batch_builder *out) {
    const struct entry_intent *plan = &letter->plan;
    struct batch_field headers[BATCH_HEADERS_MAX];
    struct death_description added;
    struct batch_attributes before = {0}, after = {0};
    struct encoder history = {0};
    struct batch_builder room = {0};
    struct batch_message annotated = m->message;
    bool routed = plan->exchange[0] && !m->set_aside;
    annotate_message(letter->subscription, m->offset, &annotated, &room);
    death_describe(box, plan, letter->subscription, m, &added);
    size_t n = added.count;
    if (!plan->direct_reason) { /* a DEAD_LETTER_STARTED entry has no time for a history */
        attributes_read(m->message.attributes, &before);
        death_write_history(box, plan, m, &before, &history);
        after.priority = before.priority;
        after.unattended = unattended(m->reason) ? before.unattended + 1 : 0;
        after.deaths = (struct batch_string){(const char *)history.data, history.size};
    }
    size_t own = own_headers(&annotated, routed, BATCH_HEADERS_MAX - n - !plan->direct_reason, headers);
    memcpy(headers + own, added.headers, n * sizeof *headers);
    n += death_id_header(&m->message, before.id, BATCH_HEADERS_MAX - own - n - !plan->direct_reason,
                         headers + own + n);
    CHECK(batch_add_with(out, &after, m->message.key.data, m->message.key.size, headers, own + n,
                         m->message.payload.data, m->message.payload.size) == ERR_OK);
    encoder_free(&history);
    batch_builder_free(&room);
}
