// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/terminus.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "amqp/message.h"

bool terminus_decode(const char *text, size_t size, char out[ROUTE_NAME_BYTES]) {
    size_t n = 0, i = 0;
    while (i < size && n < ROUTE_NAME_BYTES - 1) {
        bool escape = text[i] == '%' && i + 2 < size && isxdigit((unsigned char)text[i + 1]) &&
                      isxdigit((unsigned char)text[i + 2]);
        out[n++] = (char)(escape ? strtol((char[]){text[i + 1], text[i + 2], 0}, NULL, 16) : text[i]);
        i += escape ? 3 : 1;
    }
    out[n] = 0;
    return i == size && strlen(out) == n;
}

bool terminus_of_queue(const char *prefix, const char *name, struct terminus *out) {
    char exchange[NAME_BYTES_MAX + 1];
    out->kind = TERMINUS_MAILBOX;
    route_exchange_name(prefix, "", exchange);
    return route_default_target(exchange, name, out->name);
}

static bool skip(const char **text, size_t *size, const char *lead) {
    size_t n = strlen(lead);
    if (*size < n || memcmp(*text, lead, n) != 0)
        return false;
    *text += n;
    *size -= n;
    return true;
}

bool terminus_parse(const char *prefix, const char *text, size_t size, struct terminus *out) {
    char name[ROUTE_NAME_BYTES];
    out->name[0] = out->part[0] = 0;
    out->kind = TERMINUS_MANAGEMENT;
    if (amqp_text_equals(text, size, "/management"))
        return true;
    if (skip(&text, &size, "/queues/")) {
        bool valid = terminus_decode(text, size, name);
        message_reply_queue(name);
        return valid && terminus_of_queue(prefix, name, out);
    }
    bool exchange = skip(&text, &size, "/exchanges/");
    const char *slash = memchr(text, '/', size);
    size_t first = slash ? (size_t)(slash - text) : size;
    if (!terminus_decode(text, first, name) || !name[0] ||
        (slash && !terminus_decode(slash + 1, size - first - 1, out->part)))
        return false;
    if (exchange) {
        out->kind = TERMINUS_EXCHANGE;
        route_exchange_name(prefix, name, out->name);
        return true;
    }
    terminus_of_queue(prefix, name, out);
    if (!prefix[0] && name_valid(name) && !route_prefix_size(name)) /* whatever name it was declared with */
        name_copy(out->name, name);
    return !slash || name_valid(out->part);
}

const char *terminus_queue(const struct terminus *t) {
    const char *name = t->name + route_prefix_size(t->name);
    return route_is_address(t->name) ? name + 1 : name;
}
