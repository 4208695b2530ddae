// SPDX-License-Identifier: Apache-2.0
#include "base/tally.h"

#include <uthash.h>

#include "base/check.h"
#include "base/shared.h"
#include "base/xalloc.h"

struct tally_tail {
    const struct body *body;
    size_t batches;
    UT_hash_handle hh;
};

static struct tally_tail *find(const struct window_tally *t, const struct body *tail) {
    struct tally_tail *found = NULL;
    if (tail)
        HASH_FIND_PTR(t->tails, &tail, found);
    return found;
}

/* Tiny copies count in full, so that a window also limits the number of batches. */
static size_t price_of(size_t size, bool has_others) {
    return has_others && size >= SHARED_BYTES_MIN ? size / TALLY_COPY_PART : size;
}

size_t tally_price(const struct window_tally *t, size_t size, const struct body *tail) {
    return price_of(size, find(t, tail) != NULL);
}

size_t tally_add(struct window_tally *t, size_t size, const struct body *tail) {
    struct tally_tail *known = find(t, tail);
    size_t price = price_of(size, known != NULL);
    if (known) {
        known->batches++;
    } else if (tail) {
        known = xmalloc(sizeof *known);
        *known = (struct tally_tail){.body = tail, .batches = 1};
        HASH_ADD_PTR(t->tails, body, known);
    }
    t->bytes += price;
    return price;
}

size_t tally_remove(struct window_tally *t, size_t size, const struct body *tail) {
    struct tally_tail *known = find(t, tail);
    size_t price = price_of(size, known && known->batches > 1);
    if (known && --known->batches == 0) {
        HASH_DEL(t->tails, known);
        free(known);
    }
    CHECK(t->bytes >= price);
    t->bytes -= price;
    return price;
}
