// SPDX-License-Identifier: Apache-2.0
#include "model/exchange_arguments.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "model/queue_names.h"

#define HEADERS_EXPECTED "at most 64 headers of 1 KiB in all"

enum { MATCH_ANY = 1, MATCH_WITH_X = 2, NUMBER_BYTES = 32 };
static const char *const matches[] = {"all", "any", "all-with-x", "any-with-x", NULL}; /* by MATCH_* */
const char *const exchange_types[] = {"direct", "fanout", "topic", "headers", NULL};

/* -1: the value is none of the words. */
static int word_of(const struct argument *a, const char *const *words) {
    for (int i = 0; words[i]; i++)
        if (argument_is(a, words[i]))
            return i;
    return -1;
}

/* ---- exchanges ---- */

static int type_of(const char *text) {
    return word_of(&(struct argument){.type = ARGUMENT_STRING, .string = text, .string_size = strlen(text)},
                   exchange_types);
}

bool exchange_type_known(const char *type) {
    return type_of(type) >= 0 || strcmp(type, EXCHANGE_DELAYED) == 0;
}

/* The stored name of an exchange in the change's virtual host; "" stays "". */
static const char *stored_name(const struct exchange_change *c, const char *declared,
                               char out[NAME_BYTES_MAX + 1]) {
    char prefix[ROUTE_PREFIX_BYTES] = "";
    memcpy(prefix, c->exchange, route_prefix_size(c->exchange));
    out[0] = 0;
    if (declared[0])
        route_exchange_name(prefix, declared, out);
    return out;
}

struct wrong_argument exchange_arguments_read(const char *type, struct exchange_change *c) {
    char alternate[ROUTE_NAME_BYTES] = "";
    struct argument a;
    c->delayed = strcmp(type, EXCHANGE_DELAYED) == 0;
    arguments_find(c->declared.arguments, EXCHANGE_DELAYED_TYPE, &a);
    int found = c->delayed ? word_of(&a, exchange_types) : type_of(type);
    if (found < 0)
        return (struct wrong_argument){c->delayed ? EXCHANGE_DELAYED_TYPE : "type", EXCHANGE_TYPES_EXPECTED};
    c->type = (enum exchange_type)found;
    if (arguments_find(c->declared.arguments, EXCHANGE_ALTERNATE, &a) &&
        !argument_text(&a, alternate, sizeof alternate))
        return (struct wrong_argument){EXCHANGE_ALTERNATE, ARGUMENT_TEXT_EXPECTED};
    if (!c->alternate[0])
        stored_name(c, alternate, c->alternate);
    return (struct wrong_argument){0};
}

const char *exchange_contradiction(const struct exchange_change *c) {
    char text[ROUTE_NAME_BYTES], stored[NAME_BYTES_MAX + 1];
    struct argument a;
    if (c->declared.name && strcmp(stored_name(c, c->declared.name, stored), c->exchange) != 0)
        return "name";
    if (c->delayed && arguments_find(c->declared.arguments, EXCHANGE_DELAYED_TYPE, &a) &&
        !argument_is(&a, exchange_types[c->type]))
        return EXCHANGE_DELAYED_TYPE;
    if (!arguments_find(c->declared.arguments, EXCHANGE_ALTERNATE, &a))
        return NULL;
    bool agrees =
        argument_text(&a, text, sizeof text) && strcmp(stored_name(c, text, stored), c->alternate) == 0;
    return agrees ? NULL : EXCHANGE_ALTERNATE;
}

void exchange_arguments_implied(const struct exchange *e, struct encoder *out) {
    char alternate[ROUTE_NAME_BYTES];
    if (e->delayed)
        arguments_add_text(out, EXCHANGE_DELAYED_TYPE, exchange_types[e->type]);
    if (!exchange_own_alternate(e)[0])
        return;
    route_exchange_declared(e->alternate, alternate);
    arguments_add_text(out, EXCHANGE_ALTERNATE, alternate);
}

/* ---- bindings ---- */

static bool starts_with_x(const char *name, size_t size) {
    return size >= 2 && memcmp(name, "x-", 2) == 0;
}

/* Headers are compared as text. */
static struct route_header header_of(const struct argument *a, char room[NUMBER_BYTES]) {
    const char *text = room;
    switch (a->type) {
    case ARGUMENT_NULL:
        return (struct route_header){a->name, a->name_size};
    case ARGUMENT_STRING:
        return (struct route_header){a->name, a->name_size, a->string_size ? a->string : "", a->string_size};
    case ARGUMENT_BOOLEAN:
        text = a->boolean ? "true" : "false";
        break;
    case ARGUMENT_INTEGER:
        snprintf(room, NUMBER_BYTES, "%" PRId64, a->integer);
        break;
    case ARGUMENT_FLOAT:
        snprintf(room, NUMBER_BYTES, "%.17g", a->real);
        break;
    default:
        text = "(no text)"; /* a table or array matches no message */
    }
    return (struct route_header){a->name, a->name_size, text, strlen(text)};
}

struct wrong_argument binding_arguments_read(struct arguments arguments, enum exchange_type type,
                                             struct exchange_change *c) {
    struct route_header headers[BINDING_HEADERS_MAX];
    char numbers[BINDING_HEADERS_MAX][NUMBER_BYTES];
    struct argument a;
    size_t count = 0;
    int match = arguments_find(arguments, BINDING_MATCH, &a) ? word_of(&a, matches) : 0;
    if (match < 0)
        return (struct wrong_argument){BINDING_MATCH, "all, any, all-with-x or any-with-x"};
    c->binding.match_any = type == EXCHANGE_HEADERS && match & MATCH_ANY;
    c->binding.headers_size = 0;
    while (type == EXCHANGE_HEADERS && arguments_next(&arguments, &a)) {
        if (match & MATCH_WITH_X ? argument_named(&a, BINDING_MATCH) : starts_with_x(a.name, a.name_size))
            continue;
        if (!a.name_size || memchr(a.name, 0, a.name_size))
            return (struct wrong_argument){"arguments", "names that are not empty and have no NUL"};
        if (count == BINDING_HEADERS_MAX)
            return (struct wrong_argument){"arguments", HEADERS_EXPECTED};
        headers[count] = header_of(&a, numbers[count]);
        count++;
    }
    if (!exchange_change_headers(c, headers, count))
        return (struct wrong_argument){"arguments", HEADERS_EXPECTED};
    return (struct wrong_argument){0};
}

void binding_arguments_implied(const struct binding *b, struct encoder *out) {
    struct decoder d = decoder_of(b->headers, b->headers_size);
    int match = b->match_any ? MATCH_ANY : 0;
    for (struct route_header h; binding_header_next(&d, &h);) {
        arguments_add(out, &(struct argument){.name = h.name,
                                              .name_size = h.name_size,
                                              .type = h.value ? ARGUMENT_STRING : ARGUMENT_NULL,
                                              .string = h.value,
                                              .string_size = h.value_size});
        if (starts_with_x(h.name, h.name_size))
            match |= MATCH_WITH_X;
    }
    if (b->headers_size || b->match_any)
        arguments_add_text(out, BINDING_MATCH, matches[match]);
}
