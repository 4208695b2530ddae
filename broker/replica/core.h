// SPDX-License-Identifier: Apache-2.0
/* Internals of struct replica, for this folder. */
#ifndef MAILROOM_REPLICA_CORE_H
#define MAILROOM_REPLICA_CORE_H

#include "base/body.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/xalloc.h"
#include "replica/batch_list.h"
#include "replica/replica.h"
#include "replica/states.h"
#include "replica/window.h"
#include "testing/mutation.h"

/* ---- log.c: the epochs' starts, and recent entries ---- */

struct slot {
    uint64_t epoch;
    uint64_t mark; /* the entry is stored when this mark is */
    struct body *body;
    uint8_t type;
};

struct config_at {
    uint64_t index; /* of the CONFIG entry; the first one may be from before the log */
    struct replica_set voters;
};

struct log {
    uint64_t base_index, base_epoch; /* of the checkpoint: entries up to here cannot be fetched */
    uint64_t written_base;           /* of a newer checkpoint that may not be durable yet */
    uint64_t last_index, last_epoch;
    uint64_t written; /* entries up to here are written, */
    uint64_t stored;  /* and up to here they are as durable as the mailbox requires */
    struct replica_epoch_start *epochs;
    size_t epochs_count, epochs_capacity;
    struct config_at *configs; /* config_in_log: oldest first */
    size_t configs_count, configs_capacity;
    /* The cache: a ring with the entries cache_from .. last_index. */
    struct slot *ring;
    size_t ring_head, ring_count, ring_capacity;
    uint64_t cache_from;
    size_t cache_bytes;
    size_t uncommitted_bytes; /* of cached entries above the commit index */
    uint64_t appended, appended_bytes; /* since the start */
};

/* ---- a peer, from the leader's view ---- */

enum peer_mode {
    PEER_PROBE,   /* one append at a time, to find the last common entry */
    PEER_STREAM,  /* appends in flight, up to the window */
    PEER_SNAPSHOT /* a snapshot is being sent */
};

struct sent {
    uint64_t last; /* index, or number of a chunk */
    size_t bytes;
};

struct list_place {
    struct listed_batch batch;
    uint64_t end; /* the position after the batch's bytes */
    struct decoder rest;
};

struct snapshot_send {
    bool requested; /* SNAPSHOT was emitted, and the reply is pending */
    uint64_t base_index, base_epoch;
    struct body *state;
    uint64_t total;  /* the number after the last one */
    uint64_t next;   /* number of the next chunk to send */
    uint64_t done;   /* chunks below this number are stored there */
    usec_t asked_at; /* of the first empty append since the last chunk or progress; 0: none */
    bool passed;     /* the peer has replied to it, so no chunk is on its way any more */

    /* A listed snapshot. */
    struct body *list;
    uint64_t offer;
    uint64_t until;          /* the peer wants no byte from here on, so far */
    struct list_place place; /* of `next` */
    struct body *fetched;    /* batches that wait for the window */
    uint64_t fetched_start;
};

struct peer_wait { /* see waiting.c */
    bool waits;
    bool was_needed; /* at the last offer; a needed peer may use more room */
    uint64_t lacks_bytes;
    usec_t since, offer_at;
};

struct peer_pace {
    bool live;                  /* the peer has caught up, so its entries ignore the window */
    uint64_t copied_bytes;      /* since the peer was last live */
    struct window_claim *claim; /* NULL: the peer has no place in the window */
};

/* Entries that were read for a peer that catches up, and wait for the window. */
struct unsent {
    struct entry *entries;
    size_t count, next;
    size_t part_at; /* so many bytes of the next entry are sent */
};

struct peer {
    member_t id;
    bool learner; /* in the record's learners: CAUGHT_UP is reported repeatedly */
    bool keep;    /* used while the list is rebuilt */
    bool up;
    bool paused; /* see replica_peer_pause */
    bool damaged;
    bool caught_up; /* reported */
    enum peer_mode mode;
    bool waiting;        /* PROBE: one is in flight */
    bool probed;         /* PROBE: it was sent; otherwise `waiting` is a pause */
    uint64_t fetch_from; /* start of the FETCH in progress; 0: none */
    uint64_t gone;       /* a live batch that a FETCH did not find */
    uint64_t match;      /* the peer has stored everything up to here in this epoch; 0: unknown */
    uint64_t next;
    uint64_t damage; /* number of its last known damage */
    uint64_t mend_to;
    uint64_t commit_sent, commit_confirmed;
    uint64_t standby_match_sent;
    usec_t commit_sent_at;
    usec_t matched_at; /* when a reply last raised `match` */
    usec_t takes;      /* recent time from an append to such a reply */
    usec_t streamed_at; /* when it was last sent entries */
    bool trails;        /* it has unsent entries, which wait for a while after that */
    bool standby;       /* see replica_is_standby and replica_set_learners */
    usec_t sent_at;    /* of the latest append */
    usec_t probe_at;   /* when the latest probe was sent */
    usec_t retry_at;   /* something is in flight: send a probe then */
    usec_t notice_at;  /* when to send a commit index that no append has carried */
    usec_t report_at;  /* when to repeat CAUGHT_UP */
    uint64_t round_to; /* a learner: the commit index at round_at */
    usec_t round_at;
    usec_t copying_at; /* no COPYING before */
    uint64_t copied;   /* most chunks stored there of any snapshot since the last complete one */
    usec_t confirmed;  /* latest sent_at that it has replied to, for the lease */
    usec_t answered;   /* the same without an extension of the lease */
    struct peer_pace pace;
    struct unsent unsent;
    struct sent *sent; /* in flight, oldest first */
    size_t sent_count, sent_capacity, sent_bytes;
    struct snapshot_send snapshot_send;
    struct peer_wait wait;
};

/* ---- receiving a snapshot ---- */

struct snapshot_receive {
    bool open;
    bool installing; /* INSTALL was emitted but is not synced */
    bool keeps_log;  /* the log has the base, but cannot read an entry up to there (resend.c) */
    member_t from;
    uint64_t epoch;
    uint64_t base_index, base_epoch;
    uint64_t next;          /* number of the expected chunk */
    uint64_t confirmed;     /* chunks below this number were confirmed */
    uint64_t ack, ack_mark; /* chunks below `ack` are stored when ack_mark is written */
    uint64_t mark;          /* of the latest PIECE or INSTALL */
    struct encoder state;
    uint64_t offer, list_bytes, state_bytes; /* as in the chunks */
    bool needed, may_empty;       /* as in the latest chunk */
    uint64_t until;               /* as in the replies */
    struct body *checkpoint;      /* installing: what INSTALL writes */
    struct replica_state decoded; /* the replica's part of it */
};

/* An entry that arrives in parts. */
struct parts {
    uint64_t epoch, index; /* the epoch is the sender's */
    struct body *body;     /* NULL: none arrives */
    size_t filled;
};

/* The leader's view of a relay (relay.c). */
struct relayed {
    uint64_t ask; /* 0: the leader feeds all peers */
    uint64_t progress;
    usec_t until; /* the end of this state, unless the relay makes progress */
    usec_t poll_at;
};

struct resend {
    uint64_t index; /* 0: the follower asks for nothing */
    usec_t until, again_at;
};

struct pending_seal {
    uint64_t token;
    uint64_t epoch;
    uint64_t mark;
};

struct replica {
    member_t self;
    bool synced, config_in_log, trailing; /* options, which never change */
    size_t cache_limit;
    size_t append_entries;
    struct log log;

    /* The journal. */
    uint64_t mark, written_mark, synced_mark;

    /* Promises. */
    uint64_t promise;
    uint64_t promise_mark;     /* replies for the promised epoch wait for the sync of this mark */
    uint64_t promise_recorded; /* in a PROMISE record, which survives a truncation */
    member_t candidate;
    struct pending_seal seals[REPLICA_SEALS_PENDING_MAX];
    size_t seals_count;

    uint64_t commit, applied;
    uint64_t apply_until;
    uint64_t costly_types; /* see replica_options */
    bool apply_rests;      /* after such an entry, until the next tick */
    uint64_t standby_match; /* the standby copy has stored the log up to here; 0: unknown */
    bool current;        /* see replica_current; independent of role and health, since it tells of the past */
    uint64_t fetch_from; /* to apply: start of the FETCH in progress; 0: none */
    bool fetch_void;     /* the log was cut since that FETCH began; independent of role and health */

    /* Following. */
    uint64_t follow_epoch;
    member_t follow_leader;
    uint64_t verified;  /* last index that was verified in follow_epoch */
    bool reply_pending; /* a follower's reply waits for its mark; independent of the health */
    uint64_t reported;
    struct parts parts;
    struct replica_relay relay;
    usec_t last_sent_at; /* latest sent_at in follow_epoch */
    struct snapshot_receive snapshot_receive;
    struct resend resend;

    /* Damage. */
    enum log_health health;
    enum repair_stage repair;
    uint64_t damage;      /* the number of the last damage */
    uint64_t damage_mark; /* a leader may learn of the damage when this mark is synced */
    uint64_t mend_to;     /* the last index that the repair needs; 0: the present leader has named none */
    uint64_t whole_mark;  /* of MARK_WHOLE */
    /* The journal still has entries that the damaged log in memory has given up. Independent of `repair`: a
     * log can be emptied before or while it copies. */
    bool cut_due;
    member_t promise_lost_to; /* the leader that was last told of a lost promise */
    usec_t promise_lost_at;   /* the earliest time to tell that leader again */
    uint64_t restored;        /* the epoch of the restored promise, which the replica may have led already */
    uint64_t accepted_to;     /* see replica_accepts_loss */

    /* The record, and leading. */
    struct replica_record record;
    enum replica_role role;
    uint64_t epoch;       /* the led epoch, or the latest known one */
    uint64_t epoch_index; /* of our own EPOCH entry */
    usec_t led_since;
    usec_t lease_at; /* when the old leader's lease ends, in case no other event follows; USEC_NEVER: none */
    usec_t report_at;
    uint64_t offers; /* listed snapshots and requests for a relay so far */
    struct relayed relayed;
    bool dirty; /* see replica_dirty; independent of the role, since a relay has peers too */
    struct peer *peers;
    size_t peers_count, peers_capacity;
    member_t *learners; /* replica_set_learners */
    size_t learners_count, standbys_count;
    struct window *(*window_to)(void *owner, member_t peer); /* may be NULL */
    void *windows_owner;
};

#define STANDBY_WAITS UINT64_MAX /* as standby_match: the copy waits for room, so nobody keeps the log for it */

static inline bool leads(const struct replica *r) {
    return r->role != ROLE_FOLLOWER && r->role != ROLE_UNABLE;
}

static inline bool is_whole(const struct replica *r) {
    return r->health == LOG_WHOLE;
}

/* The replica can neither promise nor lead. */
static inline bool broken(const struct replica *r) {
    return r->health != LOG_WHOLE && r->health != LOG_TAIL_SUSPECT;
}

/* ---- effects.c ---- */

struct replica_effect *fx_push(struct replica_effects *fx, enum replica_effect_type type);
/* The same for an effect that goes to the journal: it increases the mark. */
struct replica_effect *fx_journal(struct replica *r, struct replica_effects *fx,
                                  enum replica_effect_type type);
void fx_epoch(struct replica_effects *fx, enum replica_effect_type type, uint64_t epoch);

/* ---- log.c ---- */

void log_init(struct replica *r, const struct replica_state *state);
void log_free(struct log *log);
/* Replace everything by a snapshot's state. */
void log_reset(struct replica *r, const struct replica_state *state);
/* Delete the log, and emit an empty checkpoint as INSTALL or EMPTY. */
void log_empty(struct replica *r, enum replica_effect_type type, bool keeps_log, struct replica_effects *fx);
/* After that: the state machine starts again too. */
void log_forget_applied(struct replica *r, struct replica_effects *fx);
/* Append an entry and emit WRITE. Takes a reference to the body. */
void log_append(struct replica *r, const struct entry *entry, struct replica_effects *fx);
/* Only in memory. */
void log_shorten(struct replica *r, uint64_t last_kept);
/* Emits TRUNCATE. */
void log_truncate(struct replica *r, uint64_t last_kept, struct replica_effects *fx);
uint64_t log_epoch_at(const struct log *log, uint64_t index);
/* First index of the epoch of the entry at index. */
uint64_t log_epoch_first(const struct log *log, uint64_t index);
/* NULL: not in the cache. */
struct slot *log_slot(const struct log *log, uint64_t index);
static inline struct entry slot_entry(const struct slot *slot, uint64_t index) {
    return (struct entry){.index = index, .epoch = slot->epoch, .type = slot->type, .body = slot->body};
}
static inline struct slot *ring_at(const struct log *log, size_t i) {
    return &log->ring[(log->ring_head + i) & (log->ring_capacity - 1)];
}
static inline size_t body_cost(const struct body *body) {
    return REPLICA_ENTRY_COST_BYTES + (body ? body->size : 0);
}
/* Update `written` and `stored` from the marks. */
void log_advance(struct replica *r);
void log_commit_moved(struct replica *r, uint64_t from);
void log_trim(struct replica *r);
const struct replica_set *log_voters(const struct replica *r);

/* ---- apply.c ---- */

void commit_to(struct replica *r, uint64_t index, struct replica_effects *fx);
void apply_tick(struct replica *r, struct replica_effects *fx);
void apply_committed(struct replica *r, struct replica_effects *fx);

/* ---- lead.c ---- */

void lead_stop(struct replica *r, struct replica_effects *fx);
/* Stops leading although the record still names this replica. */
void lead_give_up(struct replica *r, struct replica_effects *fx);
/* Call this after each applied entry. */
void lead_applied(struct replica *r, struct replica_effects *fx);
/* The peer has stored more data. */
void lead_copying(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
void lead_caught_up(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
void lead_add_learners(struct replica *r);
void lead_free_peers(struct replica *r);
void lead_commit(struct replica *r, usec_t now, struct replica_effects *fx);
/* Repeat the reports that follow from the record. */
void report_again(struct replica *r, usec_t now, struct replica_effects *fx);
struct peer *lead_peer(const struct replica *r, member_t id);
/* The value that a majority has reached, from value(peer), and `own` for the leader. While activating, this
 * is the smaller value of the two sets. */
uint64_t sets_majority(const struct replica *r, uint64_t (*value)(const struct peer *peer), uint64_t own);

/* ---- pace.c, parts.c ---- */

struct window *pace_window(const struct replica *r, const struct peer *p); /* may be NULL */
void pace_sent(struct peer *p, size_t bytes, usec_t now);
void pace_leave(struct peer *p);
void parts_free(struct parts *parts);

/* ---- peer.c ---- */

void peer_init(const struct replica *r, struct peer *p, member_t id);
void peer_free(struct peer *p);
/* Forget what is in flight and search the last common entry again. */
void peer_probe(struct replica *r, struct peer *p, uint64_t next);
void peer_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
/* Whether the next piece of a copy may be sent or fetched. Ask last, when nothing else is in the way: a peer that is
 * refused waits in line, and is pumped again in its turn. */
bool peer_window_open(struct replica *r, struct peer *p, usec_t now);
void peer_forget_sent(struct peer *p);
void peer_sent(struct peer *p, uint64_t last, size_t bytes, usec_t now);
void peer_arrived(struct peer *p, uint64_t upto, usec_t now);
void peer_fetch(struct peer *p, uint64_t from, uint64_t to, struct replica_effects *fx);
void peer_fetch_failed(struct replica *r, struct peer *p, uint64_t index); /* the entry is unreadable */
void peer_fetched(struct replica *r, struct peer *p, const struct entry *entries, size_t count, usec_t now,
                  struct replica_effects *fx);
void peer_send_empty(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
void peer_retry(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
usec_t peer_deadline(const struct peer *p);

/* ---- snapshot_send.c ---- */

void snapshot_send_start(struct peer *p, struct replica_effects *fx);
void snapshot_send_free(struct snapshot_send *g);
void snapshot_send_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
void snapshot_send_fetched(struct peer *p, const struct entry *entries, size_t count, struct replica_effects *fx);

/* Sends everything again that the peer has not confirmed. */
void snapshot_send_rewind(struct peer *p);
struct replica_chunk *snapshot_send_chunk(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);

/* ---- snapshot_listed.c ---- */

void listed_begin(struct replica *r, struct snapshot_send *g, const struct replica_snapshot *snapshot);
void listed_rewind(struct snapshot_send *g);
void listed_pump(struct replica *r, struct peer *p, usec_t now, struct replica_effects *fx);
/* False: the list is wrong, because it was made while a batch could not be read. */
bool listed_fetched(struct snapshot_send *g, const struct entry *entries, size_t count);

/* ---- relay.c ---- */

/* For the leader. */
bool relay_feeds(const struct replica *r, const struct peer *p);
void relay_review(struct replica *r, usec_t now, struct replica_effects *fx);
void relay_reported(struct replica *r, const struct replica_relay *report, usec_t now, struct replica_effects *fx);
/* For the standby copy. */
void relay_asked(struct replica *r, uint64_t ask);
void relay_caught_up(struct replica *r, struct replica_effects *fx); /* one of its peers has */
void relay_check_peers(struct replica *r);
void relay_stop(struct replica *r);

/* ---- waiting.c ---- */

bool peer_needed(const struct replica *r, const struct peer *p);
bool peer_may_empty(const struct replica *r, const struct peer *p);
void peer_wait(struct replica *r, struct peer *p, uint64_t lacks_bytes, usec_t now);
bool peer_offer_due(const struct replica *r, const struct peer *p, usec_t now);

/* ---- snapshot_receive.c ---- */

void snapshot_receive_abandon(struct replica *r, struct replica_effects *fx);
/* The same, and tells the sender that the log has the base. */
void snapshot_receive_pass(struct replica *r, struct replica_effects *fx);
void snapshot_receive_free(struct snapshot_receive *t);
void snapshot_receive_stored(struct replica *r, struct replica_effects *fx);

/* ---- follow.c ---- */

/* Follow the leader of epoch >= promise: stop leading, and promise the epoch. True: a PROMISE record
 * must be written for it. */
bool follow(struct replica *r, uint64_t epoch, member_t leader, struct replica_effects *fx);
void follow_stored(struct replica *r, struct replica_effects *fx);
void follow_damaged(struct replica *r, struct replica_effects *fx);
void follow_reset(struct replica *r);
struct replica_append_reply *follow_reply(struct replica *r, member_t to, uint64_t epoch,
                                          enum replica_append_status status, struct replica_effects *fx);

/* ---- resend.c ---- */

/* False: the append is answered. */
bool resend_on_append(struct replica *r, const struct replica_append *m, usec_t now, struct replica_effects *fx);
void resend_progress(struct replica *r, usec_t now);
void resend_tick(struct replica *r, usec_t now, struct replica_effects *fx);

/* ---- seal.c ---- */

void promise_write(struct replica *r, struct replica_effects *fx);
/* Call this before entries are cut that imply the promise by their epoch. */
void promise_record(struct replica *r, struct replica_effects *fx);
void seal_stored(struct replica *r, struct replica_effects *fx);

/* ---- encode.c ---- */

void core_encode(const struct replica *r, uint64_t base_index, struct encoder *e);
void state_encode(const struct replica_state *state, struct encoder *e);

/* ---- damage.c ---- */

void damage_found(struct replica *r, uint64_t index, struct replica_effects *fx);
/* Write MARK_DAMAGED for a damage that was found at the start, if that is still due. */
void damage_mark_due(struct replica *r, struct replica_effects *fx);
/* A damaged log that trusts nothing begins with an empty checkpoint. */
void damage_before_append(struct replica *r, struct replica_effects *fx);
/* The new log does not have entries that this replica has committed: delete everything. */
void damage_overruled(struct replica *r, struct replica_effects *fx);
/* A seal has chosen this replica's log, or an operator has accepted it. */
void damage_accepted(struct replica *r, struct replica_effects *fx);
/* No leader may learn of the damage yet, because a crash could still undo its mark. */
bool damage_is_unsynced(const struct replica *r);
/* The append is accepted. It may say how far the repair has to copy. */
void damage_on_append(struct replica *r, const struct replica_append *m);
/* The next leader has to name `mend_to` again. */
void damage_forget_leader(struct replica *r);
void damage_outbid(struct replica *r, uint64_t heard, struct replica_effects *fx);
void damage_stored(struct replica *r, usec_t now, struct replica_effects *fx);

#endif
