// SPDX-License-Identifier: Apache-2.0
/* Counts the open work for which each flush waits. */
#include <stddef.h>
#include <utlist.h>

#include "base/check.h"
#include "client/lib/core/backlog.h"

/* Rounds wrap around. */
static bool flush_covers(const struct flush *f, uint32_t round) {
    return f->round - round < UINT32_MAX / 2;
}

void backlog_add(struct backlog *b, uint32_t round) {
    b->open++;
    for (struct flush *f = b->flushes; f && round != b->round; f = f->next)
        f->left += flush_covers(f, round);
}

bool backlog_remove(struct backlog *b, uint32_t round, uint64_t count) {
    bool done = false;
    CHECK(count <= b->open); /* nothing is completed twice */
    b->open -= count;
    for (struct flush *f = b->flushes; f; f = f->next) {
        if (flush_covers(f, round))
            f->left -= count;
        done |= !f->left;
    }
    return done;
}

void flush_begin(struct backlog *b, struct flush *f) {
    *f = (struct flush){.round = b->round++, .left = b->open};
    DL_APPEND(b->flushes, f);
}

void flush_end(struct backlog *b, struct flush *f) {
    DL_DELETE(b->flushes, f);
}
