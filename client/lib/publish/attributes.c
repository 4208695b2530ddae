// SPDX-License-Identifier: Apache-2.0
/* Message attributes (proto/attributes.h): from the program, in batches, and back to the program. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/now.h"
#include "base/xalloc.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/publish/publish_private.h"

enum { SORTED_MESSAGES_MIN = 32 };

/* --- from the program ------------------------------------------------------------ */

static struct batch_string string_of(const char *text) {
    return (struct batch_string){text ? text : "", text ? strlen(text) : 0};
}

/* A value out of range stays out of range. */
static int64_t usec_of(int64_t ms) {
    return ms < 0 || ms > INT64_MAX / USEC_MS ? INT64_MAX : ms * USEC_MS;
}

static int64_t ttl_of(int64_t ms) {
    return ms == MR_TTL_ZERO ? ATTRIBUTE_TTL_ZERO : usec_of(ms);
}

static int deaths_write(const mr_publication *p, struct encoder *out, mr_error *error) {
    if (p->deaths_count > ATTRIBUTE_DEATHS_MAX || (p->deaths_count && !p->deaths))
        return error_set(error, MR_EINVALID, "deaths is NULL, or has more than %d entries",
                         ATTRIBUTE_DEATHS_MAX);
    for (size_t i = 0; i < p->deaths_count; i++) {
        const mr_dead *d = &p->deaths[i];
        struct batch_death death = {.count = d->count,
                                    .time = d->time_us,
                                    .ttl = ttl_of(d->ttl_ms),
                                    .mailbox = string_of(d->mailbox),
                                    .declared = string_of(d->declared),
                                    .exchange = string_of(d->exchange),
                                    .key = string_of(d->key)};
        for (enum dead_letter_reason r = DEAD_LETTER_REJECTED; d->reason && r <= DEAD_LETTER_REASON_MAX; r++)
            if (strcmp(d->reason, death_reason_name(r)) == 0)
                death.reason = r;
        if (!death.reason)
            return error_set(error, MR_EINVALID,
                             "death %zu: expected the reason rejected, max-deliveries, expired or overflow",
                             i);
        deaths_append(out, &death);
    }
    return MR_OK;
}

int attributes_of_publication(struct outgoing *o, mr_error *error) {
    const mr_publication *p = &o->given;
    struct err_detail detail;
    o->attributes = (struct batch_attributes){0};
    if (!p->delay_ms && !p->at_us && !p->ttl_ms && !p->id && !p->priority && !p->deaths_count)
        return MR_OK;
    if (p->priority > UINT8_MAX)
        return error_set(error, MR_EINVALID, "priority %u, expected 0 to %d", p->priority, UINT8_MAX);
    if (p->id && !p->id[0])
        return error_set(error, MR_EINVALID, "the id is empty, expected 1 to %d bytes",
                         ATTRIBUTE_ID_BYTES_MAX);
    if (p->at_us && p->at_us > wall_us() + ATTRIBUTE_US_MAX)
        return error_set(error, MR_EINVALID, "the time of delivery is more than 10 years ahead");
    int code = deaths_write(p, &o->deaths, error);
    o->attributes = (struct batch_attributes){.delay = usec_of(p->delay_ms),
                                              .due = p->at_us,
                                              .ttl = ttl_of(p->ttl_ms),
                                              .priority = (uint8_t)p->priority,
                                              .id = string_of(p->id),
                                              .deaths = {(const char *)o->deaths.data, o->deaths.size}};
    if (code == MR_OK && attributes_check(&o->attributes, &detail) != ERR_OK)
        code = error_from(error, &detail);
    return code;
}

/* --- in batches ------------------------------------------------------------------ */

void batch_without_attributes(struct batch *b) {
    mr_client *c = b->mailbox->client;
    struct batch *plain = batch_new(b->mailbox);
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    struct batch_field fields[BATCH_HEADERS_MAX];
    struct batch_message m;
    mr_error error;
    error_set(&error, MR_EVERSION, TEXT_UPGRADE, "delay, priority, ttl and id");
    for (const struct entry *e = b->entries; batch_next(&cursor, &m); e++) {
        if (m.attributes.size && (b->built.timed || !e->optional)) {
            entry_fail(c, e, "mailbox", b->mailbox->target, &error);
            continue;
        }
        struct batch_builder one = {0};
        batch_add(&one, m.key.data, m.key.size, fields, batch_fields(&m, fields), m.payload.data,
                  m.payload.size);
        struct batch_cursor bare = batch_messages(one.data, one.size);
        batch_next(&bare, &m);
        batch_copy(plain, &m, e);
        batch_builder_free(&one);
    }
    c->buffered -= b->buffered - plain->buffered;
    plain->rank = b->rank;
    if (plain->built.count)
        lane_push(b->mailbox, b->lane, plain, true);
    else
        batch_discard(plain);
    batch_discard(b);
    pthread_cond_broadcast(&c->changed);
}

void batch_sort(struct batch *b) {
    uint32_t levels = b->mailbox->priorities, count = b->built.count;
    if (!levels || !b->built.attributes || b->built.timed || count < SORTED_MESSAGES_MIN)
        return;
    struct place {
        size_t bytes, entries;
    } places[UINT8_MAX + 1] = {0}, sum = {BATCH_HEADER_BYTES, 0};
    uint8_t *ranks = xmalloc(count);
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size), again = cursor;
    struct batch_attributes a = {0};
    struct batch_message m;
    for (uint32_t i = 0; !a.id.size && batch_next(&cursor, &m); i++) {
        attributes_read(m.attributes, &a);
        ranks[i] = a.priority < levels ? a.priority : (uint8_t)(levels - 1);
        places[ranks[i]].bytes += m.bytes;
        places[ranks[i]].entries++;
    }
    if (a.id.size) { /* of two messages with one id, the first must win */
        free(ranks);
        return;
    }
    for (int rank = UINT8_MAX; rank >= 0; rank--) {
        struct place own = places[rank];
        places[rank] = sum;
        sum = (struct place){sum.bytes + own.bytes, sum.entries + own.entries};
    }
    uint8_t *data = xmalloc(b->built.size);
    struct entry *entries = xmalloc(count * sizeof *entries);
    for (uint32_t i = 0; batch_next(&again, &m); i++) {
        struct place *at = &places[ranks[i]];
        memcpy(data + at->bytes, m.start, m.bytes);
        at->bytes += m.bytes;
        entries[at->entries++] = b->entries[i];
    }
    free(b->built.data);
    free(b->entries);
    free(ranks);
    b->built.data = data;
    b->built.capacity = b->built.size;
    b->entries = entries;
    b->entries_capacity = count;
}

/* --- to the program -------------------------------------------------------------- */

/* The attributes that the program gets as C strings. Their bytes follow the deaths. */
struct details {
    const char *id;
    size_t deaths_count;
    mr_dead deaths[];
};

static int64_t ttl_ms_of(int64_t usec) {
    return usec == ATTRIBUTE_TTL_ZERO ? MR_TTL_ZERO : usec / USEC_MS;
}

static size_t deaths_count(struct batch_string list) {
    size_t count = 0;
    for (struct batch_death death; deaths_next(&list, &death);)
        count++;
    return count;
}

/* Each encoded string has a length, which leaves room for its NUL. */
static size_t details_bytes(const struct batch_attributes *a) {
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

/* `out` has details_bytes zeros. */
static struct details *details_fill(const struct batch_attributes *a, struct details *out) {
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

void peeked_attributes(struct info *info, const Mr__PeekedMessage *in, mr_peeked *out) {
    struct batch_attributes a;
    attributes_read((struct batch_string){(const char *)in->attributes.data, in->attributes.len}, &a);
    out->priority = a.priority;
    out->due_us = in->due ? in->due : a.due;
    out->ttl_ms = ttl_ms_of(a.ttl);
    if (!a.id.size && !a.deaths.size)
        return;
    const struct details *d = details_fill(&a, info_piece(info, details_bytes(&a)));
    out->id = d->id;
    out->deaths = d->deaths;
    out->deaths_count = d->deaths_count;
}

static struct batch_attributes attributes_of(const mr_message *m) {
    struct batch_attributes a;
    attributes_read(m->view.attributes, &a);
    return a;
}

/* NULL: it has none. */
static const struct details *details_of(const mr_message *message) {
    struct batch_attributes a = attributes_of(message);
    if (!a.id.size && !a.deaths.size)
        return NULL;
    mr_message *m = &message->run->messages[message->index];
    client_lock(m->run->consumer->client);
    if (!m->details)
        m->details = details_fill(&a, xcalloc(1, details_bytes(&a)));
    client_unlock(m->run->consumer->client);
    return m->details;
}

uint32_t mr_message_priority(const mr_message *message) {
    return attributes_of(message).priority;
}

int64_t mr_message_due_us(const mr_message *message) {
    return attributes_of(message).due;
}

const char *mr_message_id(const mr_message *message) {
    const struct details *d = details_of(message);
    return d ? d->id : NULL;
}

const mr_dead *mr_message_death(const mr_message *message, size_t i) {
    const struct details *d = details_of(message);
    return d && i < d->deaths_count ? &d->deaths[i] : NULL;
}
