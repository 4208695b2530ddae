// SPDX-License-Identifier: Apache-2.0
#include "front/arguments.h"

#include "client/json/arguments.h"

/* Of a table beyond the bounds, only the arguments with an effect stay. */
static void read_known(const amqp_table_t *table, struct encoder *out) {
    for (int i = 0; i < table->num_entries && out->size < ARGUMENTS_BYTES_MAX / 2; i++) {
        amqp_table_entry_t *e = &table->entries[i];
        const struct argument null = {e->key.bytes, e->key.len};
        struct encoder one = {0};
        if (!queue_argument_known(&null, false) && !argument_named(&null, ARGUMENT_DEDUPLICATION))
            continue;
        if (arguments_from_table(&(amqp_table_t){1, e}, &one) && one.size < 2 * ROUTE_NAME_BYTES)
            encode_raw(out, one.data, one.size);
        else
            arguments_add(out, &null);
        encoder_free(&one);
    }
    arguments_sort(out);
}

struct queue_declaration arguments_read(const amqp_queue_declare_t *m, amqp_pool_t *pool) {
    struct encoder e = {0};
    if (!arguments_from_table(&m->arguments, &e)) {
        encoder_free(&e);
        read_known(&m->arguments, &e);
    }
    const struct arguments kept = {(const uint8_t *)pool_text(pool, (amqp_bytes_t){e.size, e.data}), e.size};
    encoder_free(&e);
    return (struct queue_declaration){
        .durable = m->durable, .exclusive = m->exclusive, .auto_delete = m->auto_delete, .arguments = kept};
}

struct wrong_argument arguments_settings(struct queue_declaration q, const char *prefix,
                                         struct mailbox_settings *out) {
    struct mailbox_settings s;
    q.prefix = prefix;
    struct wrong_argument wrong = queue_settings(&q, &s);
    *out = settings_to_send(&s);
    return wrong;
}

const char *arguments_mismatch(const struct mailbox_settings *declared,
                               const struct mailbox_settings *existing) {
    struct queue_difference found[QUEUE_DIFFERENCES_MAX];
    return queue_differences(declared, existing, found) ? found[0].name : NULL;
}

struct arguments arguments_shown(const mr_declared *declared, struct encoder *out) {
    if (arguments_from_text(declared->arguments, out))
        return arguments_in(out);
    const struct mailbox_settings own = internal_declaration(declared).own;
    return queue_arguments_of(&own, out);
}
