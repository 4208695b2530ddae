// SPDX-License-Identifier: Apache-2.0
/*
 * What a leader keeps only for speed: the keys' queues, the index for cancelling, and scheduled batches that
 * no move needs yet. These caches are no part of mailbox_memory, so they never stop a publisher.
 *
 * The leader tells its host how much the caches want. If the host has less, it sets
 * mailbox_pressure.cache_bytes_max. The caches then shrink, and the leader searches for what they lack.
 */
#ifndef MAILROOM_MAILBOX_CACHES_H
#define MAILROOM_MAILBOX_CACHES_H

#include <stddef.h>
#include <stdint.h>

struct mailbox;

struct cache_use {
    size_t bytes;
    size_t wanted_bytes; /* includes what the next turn may add */
};

struct cache_use mailbox_caches(const struct mailbox *m); /* quick enough for every turn */

/* If the claims do not fit into the room, the largest ones are cut to a common level. So a small cache is not
 * affected by large ones. Returns the highest such level, at least 1; or 0 if the claims fit. */
uint64_t caches_level(const uint64_t *claims, size_t count, uint64_t room);

#endif
