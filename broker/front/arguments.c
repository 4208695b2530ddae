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
 * dead-letter strategy, nor the overflow of a queue that leaves its limit to a policy, nor whether refused
 * messages become dead letters. */
static const char *other_choice(struct arguments arguments, const struct mailbox_settings *wanted,
                                const struct declaration *existing) {
    const struct queue_choices asked = queue_choices(arguments);
    if (!existing->typed)
        return NULL;
    if (asked.at_least_once && !existing->said.at_least_once)
        return "x-dead-letter-strategy";
    if (asked.overflow != OVERFLOW_REJECT || existing->chosen & SETTINGS_OVERFLOW)
        return NULL;
    bool adds = !settings_limit_length(wanted) && existing->said.overflow != OVERFLOW_REJECT;
    bool forwards = queue_asks_to_forward_refused(existing->arguments, false);
    bool swaps = existing->has_exact_overflow && queue_asks_to_forward_refused(arguments, false) != forwards;
    return adds || swaps ? "x-overflow" : NULL;
}

/* Returns the settings that an operator may have changed. A queue without `knows_updates` may have got its
 * record long after its creation: from its settings of that day, and an argument against loss. */
static uint32_t updated_fields(const struct declaration *existing) {
    bool guards = existing->said.overflow == OVERFLOW_REJECT || existing->said.at_least_once;
    return !existing->knows_updates && guards ? UINT32_MAX : declaration_updated(existing);
}

/* Returns a difference that is not the operator's doing, or NULL. A restore forgets updates, and the
 * dashboard's form sets fixed settings too, but both still differ from the record. As in RabbitMQ, the
 * consumer timeout is not compared. */
static const char *own_difference(struct arguments arguments, const struct mailbox_settings *wanted,
                                  const struct mailbox_settings *recorded,
                                  const struct declaration *existing) {
    struct queue_difference changed[QUEUE_DIFFERENCES_MAX], found[QUEUE_DIFFERENCES_MAX];
    size_t changes = queue_differences(recorded, &existing->own, changed);
    uint32_t excused = updated_fields(existing) | SETTINGS_ACK_TIMEOUT;
    for (size_t k = 0; k < changes; k++)
        excused |= changed[k].fields;
    bool names_overflow = queue_choices(arguments).fields & SETTINGS_OVERFLOW;
    if (excused & (SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES) && !names_overflow)
        excused |= SETTINGS_OVERFLOW; /* it only follows from the limit */
    excused &= ~(uint32_t)SETTINGS_DEAD_LETTER_ON;
    for (size_t i = 0, count = queue_differences(wanted, &existing->own, found); i < count; i++) {
        bool of_operator = found[i].fields & excused;
        for (size_t k = 0; k < changes; k++)
            of_operator |= strcmp(found[i].name, changed[k].name) == 0;
        if (!of_operator)
            return found[i].name;
    }
    return NULL;
}

struct comparison arguments_compare(const char *prefix, struct arguments arguments,
                                    const struct mailbox_settings *wanted, const mr_declared *declared) {
    const struct declaration existing = internal_declaration(declared);
    struct comparison result = {.differs = arguments_mismatch(wanted, &existing.own)};
    struct mailbox_settings recorded;
    struct encoder record = {0};
    result.other_settings = result.differs;
    if (arguments_from_text(declared->arguments, &record) &&
        queue_recorded_settings(prefix, arguments_in(&record), &existing.own, &recorded)) {
        const char *choice = other_choice(arguments, wanted, &existing);
        result.other_record = arguments_mismatch(wanted, &recorded);
        result.same_record = !result.other_record;
        if (result.same_record || !result.differs)
            result.differs = choice;
        const char *own = own_difference(arguments, wanted, &recorded, &existing);
        if (existing.own.limit_ready || existing.own.stream)
            result.refused = own ? own : choice;
    }
    encoder_free(&record);
    return result;
}

struct arguments arguments_shown(const mr_declared *declared, struct encoder *out) {
    if (arguments_from_text(declared->arguments, out))
        return arguments_in(out);
    const struct mailbox_settings own = internal_declaration(declared).own;
    return queue_arguments_of(&own, out);
}
