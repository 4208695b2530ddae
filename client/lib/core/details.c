// SPDX-License-Identifier: Apache-2.0
/* Copies the id and the history of a message into C strings. */
#include <string.h>

#include "client/lib/core/details.h"

static size_t deaths_count(struct batch_string list) {
    size_t count = 0;
    for (struct batch_death death; deaths_next(&list, &death);)
        count++;
    return count;
}

/* Each encoded string has a length, which leaves room for its NUL. */
size_t details_bytes(const struct batch_attributes *a) {
    return sizeof(struct details) + deaths_count(a->deaths) * sizeof(mr_dead) + a->deaths.size + a->id.size +
           1;
}

static const char *text_of(struct batch_string s, char **room) {
    char *text = *room;
    if (s.size)
        memcpy(text, s.data, s.size);
    *room += s.size + 1;
    return text;
}

struct details *details_fill(const struct batch_attributes *a, struct details *out) {
    struct batch_string list = a->deaths;
    char *room = (char *)&out->deaths[deaths_count(list)];
    out->id = a->id.size ? text_of(a->id, &room) : NULL;
    for (struct batch_death death; deaths_next(&list, &death);) {
        mr_dead *d = &out->deaths[out->deaths_count++];
        d->reason = death_reason_name(death.reason);
        d->count = death.count;
        d->time_us = death.time;
        d->ttl_ms = ttl_ms_of(death.ttl);
        d->mailbox = text_of(death.mailbox, &room);
        d->declared = text_of(death.declared, &room);
        d->exchange = text_of(death.exchange, &room);
        d->key = text_of(death.key, &room);
    }
    return out;
}
