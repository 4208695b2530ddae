// SPDX-License-Identifier: Apache-2.0
/*
 * A nearly full mailbox may refuse a batch because of one key (REASON_LONG_KEY). Then only the messages of
 * that key fail: the refused one, and all that were sent behind it. The others go again in new batches.
 */
#include <string.h>

#include "base/check.h"
#include "client/lib/publish/publish_private.h"

static struct batch_string key_at(const struct batch *b, uint32_t position) {
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    struct batch_message m;
    for (uint32_t i = 0; i <= position; i++)
        CHECK(batch_next(&cursor, &m));
    return m.key;
}

static bool is_open_with(const struct entry *e, const struct batch_message *m, struct batch_string key) {
    return e->deadline && m->key.size == key.size &&
           (!key.size || memcmp(m->key.data, key.data, key.size) == 0);
}

static uint32_t count_with(const struct batch *b, uint32_t from, struct batch_string key) {
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    struct batch_message m;
    uint32_t count = 0;
    for (uint32_t i = 0; batch_next(&cursor, &m); i++)
        count += i >= from && is_open_with(&b->entries[i], &m, key);
    return count;
}

/* Moves the key's messages into a new batch. */
static struct batch *take_out(struct batch *b, uint32_t from, struct batch_string key) {
    struct batch *taken = batch_new(b->mailbox);
    struct batch_cursor cursor = batch_messages(b->built.data, b->built.size);
    struct batch_message m;
    for (uint32_t i = 0; batch_next(&cursor, &m); i++) {
        if (i < from || !is_open_with(&b->entries[i], &m, key))
            continue;
        batch_copy(taken, &m, &b->entries[i]);
        b->entries[i].deadline = 0;
        b->open--;
    }
    b->buffered -= taken->buffered;
    taken->in_doubt = b->in_doubt;
    taken->unanswered = b->unanswered;
    return taken;
}

/* A refused batch keeps its bytes and its refusal until its callbacks have run. */
void long_key_requeue(struct batch *refused) {
    struct partition *p = refused->partition;
    const struct batch *before = refused == p->sent ? NULL : refused->prev;
    const struct batch_string key = key_at(refused, refused->long_key_at);
    for (struct batch *b = refused, *next; b; b = next) {
        uint32_t from = b == refused ? refused->long_key_at : 0;
        uint32_t count = count_with(b, from, key);
        next = b->next;
        if (count)
            batch_refuse(count == b->open ? b : take_out(b, from, key), MR_EFULL, refused->refusal.text);
    }
    while (p->sent && p->sent->prev != before)
        batch_requeue(p->sent->prev, p->sent->prev->home, UINT32_MAX);
}
