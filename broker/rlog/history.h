// SPDX-License-Identifier: Apache-2.0
/*
 * Reveals a journal that was set back to an older copy, such as a backup or a snapshot of a virtual machine.
 * Such a journal is valid in itself, but has forgotten entries and promises that others rely on.
 *
 * A mark names a moment in the life of a journal: a random number for each start, and a step that rises about
 * once a second while its logs write. When a mark is synced, the owner sends it to its peers, which store it
 * in their own journals. The first frame of each link returns it. A journal that does not know this mark was
 * set back: none of its replicas counts until it has caught up (replica_set_back).
 *
 * The upper half of a step is the mark's age, which its owner raises although the logs write nothing. The age
 * tells a copy of the journal from the original. A copy that lacks only age has not been set back.
 *
 * All this is the checkpoint of the partition HISTORY_ID. As varints:
 *
 *   version, set_back, new_from, forgotten_below, lease extension,
 *   count of starts, each a mark; count of peers, each its member and a mark     mark: start, random, step
 *   sum of the wall clock's steps (missing in journals before release 0.3.0)
 *   of a clean stop: the journal's start, and the boot of its complete logs (see history_stop); else 0, 0
 *   1 if the writer keeps a cache mark (missing before release 0.7.0, as are those two zeros)
 */
#ifndef MAILROOM_RLOG_HISTORY_H
#define MAILROOM_RLOG_HISTORY_H

#include "replica/replica.h"

#define HISTORY_ID (UINT64_MAX - 1)
#define FENCE_ID   (UINT64_MAX - 3) /* another partition without a log: see controller/core/nodes/fence.h */
#define MOVES_ID   (UINT64_MAX - 4) /* the same: see controller/core/nodes/moves.h */

enum {
    HISTORY_STARTS_MAX = 64,
    HISTORY_PEERS_MAX = 16384, /* beyond it, the longest silent one is forgotten */
    HISTORY_STEP_US = 1000000,
    HISTORY_STEP_US_PER_PEER = 20000 /* each step sends a frame to every peer */
};

struct rlogs;

struct history_mark {
    uint64_t start; /* 0: no mark */
    uint64_t random, step;
};

struct clean_stop {
    uint64_t journal_start;
    uint64_t boot; /* as history_boot returned it; 0: there was no clean stop */
};

struct disk_history {
    uint64_t journal_start;                         /* unlike rlogs.starts, it is never raised */
    struct clean_stop stop;                         /* set by history_stop */
    struct history_mark starts[HISTORY_STARTS_MAX]; /* the last mark of each, oldest first */
    size_t starts_count;
    uint64_t forgotten_below; /* marks of earlier starts cannot be checked */
    struct history_peer *peers;
    uint32_t set_back; /* identifies the last time that it was set back; 0: never */
    uint64_t new_from; /* partitions from this id on were created after that */
    bool found;        /* set back before this start */
    usec_t extension;  /* the longest one of a lease that this process may confirm, */
    usec_t extension_written, extension_synced; /* once the next start would know of it */
    usec_t extended_until;                      /* those of earlier processes have ended then */
    usec_t wall_steps; /* by how much the wall clock was set forward while the owner ran, in all its starts */
    bool worked, heard;     /* since the last write: a log has written; a peer's mark has changed */
    bool ages;              /* with the next write */
    bool keeps_cache_mark;  /* see journal_cache_mark */
    bool is_cache_mark_due; /* with the next sync */
    bool unflushed;
    uint64_t ticket; /* of the last write, until it is synced */
    usec_t write_at;
};

/* Call it before any log is opened. It may raise s->starts. */
void history_open(struct rlogs *s, usec_t extension, usec_t now);
/* Records a clean stop, so that logs that are complete now are still complete after a reboot. Afterwards,
 * flush and close the journal, and write nothing else.
 *
 * Recovery finds the record only together with all that was written before it. The record counts only for the
 * journal's very next start: every release syncs the number of its start before it writes an entry. */
void history_stop(struct rlogs *s, usec_t now);
void history_free(struct disk_history *h);
/* Once per turn, before rlogs_flush. True: send history_own to the peers that have asked. */
bool history_turn(struct rlogs *s, usec_t now);
/* As much of this extension of a lease as may be confirmed now. All of it may soon. */
usec_t history_extension(struct rlogs *s, usec_t wanted);
/* Stores a new value of wall_steps with this turn. */
void history_wall_steps(struct rlogs *s, usec_t steps, usec_t now);
/* Raises the age of the mark soon. history_is_told is false until history_turn has asked to send that mark.
 */
void history_age(struct rlogs *s);
bool history_is_told(const struct rlogs *s);
/* The step without the age. */
uint32_t history_writes(struct history_mark mark);
/* A peer remembers this mark. True: the mark is from another journal with the same identity. */
bool history_is_foreign(const struct rlogs *s, struct history_mark mark);
/* This journal's mark; none while it is being written. */
struct history_mark history_own(const struct rlogs *s);
struct history_mark history_of(const struct rlogs *s, member_t peer);
void history_heard(struct rlogs *s, member_t peer, struct history_mark mark);
/* A peer remembers this mark. True: that reveals a set-back journal, and all open logs were informed. */
bool history_check(struct rlogs *s, struct history_mark mark, usec_t now);

/* For the files of this folder. The value of a complete log for journal_write_boot (0: nothing), and whether
 * a log that has stored `boot` has yet to catch up after the journal was set back. */
uint64_t history_boot(const struct rlogs *s, bool check_boot);
bool history_suspects(const struct rlogs *s, uint64_t id, uint64_t boot);
/* Whether the log is distrusted for a missing cache mark alone. */
bool history_only_lost_cache(const struct rlogs *s, uint64_t id);

#endif
