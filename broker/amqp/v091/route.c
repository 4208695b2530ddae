// SPDX-License-Identifier: Apache-2.0
#include "amqp/v091/route.h"

#include <stdlib.h>
#include <string.h>

#include "base/settings.h"
#include "base/xalloc.h"

void route_add(struct routes *r, const char *mailbox) {
    xgrow(&r->mailboxes, &r->capacity, r->count + 1, sizeof *r->mailboxes);
    name_copy(r->mailboxes[r->count++], mailbox);
}

const mr_exchange *route_exchange(const mr_exchange_list *list, const char *name) {
    for (size_t i = 0; list && i < list->count; i++)
        if (strcmp(list->exchanges[i]->name, name) == 0)
            return list->exchanges[i];
    return NULL;
}

/* The word's end: a dot or the NUL. */
static size_t word_size(const char *text) {
    return strcspn(text, ".");
}

static const char *next_word(const char *text) {
    text += word_size(text);
    return *text ? text + 1 : NULL;
}

/* After a mismatch, the last '#' covers one more word. A NULL pointer is the end; the key "" has one empty
 * word, as in RabbitMQ. */
bool route_topic_matches(const char *pattern, const char *key) {
    const char *hash = NULL, *from = NULL;
    while (key) {
        size_t size = pattern ? word_size(pattern) : 0;
        if (pattern && size == 1 && *pattern == '#') {
            hash = pattern = next_word(pattern);
            from = key;
            if (!pattern)
                return true;
        } else if (pattern && ((size == 1 && *pattern == '*') ||
                               (size == word_size(key) && memcmp(pattern, key, size) == 0))) {
            pattern = next_word(pattern);
            key = next_word(key);
        } else if (hash) {
            pattern = hash;
            key = from = next_word(from);
        } else {
            return false;
        }
    }
    while (pattern && word_size(pattern) == 1 && *pattern == '#')
        pattern = next_word(pattern);
    return !pattern;
}

/* Bindings are sorted by key. */
static void find_direct(const mr_exchange *e, const char *key, struct routes *out) {
    size_t low = 0, high = e->bindings_count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (strcmp(e->bindings[middle]->key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    for (; low < e->bindings_count && strcmp(e->bindings[low]->key, key) == 0; low++)
        route_add(out, e->bindings[low]->mailbox);
}

static int compare(const void *a, const void *b) {
    return strcmp(a, b);
}

static void remove_duplicates(struct routes *r) {
    size_t kept = 0;
    if (r->count < 2)
        return;
    qsort(r->mailboxes, r->count, sizeof *r->mailboxes, compare);
    for (size_t i = 1; i < r->count; i++)
        if (strcmp(r->mailboxes[kept], r->mailboxes[i]) != 0 && ++kept != i)
            memcpy(r->mailboxes[kept], r->mailboxes[i], sizeof *r->mailboxes);
    r->count = kept + 1;
}

bool route_find(const mr_exchange_list *list, const char *exchange, const char *key, struct routes *out) {
    const mr_exchange *e = route_exchange(list, exchange);
    out->count = 0;
    if (!e)
        return strcmp(exchange, "amq.direct") == 0 || strcmp(exchange, "amq.fanout") == 0 ||
               strcmp(exchange, "amq.topic") == 0;
    if (e->type == MR_EXCHANGE_DIRECT) {
        find_direct(e, key, out);
        return true;
    }
    for (size_t i = 0; i < e->bindings_count; i++)
        if (e->type == MR_EXCHANGE_FANOUT || route_topic_matches(e->bindings[i]->key, key))
            route_add(out, e->bindings[i]->mailbox);
    remove_duplicates(out);
    return true;
}
