// SPDX-License-Identifier: Apache-2.0
#include "wire/shares.h"

#include <stdlib.h>

#include <utlist.h>

#include "base/minmax.h"
#include "base/shared.h"
#include "base/xalloc.h"
#include "proto/frames.h"

size_t shares_own_bytes(uint16_t type) {
    if (type == FRAME_PUBLISH || type == FRAME_SHARD_PUBLISH)
        return BODY_HEAD_BYTES;
    return type == FRAME_DELIVERY || type == FRAME_SHARD_DELIVERY ? 0 : SIZE_MAX;
}

/* ---- the sender ---- */

struct sent_share {
    uint64_t id;
    size_t size; /* 0: the slot is empty */
    uint64_t used_at, pinned_at;
};

static uint32_t use(struct sent_shares *t, size_t index) {
    t->slots[index].used_at = ++t->uses;
    t->latest = (uint32_t)index + 1;
    return t->latest;
}

uint32_t sent_shares_find(struct sent_shares *t, const struct body *shared) {
    uint64_t id = shared_id(shared);
    if (t->latest && t->slots[t->latest - 1].id == id)
        return use(t, t->latest - 1);
    for (size_t i = 0; i < t->count; i++)
        if (t->slots[i].id == id)
            return use(t, i);
    return 0;
}

static bool may_empty(const struct sent_shares *t, const struct sent_share *s) {
    return s->size && s->pinned_at <= t->unpinned;
}

static void empty(struct sent_shares *t, struct sent_share *s, struct slot_list *emptied) {
    *s = (struct sent_share){0};
    emptied->slots[emptied->count++] = (uint32_t)(s - t->slots) + 1;
}

/* The index for a new body. SHARE_SLOTS: the table has no room. */
static size_t vacancy(const struct sent_shares *t, size_t size) {
    size_t index = t->count, bytes = size, largest = size;
    for (size_t i = 0; i < t->count; i++) {
        bytes += t->slots[i].size;
        largest = MAX(largest, t->slots[i].size);
        if (!t->slots[i].size)
            index = i;
    }
    return bytes - largest <= SHARE_BYTES_MAX ? index : SHARE_SLOTS;
}

static struct sent_share *least_recent(const struct sent_shares *t) {
    struct sent_share *found = NULL;
    for (size_t i = 0; i < t->count; i++)
        if (may_empty(t, &t->slots[i]) && (!found || t->slots[i].used_at < found->used_at))
            found = &t->slots[i];
    return found;
}

uint32_t sent_shares_add(struct sent_shares *t, const struct body *shared, struct slot_list *emptied) {
    size_t index;
    emptied->count = 0;
    while ((index = vacancy(t, shared->size)) == SHARE_SLOTS) {
        struct sent_share *oldest = least_recent(t);
        if (!oldest)
            return 0;
        empty(t, oldest, emptied);
    }
    if (index == t->count)
        xgrow(&t->slots, &t->capacity, ++t->count, sizeof *t->slots);
    t->slots[index] = (struct sent_share){.id = shared_id(shared), .size = shared->size};
    return use(t, index);
}

void sent_shares_pin(struct sent_shares *t, uint32_t slot) {
    t->slots[slot - 1].pinned_at = t->uses;
}

void sent_shares_unpin(struct sent_shares *t) {
    t->unpinned = t->uses;
}

void sent_shares_disown(struct sent_shares *t, uint32_t slot) {
    if (slot && slot <= t->count)
        t->slots[slot - 1].id = 0;
}

bool sent_shares_sweep(struct sent_shares *t, struct slot_list *emptied) {
    bool some_left = false;
    emptied->count = 0;
    for (size_t i = 0; i < t->count; i++) {
        struct sent_share *s = &t->slots[i];
        if (may_empty(t, s) && s->used_at <= t->swept_at)
            empty(t, s, emptied);
        some_left |= s->size > 0;
    }
    t->swept_at = t->uses;
    if (!some_left)
        sent_shares_free(t);
    return some_left;
}

void sent_shares_free(struct sent_shares *t) {
    free(t->slots);
    *t = (struct sent_shares){0};
}

/* ---- the receiver ---- */

static void evict(struct kept_share *k) {
    if (k->room) {
        DL_DELETE(k->room->oldest, k);
        k->room->bytes -= k->size;
    }
    body_drop(k->body);
    k->body = NULL;
    k->room = NULL;
}

static void enter(struct share_room *room, struct kept_share *k) {
    while (room->limit && room->oldest && room->bytes + k->size > room->limit)
        evict(room->oldest);
    DL_APPEND(room->oldest, k);
    room->bytes += k->size;
    k->room = room;
}

static struct kept_share *kept_in(const struct kept_shares *t, uint32_t slot) {
    return t->slots && slot && slot <= SHARE_SLOTS ? t->slots[slot - 1] : NULL;
}

static bool fits(const struct kept_shares *t, size_t size) {
    if (t->bytes <= SHARE_BYTES_MAX)
        return true;
    for (size_t i = 0; i < SHARE_SLOTS; i++)
        if (t->slots[i] && t->bytes + size - t->slots[i]->size <= SHARE_BYTES_MAX)
            return true;
    return false;
}

bool kept_shares_add(struct kept_shares *t, uint32_t slot, struct body *bytes, struct share_room *room) {
    if (!slot || slot > SHARE_SLOTS || kept_in(t, slot))
        return false;
    if (!bytes || !fits(t, bytes->size))
        return false;
    if (!t->slots)
        t->slots = xcalloc(SHARE_SLOTS, sizeof *t->slots);
    struct kept_share *k = xcalloc(1, sizeof *k);
    k->size = bytes->size;
    k->body = body_unite(body_keep(bytes), body_crc(0, bytes, 0));
    t->slots[slot - 1] = k;
    t->count++;
    t->bytes += k->size;
    if (room)
        enter(room, k);
    return true;
}

bool kept_shares_forget(struct kept_shares *t, uint32_t slot) {
    struct kept_share *k = kept_in(t, slot);
    if (!k)
        return false;
    evict(k);
    t->bytes -= k->size;
    t->slots[slot - 1] = NULL;
    free(k);
    if (--t->count == 0) {
        free(t->slots);
        t->slots = NULL;
    }
    return true;
}

struct kept_share *kept_shares_use(struct kept_shares *t, uint32_t slot) {
    struct kept_share *k = kept_in(t, slot);
    if (k && k->room) {
        k->is_idle = false;
        DL_DELETE(k->room->oldest, k);
        DL_APPEND(k->room->oldest, k);
    }
    return k;
}

void kept_shares_free(struct kept_shares *t) {
    for (uint32_t slot = 1; t->count; slot++)
        kept_shares_forget(t, slot);
}

void share_room_age(struct share_room *room, usec_t now) {
    if (now < room->ages_at)
        return;
    room->ages_at = now + SHARE_ABANDONED_USEC;
    while (room->oldest && room->oldest->is_idle)
        evict(room->oldest);
    for (struct kept_share *k = room->oldest; k; k = k->next)
        k->is_idle = true;
}
