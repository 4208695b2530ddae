// SPDX-License-Identifier: Apache-2.0
/* The keys for which the most messages wait. Leaders know only hashes, so a key's text comes from a peek at
 * one of its messages, with the caller's own rights. */
#ifndef MAILROOM_CLIENT_LONG_KEYS_H
#define MAILROOM_CLIENT_LONG_KEYS_H

#include "client/include/mailroom.h"
#include "model/status/status.h"

enum { KEY_TEXT_BYTES = 256, KEY_LABEL_BYTES = 128 };

struct long_key {
    const char *subscription; /* belongs to the mailbox's mr_mailbox_info */
    uint32_t partition, under_way;
    uint64_t offset, waiting;
    int64_t stalled_since_us; /* since when all its places wait for retries; 0: they do not */
    bool may_read, has_text;  /* a message may also have left before the peek */
    char text[KEY_TEXT_BYTES];
};

struct long_keys {
    size_t count;
    struct long_key keys[SHOWN_KEYS_MAX];
};

/* KEYS_LONGEST: the longest line first. KEYS_STALLED: the key that has stalled longest first. */
enum key_ranking { KEYS_LONGEST, KEYS_STALLED };

/* The first keys of all partitions and subscriptions. */
void long_keys_find(mr_client *client, const mr_mailbox_info *mailbox, enum key_ranking ranking,
                    struct long_keys *out);
/* Returns out: "key 'acme'", or "the key of message 0/17". The text is not escaped. */
const char *long_key_label(const struct long_key *key, char out[KEY_LABEL_BYTES]);

#endif
