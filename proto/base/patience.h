// SPDX-License-Identifier: Apache-2.0
/*
 * The time for which a batch without a reply keeps its place in a window that many targets share.
 *
 * A batch for a target that is stuck must leave the window soon, or the other targets would get nothing. A
 * batch for a target that is only slow must stay, or ever more batches would queue up in front of that
 * target's other clients. Replies that arrive late show that targets are slow.
 */
#ifndef MAILROOM_BASE_PATIENCE_H
#define MAILROOM_BASE_PATIENCE_H

#include "base/minmax.h"
#include "base/units.h"

#define PATIENCE_LATE_USEC (250 * USEC_MS)
#define PATIENCE_USEC_MAX  (4 * USEC_S)

struct patience {
    usec_t slow_until;
};

/* A target has stored a batch. */
static inline void patience_note_reply(struct patience *p, usec_t sent_at, usec_t now) {
    usec_t took = now - sent_at;
    usec_t until = now + MIN(2 * took, PATIENCE_USEC_MAX);
    if (took >= PATIENCE_LATE_USEC && until > p->slow_until)
        p->slow_until = until;
}

/* When a batch without a reply counts as stuck: after `least` to PATIENCE_USEC_MAX. */
static inline usec_t patience_end(const struct patience *p, usec_t sent_at, usec_t least) {
    usec_t wait = p->slow_until - sent_at;
    return sent_at + (wait < least ? least : MIN(wait, PATIENCE_USEC_MAX));
}

#endif
