// SPDX-License-Identifier: Apache-2.0
/*
 * The copies that a shard of a standby site keeps, and its part in the rounds of
 * controller/core/sites/safe_point.h.
 *
 * A copy applies its log only up to its safe mark. The marks of all copies are the checkpoint of the
 * partition MARKS_ID. As varints: version, safe point, and for each copy its partition, `since` and `safe`.
 */
#ifndef MAILROOM_SHARD_COPIES_H
#define MAILROOM_SHARD_COPIES_H

#include <uthash.h>

#include "replica/replica.h"
#include "wire/frames.h"

#define MARKS_ID (UINT64_MAX - 2)

struct copy_mark {
    uint64_t index;
    uint64_t since; /* `standby_since` of the record under which it was taken */
};

struct copy {
    uint64_t partition;
    struct copy_mark safe, taken[ROUND_PLACES]; /* index 0: none */
    uint64_t target; /* to be committed here in this round; 0: the leader has not said yet */
    struct {         /* the leader's latest answer, which holds until it sends another on this link */
        uint64_t link, epoch, index, stored_bytes;
    } told;
    UT_hash_handle hh;
};

enum round_stage { ROUND_FINISHED, ROUND_COPIES, ROUND_FLUSHES, ROUND_SYNCS };

struct shard_copies {
    struct copy *all; /* by partition */
    struct {
        enum round_stage stage;
        uint64_t number, first_ask, ticket;
        usec_t began, look_at;
        uint32_t place;
    } round;
    uint64_t asks; /* sent so far */
    struct {       /* the rounds whose marks wait to become safe */
        uint64_t number;
        usec_t began;
    } marked[ROUND_PLACES];
    usec_t safe_point; /* since 1970 */
    usec_t advanced_at, review_at;
    struct { /* the marks in the journal */
        bool unflushed;
        uint64_t ticket;
        usec_t safe_point;
    } written;
    uint64_t behind_bytes; /* at the active site: commits.h */
    Mr__CopiesState state, sent;
    uint64_t sent_link;
};

/* The questions of a standby shard on the link to an active one. */
struct link_asks {
    uint64_t sent, answered; /* numbers */
    usec_t sent_at;
    bool wanted;
    uint64_t *unknown; /* partitions, while the next question is put together */
    size_t count, capacity;
};

struct hosted_partition;
struct shard;
struct shard_link;

/* ---- copies.c ---- */
void copies_record(struct hosted_partition *h); /* before the replica gets a new record */
void copies_turn(struct shard *s);              /* before the partitions are pumped */
void copies_flushed(struct shard *s);
void on_round(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body);
void on_commits(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body);

/* ---- copies_table.c ---- */
void copies_open(struct shard *s);
void copies_write(struct shard *s);
void copies_free(struct shard *s);
struct copy *copy_find(const struct shard *s, uint64_t partition);
struct copy *copy_add(struct shard *s, uint64_t partition);
void copy_forget(struct shard *s, uint64_t partition);
Mr__InventoryLog copy_describe(struct shard *s, uint64_t partition);
void on_inventory_ask(struct shard_link *l, struct hosted_partition *none, const void *message,
                      struct body *body);

#endif
