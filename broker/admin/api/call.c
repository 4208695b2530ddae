// SPDX-License-Identifier: Apache-2.0
#include "admin/api/call.h"

#include <string.h>

#include <stdlib.h>

#include "admin/router/router.h"
#include "client/json/declared.h"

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

bool call_exchange(const struct call *c, char out[MR_NAME_BYTES_MAX + 1]) {
    const char *typed = http_argument(c->request, "exchange"), *vhost = http_argument(c->request, "vhost");
    out[0] = 0;
    if (typed && typed[0] && strlen(typed) < ROUTE_NAME_BYTES && (!vhost || strlen(vhost) < ROUTE_NAME_BYTES))
        declared_find_exchange(vhost, typed, out);
    return typed;
}
