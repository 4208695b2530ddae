// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/x_death.h"

#include "amqp/death_annotations.h"
#include "front/table.h"
#include "model/death_headers.h"

enum { ENTRY_FIELDS = 7, HISTORY_HEADERS = 7 };

amqp_bytes_t x_death_exchange(amqp_pool_t *pool, const char *exchange) {
    char declared[ROUTE_NAME_BYTES] = "";
    if (exchange[0] && !route_is_default(exchange))
        route_exchange_declared(exchange, declared);
    return bytes_text(pool_text(pool, bytes_text(declared)));
}

static void set_place(amqp_table_t *table, amqp_pool_t *pool, const mr_dead *death, const char *queue,
                      const char *reason, const char *exchange) {
    table_set(table, bytes_text(queue), field_of_text(bytes_text(death_queue(death))));
    table_set(table, bytes_text(reason), field_of_text(bytes_text(death_reason_in_amqp(death->reason))));
    table_set(table, bytes_text(exchange), field_of_text(x_death_exchange(pool, death->exchange)));
}

static amqp_field_value_t entry_of(const mr_dead *death, amqp_pool_t *pool) {
    amqp_table_t entry = {0};
    amqp_field_value_t *key = pool_alloc(pool, sizeof *key);
    *key = field_of_text(bytes_text(death->key[0] || death->exchange[0] ? death->key : death_queue(death)));
    table_reserve(&entry, pool, ENTRY_FIELDS);
    table_set(&entry, bytes_text("count"), field_of_integer((int64_t)death->count));
    set_place(&entry, pool, death, "queue", "reason", "exchange");
    table_set(&entry, bytes_text("time"),
              (amqp_field_value_t){.kind = AMQP_FIELD_KIND_TIMESTAMP, .value.i64 = death->time_us / USEC_S});
    table_set(&entry, bytes_text("routing-keys"),
              (amqp_field_value_t){.kind = AMQP_FIELD_KIND_ARRAY, .value.array = {1, key}});
    return (amqp_field_value_t){.kind = AMQP_FIELD_KIND_TABLE, .value.table = entry};
}

/* The history has one key for each death. The publisher may have given more. */
static void set_published_keys(amqp_table_t *entry, amqp_bytes_t key, amqp_array_t cc, amqp_pool_t *pool) {
    amqp_array_t keys = {cc.num_entries + 1,
                         pool_alloc(pool, ((size_t)cc.num_entries + 1) * sizeof *cc.entries)};
    keys.entries[0] = field_of_text(key);
    for (int i = 0; i < cc.num_entries; i++)
        keys.entries[i + 1] = cc.entries[i];
    table_set(entry, bytes_text("routing-keys"),
              (amqp_field_value_t){.kind = AMQP_FIELD_KIND_ARRAY, .value.array = keys});
}

void x_death_add(const mr_message *m, const amqp_bytes_t *key, amqp_basic_properties_t *p,
                 amqp_pool_t *pool) {
    size_t count = 0;
    while (mr_message_death(m, count))
        count++;
    if (!count)
        return;
    size_t first = death_earliest(m);
    amqp_field_value_t *entries = pool_alloc(pool, count * sizeof *entries);
    for (size_t i = 0; i < count; i++)
        entries[i] = entry_of(mr_message_death(m, i), pool);
    if (key)
        set_published_keys(&entries[first].value.table, *key, table_array(&p->headers, "CC"), pool);
    if (p->_flags & AMQP_BASIC_EXPIRATION_FLAG)
        table_set(&entries[first].value.table, bytes_text("original-expiration"),
                  field_of_text(p->expiration));
    p->_flags &= ~(amqp_flags_t)AMQP_BASIC_EXPIRATION_FLAG;
    table_reserve(&p->headers, pool, HISTORY_HEADERS);
    table_set(&p->headers, bytes_text("x-death"),
              (amqp_field_value_t){.kind = AMQP_FIELD_KIND_ARRAY, .value.array = {(int)count, entries}});
    set_place(&p->headers, pool, mr_message_death(m, first), "x-first-death-queue", "x-first-death-reason",
              "x-first-death-exchange");
    set_place(&p->headers, pool, mr_message_death(m, 0), "x-last-death-queue", "x-last-death-reason",
              "x-last-death-exchange");
}

bool x_death_shorten(amqp_table_t *headers) {
    const amqp_field_value_t *deaths = table_get(headers, "x-death");
    if (!deaths || deaths->kind != AMQP_FIELD_KIND_ARRAY || deaths->value.array.num_entries < 2)
        return false;
    amqp_field_value_t shorter = *deaths;
    shorter.value.array.num_entries--;
    table_set(headers, bytes_text("x-death"), shorter);
    return true;
}
