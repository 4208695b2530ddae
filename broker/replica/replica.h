// SPDX-License-Identifier: Apache-2.0
/*
 * One replica of one replicated log. It implements Raft's rules for logs (Ongaro & Ousterhout, "In
 * Search of an Understandable Consensus Algorithm", 2014, sections 5.3 and 5.4). Epochs are decided
 * elsewhere: by the controller's seals for a partition, by an election (cluster/liveness/election.h) for the
 * metadata group.
 *
 * Pure: each call is one event and adds effects, which the owner carries out in order. No call blocks
 * or looks at a clock; `now` is CLOCK_BOOTTIME. One thread.
 *
 * Syncing. WRITE, TRUNCATE and PROMISE effects go to the journal in their order. When the owner passes
 * a turn to the journal, it notes replica_mark(). When that turn is written or synced, it calls
 * replica_stored() with this mark. The replica holds back every reply that confirms something
 * (appended, sealed, committed, activated) until the mark that it depends on is stored, so SEND
 * effects can always be sent at once. Each effect for the journal increases the mark: WRITE, TRUNCATE,
 * PROMISE, MARK_*, PIECE, INSTALL, EMPTY.
 *
 * Bodies. An EPOCH entry has none (NULL); all others have one.
 *
 * Turns. Proposals and replies are only queued. replica_pump(), once per turn, emits the APPEND sends,
 * so that each peer gets one frame per turn.
 */
#ifndef MAILROOM_REPLICA_REPLICA_H
#define MAILROOM_REPLICA_REPLICA_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/entry.h"
#include "base/err.h"
#include "base/units.h"

/* The identity of a journal: 64 random bits, drawn when its folder is created. So a replaced disk is
 * another member. 0: none. */
typedef uint64_t member_t;

enum {
    REPLICA_SET_MAX = 7,                   /* voters of one set */
    REPLICA_APPEND_BYTES_MAX = 1048576,    /* bodies in one append; a larger entry is sent alone */
    REPLICA_WINDOW_BYTES_MAX = 8388608,    /* bodies sent to a peer that it has not stored yet */
    REPLICA_CACHE_BYTES_DEFAULT = 4194304, /* bodies of recent entries kept in memory */
    REPLICA_LEASE_US = 200000,             /* the leader lease: see replica_lease_until */
    REPLICA_RETRY_US = 1000000,        /* an append without a reply is followed by a probe after this time */
    REPLICA_FIRST_RETRY_US = 20000,    /* the same for the first append of a new log */
    REPLICA_PROBE_BYTES_MAX = 65536,   /* bodies in a probe, which may have to be sent again */
    REPLICA_COPYING_US = 60000000,     /* interval of REPORT_COPYING */
    REPLICA_CHUNK_BYTES_MAX = 65536,   /* in one chunk of a snapshot */
    REPLICA_IDLE_US = 10000,           /* a commit index that no append has carried is sent after this time */
    REPLICA_TRAIL_US = 5000,           /* see replica_options.trailing */
    REPLICA_STANDBY_TRAIL_US = 50000,  /* the same for the standby copy, to save bytes on its link */
    REPLICA_TRAIL_BYTES_MAX = 16384,   /* so much is worth an append of its own */
    REPLICA_UNCOMMITTED_BYTES_MAX = 67108864, /* proposed but not committed; beyond it, ERR_BUSY */
    REPLICA_STATE_BYTES_MAX = 503316480,      /* state of a snapshot; fits into a record of the journal */
    REPLICA_PARTS_BYTES_MAX = 67108864,       /* of an entry that is sent in parts */
    REPLICA_ENTRY_COST_BYTES = 64,            /* added for each entry in the limits above */
    REPLICA_APPEND_ENTRIES_MAX = 4096,        /* entries in one append or FETCH */
    REPLICA_APPEND_CACHED_MAX = 256,          /* entries in one append from the cache */
    REPLICA_SEALS_PENDING_MAX = 8,            /* that wait for their sync; beyond it, the oldest is dropped */
    REPLICA_OUTBID_EPOCHS = 1048576 /* more epochs than the candidates of the metadata group can use up while
                                       one of its voters is down */
};

struct replica_set {
    uint32_t count;
    member_t members[REPLICA_SET_MAX];
};

bool replica_set_has(const struct replica_set *set, member_t m);
bool replica_set_equal(const struct replica_set *a, const struct replica_set *b);

/* A partition's record, as applied in the metadata. */
struct replica_record {
    uint64_t version; /* rises with each change of the record */
    uint64_t epoch;
    member_t leader;
    bool activating;             /* commits need majorities of `current` and `previous` */
    struct replica_set current;  /* the (new) set of replicas */
    struct replica_set previous; /* the old set; empty unless activating */
    struct replica_set learners; /* receive the log, but do not count */
    uint64_t last_epoch;         /* the end of the log that the leader reported in its seal reply; */
    uint64_t last_index;         /* it leads only if its log still ends there */
    bool wait_lease;             /* the old leader may still be alive and has not replied to the seal: */
                                 /* deliver only after REPLICA_LEASE_US */
    member_t standby;            /* the copy at the standby site, which does not count; 0: none */
    uint64_t standby_since;      /* the version that first named this copy; 0: the partition began with it */
    uint64_t promoted_epoch;     /* lower epochs are from before the latest promotion of a site; 0: none */
    uint32_t generation;         /* that this promotion began */
};

struct replica;

struct replica_epoch_start {
    uint64_t epoch;
    uint64_t first_index;
};

/* The state of this replica, from the journal or an installed snapshot. */
struct replica_state {
    uint64_t promise;    /* highest promised epoch */
    member_t candidate;  /* metadata group: the candidate it was promised to; 0 for partitions */
    uint64_t base_index; /* entries up to here are only in the checkpoint */
    uint64_t base_epoch;
    const struct entry *entries; /* from base_index + 1 on. Bodies may be NULL (then fetched), except */
                                 /* those of CONFIG entries with config_in_log */
    size_t entries_count;
    const struct replica_epoch_start *epochs; /* epochs that start at or below base_index, oldest first */
    size_t epochs_count;
    struct replica_set config; /* metadata group: voters at base_index */
    bool damaged; /* something at or after the end of these entries is unreadable, or MARK_DAMAGED in the */
                  /* journal was not followed by MARK_WHOLE */
    bool promise_lost; /* damaged, and a promise may be lost: see replica_on_restore_promise */
    bool tail_suspect; /* readable, but entries may be missing at the end: see replica_suspect_tail */
    bool set_back;     /* see replica_set_back */
    uint64_t damage;   /* higher than the number of each MARK_DAMAGED so far, and rising with each start, */
                       /* such as the journal's start counter shifted left by 20 bits */
};

struct replica_options {
    member_t self;
    bool synced; /* durability synced: entries count when they are synced; else when they are written. */
                 /* Promises and EPOCH entries always wait for the sync. */
    bool config_in_log;    /* metadata group: the voters come from CONFIG entries, not from a record */
    bool trailing;         /* a follower that the majority can spare gets small appends only every
                              REPLICA_TRAIL_US, and so syncs once for several */
    size_t cache_bytes;    /* 0: REPLICA_CACHE_BYTES_DEFAULT */
    size_t append_entries; /* limit per append; 0: REPLICA_APPEND_CACHED_MAX */
    uint64_t costly_types; /* a bit for each type of entry after which the next one waits for a new turn */
};

/* ---- messages between replicas (proto/peer.proto) ---- */

struct replica_append {
    member_t from, to;
    uint64_t epoch;
    uint64_t prev_index, prev_epoch;
    uint64_t commit;
    uint64_t damage;       /* reply to the damage report with this number: */
    uint64_t mend_to;      /* the repair is complete when everything up to here is stored; 0: no repair */
    uint64_t standby_match; /* see replica_standby_lacks */
    usec_t sent_at;        /* the leader's time, returned in the reply: confirms the lease */
    struct entry *entries; /* from prev_index + 1 on, without gaps */
    size_t count;          /* 0: a probe, a commit index or mend_to alone */
    bool needed;           /* it has committed entries, and see replica_peer_needed */
    uint64_t relay;        /* asks the standby copy to feed the other learners (relay.c); 0: it must not */
    bool declined;         /* set by the receiver's owner: store nothing, and ask for a snapshot */
    uint32_t whole_bytes;  /* not 0: the only entry has just a part of a body of this size, */
    uint32_t part_at;      /* which begins here; see replica_join_part */
};

enum replica_append_status {
    REPLICA_APPEND_STORED,   /* everything up to `verified` is stored */
    REPLICA_APPEND_MISMATCH, /* the previous entry differs; `verified` suggests where to continue */
    REPLICA_APPEND_REFUSED   /* it has promised a higher epoch: `promise` */
};

/* How the standby copy feeds the other learners. */
struct replica_relay {
    uint64_t ask;      /* `relay` of the latest append */
    uint64_t progress; /* rises when a learner has stored more */
    bool caught_up, failed;
};

struct replica_append_reply {
    member_t from, to;
    uint64_t epoch; /* of the append */
    enum replica_append_status status;
    uint64_t verified; /* last index that is stored and was verified against this append */
    uint64_t promise;
    bool damaged;    /* it counts toward no majority until it is repaired */
    uint64_t damage; /* number of its last damage, also after the repair, to recognise old replies */
    usec_t sent_at;  /* from the append */
    bool wants_snapshot; /* with MISMATCH: the append was declined */
    struct replica_relay relay;
};

struct replica_seal {
    uint64_t token; /* chosen by the sender, returned in the reply */
    member_t to;
    uint64_t epoch;     /* refuse all lower epochs */
    member_t candidate; /* metadata group: the candidate, one per epoch. 0 for partitions */
    bool accept_loss;   /* mailbox recover: continue with what is readable of a damaged replica */
};

struct replica_seal_reply {
    uint64_t token;
    member_t from;
    uint64_t epoch; /* requested */
    bool granted;
    uint64_t promise; /* given now, or a higher one given earlier */
    uint64_t last_epoch, last_index;
    bool damaged;      /* the reply does not count */
    bool tail_suspect; /* the promise counts, but the end of the log may be lost: see replica_suspect_tail */
    bool same_boot;    /* set by the owner: history_only_lost_cache */
    usec_t extension;  /* set by the owner: what remains of a longer lease (peers_extension) */
};

/* A part of a snapshot, for a peer that cannot continue with the leader's log.
 *
 * A listed snapshot is one sequence of bytes: the list of its live batches (batch_list.h), the state, and the
 * batches. `number` is a position in these. After the list, the peer gets only the bytes that it asks for.
 *
 * The metadata group has no live batches, and so no list. There, `number` counts the chunks of the state. */
struct replica_chunk {
    member_t from, to;
    uint64_t epoch;
    uint64_t base_index, base_epoch; /* identify the snapshot */
    uint64_t number;                 /* from 0 on */
    bool last;                       /* only without a list */
    struct body *state;              /* the next bytes of the state, or of a listed snapshot */
    uint64_t offer;                  /* tells the listed snapshots of an epoch apart; 0: no list */
    uint64_t list_bytes, state_bytes;
    bool needed;    /* see replica_peer_needed */
    bool may_empty; /* a majority without the peer is up, and has everything committed */
    bool declined;  /* set by the receiver's owner: there is no room */
};

struct replica_chunk_reply {
    member_t from, to;
    uint64_t epoch;
    uint64_t base_index;
    uint64_t number; /* chunks up to here are stored */
    bool done;       /* installed and synced */
    bool refused;    /* it has promised a higher epoch, or has restarted: start again */
    uint64_t promise;
    uint64_t offer;
    uint64_t until;       /* listed: it wants the bytes after `number` and before this position */
    bool no_room;         /* with `refused` */
    uint64_t lacks_bytes; /* of disk space; 0: it lacks memory */
};

/* ---- effects ---- */

#define REPLICA_EFFECTS(X)                                                                                   \
    X(WRITE)        /* entry: append it; the journal of a damaged replica may have this index */             \
    X(TRUNCATE)     /* index: in the journal, delete all entries above it */                                 \
    X(PROMISE)      /* promise, candidate: write them to the journal */                                      \
    X(MARK_DAMAGED) /* damage: write it to the journal; recovery then sets state.damaged until MARK_WHOLE */ \
    X(MARK_WHOLE)   /* journal: the repair is complete, and the log is complete under this boot */           \
    X(RESENT)       /* entry: the log has it already, but may be unable to read it */                        \
    X(LIST)         /* piece: the next bytes of a snapshot's list; see "receiving a listed snapshot" */      \
    X(PIECE)        /* piece: the next bytes of the batches that the owner wants; stage them */              \
    X(UNSTAGE)      /* the snapshot is interrupted; the next one may use its staged batches */               \
    X(EMPTY)        /* install: like INSTALL of an empty checkpoint, but the staged batches stay */          \
    X(INSTALL)      /* the snapshot is complete: one journal record replaces checkpoint and log, */          \
                    /* and the staged batches become live */                                                 \
    X(INSTALLED)    /* now restore the state machine from it; without state after ours, it starts empty */   \
    X(APPLY)        /* entry: committed; in order, once each */                                              \
    X(FETCH)        /* from, to, reader: read entries from the journal, then call replica_fetched() */       \
    X(SNAPSHOT)     /* peer: call replica_snapshot() with the state machine's state */                       \
    X(SEND_APPEND)                                                                                           \
    X(SEND_APPEND_REPLY)                                                                                     \
    X(SEND_SEAL_REPLY)                                                                                       \
    X(SEND_CHUNK)                                                                                            \
    X(SEND_CHUNK_REPLY)                                                                                      \
    X(LEADING) /* epoch: it leads, and the EPOCH entry is written. Proposals are accepted from now on */     \
    X(ACTIVE)  /* epoch: the EPOCH entry is committed and applied, so the state is current */                \
    X(STOPPED) /* epoch: it no longer leads; the outcome of uncommitted proposals is unknown */              \
    X(REPORT_ACTIVATED)  /* epoch: both majorities have stored its EPOCH entry */                            \
    X(REPORT_SUPERSEDED) /* promise: a replica has promised this higher epoch: seal above it */              \
    X(REPORT_CANNOT)     /* epoch: it should lead this epoch but cannot: seal again */                       \
    X(REPORT_CAUGHT_UP)  /* peer: a learner has all committed entries */                                     \
    X(REPORT_COPYING)    /* peer: a learner receives data, but has not caught up */                          \
    X(REPORT_DAMAGED)                                                                                        \
    X(REPORT_MENDED) /* the repair is complete: the replica counts again */

enum replica_effect_type {
#define X(name) REPLICA_##name,
    REPLICA_EFFECTS(X)
#undef X
};

struct replica_effect {
    enum replica_effect_type type;
    union {
        struct entry entry; /* WRITE, RESENT, APPLY; holds a reference to the body */
        uint64_t index;     /* TRUNCATE: last index that is kept */
        struct {
            uint64_t epoch;
            member_t candidate;
        } promise; /* PROMISE, REPORT_SUPERSEDED */
        struct {
            uint64_t from, to;
            member_t reader;
        } fetch; /* reader 0: the replica itself, to apply */
        struct {
            uint64_t number;
            uint64_t from;   /* first index that cannot be trusted */
            bool everything; /* not even the checkpoint can */
        } damage;            /* MARK_DAMAGED */
        struct {
            uint64_t base_index, base_epoch;
            struct body *state; /* the output of replica_encode, followed by the state machine's state */
            bool keeps_log;     /* the entries after the base stay, unless they contradict it */
        } install;              /* INSTALL, EMPTY, INSTALLED */
        struct {
            struct body *bytes;
            uint64_t base_index;
            bool ends_list;
        } piece;                      /* LIST, PIECE */
        member_t peer;                /* SNAPSHOT, REPORT_CAUGHT_UP, REPORT_COPYING */
        uint64_t epoch;               /* LEADING, ACTIVE, STOPPED, REPORT_* */
        struct replica_append append; /* the effects own the array of entries */
        struct replica_append_reply append_reply;
        struct replica_seal_reply seal_reply;
        struct replica_chunk chunk;
        struct replica_chunk_reply chunk_reply;
    };
};

/* The result of the calls below. The owner carries the effects out and clears them. This drops their
 * bodies and arrays: keep what you need longer. */
struct replica_effects {
    struct replica_effect *items;
    size_t count;
    size_t capacity;
};
void replica_effects_clear(struct replica_effects *fx); /* keeps the memory */
void replica_effects_free(struct replica_effects *fx);

/* ---- durability written ----
 *
 * A power failure can lose entries that were written but not synced. So if a replica of a mailbox with
 * durability `written` restarts under another boot id, entries that it has confirmed may be missing at
 * the end of its log: it is tail_suspect. Such a replica is treated like a damaged one (it receives
 * the log, but counts toward no majority until it has stored everything that a leader names
 * afterwards), with two differences. Both are safe because promises and EPOCH entries are always
 * synced.
 *
 * - Its promises count: no older epoch can commit without it. Its log counts as far as it goes,
 *   because everything before the start of its last epoch is there. A seal needs promises from a
 *   majority, and complete logs from so many replicas that every majority of the set includes
 *   one. The longest of all these logs, tail_suspect ones included, has everything committed.
 * - If a majority of the set is tail_suspect after a reboot, or all missing replicas were replaced,
 *   the longest log of all reachable replicas leads, and messages with a receipt may be lost. All
 *   other guarantees hold. If a replica has committed entries that the new log does not have, it
 *   deletes all its data and copies the new log. A missing cache mark also makes a replica
 *   tail_suspect, but has harmless causes too, so it never ends the wait for a node that is down. */

/* Whether entries may be missing at the end of this replica's log after a start. boot_then: the boot
 * id under which it was last complete (journal_write_boot), 0: never; boot_now: 0 if unknown. */
bool replica_suspect_tail(bool written, uint64_t boot_then, uint64_t boot_now, uint64_t last_index);

/* ---- a disk that was set back ----
 *
 * The log is one that this replica once had, but later entries and promises are lost. It accepts nothing
 * until its promise is restored (replica_on_restore_promise), and is tail_suspect from then on. The only copy
 * continues as it is. `damage`: as in replica_state. */
void replica_set_back(struct replica *r, uint64_t damage, struct replica_effects *fx);
/* The metadata group has no majority without this tail_suspect voter: it counts again as it is. */
void replica_accept_tail(struct replica *r, struct replica_effects *fx);

/* ---- a damaged replica without another copy ----
 *
 * A damaged replica keeps what it cannot trust until a leader replaces that. If there is no other
 * copy, it waits until an operator accepts the loss (`mailbox recover`). Then it
 * continues, and only the entries that cannot be read are lost. The owner first opens the replica anew,
 * because the log in memory may have given up committed entries. */

/* Whether this record names `self` as the only replica. */
bool replica_only_copy(const struct replica_record *record, member_t self);
/* Whether an operator has accepted that this entry is lost if it cannot be read. */
bool replica_accepts_loss(const struct replica *r, uint64_t index);
/* From this index on, a loss needs the operator again. */
void replica_limit_loss(struct replica *r, uint64_t index);

/* ---- a follower that cannot read an entry (resend.c) ---- */

/* Asks the leader for the entry, unless that is not possible now. RESENT or a snapshot may follow. */
void replica_resend(struct replica *r, uint64_t index, usec_t now, struct replica_effects *fx);
uint64_t replica_resending(const struct replica *r); /* that index; 0: none */
void replica_resend_end(struct replica *r, struct replica_effects *fx);

/* ---- the copy at a standby site (standby.c) ---- */

/* Whether the member has no other part in this record. */
bool replica_is_standby(const struct replica_record *record, member_t member);
/* Apply no entry after this index; UINT64_MAX: apply all committed ones. */
void replica_apply_until(struct replica *r, uint64_t index, struct replica_effects *fx);
/* Delete all data, and copy them again as a damaged replica does. */
void replica_discard(struct replica *r, struct replica_effects *fx);
/* The copy may still need entries after `base` and up to `index`. Followers know that from their leader. */
bool replica_standby_lacks(const struct replica *r, uint64_t base, uint64_t index);
/* Leader: an estimate of the bytes that the copy lacks. stored_bytes: of the live batches. */
uint64_t replica_standby_lag(const struct replica *r, uint64_t stored_bytes);
/* A promotion gives a partition a state that its entries do not explain. Until a checkpoint has this state,
 * the leader sends nothing; afterwards, its peers start from a snapshot. */
bool replica_promoting(const struct replica *r);

/* ---- receiving a listed snapshot (snapshot_receive.c) ----
 *
 * The owner knows which batches the journal has, and whether the others fit. After the last LIST effect, it steers
 * the copy with these calls, each at a time when all effects are carried out. */

struct replica_offer {
    uint64_t state_bytes;
    bool has_state; /* all of it has arrived */
    bool needed;    /* see replica_peer_needed */
};
/* False: no listed snapshot is open, or it is complete. */
bool replica_offered(const struct replica *r, struct replica_offer *out);
/* Asks for the state, and for these bytes of the batches. `from` stays 0 until the state has arrived. */
void replica_snapshot_want(struct replica *r, uint64_t from, uint64_t to, struct replica_effects *fx);
/* Ends the snapshot for lack of so much disk space. 0: for another reason, and the leader starts again. */
void replica_snapshot_refuse(struct replica *r, uint64_t lacks_bytes, struct replica_effects *fx);
void replica_snapshot_install(struct replica *r, struct replica_effects *fx);
/* Deletes log and state to make room for the snapshot, and keeps the promise. False: that is not safe now. */
bool replica_empty(struct replica *r, struct replica_effects *fx);

/* ---- peers without room (waiting.c) ---- */

/* Leader: no majority is up, undamaged and has room without this peer. */
bool replica_peer_needed(const struct replica *r, member_t peer);
/* Leader: the peer waits as if it had refused a snapshot. Only for a partition. */
void replica_peer_pass(struct replica *r, member_t peer, usec_t now);
/* Leader: a waiting peer may have room now. */
void replica_peer_wake(struct replica *r, member_t peer);

/* ---- pacing copies (pace.c, parts.c) ---- */

struct window;
/* From now on, snapshots and catch-up appends wait for the window of their link (window.h), with claims of this
 * `owner`. If window_to returns NULL, nothing waits. */
void replica_set_windows(struct replica *r, struct window *(*window_to)(void *owner, member_t peer), void *owner);
/* A window admits a claim of this replica: pump it in this turn. */
void replica_window_opened(struct replica *r);
/* Leader: a copy to this peer is being read, or waits for the window. */
bool replica_peer_paced(const struct replica *r, member_t peer);
/* Call this before replica_on_append. It turns an append with a part of an entry into an empty one, or with the last
 * part into one with the whole entry. `m` owns its bodies. False: the append is malformed. */
bool replica_join_part(struct replica *r, struct replica_append *m);

/* ---- creation ---- */

struct replica *replica_new(const struct replica_options *options, const struct replica_state *state);
void replica_free(struct replica *r);
/* For tests, between events: aborts if the state breaks the contract in verify.c. */
void replica_verify(const struct replica *r);

/* ---- events ---- */

/* A new record: applied in the metadata (partitions), or won by election. Older versions are ignored.
 * It can start or stop leading. */
void replica_on_record(struct replica *r, const struct replica_record *record, usec_t now,
                       struct replica_effects *fx);
/* Leader: other members that receive the log but do not count (metadata group). The first `standbys` are at a
 * standby site. */
void replica_set_learners(struct replica *r, const member_t *members, size_t count, size_t standbys,
                          struct replica_effects *fx);
/* Leader only: append an entry. Takes a reference to body. ERR_OK: *index is set. ERR_NOT_LEADER.
 * ERR_BUSY: too much is uncommitted (REPLICA_UNCOMMITTED_BYTES_MAX). Only COMMAND is refused. The owner
 * asks replica_room for a client's BATCH; all others complete earlier work, which also limits their number.
 */
enum err replica_propose(struct replica *r, uint8_t type, struct body *body, usec_t now, uint64_t *index,
                         struct replica_effects *fx);
/* Everything up to this mark is written, or synced. */
void replica_stored(struct replica *r, uint64_t mark, bool synced, usec_t now, struct replica_effects *fx);
/* True: an entry of this type counts as stored only when it is synced. */
bool replica_needs_sync(const struct replica *r, uint8_t type);
uint64_t replica_mark(const struct replica *r);

void replica_on_append(struct replica *r, const struct replica_append *m, usec_t now,
                       struct replica_effects *fx);
void replica_on_append_reply(struct replica *r, const struct replica_append_reply *m, usec_t now,
                             struct replica_effects *fx);
void replica_on_seal(struct replica *r, const struct replica_seal *m, usec_t now, struct replica_effects *fx);
void replica_on_chunk(struct replica *r, const struct replica_chunk *m, usec_t now,
                      struct replica_effects *fx);
void replica_on_chunk_reply(struct replica *r, const struct replica_chunk_reply *m, usec_t now,
                            struct replica_effects *fx);

/* A replica that may have lost a promise (state.promise_lost) could receive the log from a leader that
 * it had helped to replace, and count for it. So it only replies "damaged" and accepts nothing until
 * the controller restores the promise: it discards what the replica has promised so far, commits a new
 * version of the record, which makes decisions based on the old promises stale, and then sends the
 * current epoch. `damage` identifies the loss: replica_damage(). The metadata group has no controller:
 * see REPLICA_OUTBID_EPOCHS. */
void replica_on_restore_promise(struct replica *r, uint64_t epoch, uint64_t damage,
                                struct replica_effects *fx);

/* The reply to FETCH (exactly one each), with the same `from` and `reader`: at least one entry, and
 * about REPLICA_APPEND_BYTES_MAX of bodies at most. Takes references. count 0: if `unreadable`, the
 * replica fetches again, so wait before you report that; else the journal no longer has the entry (reclaimed or truncated
 * meanwhile). */
void replica_fetched(struct replica *r, member_t reader, uint64_t from, const struct entry *entries,
                     size_t count, bool unreadable, usec_t now, struct replica_effects *fx);
/* The reply to this reader's FETCH waits for a repair. */
void replica_fetch_waits(struct replica *r, member_t reader);
/* The journal does not know an entry that the owner needs: the replica is damaged. If the
 * entry is at or below the base, everything has to be copied again. */
void replica_unreadable(struct replica *r, uint64_t index, usec_t now, struct replica_effects *fx);
struct replica_snapshot {
    uint64_t base_index;
    /* replica_snapshot_head followed by the state machine's state at base_index. The peer's INSTALL and INSTALLED
     * have these bytes as `state`: they can be stored as a checkpoint, and read with replica_decode and then the
     * state machine's restore (shard/core/partition/partition.c). */
    struct body *state;
    struct body *list;    /* of the live batches (batch_list.h); NULL in the metadata group */
    uint64_t batch_bytes; /* their sum */
};
/* The reply to SNAPSHOT, at once or later. Takes references to the bodies. */
void replica_snapshot(struct replica *r, member_t peer, const struct replica_snapshot *snapshot);
/* A peer's link is up, or down: frames in flight are lost. After LEADING, links are assumed to be up,
 * so report those that are down. */
void replica_peer_up(struct replica *r, member_t peer, usec_t now, struct replica_effects *fx);
void replica_peer_down(struct replica *r, member_t peer, usec_t now, struct replica_effects *fx);
/* Send nothing to the peer for now, or again: its link or its disk is behind. Nothing in flight is lost.
 * False: nothing has changed. */
bool replica_peer_pause(struct replica *r, member_t peer, bool paused);
/* The peer has replied to a Confirm that was sent at sent_at. Do not call this for a partition for
 * which the peer has promised a newer epoch. */
void replica_confirm(struct replica *r, member_t peer, usec_t sent_at, usec_t extension);
/* Before replica_tick: the peer is still answering what any log sent on its link at the time `answered`. A later
 * append waits in line, so its probe is postponed. Probes of thousands of logs would keep that line from ending. */
void replica_peer_busy(struct replica *r, member_t peer, usec_t answered, usec_t now);
/* The owner has a durable checkpoint at base_index (<= applied). Entries up to there are no longer
 * fetched, but may still be read from the cache. */
void replica_checkpointed(struct replica *r, uint64_t base_index);
/* Once per turn, if replica_dirty(): emits the sends of the turn. */
bool replica_dirty(const struct replica *r);
void replica_pump(struct replica *r, usec_t now, struct replica_effects *fx);
/* When to call replica_tick (0: now); USEC_NEVER: nothing is pending. Reports are repeated every
 * REPLICA_RETRY_US until a newer record arrives, so the owner may lose one. */
usec_t replica_deadline(const struct replica *r);
void replica_tick(struct replica *r, usec_t now, struct replica_effects *fx);

/* ---- questions ---- */

/* Leader: whether a BATCH or COMMAND would be accepted now. */
bool replica_room(const struct replica *r);
bool replica_leading(const struct replica *r);   /* between LEADING and STOPPED */
bool replica_sends(const struct replica *r);     /* it leads, or feeds learners for its leader */
uint64_t replica_epoch(const struct replica *r); /* the led epoch, or the latest known one */
uint64_t replica_promise(const struct replica *r);
uint64_t replica_last_index(const struct replica *r);
uint64_t replica_last_epoch(const struct replica *r);
uint64_t replica_commit(const struct replica *r);
uint64_t replica_applied(const struct replica *r);
uint64_t replica_base(const struct replica *r);
uint64_t replica_epoch_at(const struct replica *r, uint64_t index); /* 0: unknown */
bool replica_damaged(const struct replica *r);                      /* or tail_suspect */
bool replica_tail_suspect(const struct replica *r);
bool replica_promise_lost(const struct replica *r); /* waits until it is restored */
uint64_t replica_damage(const struct replica *r);   /* number of the last damage */
/* Since its start, and since it last lost its leader, it has at some time had everything that was committed:
 * as the leader reported, or as the leader itself. In the metadata group, it must also have applied that. */
bool replica_current(const struct replica *r);
bool replica_counts(const struct replica *r); /* neither damaged nor installing a snapshot */
bool replica_receives_snapshot(const struct replica *r); /* until it is installed, or abandoned */
member_t replica_self(const struct replica *r);
const struct replica_record *replica_record(const struct replica *r);
/* The current voters (metadata group: from the newest CONFIG entry in the log). */
const struct replica_set *replica_voters(const struct replica *r);
/* config_in_log: the latest change has removed this voter, and is not known to be committed. */
bool replica_was_voter(const struct replica *r);
/* The index of that CONFIG entry; 0: before the log. Propose a change of voters only when this entry
 * is committed and an entry of our own epoch is too. */
uint64_t replica_config_index(const struct replica *r);
/* Leader: a peer is catching up, and needs applied entries that follow the checkpoint at `base`, now or after its
 * snapshot. A new checkpoint would make that peer start again. */
bool replica_feeds_from_log(const struct replica *r, uint64_t base);
/* Leader: a voter is down, and could continue with the entries that follow the checkpoint at `base`. */
bool replica_awaits_return(const struct replica *r, uint64_t base);
/* The entry's body if it is in the cache, else NULL. Takes no reference. */
struct body *replica_cached(const struct replica *r, uint64_t index);
bool replica_cached_entry(const struct replica *r, uint64_t index, struct entry *out);
/* Memory of snapshots that are being sent or received, and of an entry that is arriving in parts. */
size_t replica_transfer_bytes(const struct replica *r);
/* Memory of the cache, and the part of it that is not committed. */
size_t replica_cache_bytes(const struct replica *r);
size_t replica_uncommitted_bytes(const struct replica *r);
/* Reduce the cache to `bytes`, as far as its entries are stored and applied. */
void replica_shrink_cache(struct replica *r, size_t bytes);
/* The leader of the latest epoch that it has followed since its start; 0: none. */
member_t replica_followed(const struct replica *r);
/* Until when the leader may deliver, by a majority's confirmations. USEC_NEVER: it is a majority by
 * itself. 0: it may not, also while it waits for the old leader's lease to end. */
usec_t replica_lease_until(const struct replica *r, usec_t now);
/* A majority has confirmed this leader at that time or later, so no other one had committed anything. The lease
 * does not show this: a new leader accepts publishes at once. */
bool replica_led_at(const struct replica *r, usec_t at);
/* Leader: how far a peer has stored the log (0: unknown), for status and planned moves. */
uint64_t replica_match(const struct replica *r, member_t peer);
/* Leader: the state of a peer, for status. False: unknown peer. */
struct replica_peer_status {
    uint64_t match; /* as replica_match */
    bool up, damaged;
    bool waits;           /* for room: it gets no entries */
    uint64_t lacks_bytes; /* of disk space, if it waits; 0: it lacks memory, or has not said yet */
};
bool replica_peer_status(const struct replica *r, member_t peer, struct replica_peer_status *out);
/* The replica's part of a checkpoint (promise, base, epochs, candidate, voters). The state machine's
 * state follows it. Write the checkpoint to the journal in the same turn. */
struct encoder;
struct decoder;
void replica_encode(struct replica *r, uint64_t base_index, struct encoder *e);
void replica_snapshot_head(const struct replica *r, uint64_t base_index, struct encoder *e);
/* While the batches of a snapshot arrive: the state machine's part of its state. Otherwise no bytes. */
struct decoder replica_arriving_state(const struct replica *r);
/* Fills everything except entries and damage; free epochs. The caller raises `promise` to the
 * journal's one. False: malformed. */
bool replica_decode(struct decoder *d, struct replica_state *out);
/* Whether a newer release has written it, which this one cannot read. */
bool replica_newer(const struct decoder *d);
/* The body of a CONFIG entry. */
struct body *replica_config_encode(const struct replica_set *voters);
bool replica_config_decode(const struct body *body, struct replica_set *out);

#endif
