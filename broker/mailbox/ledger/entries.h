// SPDX-License-Identifier: Apache-2.0
/*
 * The bytes of a partition's log entries (base/entry.h lists the types). The leader encodes them, the ledger
 * reads them. Journals contain old entries, so the bytes must not change their meaning. base/level.h explains
 * how to add new ones.
 *
 *   BATCH                proto/batch.h. The list of a MOVED batch has varints: generation, chain, then for
 *                        each source its log index, messages taken so far, due time and number of the next.
 *                        A source with the index 0 is the cancelled message with that number
 *   SETTLE, RETURN       varint count, then the ranges (below); RETURN with a due time: varint log time
 *   DYING                like SETTLE
 *   DROP                 u8 enum drop_reason, varint offset below which retention releases batches
 *                        (0: no change), varint count, then for each range: varint subscription
 *                        (0: all), varint first, varint length. A purge of all includes the schedule
 *   SUBSCRIBE            u8 1 (begin) or 0 (end), name; begin: u8 enum subscription_from, varint value,
 *                        varint made
 *   PRODUCER_DROP        producer ids
 *   DEAD_LETTER_STARTED  varint subscription, varint offset, u8 enum dead_letter_reason, target,
 *                        varint target partition
 *   DEAD_LETTER_ROUTED   struct entry_intent: see entry_write_intent
 *   DEAD_LETTER_DONE     varint indexes of the STARTED or ROUTED entries; DEAD_LETTER_CANCELLED alike
 *   SETTINGS             settings/settings.h
 *   CLOCK                ledger_clocks.c
 *   ANNOTATE             varint subscription, offset and size, model/annotations.h
 *   LEVEL                varint release level
 *   HOLDER               u8 1 (may hold messages from now on) | enum holder_roles, or 0; varint subscription,
 *                        consumer id, varint connection
 *   REMOVE               items, each with a u8 enum removed_kind: see struct entry_removed
 *   REWIND               varints: the members of struct entry_rewind
 *
 * A range of SETTLE and RETURN: u8 kind, varint subscription, in a RETURN varint due time, varint first,
 * varint length. If subscription, kind and due time are those of the previous range, the kind is | 0x80,
 * subscription and due time are omitted, and `first` counts from the end of that range.
 */
#ifndef MAILROOM_MAILBOX_ENTRIES_H
#define MAILROOM_MAILBOX_ENTRIES_H

#include "base/codec.h"
#include "base/entry.h"
#include "mailbox/mailbox.h"
#include "proto/attributes.h"

enum settle_how { SETTLED_ACK, SETTLED_DROPPED };

enum return_kind {
    RETURN_RELEASED, /* a consumer may have seen the messages; it does not count as an attempt */
    RETURN_FAILED,   /* it counts as an attempt */
    RETURN_UNSEEN    /* no consumer has seen them since their last RETURN */
};

enum drop_reason {
    DROP_EXPIRED = 1,
    DROP_OVERFLOW,
    DROP_PURGED,
    DROP_RETENTION,
    DROP_LOST, /* one unreadable batch, which retention does not keep either */
    DROP_REPLAY_ENDED, /* a later rewind does not include these replayed messages */
    DROP_REASON_MAX = DROP_REPLAY_ENDED
};

struct entry_range {
    uint64_t subscription; /* id */
    uint64_t first, end;
    uint8_t kind; /* SETTLE: enum settle_how; RETURN: enum return_kind; DROP, DYING: reason */
    int64_t due;  /* RETURN: log time of the next delivery, at the earliest; 0: at once */
};

/* SETTLE and RETURN. Sort the ranges, because those that differ only in their offsets need few bytes
 * together. log_time: current log time, for a RETURN. */
struct body *entry_encode_ranges(uint8_t type, const struct entry_range *items, size_t count,
                                 int64_t log_time);
void entry_encode_drop(struct encoder *e, enum drop_reason reason, uint64_t release_below, size_t count);
void entry_encode_drop_range(struct encoder *e, uint64_t subscription, uint64_t first, uint64_t end);

/* Reads SETTLE, RETURN and DROP:
 * for (struct entry_ranges r = entry_ranges(entry); entry_ranges_next(&r);) .. r.range .. */
struct entry_ranges {
    struct entry_range range;
    uint64_t release_below; /* DROP */
    int64_t log_time;       /* RETURN, after the last range; 0: none */
    uint8_t type;
    uint64_t left;
    struct decoder d;
};
struct entry_ranges entry_ranges(const struct entry *entry);
bool entry_ranges_next(struct entry_ranges *r);

struct entry_subscribe {
    bool begins;
    char name[NAME_BYTES_MAX + 1];
    enum subscription_from from;
    uint64_t value, made; /* see mailbox_subscribe */
};
struct body *entry_encode_subscribe(const struct entry_subscribe *s);
struct entry_subscribe entry_read_subscribe(const struct entry *entry);

struct entry_dead_letter {
    uint64_t subscription, offset;
    uint8_t reason;
    char target[NAME_BYTES_MAX + 1];
    uint32_t target_partition;
};

enum {
    INTENT_ASIDE = 1,        /* a target has refused its message as too large */
    INTENT_STORED_BEFORE = 2, /* other targets have stored it under the intent that it replaces */
    INTENT_KEPT = 8,          /* no target takes its messages, so they go to the mailbox's aside */
    INTENT_BY_HISTORY = 4 /* from STORED_REFUSALS on: its messages were routed with their history and CC keys */
};

/* Dying messages of a subscription, and where they go. */
struct entry_intent {
    uint64_t subscription;
    uint8_t direct_reason; /* of a DEAD_LETTER_STARTED entry, which needs no DYING entry; else 0 */
    uint32_t target_partition;
    int64_t time;                      /* log time of the deaths */
    char exchange[NAME_BYTES_MAX + 1]; /* the settings that chose the targets */
    char key[SETTINGS_TEXT_BYTES_MAX + 1];
    uint64_t *offsets; /* ascending */
    size_t count;
    char **targets; /* names of mailboxes, or queue addresses */
    size_t targets_count;
    /* all 0 in entries below STORED_CLOCKS */
    uint64_t epoch;    /* of its entry */
    uint64_t routes;   /* the version of the exchanges that chose the targets */
    uint64_t replaces; /* it takes its messages from this intent */
    uint8_t flags;
};
void entry_write_intent(const struct entry_intent *in, struct encoder *e);
bool entry_decode_intent(struct decoder *d, struct entry_intent *out); /* false: malformed; nothing to free */
struct entry_intent entry_direct_intent(const struct entry_dead_letter *l);
struct entry_intent entry_read_intent(const struct entry *entry); /* STARTED or ROUTED */
void entry_intent_free(struct entry_intent *in);

struct entry_move { /* a source of a MOVED batch, afterwards */
    uint64_t index;
    uint32_t taken;
    struct due next;
};
void entry_encode_moves(struct encoder *e, uint8_t generation, uint64_t chain);
void entry_encode_move(struct encoder *e, const struct entry_move *move);
struct entry_moves { /* read like struct entry_ranges */
    uint8_t generation;
    uint64_t chain;
    struct entry_move move;
    struct decoder d;
};
struct entry_moves entry_moves(const struct body *batch);
bool entry_moves_next(struct entry_moves *m);

/* Stored: never renumber. */
enum removed_kind {
    REMOVED_HELD,      /* varint subscription: its consumer holds the next REMOVED_STORED message */
    REMOVED_STORED,    /* varint offset */
    REMOVED_SCHEDULED, /* varint number */
    REMOVED_ID         /* varints: both halves of id_freed, or of the mark of a purge (dedup.c) */
};
struct entry_removed {
    enum removed_kind kind;
    uint64_t value, high;
};
void entry_encode_removed(struct encoder *e, struct entry_removed item);
bool entry_removed_next(struct decoder *d, struct entry_removed *out); /* false: the entry has ended */

struct entry_rewind {
    uint64_t subscription; /* 0: the entry changes nothing */
    uint64_t id;           /* of the request */
    uint64_t first;        /* offset */
    uint64_t size;         /* messages that the replay then has */
    int64_t stamp;         /* log time */
};
struct body *entry_encode_rewind(const struct entry_rewind *r);
struct entry_rewind entry_read_rewind(const struct entry *entry);

enum holder_roles {   /* One holder of a subscription has each: the last that took it */
    HOLDER_SOLE = 2,  /* no other consumer may use the subscription */
    HOLDER_ACTIVE = 4 /* exclusive dispatch, partition 0: it gets the messages */
};
struct entry_holder {
    bool holds;
    uint64_t subscription;
    struct consumer_id consumer;
    uint64_t connection; /* as in struct mailbox_place */
    uint8_t roles;
};
struct body *entry_encode_holder(const struct entry_holder *h);
struct entry_holder entry_read_holder(const struct entry *entry);

#endif
