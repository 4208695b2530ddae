// SPDX-License-Identifier: Apache-2.0
/*
 * The shared messages of a fan-out (base/shared.h) cross a link once. After HELLO, each
 * direction of a link has a table. A SHARE frame puts messages into a slot, or empties slots. Later frames
 * name the slot instead of carrying the messages: a publish or delivery in its field `reserved`, an append in
 * EntryHead.shared.
 *
 * The sender manages the table, and empties the slots that it no longer uses. The receiver ends a link whose
 * table exceeds the bounds below. This file has the two sides' records; link_shares.c sends and reads the
 * frames.
 */
#ifndef MAILROOM_WIRE_SHARES_H
#define MAILROOM_WIRE_SHARES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/units.h"

struct body;

enum {
    SHARE_SLOTS = 256,
    SHARE_BYTES_MAX = 8 << 20,     /* of a table, without its largest body */
    SHARE_IDLE_USEC = 250000,      /* a sender empties an unused slot after one to two such periods */
    SHARE_ABANDONED_USEC = 2000000 /* likewise for a room, if the sender fails to */
};

/* The bytes that a frame's body has before its messages. SIZE_MAX: frames of this type have no mark. */
size_t shares_own_bytes(uint16_t type);

/* ---- the sender: it holds no references. Initially zeroed ---- */

struct sent_shares {
    struct sent_share *slots;
    size_t count, capacity;
    uint32_t latest;             /* the slot that was used last */
    uint64_t uses;               /* a clock that each use advances */
    uint64_t unpinned, swept_at; /* its times at the last sent_shares_unpin and sent_shares_sweep */
};

struct slot_list {
    size_t count;
    uint32_t slots[SHARE_SLOTS];
};

/* The slot of a shared body, or 0. */
uint32_t sent_shares_find(struct sent_shares *t, const struct body *shared);
/* Gives a new body a slot, and lists those that were emptied for it. 0: pinned slots leave no room. */
uint32_t sent_shares_add(struct sent_shares *t, const struct body *shared, struct slot_list *emptied);
/* Keeps a slot that was just found or added until sent_shares_unpin. */
void sent_shares_pin(struct sent_shares *t, uint32_t slot);
void sent_shares_unpin(struct sent_shares *t);
/* The receiver has evicted the bytes, so the slot is no longer found. Any number is allowed. */
void sent_shares_disown(struct sent_shares *t, uint32_t slot);
/* Empties the slots that were not used since the last call. True: some are left. */
bool sent_shares_sweep(struct sent_shares *t, struct slot_list *emptied);
void sent_shares_free(struct sent_shares *t);

/* ---- the receiver. Initially zeroed ---- */

/* The bodies in the tables of several links. Above its limit, a room evicts those that were used least
 * recently, except the newest. An evicted body's slot stays taken until the sender empties it. */
struct share_room {
    size_t bytes, limit; /* limit 0: none */
    struct kept_share *oldest;
    usec_t ages_at;
};

struct kept_share {
    struct body *body; /* NULL: evicted */
    size_t size;
    bool is_idle;     /* not used since share_room_age has last looked */
    bool is_reported; /* the sender was told of the eviction */
    struct share_room *room;
    struct kept_share *prev, *next; /* in the room */
};

struct kept_shares {
    struct kept_share **slots; /* SHARE_SLOTS of them; NULL while all are empty */
    size_t count, bytes;
};

/* Keeps the bytes, or equal ones from another link. room may be NULL. False: the sender has broken a rule. */
bool kept_shares_add(struct kept_shares *t, uint32_t slot, struct body *bytes, struct share_room *room);
bool kept_shares_forget(struct kept_shares *t, uint32_t slot);            /* false: no such slot is taken */
struct kept_share *kept_shares_use(struct kept_shares *t, uint32_t slot); /* NULL: likewise */
void kept_shares_free(struct kept_shares *t);
/* Evicts abandoned bodies. The owner of a room with a limit calls it regularly. */
void share_room_age(struct share_room *room, usec_t now);

#endif
