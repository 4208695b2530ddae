// SPDX-License-Identifier: Apache-2.0
/*
 * Decides when to start, stop, kill and restart children. Pure: events and the time go in, effects
 * come out, and supervisor.c carries them out. Restart types, strategies, intensity and order have the
 * same meaning as in OTP. In addition, there are readiness, back-off, a watchdog and obituaries.
 *
 * The life of a child is a table of state x event (tree.c). Its wanted and its actual state are
 * separate; tree_settle moves the actual state toward the wanted one.
 */
#ifndef MAILROOM_SUPERVISOR_TREE_H
#define MAILROOM_SUPERVISOR_TREE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "config/config.h"
#include "base/rng.h"
#include "base/units.h"

enum restart {
    RESTART_PERMANENT, /* always */
    RESTART_TRANSIENT, /* after a signal or an exit code other than 0 */
    RESTART_TEMPORARY  /* never */
};

enum strategy {
    STRATEGY_ONE_FOR_ONE,  /* restart the one that died */
    STRATEGY_REST_FOR_ONE, /* and all that were started after it */
    STRATEGY_ONE_FOR_ALL   /* and all */
};

enum {
    TREE_CHILDREN_MAX = CONFIG_SHARDS_MAX + 4, /* controller, gateway, admin, amqp */
    TREE_EFFECTS_MAX = TREE_CHILDREN_MAX * 8,
    TREE_CRASHES_MAX = 16, /* partitions remembered per child */
    /* If there are more restarts within as many seconds, the tree ends: a base plus a share per shard.
     * The share exceeds what it takes to quarantine one partition. */
    TREE_RESTARTS_BASE = 10,
    TREE_RESTARTS_PER_SHARD = 4,
    TREE_RESTARTS_MAX = TREE_RESTARTS_BASE + TREE_RESTARTS_PER_SHARD * CONFIG_SHARDS_MAX
};

#define TREE_PERIOD_PER_RESTART (1 * USEC_S)
#define TREE_BACKOFF_FIRST      (20 * USEC_MS)
#define TREE_BACKOFF_MOST       (500 * USEC_MS)
/* After a child was ready for this long, its back-off starts again. */
#define TREE_BACKOFF_FORGET (10 * USEC_S)
/* After this time without a crash, a partition's crashes are no longer "in a row". */
#define TREE_CRASH_FORGET (600 * USEC_S)
/* Time between SIGABRT and SIGKILL. */
#define TREE_ABORT_GRACE (1 * USEC_S)

struct child_spec {
    const char *role;
    unsigned index;
    unsigned rank; /* children of equal rank start together, when those of lower rank are ready or overdue */
    enum restart restart;
    usec_t start_timeout; /* until it is ready, counted from its start or last beat */
    usec_t stop_timeout;  /* between STOP and SIGKILL; 0: kill at once; USEC_NEVER: no limit */
    bool significant;     /* if it exits with CHILD_EXIT_OPERATOR, the tree ends */
    bool stops_by_itself; /* it limits the time for its stop, so stop_timeout counts from its last beat */
    bool expendable;      /* the others work without it: its deaths never end the tree, or delay their start */
    bool spare;           /* it is vacant at first, unless it is permanent and adopted */
};

/* Crashes of a child while it worked on a partition. */
struct crash_note {
    uint64_t partition; /* 0: unused */
    unsigned count;
    usec_t last;
};

/* A child that the previous binary of the supervisor has started. */
struct tree_adopted {
    uint32_t instance; /* 0: not running */
    bool ready;
    usec_t started_at;
    unsigned restarts;
    struct crash_note crashes[TREE_CRASHES_MAX];
};

struct tree_spec {
    const struct child_spec *children; /* in start order, by ascending rank; must outlive the tree */
    unsigned count;
    enum strategy strategy;
    unsigned restarts_max; /* if there are more within `period`, the tree ends */
    usec_t period;
    usec_t watchdog;
    const struct tree_adopted *adopted; /* one per child; NULL: a first start */
    uint32_t instances;                 /* highest one used before */
    uint64_t seed; /* for the jitter of the back-off (up to half of it is left out); 0: none */
};

#define CHILD_STATES(X)                                                                                      \
    X(DOWN, RESTARTING)   /* waits for its turn or its back-off */                                           \
    X(STARTING, STARTING) /* running, but not ready yet */                                                   \
    X(READY, READY)                                                                                          \
    X(STOPPING, STOPPING) /* STOP was sent */                                                                \
    X(ABORTING, ABORTING) /* SIGABRT sent */                                                                 \
    X(KILLED, KILLED)     /* SIGKILL sent */                                                                 \
    X(RETIRED, STOPPED)   /* exited with "do not restart me" */                                              \
    X(FINISHED, FINISHED) /* transient or temporary, done */

enum child_state {
#define X(name, shown) CHILD_##name,
    CHILD_STATES(X)
#undef X
        CHILD_STATES_COUNT
};
const char *child_state_text(enum child_state state);

enum death_cause {
    DEATH_BY_ITSELF, /* or by a signal from outside */
    DEATH_REQUESTED,
    DEATH_NOT_STOPPED, /* asked to stop, then killed */
    DEATH_NOT_READY,   /* not ready in time */
    DEATH_WATCHDOG,
    DEATH_NOT_STARTED /* fork or exec failed */
};
const char *death_cause_text(enum death_cause cause);

/* How a process ended, from waitid. */
struct child_exit {
    bool signalled;
    int code;           /* the signal or the exit code */
    uint64_t partition; /* that it was working on; 0: none */
    bool not_started;
};

struct obituary {
    struct child_exit exit;
    enum death_cause cause;
    uint32_t instance;
    usec_t uptime;
    unsigned in_period; /* restarts of the whole tree in the period, including this one */
    unsigned crashes;   /* of that partition in a row; 0: it is not blamed */
};

enum tree_effect_kind {
    TREE_SPAWN = 1,    /* start child as `instance` */
    TREE_REQUEST_STOP, /* send it STOP */
    TREE_SIGNAL,       /* send it `signal` */
    TREE_DETACH,       /* `instance` ends by itself; its successor starts beside it */
    TREE_MOVE,         /* the process of child goes on as the child `to` */
    TREE_ANNOUNCE,     /* it is ready: inform the others */
    TREE_BURY,         /* it has ended: inform the others and store the obituary */
    TREE_GIVE_UP,      /* too many restarts: all children are being stopped */
    TREE_END           /* all have ended: exit with `code` */
};

struct tree_effect {
    enum tree_effect_kind kind;
    unsigned child, to;
    uint32_t instance;
    int signal;
    int code;
    struct obituary obituary;
};

/* Only tree.c uses these fields, unless another reader is named. */
struct tree_child {
    enum child_state state; /* read by board and tests */
    enum death_cause cause;
    bool ordered;      /* starts in order: at the first start, and with a group */
    bool vacant;       /* no process is started for it; read by supervisor */
    bool regroup;      /* belongs to a group that has to stop before it starts again */
    uint32_t instance; /* read by supervisor and board */
    unsigned restarts; /* read by board */
    unsigned failures; /* exponent of the back-off */
    uint64_t beat;
    usec_t started_at;
    usec_t ready_at;   /* 0: not ready */
    usec_t turn_at;    /* when it was allowed to start in its order; USEC_NEVER: not yet */
    usec_t start_at;   /* CHILD_DOWN: earliest start */
    usec_t deadline;   /* of the current state; USEC_NEVER: none */
    usec_t waited;     /* see tree_waited */
    usec_t excused;    /* the part of `waited` that postpones the deadline */
    usec_t stopped_at; /* by SIGSTOP; 0: not stopped */
    struct crash_note crashes[TREE_CRASHES_MAX]; /* read by supervisor */
    uint64_t crashed_on; /* partition of the last crash; 0: none. Read by supervisor */
};

enum tree_phase { TREE_RUNNING, TREE_STOPPING, TREE_ENDED };

struct tree {
    struct tree_spec spec;
    enum tree_phase phase;
    int exit_code;
    uint32_t instances; /* highest one used so far */
    struct rng rng;
    usec_t ticked_at;
    usec_t planned_sleep; /* tree_plan_sleep */
    usec_t max_gap; /* a longer gap between ticks means that the supervisor itself was suspended */
    unsigned restarts;
    usec_t restart_times[TREE_RESTARTS_MAX];
    struct tree_child children[TREE_CHILDREN_MAX];
    struct tree_effect effects[TREE_EFFECTS_MAX];
    unsigned effects_count;
    unsigned effects_taken;
};

/* max_gap: see struct tree. There are effects at once, because the first children have to start. */
void tree_open(struct tree *t, const struct tree_spec *spec, usec_t max_gap, usec_t now);
/* Events. An event that does not match the child's state has no effect. */
void tree_ready(struct tree *t, unsigned child, usec_t now);
void tree_exited(struct tree *t, unsigned child, const struct child_exit *exit, usec_t now);
/* at: when the child has counted its latest turn. The watchdog's time runs from then. */
void tree_beat(struct tree *t, unsigned child, uint64_t turns, usec_t at);
/* total: how long the process has waited for storage in its life. That time counts neither for the watchdog
 * nor for the start. A suspended process, and one that was asked to stop, get no more time. */
void tree_waited(struct tree *t, unsigned child, usec_t total, usec_t now);
/* The process was suspended (SIGSTOP) or continued. A suspended process is certainly not busy, so it
 * is replaced after half of the watchdog's time. */
void tree_stopped(struct tree *t, unsigned child, bool stopped, usec_t now);
void tree_tick(struct tree *t, usec_t now);
/* Until this time, no child can have used half of the watchdog's time; 0: a child starts, stops or is
 * suspended. */
usec_t tree_calm_until(const struct tree *t);
/* The next tick may be so much later than usual, although the supervisor is not suspended. */
void tree_plan_sleep(struct tree *t, usec_t extra);
/* Stop the child and start it again; this does not count as a restart. */
void tree_replace(struct tree *t, unsigned child, usec_t now);
/* A stopping child has released its ports: while the node runs, its successor starts at once
 * (TREE_DETACH). */
void tree_released(struct tree *t, unsigned child, usec_t now);
/* A vacant child keeps its process, but gets no further one. */
void tree_set_vacant(struct tree *t, unsigned child, bool vacant, usec_t now);
/* The process of a ready child goes on as a vacant one that has none, and the child is started again. */
void tree_move(struct tree *t, unsigned child, unsigned spare, usec_t now);
/* Stop all in reverse order, then emit TREE_END with code. */
void tree_stop(struct tree *t, int code, usec_t now);
void tree_forgive(struct tree *t, unsigned child, uint64_t partition);

/* When to call tree_tick at the latest. The caller has to poll the beats. */
usec_t tree_deadline(const struct tree *t);
/* Return the next effect; false: there is none. Call it until then after each event. */
bool tree_effect(struct tree *t, struct tree_effect *out);
bool tree_alive(const struct tree *t, unsigned child);

#endif
