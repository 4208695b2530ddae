// SPDX-License-Identifier: Apache-2.0
/* Internals of the control, for control*.c. */
#ifndef MAILROOM_CLUSTER_CONTROL_PRIVATE_H
#define MAILROOM_CLUSTER_CONTROL_PRIVATE_H

#include <uthash.h>
#include <utlist.h>

#include "cluster/control/control.h"
#include "cluster/metadata/sites.h"

enum op_kind {
    OP_SEAL,   /* the partition needs a new epoch: see seal_reason() */
    OP_MOVE,   /* move the leadership to another replica */
    OP_CHANGE, /* change the set of replicas */
    OP_RECOVER /* continue with one copy and accept loss */
};

enum op_stage {
    STAGE_HOLD,  /* MOVE: wait until the target has the whole log */
    STAGE_LEARN, /* CHANGE: wait until the learners have caught up */
    STAGE_SEAL,  /* wait for promises of a majority */
    STAGE_COMMIT /* proposed; wait until it is applied */
};

enum { VOTES_MAX = 2 * REPLICA_SET_MAX + 1 };

struct vote {
    member_t member;
    bool granted;
    bool damaged;
    bool tail_suspect; /* granted, but the end of its log may be lost (replica.h) */
    bool same_boot;    /* that suspicion has no reboot behind it */
    bool replaced;     /* the disk is gone for good, with its log and its promise */
    bool record_sent;  /* the shard did not know the partition, so the record was sent */
    uint64_t last_epoch, last_index;
};

struct op {
    struct watch *watch;
    enum op_kind kind;
    enum op_stage stage;
    uint64_t base_version;
    uint64_t epoch; /* the new one */
    uint64_t token;
    uint64_t tag; /* of the proposal that it waits for; 0: not emitted yet */
    usec_t started_at;
    usec_t deadline;              /* of this stage: then resend or cancel */
    usec_t majority_at;           /* when a majority had replied; 0: it has not */
    usec_t extended_until;        /* followers have extended the old leader's lease so long */
    usec_t cancel_at;             /* USEC_NEVER: continues until it succeeds */
    member_t target;              /* MOVE, RECOVER */
    struct replica_set set;       /* CHANGE */
    struct replica_set caught_up; /* CHANGE: learners that have caught up */
    const char *why;
    member_t from;      /* the leader when it started */
    bool failover;      /* SEAL: `from` has failed */
    bool lossy;         /* SEAL: a majority may have lost messages in a power failure */
    bool before_change; /* MOVE: it prepares a change of replicas */
    bool resumed;       /* CHANGE: an earlier operation chose its learners */
    bool waits;         /* CHANGE: counted in control.waiting_changes */
    bool hand_over;     /* SEAL: `from` is alive but makes no progress */
    bool gives_up_change; /* hand_over: only the old set can do without `from` */
    bool save, if_empty; /* of the leader's seal. With either, the others are asked only after its promise */
    struct placement_step step; /* that started it; partition 0: none */
    struct vote votes[VOTES_MAX];
    uint32_t votes_count;
    struct op *prev, *next;
};

/* A member that may have lost a promise. It waits for a newer version of the record. */
struct lost_promise {
    member_t member;
    uint64_t damage, version;
    struct lost_promise *next;
};

/* The only node that a partition has crashed recently. */
struct crash_suspect {
    uint32_t node, crashes;
    usec_t at;
};

/* The latest report of a new crash. */
struct crash_news {
    member_t from;
    uint32_t crashes;
    usec_t at;
};

/* The state of a partition in the control module, beyond its record. */
struct watch {
    uint64_t partition;
    uint64_t version; /* of the latest record */
    uint64_t epoch;
    member_t leader;    /* counted in leaders[] */
    uint64_t load;      /* counted in loads[] */
    uint64_t led_epoch; /* the epoch for which LED was reported */
    usec_t epoch_at;    /* when the record with this epoch was applied */
    usec_t led_at;
    usec_t led_due; /* without LED by then, resend the record */
    uint32_t led_tries, led_rounds;
    uint64_t promise_seen;
    uint64_t cannot_epoch;
    struct crash_suspect suspect;
    struct crash_news crash_news;
    uint64_t applied_crash_number;
    uint64_t crash_number; /* of the latest crash that was proposed */
    bool mended;           /* a damaged replica was repaired, so a new epoch is needed */
    bool blocked;          /* needs a seal but has no majority */
    bool quarantined;      /* the state that was reported */
    bool queued;           /* waits in control.queue */
    usec_t cool_until;
    usec_t occupied_until;           /* durability none: it has refused to move, so try others first */
    struct placement_step *heir;     /* its new replica leads when the set has changed; NULL: none */
    uint64_t counted_epoch, counted; /* durability none: the messages with which that epoch ended */
    const char *uncounted;           /* why an epoch ended without that count, until the next LED; may be NULL */
    usec_t hand_over_at;             /* the next one is not before */
    uint32_t hand_overs;             /* in a row */
    usec_t proposed_at; /* when ACTIVATED, LEARNERS or CRASHES was proposed; 0: none is pending */
    usec_t learners_up_at;   /* without an operation: when all learners were last seen up; 0: not looked yet */
    bool learners_dismissed; /* their change was cancelled */
    struct replica_set damaged;
    struct lost_promise *lost_promises;
    struct op *op;
    bool active;               /* in control.active */
    struct watch *prev, *next; /* control.queue */
    struct watch *active_prev, *active_next;
    UT_hash_handle hh;
};

/* A shard that is about to stop and should lead nothing. */
struct leaving {
    member_t member;
    usec_t until;
};

/* Partitions that were changed for the same reason are reported in one event. */
struct tally {
    size_t count;
    usec_t since, last;
    const char *why;
    char from[NODE_NAME_BYTES_MAX + 1]; /* their old leader */
    bool several;                       /* not all had the same */
    char first[192];                    /* the first move, with its figures */
};

/* The changes of replicas for partitions of one size, except those whose learner waits for room. */
struct lane {
    uint64_t running, most;
    uint64_t weight;  /* of those that run; it follows their bytes */
    bool has_backlog; /* the last plan had to leave changes for later */
    bool is_slow;     /* since the last plan, a change has taken long */
};
enum { LANE_SMALL, LANE_LARGE, LANES };

struct move_pace {
    struct lane lanes[LANES];
    size_t moves_max;
    usec_t reviewed_at;
    bool hurries; /* a change has ended in a lane with a backlog */
};

struct control {
    struct control_options options;
    const struct metadata *m;
    const struct detector *d;
    bool running;
    uint64_t term;
    uint64_t next_token, next_tag;

    struct watch *watches;
    struct op *ops;
    size_t ops_count, moves, changes;
    size_t waiting_changes; /* those among `changes` whose learner waits for room */
    struct watch *queue;
    struct watch *active; /* watches that sweep() checks: they need something, or may soon */
    size_t queue_count;
    struct usage usage;
    usec_t window_at, round_trip;
    usec_t now;             /* of the last control_pump */
    uint64_t loads[1025];   /* as `leaders` */
    uint32_t sick;          /* id of a node; 0: none is sick */
    uint32_t leaders[1025]; /* by node id; includes leaders that are chosen but not applied yet */

    struct record_change *ready; /* record changes of this turn */
    size_t ready_count, ready_capacity;
    struct drop_done *dropped;
    size_t dropped_count, dropped_capacity;

    struct leaving leaving[CONTROL_LEAVING_MAX];
    size_t leaving_count;
    bool vacate_wanted; /* leaving shards may lead partitions that can be moved now */

    usec_t sweep_at, plan_at, drops_at;
    bool plan_wanted;
    struct move_pace pace;

    uint64_t vhosts_closed;   /* deletions up to this index have had their wait for connections */
    uint64_t vhost_sweep_tag; /* of the slice that was proposed last */
    usec_t vhost_sweep_at;    /* the next one waits for its success, or until then */

    struct walker *walkers;      /* by prefix, in the order of their turns */
    usec_t match_again_at;       /* a search has paused until then; 0: none has */

    /* control_sites.c */
    bool all_at_home;
    bool copies_wanted;
    bool standby_follows;     /* and no copy is newer than that news */
    usec_t copies_at;         /* no copies are assigned before */
    usec_t standby_missed_at; /* when most of the standby was last out of reach */
    size_t standby_lost;      /* nodes, at the last plan */

    /* control_report.c */
    struct tally tallies[OP_CHANGE + 1]; /* by kind of operation */
    size_t failovers;                    /* operations */
    int blocked, blocked_reported;       /* partitions without a majority; the number that was reported */
    usec_t blocked_at;
    size_t losses; /* partitions with durability none that have lost their leader since losses_at */
    usec_t losses_at;
    uint32_t lines; /* logged in this turn */
};

/* ---- control_effects.c ---- */
struct control_effect *control_effect_add(struct control_effects *fx, enum control_effect_type type,
                                          member_t member, uint64_t partition);
/* Encode the command and add a PROPOSE. Returns its tag. */
uint64_t control_propose(struct control *c, const struct command *command, struct control_effects *fx);
/* "orders/0" */
const char *control_name(const struct control *c, const struct metadata_partition *p,
                         char out[NAME_BYTES_MAX + 16]);
const char *control_node(const struct control *c, member_t member);

/* ---- control_report.c ---- */
void control_event(struct control *c, struct control_effects *fx, enum log_level level, enum event_kind event,
                   const char *subject, const char *format, ...) __attribute__((format(printf, 6, 7)));
#define control_log(c, fx, level, ...) control_event((c), (fx), (level), EVENT_NONE, "", __VA_ARGS__)
void control_report_led(struct control *c, struct watch *w, bool has_saved, usec_t now, struct control_effects *fx);
/* The record has a new epoch because of w->op, or without an operation if that is NULL. */
void control_report_epoch(struct control *c, struct watch *w, const struct metadata_partition *p,
                          usec_t now, struct control_effects *fx);
/* The mailbox has expired. */
void control_report_end(struct control *c, const struct metadata_mailbox *b, struct control_effects *fx);
/* The record has a new version. */
void control_report_quarantine(struct control *c, struct watch *w, const struct metadata_partition *p,
                               struct control_effects *fx);
/* Sets w->blocked. */
void control_report_blocked(struct control *c, struct watch *w, bool blocked, usec_t now);
void control_report_turn(struct control *c, usec_t now, struct control_effects *fx);

/* ---- watches.c ---- */
void watch_activate(struct control *c, struct watch *w);
void watch_deactivate(struct control *c, struct watch *w);
struct watch *watch_of(const struct control *c, uint64_t partition); /* NULL: no such partition */
const struct metadata_partition *control_partition(const struct control *c, const struct watch *w);
bool control_usable(const struct control *c, member_t member); /* up, or only suspected */
bool control_led(const struct watch *w, const struct metadata_partition *p);
bool control_volatile(const struct control *c, const struct metadata_partition *p); /* durability none */
/* One of the waits of control.h, extended for distant nodes. */
usec_t control_wait(const struct control *c, usec_t usual);
/* When the partition may be moved again. */
usec_t control_cool_until(const struct control *c, const struct replica_record *r, usec_t now);

/* ---- control.c, control_ops.c, control_leave.c, control_effects.c ---- */
bool control_leaving(const struct control *c, member_t member); /* about to stop */
void control_review(struct control *c, struct watch *w, usec_t now, struct control_effects *fx);
void control_send_record(const struct metadata_partition *p, struct control_effects *fx);
struct op *op_begin(struct control *c, struct watch *w, enum op_kind kind, const char *why, usec_t now);
void op_end(struct control *c, struct op *op);

/* ---- control_conditions.c ---- */
struct fitness control_fitness(const struct control *c, enum duty duty, member_t member, uint64_t partition);
bool control_may_receive(const struct control *c, const struct metadata_node *node); /* ignores its shards */

/* ---- control_crashes.c ---- */
void control_on_crashed(struct control *c, struct watch *w, const struct control_report *r, usec_t now,
                        struct control_effects *fx);
void control_follow_crashes(struct watch *w, const struct metadata_partition *p); /* after each new record */
bool control_crashed_on(const struct control *c, const struct watch *w, member_t member);

/* ---- control_seal.c ---- */
void seal_start(struct control *c, struct op *op, usec_t now, struct control_effects *fx);
void seal_tick(struct control *c, struct op *op, usec_t now, struct control_effects *fx);
/* The member became usable, or is not any more. */
void seal_member(struct control *c, struct op *op, member_t member, usec_t now, struct control_effects *fx);
void seal_on_reply(struct control *c, struct op *op, const struct replica_seal_reply *m, bool unknown,
                   usec_t now, struct control_effects *fx);
bool seal_possible(const struct control *c, const struct replica_record *r);
bool seal_by_half(const struct control *c, const struct replica_record *r);

/* ---- control_restore_promise.c ---- */
void restore_lost_promise(struct control *c, struct watch *w, const struct control_report *r, usec_t now,
                          struct control_effects *fx);
/* The record has a new version. */
void restore_promise_all(struct watch *w, const struct metadata_partition *p, struct control_effects *fx);
void restore_promise_free(struct watch *w);

/* ---- control_policies.c ---- */
void control_forget_walks(struct control *c);
/* Proposes the next slices of the walks, unless they are on their way. */
void control_walk_policies(struct control *c, usec_t now, struct control_effects *fx);

/* ---- control_vhosts.c ---- */
void control_sweep_vhosts(struct control *c, usec_t now, struct control_effects *fx);

/* ---- control_sites.c ---- */
void control_plan_copies(struct control *c, usec_t now, struct control_effects *fx);
void control_place_copies(struct control *c, struct command *create);
bool control_keeps_old_copy(const struct control *c, const struct replica_record *r, member_t old);
enum err control_may_switch(const struct control *c, const char *site, struct err_detail *detail);
void control_sites_changed(struct control *c, usec_t now, struct control_effects *fx);
void control_review_switch(struct control *c); /* before each plan */

/* ---- control_pace.c ---- */
void pace_start(struct control *c);
void pace_review(struct control *c, usec_t now); /* before each plan */
bool pace_admits(struct control *c, uint64_t partition);
void pace_count(struct control *c, uint64_t partition);        /* its change has begun */
void pace_note_backlog(struct control *c, uint64_t partition); /* its change, or those after it, must wait */
bool pace_lane_has_backlog(struct control *c, uint64_t partition);
bool pace_has_one_backlog(const struct control *c); /* in one lane, but not in the other */
void pace_ended(struct control *c, const struct op *op);
usec_t pace_hurried_plan_at(const struct control *c); /* USEC_NEVER: the usual interval is enough */

/* ---- control_stall.c ---- */
void stall_of_disk(struct control *c, member_t member, usec_t now, struct control_effects *fx);
void stall_of_leader(struct control *c, struct watch *w, const struct control_report *report, usec_t now,
                     struct control_effects *fx);

/* ---- control_waits.c ---- */
void control_review_waits(struct control *c, usec_t now, struct control_effects *fx); /* before each plan */

/* ---- control_volatile.c ---- */
bool volatile_restart(struct control *c, struct watch *w, usec_t now); /* true: an operation has started */
/* Starts the partition again on one running shard, without its log. False: no shard can take it. */
bool restart_elsewhere(struct control *c, struct watch *w, const char *why, usec_t now);

/* ---- control_leave.c ---- */
void leave_requested(struct control *c, member_t member, usec_t now, struct control_effects *fx);
void leave_pump(struct control *c, usec_t now, struct control_effects *fx); /* once per turn */

/* ---- control_change.c ---- */
void control_count_leader(struct control *c, struct watch *w, member_t leader);
/* Members may have moved to another node, or their disks may have been replaced: count the leaders per node
 * again, and cancel operations that wait for a replica whose disk was replaced. */
void change_nodes_changed(struct control *c, usec_t now, struct control_effects *fx);
bool move_start(struct control *c, struct watch *w, member_t to, const char *why, usec_t now,
                struct control_effects *fx);
/* Moves the leader to w->heir, or forgets the heir. True: an operation has started. */
bool move_to_heir(struct control *c, struct watch *w, usec_t now, struct control_effects *fx);
void change_applied(struct control *c, struct op *op, const struct replica_record *r, usec_t now,
                    struct control_effects *fx);
/* COPYING or CAUGHT_UP */
void change_learner(struct control *c, struct op *op, const struct control_report *report, usec_t now,
                    struct control_effects *fx);
/* Both end a planned operation. After change_suspend, its learners may stay (control_learners.c). */
void change_suspend(struct control *c, struct op *op, const char *why, usec_t now, struct control_effects *fx);
void change_cancel(struct control *c, struct op *op, const char *why, usec_t now, struct control_effects *fx);
void change_propose_learners(struct control *c, struct watch *w, const struct replica_set *learners,
                             usec_t now, struct control_effects *fx);
member_t change_best(const struct control *c, const struct metadata_partition *p, member_t except);
void control_plan(struct control *c, usec_t now, struct control_effects *fx);
void control_send_drops(struct control *c, usec_t now, struct control_effects *fx);
void control_view_away(struct control *c, struct placement_view *v, usec_t now); /* free v->nodes */

/* ---- control_learners.c ---- */
/* Whether the record should keep learners that no operation waits for. */
bool learners_stay(const struct control *c, struct watch *w, usec_t now);
bool learners_may_resume(const struct control *c, struct watch *w, usec_t now);
/* False: a learner of this interrupted change is down, and has copied too little to wait for. */
bool learners_worth_keeping(const struct control *c, const struct op *op, usec_t now);

/* ---- control_nodes.c ---- */
/* ERR_UNSAFE: the node cannot be drained or removed now; detail has the reason. */
enum err control_may_leave(const struct control *c, const struct command *request, struct err_detail *detail);
/* Set nodes to LEFT that are being removed and hold nothing any more. */
void control_remove_nodes(struct control *c, struct control_effects *fx);

#endif
