// SPDX-License-Identifier: Apache-2.0
#include "front/arguments.h"

#include "client/json/arguments.h"

/* Of a table beyond the bounds, only the arguments with an effect stay. */
static void read_known(const amqp_table_t *table, struct encoder *out) {
    for (int i = 0; i < table->num_entries && out->size < ARGUMENTS_BYTES_MAX / 2; i++) {
        amqp_table_entry_t *e = &table->entries[i];
        const struct argument null = {e->key.bytes, e->key.len};
        struct encoder one = {0};
        if (!queue_argument_known(&null, false))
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

/* Returns an argument against loss that the queue's record lacks, or NULL. The settings show neither a
 * dead-letter strategy, nor the overflow of a queue that leaves its limit to a policy. */
static const char *added_protection(struct arguments arguments, struct arguments recorded,
                                    bool settings_show_overflow) {
    struct queue_choices wanted = queue_choices(arguments), has = queue_choices(recorded);
    if (wanted.at_least_once && !has.at_least_once)
        return "x-dead-letter-strategy";
    if (settings_show_overflow)
        return NULL;
    return wanted.overflow == OVERFLOW_REJECT && has.overflow != OVERFLOW_REJECT ? "x-overflow" : NULL;
}

/* True: one has reject-publish and the other reject-publish-dlx, and no update has replaced that choice. */
static bool rejects_differently(struct arguments arguments, struct arguments recorded,
                                const struct declaration *existing) {
    if (!existing->has_exact_overflow || existing->chosen & SETTINGS_OVERFLOW)
        return false;
    return queue_choices(arguments).overflow == OVERFLOW_REJECT &&
           queue_asks_to_forward_refused(arguments, false) != queue_asks_to_forward_refused(recorded, false);
}

struct comparison arguments_compare(const char *prefix, struct arguments arguments,
                                    const struct mailbox_settings *wanted, const mr_declared *declared,
                                    uint32_t skipped) {
    const struct declaration existing = internal_declaration(declared);
    struct mailbox_settings asked = *wanted, has = existing.own;
    struct encoder record = {0};
    settings_merge(&asked, &has, skipped);
    struct comparison result = {.differs = arguments_mismatch(&asked, &has)};
    result.other_settings = result.differs;
    bool has_record = arguments_from_text(declared->arguments, &record);
    if (has_record && queue_undo_updates(prefix, arguments_in(&record), &has)) {
        settings_merge(&asked, &has, skipped);
        const char *changed = arguments_mismatch(&asked, &has);
        result.other_record = changed;
        result.same_record = !changed;
        if (result.other_settings)
            result.differs = changed;
    }
    if (!result.differs && has_record && existing.typed) {
        bool shown = settings_limit_length(&asked) || settings_chosen_defaults(&existing) & SETTINGS_OVERFLOW;
        result.differs = added_protection(arguments, arguments_in(&record), shown);
    }
    if (!result.differs && has_record && rejects_differently(arguments, arguments_in(&record), &existing))
        result.differs = "x-overflow";
    encoder_free(&record);
    return result;
}

struct arguments arguments_shown(const mr_declared *declared, struct encoder *out) {
    if (arguments_from_text(declared->arguments, out))
        return arguments_in(out);
    const struct mailbox_settings own = internal_declaration(declared).own;
    return queue_arguments_of(&own, out);
}
