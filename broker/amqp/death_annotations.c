// SPDX-License-Identifier: Apache-2.0
#include "amqp/death_annotations.h"

#include "model/death_headers.h"

enum { QUEUE, REASON, EXCHANGE, PLACE_FIELDS };
static const char *const first_names[PLACE_FIELDS] = {FIRST_DEATH_PREFIX "queue", FIRST_DEATH_PREFIX "reason",
                                                      FIRST_DEATH_PREFIX "exchange"};
static const char *const last_names[PLACE_FIELDS] = {LAST_DEATH_PREFIX "queue", LAST_DEATH_PREFIX "reason",
                                                     LAST_DEATH_PREFIX "exchange"};

size_t death_earliest(const mr_message *m) {
    size_t earliest = 0;
    for (size_t i = 1; mr_message_death(m, i); i++)
        if (mr_message_death(m, i)->time_us <= mr_message_death(m, earliest)->time_us)
            earliest = i;
    return earliest;
}

bool death_annotation_is_place(const void *name, size_t size) {
    for (int i = 0; i < PLACE_FIELDS; i++)
        if (amqp_text_equals(name, size, first_names[i]) || amqp_text_equals(name, size, last_names[i]))
            return true;
    return false;
}

const char *death_queue(const mr_dead *d) {
    return d->declared[0] ? d->declared : d->mailbox + route_prefix_size(d->mailbox);
}

static void write_place(const mr_dead *d, const char *const names[PLACE_FIELDS], struct encoder *e) {
    char exchange[ROUTE_NAME_BYTES];
    route_exchange_declared(d->exchange, exchange);
    const char *values[PLACE_FIELDS] = {
        [QUEUE] = death_queue(d), [REASON] = death_reason_in_amqp(d->reason), [EXCHANGE] = exchange};
    for (int i = 0; i < PLACE_FIELDS; i++) {
        amqp_write_symbol(e, names[i]);
        amqp_write_string(e, values[i]);
    }
}

static void write_death(const mr_dead *d, struct encoder *e) {
    char exchange[ROUTE_NAME_BYTES];
    const char *queue = death_queue(d);
    size_t map = amqp_begin_element(e);
    route_exchange_declared(d->exchange, exchange);
    amqp_write_symbol(e, "queue");
    amqp_write_string(e, queue);
    amqp_write_symbol(e, "reason");
    amqp_write_symbol(e, death_reason_in_amqp(d->reason));
    amqp_write_symbol(e, "count");
    amqp_write_wide(e, AMQP_ULONG, d->count);
    for (int last = 0; last < 2; last++) { /* only one time is stored */
        amqp_write_symbol(e, last ? "last-time" : "first-time");
        amqp_write_wide(e, AMQP_TIMESTAMP, (uint64_t)(d->time_us / 1000));
    }
    amqp_write_symbol(e, "exchange");
    amqp_write_string(e, exchange);
    amqp_write_symbol(e, "routing-keys");
    amqp_write_strings(e, d->key[0] || exchange[0] ? &d->key : &queue, 1);
    amqp_end(e, map, 14);
}

uint32_t death_annotations_write(const mr_message *m, struct encoder *e) {
    uint32_t deaths = 0;
    amqp_write_symbol(e, "x-opt-deaths");
    size_t array = amqp_begin(e, AMQP_ARRAY32);
    encode_u8(e, AMQP_MAP32);
    for (const mr_dead *d; (d = mr_message_death(m, deaths)); deaths++)
        write_death(d, e);
    amqp_end(e, array, deaths);
    write_place(mr_message_death(m, death_earliest(m)), first_names, e);
    write_place(mr_message_death(m, 0), last_names, e);
    return 1 + 2 * PLACE_FIELDS;
}
