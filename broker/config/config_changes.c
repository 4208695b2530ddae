// SPDX-License-Identifier: Apache-2.0
#include <string.h>

#include "config/config.h"

/* Equal values have equal bytes, because both come from config_parse. */
static bool same_bytes(const void *a, size_t a_count, const void *b, size_t b_count, size_t size) {
    return a_count == b_count && (a_count == 0 || memcmp(a, b, a_count * size) == 0);
}

bool config_changes_log_only(const struct config *from, const struct config *to) {
    struct config old = *from, next = *to;
    old.log = next.log;
    old.initial = next.initial;
    old.join = next.join;
    return log_shared(from->log) != log_shared(to->log) && memcmp(&old, &next, sizeof old) == 0 &&
           same_bytes(from->initial, from->initial_count, to->initial, to->initial_count,
                      sizeof *to->initial) &&
           same_bytes(from->join, from->join_count, to->join, to->join_count, sizeof *to->join);
}
