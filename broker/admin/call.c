// SPDX-License-Identifier: Apache-2.0
#include "admin/call.h"

#include <stdlib.h>

#include "admin/api.h"
#include "admin/errors.h"

enum { LIST_MS_MAX = 30000, LIST_MS_PER_MAILBOX = 1 };

static _Atomic int64_t list_ms = API_CALL_MS;

int64_t call_list_ms(void) {
    return list_ms;
}

void call_list_adapt(const mr_stats *stats) {
    int64_t ms = stats ? API_CALL_MS + LIST_MS_PER_MAILBOX * (int64_t)stats->count : 2 * list_ms;
    list_ms = ms < LIST_MS_MAX ? ms : LIST_MS_MAX;
}

json_t *call_invalid(mr_error *error, const char *what, const char *expected) {
    error_of(error, MR_EINVALID, "wrong %s, expected %s", what, expected);
    return NULL;
}

uint32_t call_count(const struct call *c, const char *name, uint32_t standard, uint32_t most) {
    const char *text = http_argument(c->request, name);
    char *end = NULL;
    unsigned long value = text ? strtoul(text, &end, 10) : standard;
    return (text && (end == text || *end)) || value > most ? 0 : (uint32_t)value;
}
