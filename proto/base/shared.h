// SPDX-License-Identifier: Apache-2.0
/*
 * The copies of a fan-out differ only in the header of their batch. Two forms of bodies let them share the
 * rest:
 *
 *   shared   the messages: contiguous bytes like those of a plain body, with a checksum and an id
 *   joined   a batch: a head of its own, followed by a shared body, the tail
 *
 * The `size` of a joined body includes the tail, so limits count every copy. Its `data` is NULL, so code that
 * takes the bytes for contiguous ones stops at once. All functions here and in body.h take every form, unless
 * noted.
 */
#ifndef MAILROOM_BASE_SHARED_H
#define MAILROOM_BASE_SHARED_H

#include <stdbool.h>

#include "base/body.h"

enum {
    BODY_HEAD_BYTES = 80, /* BATCH_HEADER_BYTES */
    SHARED_BYTES_MIN = 8192,
    SHARED_COPIES_MIN = 4
};

enum { REPEATED_BYTES_MIN = 2048, RECENT_CHECKSUMS = 256 };

/* Guesses whether bytes repeat, so that those that occur once are spared the cost of sharing. Initially
 * zeroed. */
struct recent_checksums {
    uint32_t items[RECENT_CHECKSUMS];
};

/* Remembers the checksum. True: it was known. */
static inline bool checksum_repeats(struct recent_checksums *recent, uint32_t crc) {
    bool is_known = recent->items[crc % RECENT_CHECKSUMS] == crc;
    recent->items[crc % RECENT_CHECKSUMS] = crc;
    return is_known;
}

/* Takes the reference to a body that is not joined, and returns a shared body with the same bytes. */
struct body *body_share(struct body *bytes);
/* The same, if crc32c(0, data, size) has just been computed. */
struct body *body_share_summed(struct body *bytes, uint32_t crc);
/* Like body_share_summed, but returns an earlier result with equal bytes if that is still in use in this
 * process. The search can miss one. */
struct body *body_unite(struct body *bytes, uint32_t crc);
/* The plain body with the bytes of a shared one, or else b; without a new reference. Links send it in full.
 */
static inline struct body *body_unshared(struct body *b) {
    return b->form == BODY_SHARED ? b->owner : b;
}
/* Of a shared body. Ids are never 0, and a process uses none twice. */
uint64_t shared_id(const struct body *shared);

/* Copies BODY_HEAD_BYTES at `head`, and adds a reference to the shared body. */
struct body *body_join(const void *head, struct body *shared);

/* The shared body that a joined body ends with, without a new reference. NULL for other forms, and for NULL.
 */
static inline struct body *body_tail(const struct body *b) {
    return b && b->form == BODY_JOINED ? b->owner : NULL;
}

/* The first bytes: body_head_size of them are contiguous. */
static inline uint8_t *body_head(const struct body *b) {
    return b->form == BODY_JOINED ? (uint8_t *)(uintptr_t)(b + 1) : b->data;
}

static inline size_t body_head_size(const struct body *b) {
    return b->form == BODY_JOINED ? BODY_HEAD_BYTES : b->size;
}

/* Copies a range of the bytes. */
void body_read(const struct body *b, size_t offset, size_t size, void *out);
/* Continues `crc` over the bytes from `offset` on, which is within the head. Reads no shared bytes again. */
uint32_t body_crc(uint32_t crc, const struct body *b, size_t offset);

#endif
