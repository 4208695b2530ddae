// SPDX-License-Identifier: Apache-2.0
/*
 * Counts the bytes of the batches in a window. Of those that end with the same shared body (shared.h), one
 * counts in full, and each further one with a part of its size. Copies are not free because each may take
 * another way, and every link on that way receives the bytes.
 */
#ifndef MAILROOM_BASE_TALLY_H
#define MAILROOM_BASE_TALLY_H

#include <stddef.h>

struct body;

enum { TALLY_COPY_PART = 16 };

/* Initially zeroed. A tally without batches holds no memory. */
struct window_tally {
    size_t bytes;
    struct tally_tail *tails;
};

/* Each function returns by how much the batch changes `bytes`. size: of the whole batch. tail: NULL, or the
 * batch's shared body, which the caller keeps until it removes the batch. */
size_t tally_price(const struct window_tally *t, size_t size, const struct body *tail);
size_t tally_add(struct window_tally *t, size_t size, const struct body *tail);
size_t tally_remove(struct window_tally *t, size_t size, const struct body *tail);

#endif
