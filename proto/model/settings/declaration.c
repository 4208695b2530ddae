// SPDX-License-Identifier: Apache-2.0
/*
 * u8 parts, varint chosen, text, name and fields of each policy, then what `parts` names: own settings,
 * ignored settings, typed arguments with their choices, varint named. Libraries of earlier releases read
 * this record too: they ignore unknown parts, so a new part goes last.
 */
#include "model/settings/declaration.h"

#include <stdlib.h>
#include <string.h>

enum { PART_OWN = 1, PART_IGNORED = 2, PART_TYPED = 4, PART_NAMED = 8 };
enum { SAID_DROP = 1, SAID_STRATEGY = 2, SAID_AT_LEAST_ONCE = 4, SAID_LOCATOR_SHIFT = 3 };
/* Among the parts; no bytes follow for them. */
enum { FLAG_NEW = 16, FLAG_EXACT_OVERFLOW = 32, FLAG_KNOWS_UPDATES = 64, FLAG_LOWEST_COUNTS = 128 };

static bool write_text(struct arguments arguments, char out[DECLARATION_TEXT_BYTES_MAX + 1]) {
    char *text = arguments_json_text(arguments);
    bool fits = strlen(text) <= DECLARATION_TEXT_BYTES_MAX;
    strcpy(out, fits ? text : "");
    free(text);
    return fits;
}

void declaration_text(struct arguments arguments, char out[DECLARATION_TEXT_BYTES_MAX + 1]) {
    struct encoder known = {0};
    struct argument a;
    bool has_odd_name = false; /* which would turn the whole object into hex */
    for (struct arguments rest = arguments; arguments_next(&rest, &a);)
        has_odd_name |= !argument_has_json_name(&a);
    if (has_odd_name || !write_text(arguments, out))
        write_text(queue_arguments_known(arguments, &known), out);
    encoder_free(&known);
}

void declaration_set_arguments(struct declaration *d, struct arguments arguments) {
    d->typed = true;
    d->arguments = arguments;
    d->said = queue_choices(arguments);
    /* earlier releases must store the same record */
    d->said.fields &= ~(LATE_ARGUMENT_FIELDS | settings_fields_with(ROLE_PROMISE));
    declaration_text(arguments, d->text);
}

/* In the format of release 0.3, these bytes mark a choice wherever they stand, even if the text is no JSON.
 * A replayed log must give the same records, so a parser cannot replace this reader. */
static struct queue_choices choices_of_release_0_3(const char *text) {
    static const char overflow[] = "\"x-overflow\":\"", reject[] = "reject";
    const char *mark = strstr(text, overflow);
    bool rejects = mark && strncmp(mark + strlen(overflow), reject, strlen(reject)) == 0;
    struct queue_choices said = {.overflow = rejects ? OVERFLOW_REJECT : OVERFLOW_DROP_OLDEST};
    if (mark)
        said.fields |= SETTINGS_OVERFLOW;
    if (strstr(text, "\"x-consumer-timeout\":"))
        said.fields |= SETTINGS_ACK_TIMEOUT;
    return said;
}

void declaration_set_text(struct declaration *d, const char *text) {
    strcpy(d->text, text);
    d->said = choices_of_release_0_3(text);
}

bool declaration_is_completed_by(const struct declaration *d, struct arguments arguments) {
    if (d->typed || !d->own.limit_ready || !arguments.size)
        return false;
    struct queue_choices said = queue_choices(arguments);
    bool other_overflow = d->said.fields & SETTINGS_OVERFLOW && said.overflow != d->said.overflow;
    return !(d->said.fields & ~said.fields) && !other_overflow;
}

uint32_t declaration_updated(const struct declaration *d) {
    return d->knows_updates ? d->chosen : d->chosen | settings_changed_fields(&d->own);
}

uint64_t declaration_named(const struct declaration *d) {
    if (d->has_names)
        return d->named;
    return request_of_values(&d->own).named | settings_rows_of(declaration_choices(d));
}

void declaration_set_named(struct declaration *d, uint64_t rows) {
    d->named = rows;
    d->has_names = true;
}

uint32_t declaration_choices(const struct declaration *d) {
    return d->has_names ? settings_fields_of(d->named) : d->chosen & DECLARATION_CHOOSABLE;
}

uint64_t declaration_new_names(const struct declaration *d, const struct settings_request *r) {
    return r->named & ~declaration_named(d) & ~settings_differences(&r->values, &d->own);
}

static void typed_encode(const struct declaration *d, struct encoder *e) {
    encode_bytes(e, d->arguments.data, d->arguments.size);
    encode_varint(e, d->said.fields);
    encode_u8(e, (d->said.overflow == OVERFLOW_DROP_OLDEST) * SAID_DROP |
                     d->said.has_strategy * SAID_STRATEGY | d->said.at_least_once * SAID_AT_LEAST_ONCE |
                     d->said.locator << SAID_LOCATOR_SHIFT);
}

static void typed_decode(struct decoder *d, struct declaration *out) {
    out->typed = true;
    out->arguments.data = decode_bytes(d, &out->arguments.size);
    out->said.fields = (uint32_t)decode_varint(d);
    uint8_t said = decode_u8(d);
    out->said.overflow = said & SAID_DROP ? OVERFLOW_DROP_OLDEST : OVERFLOW_REJECT;
    out->said.has_strategy = said & SAID_STRATEGY;
    out->said.at_least_once = said & SAID_AT_LEAST_ONCE;
    out->said.locator = (enum leader_locator)(said >> SAID_LOCATOR_SHIFT);
}

static void part_encode(struct mailbox_settings s, struct encoder *e) {
    s.owner[0] = s.declared_name[0] = 0;
    settings_encode(&s, e);
}

static bool part_decode(struct decoder *d, const struct mailbox_settings *in_force,
                        struct mailbox_settings *out) {
    bool valid = settings_decode(d, out);
    memcpy(out->owner, in_force->owner, sizeof out->owner);
    memcpy(out->declared_name, in_force->declared_name, sizeof out->declared_name);
    return valid;
}

void declaration_encode(const struct declaration *d, const struct mailbox_settings *in_force,
                        struct encoder *e) {
    uint8_t parts = (settings_equal(&d->own, in_force) ? 0 : PART_OWN) | (d->has_ignored ? PART_IGNORED : 0);
    if (d->typed)
        parts |= PART_TYPED;
    if (d->has_names)
        parts |= PART_NAMED;
    if (d->is_new)
        parts |= FLAG_NEW;
    if (d->knows_updates)
        parts |= FLAG_KNOWS_UPDATES;
    if (d->has_exact_overflow)
        parts |= FLAG_EXACT_OVERFLOW;
    if (!parts && !d->chosen && !d->text[0] && !d->policies[POLICY_ORDINARY].name[0] &&
        !d->policies[POLICY_OF_OPERATOR].name[0])
        return;
    encode_u8(e, parts | (d->lowest_counts ? FLAG_LOWEST_COUNTS : 0));
    encode_varint(e, d->chosen);
    encode_string(e, d->text);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        encode_string(e, d->policies[i].name);
        encode_varint(e, d->policies[i].fields);
    }
    if (parts & PART_OWN)
        part_encode(d->own, e);
    if (parts & PART_IGNORED)
        part_encode(d->ignored, e);
    if (parts & PART_TYPED)
        typed_encode(d, e);
    if (parts & PART_NAMED)
        encode_varint(e, d->named);
}

bool declaration_decode(const void *data, size_t size, const struct mailbox_settings *in_force,
                        struct declaration *out) {
    struct decoder d = decoder_of(data, size);
    *out = (struct declaration){.own = *in_force};
    if (!size)
        return true;
    uint8_t parts = decode_u8(&d);
    out->lowest_counts = parts & FLAG_LOWEST_COUNTS;
    out->is_new = parts & FLAG_NEW;
    out->knows_updates = parts & FLAG_KNOWS_UPDATES;
    out->has_exact_overflow = parts & FLAG_EXACT_OVERFLOW;
    out->chosen = (uint32_t)decode_varint(&d);
    decode_string(&d, out->text, sizeof out->text);
    for (int i = 0; i < POLICY_LAYERS; i++) {
        decode_string(&d, out->policies[i].name, sizeof out->policies[i].name);
        out->policies[i].fields = (uint32_t)decode_varint(&d);
    }
    out->has_ignored = parts & PART_IGNORED;
    bool valid = !(parts & PART_OWN) || part_decode(&d, in_force, &out->own);
    if (valid && out->has_ignored)
        valid = part_decode(&d, in_force, &out->ignored);
    if (parts & PART_TYPED)
        typed_decode(&d, out);
    else
        out->said = choices_of_release_0_3(out->text);
    if (parts & PART_NAMED)
        declaration_set_named(out, decode_varint(&d));
    if (valid && !d.failed)
        return true;
    *out = (struct declaration){.own = *in_force};
    return false;
}
