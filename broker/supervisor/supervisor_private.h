// SPDX-License-Identifier: Apache-2.0
/* Shared by the files of the supervisor. */
#ifndef MAILROOM_SUPERVISOR_SUPERVISOR_PRIVATE_H
#define MAILROOM_SUPERVISOR_SUPERVISOR_PRIVATE_H

#include "supervisor/board.h"
#include "supervisor/control.h"
#include "supervisor/deaths.h"
#include "supervisor/handover.h"
#include "supervisor/keys.h"
#include "supervisor/shared_core.h"
#include "supervisor/supervisor.h"

struct process {
    pid_t pid;      /* 0: none */
    int control;    /* -1: none, or closed by the child */
    int segment_fd; /* -1: none */
    void *segment;
    bool unresponsive;                           /* the board shows that it does not respond */
    bool blocked;                                /* its channel is full: wait for POLLOUT */
    bool stop_pending;                           /* STOP has to be sent */
    bool answer_pending;                         /* ORDERED has to be sent */
    bool keys_pending;                           /* KEYS has to be sent */
    struct child_terms terms;                    /* as last sent */
    struct control_ordered answer;               /* the reply to its last order */
    uint32_t announced;                          /* the instance that other children should know; 0: none */
    uint32_t known_instances[TREE_CHILDREN_MAX]; /* for each peer: the instance that this child knows */
};

/* An old process that ends while its successor is running (TREE_DETACH). */
struct outgoing {
    struct process process; /* pid 0: free */
    const struct child_spec *spec;
    uint32_t instance;
    usec_t started;
    usec_t deadline; /* after that, it is killed */
};

enum { OUTGOING_MAX = 4 };

/* An upgrade or a reload (upgrade.c). */
struct upgrade {
    bool running;
    struct handover_operation op;
    unsigned kept;  /* see struct handover_head */
    bool closes;    /* likewise */
    char failure[HANDOVER_TEXT_BYTES]; /* why the previous binary has to take over again; "": it has not */
    /* the process with --check-handover */
    pid_t checker; /* 0: none, or it has ended */
    int state;     /* the memfd that it reads */
    int binary, config;
    char path[CONFIG_PATH_BYTES_MAX + 1];
    usec_t deadline;
    /* replacing the children */
    unsigned current;  /* the child being replaced; children_count: none yet */
    unsigned restarts; /* its restarts when the replacement began */
    bool port_taken;   /* by another program */
    usec_t since;
    char last_words[PROCESS_WORDS_BYTES]; /* of the last process that died during the operation */
};

/* New keys, which a separate process checks (renew.c). */
struct renewal {
    pid_t checker; /* 0: none */
    bool again;    /* another SIGHUP arrived meanwhile */
    struct keys keys;
    uint64_t seen, tried; /* keys_stamp at the last look, and at the last renewal */
    usec_t look_at;
};

struct next_start { /* next_start.c */
    bool is_doubted; /* files were refused since the last check began */
    pid_t checker;   /* 0: none */
    usec_t checker_until;
    int answer;      /* the pipe from that process */
    usec_t look_at;
    char obstacle[ERR_DETAIL_BYTES]; /* "": none is known */
};

struct supervisor {
    const struct supervisor_options *o;
    struct tree tree;
    struct process processes[TREE_CHILDREN_MAX];
    struct outgoing outgoing_processes[OUTGOING_MAX];
    struct board *board;
    struct ring deaths, events;
    int events_error; /* errno of an event that could not be stored; 0: none */
    struct upgrade upgrade;
    bool old_libraries; /* see struct handover_head */
    struct renewal renewal;
    struct next_start next_start;
    struct shared_core shared_core;
    int board_fd;
    int config_fd;
    int binary;
    int signals;
    int listeners[AMQP_PORTS]; /* the sockets of the AMQP ports; -1: none */
    int local;    /* local.c; -1: none */
    usec_t tick;
    bool ready;   /* all children were ready at some time */
    bool settled; /* and the node has caught up */
    bool notified; /* the init system has got READY */
    bool owes_ready; /* the init system's socket was too full for that */
    usec_t ready_at;
    char waits_for[PROCESS_REASON_BYTES]; /* as last reported; "": never */
    bool ended;
    int exit_code;
};

/* How long a new process may take to catch up before another one is stopped. */
#define SUPERVISOR_SETTLE_US (5 * USEC_S)

usec_t supervisor_now(void);
/* Child i does everything that its predecessor did (child_settled). */
bool supervisor_settled(const struct supervisor *s, unsigned i);
bool supervisor_has_child(const struct supervisor *s, pid_t pid); /* pid: not 0 */
/* The text in a sealed memfd; -1: see errno. */
int supervisor_config(const void *text, size_t size);

/* ---- adopt.c ---- */

void adopt_children(struct supervisor *s, struct tree_adopted *out); /* one for each child */

/* ---- old.c ---- */

void old_open(struct supervisor *s, const struct handover *h); /* h: NULL at a first start */
/* The socket that an amqp process has opened; the caller keeps fd. */
void old_keep_listener(struct supervisor *s, const char *address, int fd); /* copies fd */
void old_close_listeners(struct supervisor *s);
unsigned old_free_seat(const struct supervisor *s);
struct child_terms old_terms(const struct supervisor *s, unsigned i);
void old_turn(struct supervisor *s);
void old_replace_child(struct supervisor *s, unsigned i); /* not of amqp; a surplus gateway gets no successor */
/* Replaces the amqp processes that the operation concerns. They stay as old ones if they can. False: call it
 * again later. */
bool old_replace(struct supervisor *s);
/* Asks all old processes to stop. True: none is left. */
bool old_stop(struct supervisor *s);

/* ---- local.c ---- */

void local_open(struct supervisor *s);
void local_serve(struct supervisor *s); /* its descriptor is readable */
void local_close(struct supervisor *s);

/* ---- renew.c ---- */

/* Read the files of tls.folder again. */
void renew_keys(struct supervisor *s);
/* Once per turn. */
void renew_turn(struct supervisor *s);
/* Refused files get another try although they are unchanged: a certificate may have become valid. */
void renew_retry(struct supervisor *s);

/* ---- next_start.c ---- */

void next_start_doubt(struct supervisor *s); /* files were refused */
void next_start_turn(struct supervisor *s);

/* ---- report.c ---- */

void report_open(struct supervisor *s);
void report_close(struct supervisor *s);
void report_turn(struct supervisor *s); /* once per turn */
/* Write the states of all children to the board. */
void report_processes(struct supervisor *s);
void report_ended(struct supervisor *s, pid_t pid); /* erases the pid from the board */
/* Add an event that event_pack has created. */
void report_event(struct supervisor *s, const struct event_bytes *event, size_t size);
/* expected: it stopped because it was asked to. */
void report_death(const struct supervisor *s, const struct death *d, bool expected);

/* ---- upgrade.c ---- */

void upgrade_open(struct supervisor *s, const struct handover *h); /* h: NULL at a first start */
/* An operator's request; returns the reply. */
struct control_ordered upgrade_order(struct supervisor *s, const struct control_order *order);
/* The child still runs the release, or configuration, that is being replaced. */
bool upgrade_concerns(const struct supervisor *s, unsigned i);
/* Once per turn. */
void upgrade_turn(struct supervisor *s);
void upgrade_close(struct supervisor *s);

/* ---- beats.c ---- */
void beats_read(struct supervisor *s, unsigned i); /* of a child that runs */
usec_t beats_longest_sleep(const struct supervisor *s, usec_t now);

#endif
