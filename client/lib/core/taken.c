// SPDX-License-Identifier: Apache-2.0
/*
 * Two hash tables take turns: when the current one is half full, the other is emptied and takes its place.
 * The highest bits of a key depend only on the place. They choose the bound that stands for forgotten notes.
 *
 * A job that came through an exchange may have copies in other mailboxes, which must get its next run too.
 * So it has a second note, by exchange and routing key, with the id of its mailbox in place of the offset.
 */
#include "client/lib/core/taken.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "model/route.h"
#include "proto/attributes.h"

enum { SLOTS = 2 * TAKEN_NOTES_KEPT, PLACE_BITS = 12, ID_BITS = 64 - PLACE_BITS };
#define UNKNOWN UINT64_MAX

struct note {
    uint64_t key;
    struct taken_copy copy; /* stamp 0: a free slot */
};

struct notes {
    struct note tables[2][SLOTS];
    size_t current, count; /* a table, and its notes */
    uint64_t bounds[1 << PLACE_BITS];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct notes *_Atomic notes; /* NULL: no job was taken yet */

/* ---- keys ---- */

static uint64_t key_of(struct taken_place place, struct batch_string id) {
    uint64_t of_place = XXH3_64bits(&place, sizeof place);
    return of_place >> ID_BITS << ID_BITS | XXH3_64bits_withSeed(id.data, id.size, of_place) >> PLACE_BITS;
}

static bool is_named(struct batch_string name, const char *text) {
    return name.size == strlen(text) && memcmp(name.data, text, name.size) == 0;
}

static uint64_t route_key_of(uint64_t worker, const struct batch_message *m, struct batch_string id) {
    struct batch_string name, value, exchange = {0}, key = {0};
    const uint8_t *at = m->headers_start;
    for (unsigned i = 0; i < m->headers; i++) {
        batch_header_next(&at, &name, &value);
        if (is_named(name, ROUTE_EXCHANGE_HEADER))
            exchange = value;
        else if (is_named(name, ROUTE_KEY_HEADER))
            key = value;
    }
    if (!exchange.size)
        return 0;
    uint64_t route = XXH3_64bits_withSeed(key.data, key.size, XXH3_64bits(exchange.data, exchange.size));
    return key_of((struct taken_place){worker}, id) ^ route >> PLACE_BITS;
}

struct taken_job taken_job_of(struct taken_place place, const struct batch_message *m, struct batch_string id,
                              struct taken_copy copy) {
    return (struct taken_job){key_of(place, id), route_key_of(place.worker, m, id), place.mailbox, copy};
}

/* ---- the tables ---- */

/* The note with this key, or the free slot for it. */
static struct note *slot_of(struct note *table, uint64_t key) {
    size_t at = key % SLOTS;
    while (table[at].copy.stamp && table[at].key != key)
        at = (at + 1) % SLOTS;
    return &table[at];
}

/* Copies with the same stamp may differ, so neither offset can speak for both. */
static void keep_newer(struct taken_copy *kept, struct taken_copy other) {
    if (other.stamp > kept->stamp)
        *kept = other;
    else if (other.stamp == kept->stamp && other.offset != kept->offset)
        kept->offset = UNKNOWN;
}

static void change_tables(struct notes *n) {
    n->current = !n->current;
    n->count = 0;
    for (struct note *old = n->tables[n->current]; old < n->tables[n->current] + SLOTS; old++) {
        uint64_t *bound = &n->bounds[old->key >> ID_BITS];
        *bound = MAX(*bound, old->copy.stamp);
        *old = (struct note){0};
    }
}

static void add(struct notes *n, uint64_t key, struct taken_copy copy) {
    if (n->count == TAKEN_NOTES_KEPT)
        change_tables(n);
    struct note *slot = slot_of(n->tables[n->current], key);
    n->count += !slot->copy.stamp;
    slot->key = key;
    keep_newer(&slot->copy, copy);
}

static struct taken_copy find(struct notes *n, uint64_t key) {
    struct taken_copy newest = {n->bounds[key >> ID_BITS], UNKNOWN};
    keep_newer(&newest, slot_of(n->tables[0], key)->copy);
    keep_newer(&newest, slot_of(n->tables[1], key)->copy);
    return newest;
}

void taken_add(const struct taken_job *job) {
    if (!job->copy.stamp)
        return;
    pthread_mutex_lock(&lock);
    if (!notes)
        notes = xcalloc(1, sizeof(struct notes));
    add(notes, job->key, job->copy);
    if (job->route_key)
        add(notes, job->route_key, (struct taken_copy){job->copy.stamp, job->mailbox});
    pthread_mutex_unlock(&lock);
}

bool taken_any(void) {
    return notes;
}

struct taken_copy taken_find(struct taken_place place, const struct batch_message *m) {
    struct batch_attributes a;
    if (!notes || !attributes_read(m->attributes, &a) || !a.id.size)
        return (struct taken_copy){0};
    struct taken_job job = taken_job_of(place, m, a.id, (struct taken_copy){0});
    uint64_t returned_key =
        key_of((struct taken_place){place.worker, place.mailbox, TAKEN_ANY_PARTITION}, a.id);
    struct taken_copy routed = {0};
    pthread_mutex_lock(&lock);
    struct taken_copy copy = find(notes, job.key), returned = find(notes, returned_key);
    if (job.route_key && !attributes_timed(&a)) /* every mailbox knows when a scheduled copy is due */
        routed = find(notes, job.route_key);
    pthread_mutex_unlock(&lock);
    if (returned.stamp > copy.stamp) {
        bool is_comparable = returned.offset == place.partition || returned.offset == UNKNOWN;
        copy = (struct taken_copy){is_comparable ? returned.stamp : INT64_MAX, UNKNOWN};
    }
    if (!routed.stamp || routed.offset == place.mailbox)
        return copy;
    /* The stamp of another mailbox does not tell when this one has stored its copy. */
    keep_newer(&copy, (struct taken_copy){routed.offset == UNKNOWN ? routed.stamp : INT64_MAX, UNKNOWN});
    return copy;
}

/* ---- the environment ---- */

void taken_text(const struct taken_job *job, char out[TAKEN_TEXT_BYTES]) {
    snprintf(out, TAKEN_TEXT_BYTES, "%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64, job->key,
             job->route_key, job->mailbox, job->copy.stamp, job->copy.offset);
}

static void read_environment(void) {
    char *at = getenv(TAKEN_VARIABLE);
    uint64_t n[5] = {0};
    for (size_t i = 0; at && i < sizeof n / sizeof *n; i++) {
        n[i] = strtoull(at, &at, 16);
        at += *at == '.';
    }
    taken_add(&(struct taken_job){n[0], n[1], n[2], {n[3], n[4]}});
}

void taken_start(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, read_environment);
}
