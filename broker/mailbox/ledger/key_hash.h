// SPDX-License-Identifier: Apache-2.0
/* All that the ledger and the leader know of a message's key. */
#ifndef MAILROOM_MAILBOX_KEY_HASH_H
#define MAILROOM_MAILBOX_KEY_HASH_H

#include "proto/batch.h"

/* 0: the message has no key. */
static inline uint32_t message_key_hash(const struct batch_message *m) {
    if (!m->key.size)
        return 0;
    uint32_t hash = (uint32_t)batch_key_hash(m->key.data, m->key.size);
    return hash ? hash : 1;
}

#endif
