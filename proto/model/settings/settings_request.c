// SPDX-License-Identifier: Apache-2.0
#include "model/settings/settings_request.h"

#include <string.h>

#include "model/settings/setting_words.h"

void request_init(struct settings_request *r) {
    *r = (struct settings_request){0};
    settings_default(&r->values);
}

struct settings_request request_of_values(const struct mailbox_settings *values) {
    struct settings_request r = {.values = *values};
    struct mailbox_settings unasked;
    settings_default(&unasked);
    if (values->limit_ready) {
        unasked.overflow = values->overflow;
        unasked.ack_timeout = QUEUE_ACK_TIMEOUT_US;
    }
    SETTINGS_FOREACH(row) {
        if (setting_differs(row, values, &unasked))
            r.named |= setting_bit(row);
    }
    return r;
}

struct settings_request request_of_fields(const struct mailbox_settings *values, uint32_t fields) {
    return (struct settings_request){.values = *values, .named = settings_rows_of(fields)};
}

/* A zero with a unit names only its own half of a pair. "0" and "DURATION,SIZE" name both. */
static uint64_t rows_named_by(const struct setting *option, const char *text) {
    struct mailbox_settings unused = {0};
    if (!option_is_pair(option))
        return setting_bit(option);
    uint64_t rows = 0;
    for (const struct setting *row = option; row <= option + 1; row++)
        if (option->starts_range || strchr(text, ',') || setting_parse(row, text, &unused))
            rows |= setting_bit(row);
    return rows;
}

bool request_add(struct settings_request *r, const struct setting *option, const char *text) {
    if (!option_parse(option, text, &r->values))
        return false;
    r->named |= rows_named_by(option, text);
    return true;
}

void request_complete(struct settings_request *r) {
    struct mailbox_settings *s = &r->values;
    s->no_default |= s->stream;
    settings_imply_route(s);
    SETTINGS_FOREACH_DERIVED(row) {
        setting_put(s, row->place, 0);
    }
    SETTINGS_FOREACH(row) { /* so that mr_settings can repeat each stored value */
        if (row->type == SETTING_DURATION)
            setting_put(s, row->place, (setting_get(s, row->place) + USEC_MS - 1) / USEC_MS * USEC_MS);
    }
}

void request_take_defaults(struct settings_request *r) {
    SETTINGS_FOREACH(row) {
        if (row->new_default && !request_names(r, row))
            setting_put(&r->values, row->place, row->new_default);
    }
}

uint32_t request_fields(const struct settings_request *r) {
    return settings_fields_of(r->named) | r->cleared;
}

const struct setting *request_fixed(const struct settings_request *r) {
    SETTINGS_FOREACH(row) {
        if (request_names(r, row) && !row->update)
            return row;
    }
    return NULL;
}
