// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `workers`: one bad job or worker hurts no other. The cluster has no faults. One mailbox gets
 * waves of jobs, and its workers run them on threads. The checks use only what the clients have seen, and the
 * committed dead letters.
 */
#ifndef MAILROOM_SIM_WORKERS_H
#define MAILROOM_SIM_WORKERS_H

#include "clients.h"

enum { TASKS_MAX = 400, WORKERS_MAX = 5, WORKER_RUNS_MAX = 128 };
enum { FLOOD_KEY = 'a', FLOODED_MESSAGES_MAX = 100 };

/* clang-format off */
#define WORKERS_MODES(X) \
    X(round_robin) X(least_loaded) X(key) X(exclusive) X(ordered_keys) X(key_limit) X(priorities) X(quorum)

#define WORKERS_STORIES(X) \
    X(mixed)      /* bad jobs, bad workers, or both */ \
    X(backlog)    /* a few jobs fail twice at the head of a long backlog */ \
    X(outage)     /* under a key limit, all jobs fail for a while */ \
    X(flood)      /* under a key limit, one key fills the mailbox while no worker runs */ \
    X(deployment) /* two workers in turn are killed with all jobs, and a third one gets them */

#define TASK_KINDS(X) \
    X(good) \
    X(flaky) /* fails twice. The following kinds are bad: they fail at every worker, for ever */ \
    X(fast) X(slow) X(crashing) X(released)

#define WORKER_KINDS(X) \
    X(healthy) X(nacking) X(rejecting) \
    X(crashing) /* at its first job, and restarts */ \
    X(hung) \
    X(killed) /* before it has finished a job, and for good */
/* clang-format on */

#define X(name) MODE_##name,
enum workers_mode { WORKERS_MODES(X) MODES };
#undef X
#define X(name) STORY_##name,
enum workers_story { WORKERS_STORIES(X) };
#undef X
#define X(name) TASK_##name,
enum task_kind { TASK_KINDS(X) };
#undef X
#define X(name) WORKER_##name,
enum worker_kind { WORKER_KINDS(X) };
#undef X

struct task { /* a job */
    enum task_kind kind;
    char key; /* 0: none */
    uint8_t priority;
    uint32_t partition;
    usec_t duration;
    usec_t allowance; /* it must end within this time after `since` */
    usec_t since;     /* its receipt, or the end of the last bad job that an order has put before it */
    bool is_stored, has_ended, met_hung_worker;
    bool lacked_healthy_worker; /* at the start or the end of its last delivery */
    bool was_alone_in_crash;    /* its worker held only this job of its partition, and ran one of another */
    unsigned bad_holders;       /* the bad workers that have got it, a bit each */
    unsigned runs;              /* at workers that were healthy */
    unsigned idle_runs;         /* at any worker, since the last ack of any job */
    usec_t failed_at;           /* when a healthy worker last failed it; 0: it was delivered since */
    struct worker *last_holder; /* NULL: it was never delivered */
    uint32_t attempt;           /* of its last delivery */
};

struct task_run { /* a delivery that a worker holds */
    struct task *task;
    Mr__Settlement item;
    usec_t ends_at;   /* 0: it waits for a thread */
    uint64_t request; /* of its settlement; 0: not sent */
};

struct worker {
    enum worker_kind kind; /* as it was drawn */
    struct session session;
    struct consumer_id id;
    uint32_t threads, prefetch;
    usec_t failure_time; /* of a bad worker, for each job */
    usec_t starts_at;    /* also after a crash */
    usec_t mended_at;    /* 0: it is not mended */
    bool has_returned;   /* it has got a job since it was mended */
    uint32_t handle;     /* 0: it has to subscribe */
    bool is_subscribed;
    struct task_run runs[WORKER_RUNS_MAX];
    int runs_count;
    unsigned row;       /* failures since its last ack */
    unsigned tolerated; /* further failures that keep pace with those of the healthy workers */
    unsigned probes;    /* deliveries while it was bad, and a colleague had acked */
    unsigned charged;   /* attempts that it has cost good jobs */
    unsigned given_up;  /* good jobs, likewise */
};

struct workers {
    enum workers_mode mode;
    enum workers_story story;
    uint32_t threads; /* of the healthy workers that can work at the same time */
    struct worker all[WORKERS_MAX];
    int count;
    struct task tasks[TASKS_MAX];
    int tasks_count;
    unsigned kinds_drawn; /* of bad jobs, a bit each */
    usec_t slow_time;     /* of a job that fails slowly */
    usec_t first_ack_at;
    unsigned longest_row; /* of failures at a healthy worker that an ack has ended */
    bool had_long_row;    /* a healthy worker has counted as failing */
    usec_t outage_began, outage_ends;
    struct {
        struct session session;
        struct producer_id id;
        uint64_t sequence, request; /* request 0: the batch has to be sent */
        struct body *body;          /* NULL: no batch waits for a receipt */
        int first, end;             /* the jobs of that batch */
        usec_t began_at, next_at;
    } publisher;
};

static inline bool task_is_bad(const struct task *t) {
    return t->kind > TASK_flaky;
}

static inline bool worker_is_bad(const struct worker *w) {
    return w->kind != WORKER_healthy && !w->mended_at;
}

static inline const struct mailbox_settings *workers_settings(struct sim *s) {
    return &clients_box(s, 0)->settings;
}

/* workers.c */
extern const char *const task_kind_names[], *const worker_kind_names[];
void workers_draw(struct sim *s);
void workers_run(struct sim *s);
void workers_free(struct sim *s);

/* workers_clients.c */
void workers_start_clients(struct sim *s);

/* workers_check.c */
void workers_allow_wave(struct sim *s, int first); /* sets the allowances of the jobs from this one on */
void workers_allow_giving_up(struct sim *s);       /* and those of the bad jobs, after the last wave */
/* Checks the deadlines. Returns true if a job or a mended worker still has one. */
bool workers_check_times(struct sim *s);
void workers_check_delivery(struct sim *s, struct worker *w, struct task *t, uint32_t attempt);
void workers_check_run(struct sim *s, struct worker *w, struct task *t, enum settle_kind result);
void workers_check_crash(const struct worker *w, const struct task *cause);
void workers_check_nacked(struct sim *s, const struct task_run *run); /* the leader has confirmed the nack */
void workers_check_refused(struct sim *s, const struct task *t);      /* as full */
void workers_check_given_up(struct sim *s, struct task *t);

#endif
