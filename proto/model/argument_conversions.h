// SPDX-License-Identifier: Apache-2.0
/* How each kind of a queue's argument is read, written and compared. Only queue_arguments.c uses this. */
#ifndef MAILROOM_MODEL_ARGUMENT_CONVERSIONS_H
#define MAILROOM_MODEL_ARGUMENT_CONVERSIONS_H

#include "model/queue_arguments.h"

/* An argument, in the ways in which it can be read. */
struct value {
    bool is_true, is_boolean, is_integer, is_text;
    int64_t integer;
    char text[ROUTE_NAME_BYTES];
};

struct reader {
    const struct queue_declaration *queue;
    struct mailbox_settings *settings;
    struct queue_choices choices;
    bool has_type, retries_disabled;
    const struct row *row; /* that is being read, */
    struct value value;    /* and its value */
    bool ignores_value;
};

struct conversion {
    /* Returns what was expected; NULL: the value is valid. */
    const char *(*read)(struct reader *r);
    /* The reverse. False, or no function: the settings need no such argument. */
    bool (*write)(const struct row *row, const struct mailbox_settings *s, struct value *out);
    /* No function: the row's setting is compared. */
    bool (*same)(const struct mailbox_settings *declared, const struct mailbox_settings *existing);
};

struct row {
    const char *name, *policy_key; /* NULL: there is none */
    struct setting_place setting;
    const struct conversion *conversion; /* NULL: no effect */
    struct setting_place zero;           /* the flag for a value of 0, which would turn the setting off */
    uint32_t also;                       /* further fields that the conversion sets */
    enum queue_type only;                /* a policy with the key applies to no other type */
};

const struct setting *argument_setting(const struct row *row); /* never NULL */

extern const struct conversion as_number, as_lifetime, as_timeout, as_age, as_history_size, as_overflow,
    as_redeliveries, as_isolation, as_retry_type, as_retry_min, as_retry_max, as_exchange, as_key,
    as_strategy, as_locator, as_type, as_priority, as_dispatch, as_single, as_flag;

#endif
