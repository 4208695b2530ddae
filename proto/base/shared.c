// SPDX-License-Identifier: Apache-2.0
#include "base/shared.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"

struct shared {
    struct body body; /* its owner has the bytes */
    uint64_t id;
    uint32_t crc;
    bool was_listed; /* in `united` */
};

enum { UNITED_PLACES = 4096 };

/* The results of body_unite, by their checksums. The table holds no references: a released body leaves it. */
static struct shared *united[UNITED_PLACES];
static pthread_mutex_t united_lock = PTHREAD_MUTEX_INITIALIZER;

static struct shared *as_shared(const struct body *b) {
    CHECK(b->form == BODY_SHARED);
    return (struct shared *)(uintptr_t)b;
}

static void release_with_owner(struct body *b) {
    body_drop(b->owner);
    free(b);
}

static void release_shared(struct body *b) {
    struct shared *s = as_shared(b);
    if (s->was_listed) {
        pthread_mutex_lock(&united_lock);
        if (united[s->crc % UNITED_PLACES] == s)
            united[s->crc % UNITED_PLACES] = NULL;
        pthread_mutex_unlock(&united_lock);
    }
    release_with_owner(b);
}

struct body *body_share_summed(struct body *bytes, uint32_t crc) {
    static uint64_t last_id;
    if (bytes->form == BODY_SHARED)
        return bytes;
    CHECK(bytes->form == BODY_PLAIN);
    struct shared *s = xmalloc(sizeof *s);
    *s = (struct shared){.body = {.data = bytes->data,
                                  .size = bytes->size,
                                  .release = release_shared,
                                  .owner = bytes,
                                  .refs = 1,
                                  .form = BODY_SHARED},
                         .id = __atomic_add_fetch(&last_id, 1, __ATOMIC_RELAXED),
                         .crc = crc};
    return &s->body;
}

struct body *body_share(struct body *bytes) {
    return body_share_summed(bytes, body_crc(0, bytes, 0));
}

/* Another thread of the parent process may have held the lock. */
static void reset_after_fork(void) {
    pthread_mutex_init(&united_lock, NULL);
}

static void watch_forks(void) {
    pthread_atfork(NULL, NULL, reset_after_fork);
}

/* False: another thread has dropped the last reference, and waits for the lock. */
static bool keep_if_alive(struct body *b) {
    int refs = __atomic_load_n(&b->refs, __ATOMIC_RELAXED);
    while (refs > 0)
        if (__atomic_compare_exchange_n(&b->refs, &refs, refs + 1, false, __ATOMIC_ACQUIRE, __ATOMIC_RELAXED))
            return true;
    return false;
}

/* Returns a reference, or NULL. */
static struct body *find_similar(uint32_t crc, size_t size) {
    pthread_mutex_lock(&united_lock);
    struct shared *s = united[crc % UNITED_PLACES];
    bool found = s && s->crc == crc && s->body.size == size && keep_if_alive(&s->body);
    pthread_mutex_unlock(&united_lock);
    return found ? &s->body : NULL;
}

struct body *body_unite(struct body *bytes, uint32_t crc) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, watch_forks);
    struct body *similar = find_similar(crc, bytes->size);
    if (similar && (similar->data == bytes->data || memcmp(similar->data, bytes->data, bytes->size) == 0)) {
        body_drop(bytes);
        return similar;
    }
    body_drop(similar);
    struct shared *s = as_shared(body_share_summed(bytes, crc));
    pthread_mutex_lock(&united_lock);
    s->was_listed = true;
    united[s->crc % UNITED_PLACES] = s;
    pthread_mutex_unlock(&united_lock);
    return &s->body;
}

uint64_t shared_id(const struct body *shared) {
    return as_shared(shared)->id;
}

struct body *body_join(const void *head, struct body *shared) {
    CHECK(shared->form == BODY_SHARED);
    struct body *b = xmalloc(sizeof *b + BODY_HEAD_BYTES);
    *b = (struct body){.size = BODY_HEAD_BYTES + shared->size,
                       .release = release_with_owner,
                       .owner = body_keep(shared),
                       .refs = 1,
                       .form = BODY_JOINED};
    memcpy(body_head(b), head, BODY_HEAD_BYTES);
    return b;
}

void body_read(const struct body *b, size_t offset, size_t size, void *out) {
    CHECK(offset <= b->size && size <= b->size - offset);
    size_t head = body_head_size(b);
    size_t of_head = offset < head ? head - offset : 0;
    if (of_head > size)
        of_head = size;
    if (of_head)
        memcpy(out, body_head(b) + offset, of_head);
    const struct body *tail = body_tail(b);
    if (tail && size > of_head)
        memcpy((uint8_t *)out + of_head, tail->data + (offset + of_head - head), size - of_head);
}

uint32_t body_crc(uint32_t crc, const struct body *b, size_t offset) {
    CHECK(offset <= body_head_size(b));
    if (b->form == BODY_SHARED && offset == 0)
        return crc32c_join(crc, as_shared(b)->crc, b->size);
    crc = crc32c(crc, body_head(b) + offset, body_head_size(b) - offset);
    const struct body *tail = body_tail(b);
    return tail ? crc32c_join(crc, as_shared(tail)->crc, tail->size) : crc;
}
