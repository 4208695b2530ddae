// SPDX-License-Identifier: Apache-2.0
/* Values as people type them, in a definitions file or on the command line. */
#ifndef MAILROOM_DEFINITIONS_VALUES_H
#define MAILROOM_DEFINITIONS_VALUES_H

#include "base/now.h"
#include "model/setting_words.h"

/* Microseconds since 1970 for a time, "now", or a duration, which means that long ago. */
bool moment_parse(const char *text, int64_t *us);
/* Where a subscription starts. */
struct from_arg {
    int from; /* MR_FROM_* */
    uint64_t value;
};
bool from_parse(void *from_arg, const char *value);
#define FROM_EXPECTED "new, first, an offset, a duration or " INSTANT_EXPECTED

/* True: the value may not mean what it seems to, and `out` has a warning. */
enum { VALUE_WARNING_BYTES = 160 };
bool option_misleads(const struct setting *row, const char *text, char out[VALUE_WARNING_BYTES]);
bool from_misleads(const struct from_arg *from, char out[VALUE_WARNING_BYTES]);

/* Returns a warning if a change of `fields` leaves a time to live or a dropping limit beside a dead-letter
 * target that does not get those messages, or else NULL. settings_warnings includes this warning. */
const char *settings_drop_warning(const struct mailbox_settings *s, uint32_t fields);
/* Returns a warning if no delivery limit frees an ordered key from a poison message, or else NULL. */
const char *settings_order_warning(const struct mailbox_settings *s);
/* Gives a warning for each setting in `fields` that needs another one, and returns their number. A creation
 * with ordered keys counts as a choice of max-deliveries: see settings_created_fields. */
enum { SETTINGS_WARNINGS_MAX = 6 };
size_t settings_warnings(const struct mailbox_settings *s, uint32_t fields,
                         const char *out[SETTINGS_WARNINGS_MAX]);
static inline uint32_t settings_created_fields(const struct mailbox_settings *s, uint32_t given) {
    return s->ordered_keys ? given | SETTINGS_MAX_DELIVERIES : given;
}
#define WARNING_MISSING_TARGET "the dead-letter mailbox '%s' does not exist; dead letters wait for it"

#endif
