// SPDX-License-Identifier: Apache-2.0
#include "amqp/v10/terminus.h"

#include <ctype.h>
#include <stdio.h>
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
    out->names_queue = true;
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

/* ---- the forms of RabbitMQ 3 ---- */

/* False: it has a slash or a NUL, or is too long. */
static bool read_older_part(const char *text, size_t size, char out[ROUTE_NAME_BYTES]) {
    size_t n = 0;
    if (memchr(text, '/', size) || memchr(text, 0, size))
        return false;
    while (size && n < ROUTE_NAME_BYTES - 1) {
        if (skip(&text, &size, "%2F")) {
            out[n++] = '/';
        } else {
            out[n++] = *text++;
            size--;
        }
    }
    out[n] = 0;
    return size == 0;
}

static bool set_exchange(const char *prefix, const char *name, struct terminus *out) {
    out->kind = TERMINUS_EXCHANGE;
    route_exchange_name(prefix, name, out->name);
    memcpy(out->exchange, name, strlen(name) + 1);
    return true;
}

static bool parse_older(const char *prefix, const char *text, size_t size, struct terminus *out) {
    char name[ROUTE_NAME_BYTES];
    out->is_older = true;
    if (amqp_text_equals(text, size, "/queue"))
        return set_exchange(prefix, "", out);
    if (skip(&text, &size, "/topic/"))
        return size && read_older_part(text, size, out->part) && set_exchange(prefix, "amq.topic", out);
    out->declares = skip(&text, &size, "/queue/");
    if (out->declares || skip(&text, &size, "/amq/queue/"))
        return read_older_part(text, size, name) && terminus_of_queue(prefix, name, out);
    if (!skip(&text, &size, "/exchange/"))
        return false;
    const char *slash = memchr(text, '/', size);
    size_t first = slash ? (size_t)(slash - text) : size;
    if (slash && !read_older_part(slash + 1, size - first - 1, out->part))
        return false;
    return first && read_older_part(text, first, name) && set_exchange(prefix, name, out);
}

/* ---- all forms ---- */

bool terminus_parse(const char *prefix, const char *text, size_t size, struct terminus *out) {
    char name[ROUTE_NAME_BYTES];
    out->name[0] = out->part[0] = 0;
    out->names_queue = out->is_older = out->declares = false;
    out->kind = TERMINUS_MANAGEMENT;
    if (amqp_text_equals(text, size, "/management"))
        return true;
    if (skip(&text, &size, "/queues/")) {
        bool valid = terminus_decode(text, size, name);
        route_reply_queue(name);
        return valid && terminus_of_queue(prefix, name, out);
    }
    bool exchange = skip(&text, &size, "/exchanges/");
    if (!exchange && size && text[0] == '/')
        return parse_older(prefix, text, size, out);
    const char *slash = memchr(text, '/', size);
    size_t first = slash ? (size_t)(slash - text) : size;
    if (!terminus_decode(text, first, name) || !name[0] ||
        (slash && !terminus_decode(slash + 1, size - first - 1, out->part)))
        return false;
    if (exchange)
        return set_exchange(prefix, name, out);
    if (route_name_is_generated(QUEUE_REPLY_ALIAS, name, strlen(name)))
        route_reply_queue(name);
    terminus_of_queue(prefix, name, out);
    if (!prefix[0] && name_valid(name) && !route_prefix_size(name)) { /* whatever name it was declared with */
        out->names_queue = strcmp(out->name, name) == 0;
        name_copy(out->name, name);
    }
    return !slash || name_valid(out->part);
}

const char *terminus_queue(const struct terminus *t) {
    const char *name = t->name + route_prefix_size(t->name);
    return route_is_address(t->name) ? name + 1 : name;
}

/* ---- errors ---- */

/* Returns `stored`, a part of it, or `room`. */
static const char *known_name(const char *prefix, const char *address, const char *stored,
                              char room[ROUTE_NAME_BYTES]) {
    struct queue_names names;
    if (!stored[0])
        return stored;
    if (route_candidates(address, &names) &&
        (strcmp(stored, names.escaped) == 0 || strcmp(stored, names.hashed) == 0 ||
         strcmp(stored, address) == 0))
        return names.declared;
    bool is_of_host =
        route_prefix_size(stored) == strlen(prefix) && strncmp(stored, prefix, strlen(prefix)) == 0;
    if (!is_of_host || !name_valid(stored))
        return stored;
    if (route_is_default(stored))
        return "amq.default";
    route_exchange_declared(stored, room); /* leaves the name of a queue as it is, without the prefix */
    return room;
}

/* Returns the size of a name that a text begins with, before a colon; 0: it has none. */
static size_t leading_name_size(const char *address, const char *text) {
    size_t size = strlen(address);
    if (strncmp(text, address, size) != 0 || text[size] != ':')
        size = strcspn(text, ": ");
    return strncmp(text + size, ": ", strlen(": ")) == 0 && size < ROUTE_ADDRESS_BYTES ? size : 0;
}

/* An error has its names in single quotes, or begins with one. */
void terminus_show_names(const char *prefix, const char *address, const char *text, char *out,
                         size_t capacity) {
    char stored[ROUTE_ADDRESS_BYTES], room[ROUTE_NAME_BYTES];
    size_t leading = leading_name_size(address, text);
    snprintf(stored, sizeof stored, "%.*s", (int)leading, text);
    snprintf(out, capacity, "%s", known_name(prefix, address, stored, room));
    size_t used = strlen(out);
    text += leading;
    for (const char *start, *end; (start = strchr(text, '\'')) && (end = strchr(start + 1, '\''));) {
        snprintf(stored, sizeof stored, "%.*s", (int)(end - start - 1), start + 1);
        snprintf(out + used, capacity - used, "%.*s'%s'", (int)(start - text), text,
                 known_name(prefix, address, stored, room));
        used += strlen(out + used);
        text = end + 1;
    }
    snprintf(out + used, capacity - used, "%s", text);
}
