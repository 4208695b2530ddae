// SPDX-License-Identifier: Apache-2.0
/* Filtering, sorting and cutting a reply of the management API, as the arguments of its request say. */
#include <stdlib.h>
#include <string.h>

#include "admin/management/inquiry.h"
#include "base/expression.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "wire/loop.h"

#define LOOK_US  (10 * USEC_MS)
#define QUICK_US 50 /* a slower match is put off until the list has returned its budget */

enum { PAGE_SIZE_DEFAULT = 100, PAGE_SIZE_MAX = 500, FIELDS_BYTES_MAX = 2048 };

struct listed {
    char *text;      /* NULL: the item is only reserved */
    char *name;      /* to sort by, after `number` */
    char *unmatched; /* its name, if the filter has yet to match that; else NULL */
    double number;
    size_t position;
};

static const char *argument(const struct inquiry *q, const char *name) {
    const char *value = http_argument(q->request, name);
    return value ? value : "";
}

/* 0: it is no positive number. */
static uint64_t count_argument(const struct inquiry *q, const char *name, uint64_t missing) {
    uint64_t n;
    return !*argument(q, name) ? missing : number_parse(argument(q, name), &n) && n <= UINT32_MAX ? n : 0;
}

/* As in RabbitMQ, only pages are filtered. "": no filter. */
static const char *filter_of(const struct inquiry *q) {
    return *argument(q, "page") && !q->list.divert ? argument(q, "name") : "";
}

bool listing_check(struct inquiry *q) {
    char why[128];
    uint64_t size = count_argument(q, "page_size", PAGE_SIZE_DEFAULT);
    if (!count_argument(q, "page", 1) || !size || size > PAGE_SIZE_MAX) {
        q->list.error_word = "invalid_pagination_parameters";
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED,
                            "wrong page or page_size, expected 1 or more, and 1 to %d", PAGE_SIZE_MAX);
    }
    if (strlen(argument(q, "columns")) + strlen(argument(q, "sort")) + strlen(filter_of(q)) >
        FIELDS_BYTES_MAX)
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED,
                            "columns, sort and name have more than %d bytes", FIELDS_BYTES_MAX);
    return !inquiry_flag(q, "use_regex") || expression_check(filter_of(q), why, sizeof why) ||
           declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "wrong regular expression in name: %s", why);
}

/* The value at a path like "a.b"; NULL: none. If there is one, `copy` (may be NULL) gets it at that path. */
static json_t *follow(json_t *from, const char *path, size_t size, json_t *copy) {
    const char *dot = memchr(path, '.', size);
    size_t first = dot ? (size_t)(dot - path) : size;
    char key[ROUTE_NAME_BYTES];
    snprintf(key, sizeof key, "%.*s", (int)first, path);
    json_t *value = json_object_get(from, key), *inner = json_object_get(copy, key);
    if (!value || !copy || inner == value)
        return value && dot ? follow(value, dot + 1, size - first - 1, NULL) : value;
    if (!dot || !json_is_object(value))
        return json_object_set(copy, key, value), value;
    if (!inner)
        json_object_set_new(copy, key, inner = json_object());
    return follow(value, dot + 1, size - first - 1, inner);
}

/* Takes ownership of the item. */
static char *text_of(const struct inquiry *q, json_t *item) {
    const char *at = argument(q, "columns");
    if (!*at)
        return json_line(item);
    json_t *chosen = json_object();
    for (; *at; at += *at == ',') {
        follow(item, at, strcspn(at, ","), chosen);
        at += strcspn(at, ",");
    }
    json_decref(item);
    return json_line(chosen);
}

static enum expression_result match(struct inquiry *q, const char *name, bool quickly) {
    const char *filter = filter_of(q);
    if (!*filter || !name)
        return EXPRESSION_YES;
    if (!inquiry_flag(q, "use_regex"))
        return contains_in_any_case(name, filter) ? EXPRESSION_YES : EXPRESSION_NO;
    struct text caseless = {0};
    text_add(&caseless, "(?i)%s", filter);
    enum expression_result result =
        quickly ? expression_try(caseless.data, name, QUICK_US) : expression_match(caseless.data, name);
    text_free(&caseless);
    if (result == EXPRESSION_UNDECIDED)
        declare_fail(
            &q->by, AMQP_PRECONDITION_FAILED,
            "the regular expression in name takes too many steps: it reaches the match limit on '%.100s'",
            name);
    return result;
}

bool listing_goes_on(struct inquiry *q) {
    if (clock_now() - q->list.looked_at > LOOK_US) {
        q->list.looked_at = clock_now();
        if (http_abandoned(q->request))
            declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "the client has closed its connection");
    }
    return !q->by.error.code && inquiry_has_room(q, 0);
}

bool listing_wants(struct inquiry *q, const char *name) {
    enum expression_result result = listing_goes_on(q) ? match(q, name, true) : EXPRESSION_NO;
    q->list.total++;
    q->list.unmatched = result == EXPRESSION_PENDING ? xstrdup(name) : NULL;
    return result != EXPRESSION_NO;
}

static void finish_matches(struct inquiry *q) {
    struct listing *l = &q->list;
    size_t kept = 0;
    for (size_t i = 0; i < l->count; i++) {
        struct listed item = l->items[i];
        if (!item.unmatched || (listing_goes_on(q) && match(q, item.unmatched, false) == EXPRESSION_YES)) {
            l->items[kept++] = item;
        } else {
            free(item.text);
            free(item.name);
        }
        free(item.unmatched);
    }
    l->count = kept;
}

void listing_add(struct inquiry *q, json_t *item) {
    if (listing_wants(q, json_string_value(json_object_get(item, "name"))))
        listing_keep(q, item);
    else
        json_decref(item);
}

static struct listed *append(struct listing *l) {
    xgrow(&l->items, &l->capacity, l->count + 1, sizeof *l->items);
    l->items[l->count] = (struct listed){.unmatched = l->unmatched, .position = l->count};
    l->bytes += sizeof *l->items;
    return &l->items[l->count++];
}

/* Returns whether the fields have the one to sort by. */
static bool set_order(struct inquiry *q, struct listed *item, const char *vhost, const char *name,
                      json_t *fields) {
    const char *sort = argument(q, "sort");
    const json_t *key = *sort ? follow(fields, sort, strlen(sort), NULL) : NULL;
    const char *first = key ? json_string_value(key) : name && strcmp(sort, "name") == 0 ? name : vhost;
    struct text order = {0};
    text_add(&order, "%s\1%s", first ? first : "", name ? name : "");
    q->list.bytes += item->name ? 0 : order.size;
    free(item->name);
    item->name = order.data;
    item->number = json_is_true(key) ? 1 : json_number_value(key);
    return key;
}

void listing_reserve(struct inquiry *q, const char *vhost, const char *name, json_t *numbers) {
    q->list.has_key |= set_order(q, append(&q->list), vhost, name, numbers);
}

void listing_fill(struct inquiry *q, size_t position, json_t *item) {
    struct listed *listed = &q->list.items[position];
    if (!q->list.knows_page)
        set_order(q, listed, json_string_value(json_object_get(item, "vhost")),
                  json_string_value(json_object_get(item, "name")), item);
    listed->text = text_of(q, item);
    q->list.bytes += strlen(listed->text);
}

void listing_keep(struct inquiry *q, json_t *item) {
    struct listing *l = &q->list;
    if (l->divert) {
        l->divert(l->divert_arg, item);
        json_decref(item);
        return;
    }
    listing_fill(q, append(l)->position, item);
}

static int compare(const void *left, const void *right) {
    const struct listed *a = left, *b = right;
    int order = a->number != b->number ? (a->number < b->number ? -1 : 1) : strcmp(a->name, b->name);
    return order ? order : a->position < b->position ? -1 : 1;
}

bool listing_needs_numbers(const struct inquiry *q) {
    const char *sort = argument(q, "sort");
    return *argument(q, "page") && *sort && strcmp(sort, "name") != 0 && strcmp(sort, "vhost") != 0;
}

bool *listing_needs(struct inquiry *q) {
    struct listing *l = &q->list;
    size_t page = count_argument(q, "page", 0), size = count_argument(q, "page_size", PAGE_SIZE_DEFAULT);
    bool *needed = xcalloc(l->count + 1, sizeof *needed), reverse = inquiry_flag(q, "sort_reverse");
    l->knows_page = page && l->count && (l->has_key || !listing_needs_numbers(q));
    for (size_t i = 0; i < l->count; i++)
        l->knows_page &= !l->items[i].unmatched;
    if (!l->knows_page)
        return memset(needed, true, l->count);
    struct listed *sorted = memcpy(xcalloc(l->count, sizeof *sorted), l->items, l->count * sizeof *sorted);
    qsort(sorted, l->count, sizeof *sorted, compare);
    for (size_t i = (page - 1) * size; i < page * size && i < l->count; i++)
        needed[sorted[reverse ? l->count - 1 - i : i].position] = true;
    free(sorted);
    return needed;
}

static void write_list(struct inquiry *q) {
    struct listing *l = &q->list;
    struct text *out = &q->answer.body;
    size_t count = l->count;
    if (l->count)
        qsort(l->items, l->count, sizeof *l->items, compare);
    size_t page = count_argument(q, "page", 0), size = count_argument(q, "page_size", PAGE_SIZE_DEFAULT);
    size_t from = page ? (page - 1) * size : 0, to = page && from + size < count ? from + size : count;
    if (from && from >= count) {
        l->error_word = "page_out_of_range";
        declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "there is no page %zu: the list has %zu items", page,
                     count);
        return;
    }
    bool reverse = inquiry_flag(q, "sort_reverse");
    size_t shown = 0, written = 0;
    for (size_t i = from; i < to; i++) /* a reserved item may have been deleted */
        shown += l->items[reverse ? count - 1 - i : i].text != NULL;
    if (page)
        text_add(
            out,
            "{\"filtered_count\":%zu,\"item_count\":%zu,\"page\":%zu,\"page_count\":%zu,\"page_size\":%zu,"
            "\"total_count\":%zu,\"items\":",
            count, shown, page, (count + size - 1) / size, size, l->total);
    text_add(out, "[");
    for (size_t i = from; i < to && inquiry_has_room(q, 0); i++)
        if (l->items[reverse ? count - 1 - i : i].text)
            text_add(out, "%s%s", written++ ? "," : "", l->items[reverse ? count - 1 - i : i].text);
    text_add(out, page ? "]}" : "]");
}

bool listing_write(struct inquiry *q) {
    finish_matches(q);
    if (q->object) {
        char *text = text_of(q, q->object);
        text_add(&q->answer.body, "%s", text);
        free(text);
    } else if (!q->by.error.code && q->answer.status == 200 && !q->list.divert && !q->answer.body.size) {
        write_list(q);
    }
    for (size_t i = 0; i < q->list.count; i++) {
        free(q->list.items[i].text);
        free(q->list.items[i].name);
    }
    free(q->list.items);
    return !q->by.error.code;
}
