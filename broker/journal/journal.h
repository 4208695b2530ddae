// SPDX-License-Identifier: Apache-2.0
/*
 * The journal: one append-only log on disk for all partitions of a shard (and one for a controller's
 * metadata group). One sync makes a whole turn durable, for any number of partitions.
 *
 * A turn, from the owner's view:
 *
 *     journal_write_entry(j, ...);  ...             only adds to a buffer
 *     uint64_t ticket = journal_flush(j);           passes it to the journal's thread
 *     ... completed(ctx, ticket) on that thread     post this as an event to your loop
 *     journal_completed(j, ticket);                 now everything up to ticket is synced
 *
 * Threads: all functions belong to the owner's thread, except journal_read(), which any thread may
 * call. The hooks are called on the journal's thread (or where the executor runs the jobs).
 *
 * Errors: if a write or sync fails, the `fatal` hook ends the process, so write functions return no
 * errors. Bodies are referenced until their turn is synced, and must not change.
 *
 * For each partition, the journal stores a promise, a checkpoint (base index and epoch, the owner's
 * bytes, the live batches up to the base), the entries after the base, and whether it is damaged.
 * README.md explains flushes, recovery and reclaiming; format.h has the bytes.
 */
#ifndef MAILROOM_JOURNAL_JOURNAL_H
#define MAILROOM_JOURNAL_JOURNAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/body.h"
#include "base/err.h"
#include "journal/disk.h"

struct journal;
struct journal_job;
struct live_runs; /* runs.h */

struct journal_sum { /* crc32c(0, ...) of so many bytes */
    size_t bytes;
    uint32_t crc;
};

#define JOURNAL_SEGMENT_BYTES_DEFAULT ((uint32_t)64 << 20)
#define JOURNAL_SEGMENT_BYTES_MIN     ((uint32_t)4 << 10)
#define JOURNAL_SEGMENT_BYTES_MAX     ((uint32_t)1 << 30)

enum {
    JOURNAL_EXIT_STORAGE = 74,       /* the default hook's exit code; EX_IOERR of sysexits.h */
    JOURNAL_LATE_SYNC_US = 20000,    /* see journal_write_entry_late */
    JOURNAL_LATE_BYTES_MAX = 1 << 20,
    JOURNAL_TURNS_IN_FLIGHT_MAX = 64, /* later flushes wait in the journal */
    JOURNAL_AWAITED_IN_FLIGHT_MAX = 512 /* the same for a turn with an entry of journal_write_entry_late */
};

struct journal_options {
    struct disk *disk;      /* NULL: disk_posix(). Must outlive the journal */
    const char *folder;     /* copied; created if missing (its parent must exist) */
    uint32_t segment_bytes; /* 0: the default. Segments are smaller if space is short, and larger for larger
                               records */
    uint64_t reserve_bytes; /* with less free space, journal_full() is true. 0: a sixteenth of the disk, at
                               most 256 MiB */
    uint32_t journals;      /* so many share the disk, and may reclaim at the same time. 0: one */
    uint8_t batch_type;     /* entries of this type contain messages: they are kept until marked dead. A
                               checkpoint covers all others */
    uint8_t saved_type;     /* a second such type; 0: none */
    uint64_t random;        /* 64 random bits: the identity of a new journal; see journal_random */

    /* This ticket and all before it are synced. Called on the journal's thread. */
    void (*completed)(void *ctx, uint64_t ticket);
    /* The same for written to the operating system, but not synced. May be NULL. A second thread may
     * call it during `completed`, but the tickets always come in order. */
    void (*written)(void *ctx, uint64_t ticket);
    /* journal_measure has found that the disk has become full. On the journal's thread; may be NULL. */
    void (*filled)(void *ctx);
    /* The disk failed. Must not return; if it does, nothing is completed any more. NULL: log the error
     * and _exit(JOURNAL_EXIT_STORAGE). */
    void (*fatal)(void *ctx, const char *text);
    /* journal_open finds no space, not even by deleting the spare: wait a moment, and return true to try
     * again. NULL: it fails. */
    bool (*wait_for_space)(void *ctx);
    /* journal_open cannot read, and tries again after this pause (patience.h). NULL: at once. */
    void (*wait_for_reads)(void *ctx);
    void (*opening)(void *ctx); /* journal_open is about to read another segment. May be NULL */
    void *ctx;

    /* NULL: use the journal's own thread. Otherwise it gets each job in order, and must call
     * the functions of job.h for each (or once for several linked jobs), in the same order, on any thread
     * or at any simulated time. */
    void (*execute)(void *executor, struct journal_job *job);
    void *executor;
};

struct journal_recovered {
    uint64_t identity;        /* of this journal; never changes */
    uint64_t start;           /* how many times it was opened, from 1 */
    uint64_t flush;           /* number of the last flush */
    bool created;             /* a new journal in an empty folder */
    bool lost;                /* there was a journal, but nothing can be read: it got a new identity */
    bool damaged;             /* a partition is damaged, or bytes before the proven position were bad */
    size_t partitions;        /* known ones, including dropped ones */
    size_t segments;          /* in use, including the new one */
    size_t files_aside;       /* foreign files, which are renamed to aside-* and never deleted */
    uint64_t torn_bytes;      /* cut after the proven position */
    uint64_t rewritten_bytes; /* records after the proven position that were copied */
};

/*
 * Recover and open a journal. Reads the indexes of the segments and the last segment, copies
 * everything after the proven position to a new segment, and syncs that before it returns. Runs on the
 * caller's thread. ERR_BUSY: another process uses it. ERR_VERSION: written by a newer release. ERR_IO:
 * the disk failed. After an error, nothing is open; see *detail.
 */
enum err journal_open(const struct journal_options *options, struct journal **out,
                      struct journal_recovered *recovered, struct err_detail *detail);
/* Close the journal after everything flushed is synced (with an `execute` hook, the executor must be
 * idle). Records of the open turn are lost. */
void journal_close(struct journal *j);
/* Simulate a crash: nothing more is written or waited for. Only with `execute`. Call
 * journal_job_forget for all jobs that were not run. */
void journal_abandon(struct journal *j);

/* ---- state of a partition ---- */

struct journal_partition {
    uint64_t id;
    uint64_t promise;    /* highest one written: promises, epochs of entries, drops */
    uint64_t candidate;  /* that got the vote in the promised epoch; 0: none */
    uint64_t boot;       /* from journal_write_boot; 0: never set */
    uint64_t base_index; /* of the checkpoint; 0: there is none, and the log starts at 1 */
    uint64_t base_epoch;
    uint64_t last_index; /* base_index if the log is empty */
    uint64_t last_epoch;
    size_t live;       /* number of live batches up to the base */
    bool checkpointed; /* journal_read_checkpoint returns its body */
    bool dropped;      /* a tombstone: only the promise is left, until something is written */
    bool damaged;      /* must neither vote nor lead */
    bool promise_lost; /* damaged, and it is unknown what was lost: possibly a promise */
    /* First index that cannot be trusted; if it is not above the base, nothing can. The log before it
     * is one that this partition had at some time (with promise_lost, possibly an older one). */
    uint64_t damaged_from;
};

struct journal_live {
    uint64_t index;
    uint64_t epoch;
};

/* journal_get returns false for an unknown partition. If the metadata place it here and
 * journal_suspect is true, its data may have been lost: it is not a new replica. */
bool journal_get(const struct journal *j, uint64_t partition, struct journal_partition *out);
bool journal_suspect(const struct journal *j, uint64_t partition);
/* Partitions may have been lost, and journal_trust was not called yet. */
bool journal_suspects(const struct journal *j);
/* Partitions with the id `next` or a higher one were created after this start, so they cannot have
 * been lost. */
void journal_trust(struct journal *j, uint64_t next);
uint64_t journal_trusted(const struct journal *j); /* that id; UINT64_MAX: not known yet */
uint64_t journal_random(const struct journal *j);  /* from the options: it identifies this start */
/* Call `each` for every known partition, ascending by id. `each` must not write. */
void journal_each(const struct journal *j, void (*each)(void *ctx, const struct journal_partition *p),
                  void *ctx);
/* The live batches up to the base, ascending. `out` needs room for p.live of them. */
size_t journal_live(const struct journal *j, uint64_t partition, struct journal_live *out, size_t room);

/* ---- reading ---- */

struct journal_location {
    uint64_t partition;
    uint64_t index;
    uint64_t epoch;
    uint8_t type;
    uint32_t bytes; /* of the body */
    uint32_t segment;
    uint32_t offset;
    uint32_t tail_offset;   /* of the SHARED record with the end of the body; 0: none */
    struct body *in_flight; /* set while the entry is not synced: holds a reference. journal_read returns it;
                               if you do not read, drop it */
};

/* Find an entry: one after the base, or a live batch up to it. ERR_NOT_FOUND. ERR_DAMAGED: it is a hole
 * (holes.h; index and epoch are set). */
enum err journal_locate(const struct journal *j, uint64_t partition, uint64_t index,
                        struct journal_location *out);
/* The same for an entry that is not going to be read. False: not found. */
bool journal_describe(const struct journal *j, uint64_t partition, uint64_t index, struct journal_location *out);
/* Read its body; the caller gets a reference. Any thread; blocks on the disk. ERR_STALE: it was moved
 * or reclaimed since journal_locate: locate it again. ERR_DAMAGED: a CRC is wrong. ERR_IO: the disk
 * failed. After these two, the owner's thread calls journal_note_hole. A body that was written as a joined one
 * (base/shared.h) may be returned as such. */
enum err journal_read(struct journal *j, const struct journal_location *location, struct body **out);
/* Read the owner's bytes of the latest checkpoint. ERR_NOT_FOUND, ERR_DAMAGED, ERR_IO. */
enum err journal_read_checkpoint(struct journal *j, uint64_t partition, struct body **out);
/* For an owner that starts, and would take a failed read for damage. If the disk refuses a checkpoint that
 * journal_open has just read, the process ends. For an entry, this waits as journal_open does (patience.h). */
enum err journal_load_checkpoint(struct journal *j, uint64_t partition, struct body **out);
enum err journal_load(struct journal *j, const struct journal_location *location, struct body **out);

/* ---- writing: adds to the current turn ---- */

/* From now on, the tail of joined bodies is written once in each segment. After the first such write, the
 * journal has format version 2, and later starts share without this call. */
void journal_allow_sharing(struct journal *j);
/* Append the entry last_index + 1 (checked). body NULL: empty. */
void journal_write_entry(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index, uint8_t type,
                         struct body *body);
/* The same, if nobody waits for its sync. Its turn is written at once, also during the sync of earlier ones.
 * If the turn has only such entries, its sync begins up to JOURNAL_LATE_SYNC_US later. */
void journal_write_entry_late(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t index,
                              uint8_t type, struct body *body);
/* Each entry also implies a promise for its epoch. A lower one than before has no effect. candidate: who
 * got the vote in this epoch, or 0. */
void journal_write_promise(struct journal *j, uint64_t partition, uint64_t epoch, uint64_t candidate);
/* The log is complete under this boot of the machine (a number that identifies it, not 0). Later entries can
 * be lost only with the boot or the cache mark (see below). If one of them is found again, so is
 * this record. A drop deletes it. Repeating the same boot has no effect. */
void journal_write_boot(struct journal *j, uint64_t partition, uint64_t boot);
/* For a suspect partition that the metadata place here: mark it as completely damaged, with its
 * promise lost. */
void journal_write_lost(struct journal *j, uint64_t partition);
/* Delete all entries after after_index, which must not be below the base (checked). */
void journal_write_truncate(struct journal *j, uint64_t partition, uint64_t after_index);

struct journal_checkpoint {
    uint64_t base_index; /* not below the current base */
    uint64_t base_epoch;
    /* Batches up to the base that are still needed, ascending. The journal must have each: in the log,
     * or live. epoch 0: the one it has. Not for `install`. */
    const struct journal_live *live;
    size_t live_count;
    /* If `live` is NULL: reads them from a list of another form, which saves a copy. */
    struct journal_live (*live_at)(const void *list, size_t i);
    const void *live_list;
    struct body *body; /* the owner's bytes; NULL: empty */
    /* false: covers the partition's own log; entries after the base stay. true: a leader's snapshot
     * replaces everything. Then the log ends at the base, which can be any index. With `runs`, all staged
     * batches become live (staging.h). Without, no batch is live, and the staged ones stay. */
    bool install;
    bool keeps_log; /* with `install`: entries and live batches after the base stay, as entries */
    /* Work that was done beforehand, if any: the live batches (from journal_list_live; with `install`, staged
     * ones), and the checksum of the body's last bytes. */
    struct live_runs *runs;
    struct journal_sum sum;
};
/* Adds the live batches of c to c->runs, and writes nothing. False: the journal lacks one. */
bool journal_list_live(struct journal *j, uint64_t partition, const struct journal_checkpoint *c);
/* Writes one record, so after a crash there is either the old or the new state. Damage remains (see
 * journal_write_mended). ERR_NOT_FOUND: the journal does not have a live batch; nothing changed.
 * ERR_TOO_LARGE: see segment_bytes. */
enum err journal_write_checkpoint(struct journal *j, uint64_t partition, const struct journal_checkpoint *c);
/* Delete all data. A tombstone keeps the promise, which never decreases. */
void journal_write_drop(struct journal *j, uint64_t partition, uint64_t promise);
/* The partition's id will never be used again: its tombstone is deleted with the last segment that
 * contains something of it. */
void journal_forget(struct journal *j, uint64_t partition);
/* Record damage that was found by a read; it survives restarts until it is repaired. */
void journal_write_damage(struct journal *j, uint64_t partition, uint64_t from_index);
/* The repair is complete. Repeats the checkpoint (see journal_carry). If that cannot be read, the
 * partition stays damaged on disk until its next checkpoint, which reclaiming asks for. */
void journal_write_mended(struct journal *j, uint64_t partition);

/* ---- flushing ---- */

/* Pass the turn to the journal's thread. Returns its ticket, which rises with each turn; for an empty
 * turn, the last ticket. At JOURNAL_TURNS_IN_FLIGHT_MAX or JOURNAL_AWAITED_IN_FLIGHT_MAX, the turn stays open,
 * accepts more records, and is sent when one completes. */
uint64_t journal_flush(struct journal *j);
/* The owner has received the completion of ticket and all before it. */
void journal_completed(struct journal *j, uint64_t ticket);
/* The highest completed ticket; the bytes written but not completed. */
uint64_t journal_synced(const struct journal *j);
uint64_t journal_in_flight(const struct journal *j);
/* The same with the open turn: all bytes that wait for the disk in memory. */
uint64_t journal_unwritten(const struct journal *j);
/* If something synced is not proven yet, write the next flush even if it is empty. After that,
 * recovery can tell damage from an interrupted write. Call it when idle. */
void journal_prove(struct journal *j);

/* ---- steps ---- */

enum { JOURNAL_STEP_ITEM_BYTES = 32 /* so many bytes to copy or sum count as one batch */ };
/* From now on, checkpoints, drops and journal_carry visit only so many batches at once, and leave the rest to
 * journal_continue. */
void journal_set_step(struct journal *j, size_t batches);
void journal_continue(struct journal *j);
bool journal_unfinished(const struct journal *j);
/* The last checkpoint has left work, which another one would have to finish at once. Meanwhile, the
 * partition's live batches are not all listed or counted, and covered entries may still be found. */
bool journal_pruning(const struct journal *j, uint64_t partition);

/* ---- space ---- */

/* All messages of the batch are settled: it can be deleted after the next checkpoint. No effect for
 * unknown entries. Repeat the calls after a restart. Returns the batch's size if its tail is shared, or 0. */
uint32_t journal_mark_dead(struct journal *j, uint64_t partition, uint64_t index);
/* The partition is not in the metadata: keep its data, and copy it forward without asking for checkpoints. */
void journal_set_aside(struct journal *j, uint64_t partition, bool aside);

/* While a copy waits for room, segments are copied forward at the latest when a quarter of them is dead. */
void journal_set_compacting(struct journal *j, bool compacting);

enum journal_progress {
    JOURNAL_IDLE,   /* there is nothing to reclaim */
    JOURNAL_WORKED, /* one step is done; call again in a later turn */
    JOURNAL_WAITS   /* waits for a sync or a read, or for checkpoints: see journal_needs_checkpoint */
};
/* Do one step between turns: delete an unused segment, or copy at most 1 MiB of a partly unused one
 * forward, once that is in the page cache. Its records are written with the next flush. */
enum journal_progress journal_reclaim(struct journal *j);
/* Whether space is short and a segment is being freed. That takes several calls of journal_reclaim with a sync
 * between them, so the next call should come soon. */
bool journal_reclaim_is_urgent(const struct journal *j);
/* Call `each` for the partitions whose old records block the deletion of the next segment; some
 * thousands per call at most. Write a checkpoint for each, or call journal_carry. `each` may write.
 * Returns their number. */
size_t journal_needs_checkpoint(struct journal *j, void (*each)(void *ctx, uint64_t partition), void *ctx);
/* Repeat the latest checkpoint (or write an empty one), for a partition whose owner cannot create one now.
 * That may happen later, or only when journal_needs_checkpoint asks again. */
void journal_carry(struct journal *j, uint64_t partition);
/* journal_carry has failed to read the latest checkpoint. The partition's segments stay until its owner writes
 * another one, or a later journal_carry succeeds. */
bool journal_checkpoint_unreadable(const struct journal *j, uint64_t partition);

/* The further bytes that the live batches would take if each had its own tail. A replica that copies the batches
 * may need these bytes, so they count as used. */
uint64_t journal_shared(const struct journal *j);
void journal_set_shared_by_others(struct journal *j, uint64_t bytes); /* of the other journals on the disk */
uint64_t journal_shared_on_disk(const struct journal *j);             /* the sum of both */
/* Free bytes on the disk, as measured when a segment was created or removed, or in one of the last ten
 * journal_reclaim calls (if the disk is full: in the last one). */
uint64_t journal_measured_space(const struct journal *j);
/* The part of journal_unwritten that the measured space does not show yet. Call this before
 * journal_measured_space, so that a measurement between the two calls leaves no turn uncounted. */
uint64_t journal_unmeasured(const struct journal *j);

/* journal_space: the measured space minus journal_shared_on_disk. journal_reserve: the
 * reserved bytes. journal_full: free space is below the reserve, and has not exceeded it by a quarter
 * since. Then refuse publishes, but continue with settlements. */
uint64_t journal_space(const struct journal *j);
void journal_measure(struct journal *j); /* again soon, for an owner that calls journal_reclaim rarely */
/* The same, but the journal's thread sleeps on if the caller can see that the space is ample and steady. */
void journal_watch_space(struct journal *j);
bool journal_measuring(const struct journal *j); /* that measurement is not done yet */
uint64_t journal_reserve(const struct journal *j);
bool journal_full(const struct journal *j);
/* About how many further bytes fit, in the measured space and in the space that the journal has reserved. A write
 * beyond that waits, and holds up the records that would free space. */
uint64_t journal_writable(const struct journal *j);

/* The space that the segments would take if all that can be reclaimed were gone. Visits every segment. */
uint64_t journal_needed(const struct journal *j);

/* Memory for the positions of the partition's entries. */
size_t journal_memory(const struct journal *j, uint64_t partition);

/* Memory for tails that were read, and are kept for their other copies. */
size_t journal_cached(const struct journal *j);

struct journal_statistics {
    uint64_t segments;
    uint64_t total_bytes; /* of all segment files */
    uint64_t occupied_bytes; /* the same with their seals and the spare */
    uint64_t live_bytes;  /* bodies that are still needed, with every copy of a tail */
    uint64_t flushes;
    uint64_t written_bytes;
    uint64_t moved_bytes; /* copied forward */
    uint64_t reclaimed;   /* deleted segments */
    uint64_t shared_writes, shared_moves; /* new and copied batches whose tail was in the segment already */
    uint64_t holes_found, holes_closed;   /* holes.h; those that have left their log are not counted as closed */
};
void journal_statistics(const struct journal *j, struct journal_statistics *out);

/* ---- the cache mark ----
 *
 * Unsynced writes live in the kernel's cache of the file system, and so does the cache mark: a bit on the
 * journal's folder that is never stored. The mark outlives any process and container. It ends with a reboot
 * or an unmount, and the journal removes it when a write or a sync fails. While no process has the folder
 * open, the kernel may also drop the mark to free memory. So a missing mark proves no loss. */
enum cache_mark {
    CACHE_MARK_UNSUPPORTED, /* by the kernel, or because another user owns the folder */
    CACHE_MARK_MISSING,
    CACHE_MARK_SET
};

/* Call before the first flush. */
enum cache_mark journal_cache_mark(struct journal *j);
/* Call once the consequences of a missing mark are synced. Does nothing after a failure of the disk. */
void journal_set_cache_mark(struct journal *j);

/* ---- for executors ---- */

/* Append b to the list a, which may be NULL. Returns the list. */
struct journal_job *journal_job_link(struct journal_job *a, struct journal_job *b);
/* Remove the first job from its list; returns the rest. */
struct journal_job *journal_job_unlink(struct journal_job *job);
/* Before journal_abandon: return a job that was not run. */
void journal_job_forget(struct journal_job *job);

#endif
