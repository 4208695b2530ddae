// SPDX-License-Identifier: Apache-2.0
#include "base/shared.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"

struct shared {
    struct body body; /* its owner has the bytes */
    uint64_t id;
    uint32_t crc;
};

static struct shared *as_shared(const struct body *b) {
    CHECK(b->form == BODY_SHARED);
    return (struct shared *)(uintptr_t)b;
}

static void release_with_owner(struct body *b) {
    body_drop(b->owner);
    free(b);
}

struct body *body_share_summed(struct body *bytes, uint32_t crc) {
    static uint64_t last_id;
    if (bytes->form == BODY_SHARED)
        return bytes;
    CHECK(bytes->form == BODY_PLAIN);
    struct shared *s = xmalloc(sizeof *s);
    *s = (struct shared){.body = {.data = bytes->data,
                                  .size = bytes->size,
                                  .release = release_with_owner,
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

struct body *body_flatten(struct body *b) {
    return body_tail(b) ? body_slice(b, 0, b->size) : body_keep(b);
}

uint32_t body_crc(uint32_t crc, const struct body *b, size_t offset) {
    CHECK(offset <= body_head_size(b));
    if (b->form == BODY_SHARED && offset == 0)
        return crc32c_join(crc, as_shared(b)->crc, b->size);
    crc = crc32c(crc, body_head(b) + offset, body_head_size(b) - offset);
    const struct body *tail = body_tail(b);
    return tail ? crc32c_join(crc, as_shared(tail)->crc, tail->size) : crc;
}
