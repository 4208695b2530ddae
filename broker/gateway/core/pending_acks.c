// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/pending_acks.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/check.h"
#include "base/xalloc.h"

static void part_remove(struct pending_acks *t, struct ack_part *part) {
    HASH_DEL(t->by_number, part);
    DL_DELETE(part->ack->parts, part);
    free(part->items);
    free(part);
}

static void part_number(struct pending_acks *t, struct ack_part *part) {
    part->number = ++t->last_number;
    HASH_ADD(hh, t->by_number, number, sizeof part->number, part);
}

/* Adds an item to the part of its partition. */
static void part_add(struct pending_acks *t, struct pending_ack *s, uint32_t index) {
    uint32_t partition = s->items[index].partition;
    struct ack_part *part;
    DL_SEARCH_SCALAR(s->parts, part, partition, partition); /* most requests have only one */
    if (!part) {
        part = xcalloc(1, sizeof *part);
        part->ack = s;
        part->partition = partition;
        part_number(t, part);
        DL_APPEND(s->parts, part);
    }
    /* the capacity doubles at powers of two, so it need not be stored */
    if ((part->count & (part->count - 1)) == 0)
        part->items = xrealloc(part->items, (part->count ? 2 * part->count : 1) * sizeof *part->items);
    part->items[part->count++] = index;
}

/* The items of the part may have been applied. The next leader must tell that from another consumer's ack. */
static void part_repeat(struct ack_part *part) {
    struct pending_ack *s = part->ack;
    if (!s->resent)
        s->resent = xcalloc(s->count, 1);
    for (size_t i = 0; i < part->count; i++) {
        struct settlement *item = &s->items[part->items[i]];
        item->strict |= item->kind == SETTLEMENT_ACK || item->kind == SETTLEMENT_REJECT;
        s->resent[part->items[i]] = 1;
    }
    part->sent = false;
}

struct pending_ack *pending_acks_begin(struct pending_acks *t, uint64_t owner, uint64_t request,
                                       const struct ack_consumer *consumer, uint64_t mailbox,
                                       const struct settlement *items, size_t count) {
    struct pending_ack *s = xcalloc(1, sizeof *s);
    s->owner = owner;
    s->request = request;
    s->consumer = *consumer;
    s->mailbox = mailbox;
    s->count = count;
    s->items = xcalloc(count ? count : 1, sizeof *s->items);
    s->results = xmalloc(count ? count : 1);
    memset(s->results, SETTLEMENT_UNKNOWN, count);
    for (size_t i = 0; i < count; i++) {
        size_t size = items[i].annotations_size;
        s->items[i] = items[i];
        s->items[i].annotations = size ? memcpy(xmalloc(size), items[i].annotations, size) : NULL;
        part_add(t, s, (uint32_t)i);
    }
    DL_APPEND(t->all, s);
    DL_APPEND2(t->by_mailbox[mailbox % PENDING_ACKS_BUCKETS], s, prev_of_mailbox, next_of_mailbox);
    DL_APPEND2(t->by_owner[owner % PENDING_ACKS_BUCKETS], s, prev_of_owner, next_of_owner);
    t->items += count;
    return s;
}

struct ack_part *pending_acks_find(const struct pending_acks *t, uint64_t number) {
    struct ack_part *part;
    HASH_FIND(hh, t->by_number, &number, sizeof number, part);
    return part;
}

bool pending_acks_answer(struct pending_acks *t, struct ack_part *part, const uint8_t *results, size_t count,
                         void (*settled)(void *ctx, const struct pending_ack *s,
                                         const struct settlement *item, enum settlement_result result),
                         void *ctx) {
    struct pending_ack *s = part->ack;
    size_t left = 0;
    if (count != part->count)
        return false;
    for (size_t i = 0; i < count; i++) {
        uint32_t index = part->items[i];
        if (results[i] >= SETTLEMENT_UNKNOWN) {
            part->items[left++] = index;
            continue;
        }
        s->results[index] = results[i];
        settled(ctx, s, &s->items[index], (enum settlement_result)results[i]);
    }
    part->count = left;
    if (left == 0)
        part_remove(t, part);
    else
        part_repeat(part);
    if (left > 0 && left < count) { /* another leader may still reply to the longer request */
        HASH_DEL(t->by_number, part);
        part_number(t, part);
    }
    return true;
}

void pending_acks_remove(struct pending_acks *t, struct pending_ack *s) {
    while (s->parts)
        part_remove(t, s->parts);
    DL_DELETE(t->all, s);
    DL_DELETE2(t->by_mailbox[s->mailbox % PENDING_ACKS_BUCKETS], s, prev_of_mailbox, next_of_mailbox);
    DL_DELETE2(t->by_owner[s->owner % PENDING_ACKS_BUCKETS], s, prev_of_owner, next_of_owner);
    t->items -= s->count;
    for (size_t i = 0; i < s->count; i++)
        free(s->items[i].annotations);
    free(s->items);
    free(s->results);
    free(s->resent);
    free(s);
}

struct pending_ack *pending_acks_of(const struct pending_acks *t, uint64_t mailbox,
                                    const struct pending_ack *after) {
    struct pending_ack *s = after ? after->next_of_mailbox : t->by_mailbox[mailbox % PENDING_ACKS_BUCKETS];
    while (s && s->mailbox != mailbox)
        s = s->next_of_mailbox;
    return s;
}

void pending_acks_forget(struct pending_acks *t, uint64_t owner) {
    struct pending_ack *s, *tmp;
    DL_FOREACH_SAFE2(t->by_owner[owner % PENDING_ACKS_BUCKETS], s, tmp, next_of_owner) {
        if (s->owner == owner)
            pending_acks_remove(t, s);
    }
}

void pending_acks_lost(struct pending_acks *t, uint64_t mailbox, uint32_t partition) {
    struct pending_ack *s;
    struct ack_part *part;
    for (s = pending_acks_of(t, mailbox, NULL); s; s = pending_acks_of(t, mailbox, s)) {
        DL_FOREACH(s->parts, part) {
            if (part->partition == partition && part->sent)
                part_repeat(part);
        }
    }
}

void pending_acks_send(struct pending_acks *t, uint64_t mailbox, uint32_t partition,
                       bool (*send)(void *ctx, const struct ack_part *part), void *ctx) {
    struct pending_ack *s;
    struct ack_part *part;
    for (s = pending_acks_of(t, mailbox, NULL); s; s = pending_acks_of(t, mailbox, s)) {
        DL_FOREACH(s->parts, part) {
            if (part->partition != partition || part->sent)
                continue;
            if (!send(ctx, part))
                return;
            part->sent = true;
        }
    }
}

void pending_acks_free(struct pending_acks *t) {
    while (t->all)
        pending_acks_remove(t, t->all);
}
