// SPDX-License-Identifier: Apache-2.0
/* The results of a peek into a mailbox (mailbox.h), or into a backup's hold of one (backup_pin.h). */
#ifndef MAILROOM_MAILBOX_PEEKED_H
#define MAILROOM_MAILBOX_PEEKED_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

struct body;

/* Consecutive unsettled messages of one batch in the same state. */
struct mailbox_peeked {
    uint64_t index, base; /* of the batch: log index, first offset */
    uint64_t first;
    uint32_t count; /* 0: there are none */
    uint32_t attempts;
    uint32_t bytes; /* of the batch; only from mailbox_search */
    int64_t stamp;
    usec_t to_wall;    /* scheduled: add it to message_due */
    const char *state; /* "ready", "leased", "delayed", "dying" */
    struct body *body; /* durability none: the batch, without a reference; else NULL */
};

struct settler {
    const char *name;
    const char *label; /* not NULL: the subscription replays the message (base/name.h) */
};

#endif
