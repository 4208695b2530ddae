// SPDX-License-Identifier: Apache-2.0
/*
 * The release levels (base/level.h) of a partition's stored data. A ledger has the level of its last LEVEL
 * entry. It applies entries and writes checkpoints by the rules of that level, however old.
 *
 * A leader never asks for these levels before it proposes. It leads at LEVEL_OLDEST or above, and its first
 * entry raises the ledger to that level. An idle partition keeps its old level, also in a finished cluster.
 */
#ifndef MAILROOM_MAILBOX_PAST_H
#define MAILROOM_MAILBOX_PAST_H

enum {
    /* Checkpoints have the level and the holders. */
    STORED_HOLDERS = 3,
    /* Attributes, schedules, message ids and routed dead letters. The log names every holder. */
    STORED_JOBS = 4,
    /* Clocks, the roles of holders, unseen returns, and intents with an epoch. */
    STORED_CLOCKS = 5,
    /* The sizes of all bodies, annotations, and merged batches. */
    STORED_BODY_SIZES = 6,
    /* Refusing batches, and intents that were routed with their history. */
    STORED_REFUSALS = 8,
    /* Batches whose messages still wait may merge. */
    STORED_MERGED_BACKLOG = 9,
    /* The ids of restored and imported messages are remembered even beyond IDS_OF_LEVEL_9. */
    STORED_UNLIMITED_IDS = 10,
    /* Removed and cancelled messages, and replays. */
    STORED_REPLAYS = 10,
    /* The sizes that the letters of an aside had in their source. */
    STORED_LETTER_SIZES = 11
};

enum { IDS_OF_LEVEL_9 = 1000000 };

#endif
