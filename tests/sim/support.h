// SPDX-License-Identifier: Apache-2.0
/*
 * A support desk: an operator searches, removes, cancels and rewinds in one mailbox, which has its own
 * publisher, workers and reader. The checks never look into a ledger. They use the clients' records, and the
 * times at which messages were stored, promoted and sent.
 */
#ifndef MAILROOM_SIM_SUPPORT_H
#define MAILROOM_SIM_SUPPORT_H

#include "clients.h"

#define SUPPORT_MAILBOX "orders"
#define NO_OFFSET       UINT64_MAX

enum { SUPPORT_PARTITIONS_MAX = 2, SUPPORT_KEYS = 12, SUPPORT_IDS = 40, SUPPORT_BATCH_MAX = 3 };
enum { SUPPORT_ORDERS_MAX = 1200, SUPPORT_REWINDS_MAX = 64, SUPPORT_WORKERS = 5 };
enum { TEAM_DEFAULT, TEAM_AUDIT, TEAM_LATE, TEAMS }; /* a team is a subscription with its workers */

/* All times are simulated time; 0: never. */
struct course { /* of an order in one subscription */
    usec_t sent_at;
    uint32_t number;    /* of the last delivery that a leader has sent */
    bool finished;      /* a worker has acked or rejected it at some time */
    bool uncounted;     /* it certainly counts against no limit any more */
    bool owed;          /* a replay has to bring it to a worker */
    int used_rewinds;   /* so many of the first rewinds cannot bring it back any more */
    usec_t ended_at;    /* when its last delivery was confirmed as acked or rejected; 0 after another one */
    usec_t decided_at;  /* when the worker decided on that */
    Mr__Settlement end; /* the last confirmed ack or reject */
};

struct order { /* one message. Its payload has its number */
    uint32_t number, partition;
    unsigned id, key; /* from 1; id 0: none */
    usec_t delay, published_at;
    usec_t stored_at, placed_at; /* placed: it has got an offset */
    uint64_t offset;
    bool maybe_removed;
    bool id_maybe_free;
    usec_t removed_at, id_freed_at; /* when a call returned that has certainly done this */
    bool rejected_in_time;          /* before its removal: so it may become a dead letter */
    bool found;                     /* by the current call */
    struct course in[TEAMS];
};

enum errand_kind { ERRAND_NONE, ERRAND_SEARCH, ERRAND_PEEK, ERRAND_REMOVE, ERRAND_CANCEL, ERRAND_REWIND };

struct errand { /* one call of the operator, with all its pages */
    enum errand_kind kind;
    unsigned id, key; /* one of them is 0 */
    bool dry_run;
    int team;
    enum subscription_from from;
    uint64_t value;
    usec_t began_at;
    uint64_t epochs[SUPPORT_PARTITIONS_MAX]; /* at that time */
    uint64_t count;
    bool count_is_partial; /* a request was repeated, or the reply says so */
};

struct rewind {
    int team;
    uint64_t low, high; /* its start lies between these offsets */
    usec_t returned_at; /* USEC_NEVER: it is running */
};

struct team {
    bool wanted;
    usec_t began_at[SUPPORT_PARTITIONS_MAX];
    uint64_t acks_sent, acks_done;
    uint64_t replay_epoch[SUPPORT_PARTITIONS_MAX]; /* whose leader has applied the last rewind */
    unsigned passed[SUPPORT_PARTITIONS_MAX];       /* deliveries in a row that have passed a waiting replay */
};

struct support {
    struct rng rng;
    struct mailbox_settings settings;
    bool keeps_all;    /* its retention outlasts the run */
    bool peeks_slowly; /* a cancel is followed by a peek whose read hangs */
    unsigned delayed_of_10000;
    usec_t delay_max, publish_max;
    usec_t late_at;                    /* when TEAM_LATE is created */
    uint64_t mailbox, first_partition; /* 0: not created yet */
    bool is_ready;                     /* it has its first subscriptions */
    bool is_closing;                   /* no new orders, and no new errands except the last ones */
    usec_t paused_at;                  /* theme `sites`: the clients rest during the episodes */
    bool workers_rest, is_paused, is_affected;
    usec_t crowded_at[SUPPORT_PARTITIONS_MAX]; /* when live messages may last have reached the limit */
    struct team teams[TEAMS];
    struct order orders[SUPPORT_ORDERS_MAX];
    uint32_t orders_count;
    struct errand errand;
    struct rewind rewinds[SUPPORT_REWINDS_MAX];
    int rewinds_count;
    struct support_clients *clients;
    struct support_operator *operator;
};

#define ORDERS_EACH(u, m) for (struct order *m = (u)->orders; m < (u)->orders + (u)->orders_count; m++)

/* ---- support.c ---- */
extern const char *const team_names[TEAMS];
void support_force(void); /* all seeds get a support desk, except those with a script */
void support_start(struct sim *s);
bool support_done(struct sim *s, char *reason, size_t size);
void support_free(struct sim *s);
bool support_has(const struct sim *s, uint64_t partition);
uint64_t support_dead_letters(struct sim *s);
/* Theme `sites`: works for a while, and then rests with an unfinished replay. False: not in this seed. */
bool support_before_episodes(struct sim *s);
void support_after_episodes(struct sim *s);
void support_session_start(struct sim *s, struct session *c, const struct session_calls *calls, void *owner);
void support_move_on(struct session *c); /* to the next gateway */
ProtobufCBinaryData support_text(unsigned id_or_key);

/* ---- support_clients.c ---- */
void support_clients_start(struct sim *s);
void support_clients_tick(struct sim *s);
bool support_clients_are_idle(const struct support *u);
void support_clients_ack_again(struct sim *s, int team, struct order *m); /* with the token of its last ack */
struct order *support_clients_held(struct support *u);                    /* NULL: workers hold none */
void support_clients_free(struct support *u);

/* ---- support_operator.c ---- */
void support_operator_start(struct sim *s);
void support_operator_tick(struct sim *s);
void support_operator_begin(struct sim *s, struct errand errand);
bool support_operator_has_audited(const struct support *u);

/* ---- support_check.c ---- */
struct order *support_order_in(struct sim *s, const void *payload, size_t size);
void support_check_applies(struct sim *s, const struct partition *at, const struct entry *e);
void support_check_sends(struct sim *s, uint64_t partition, const struct mailbox_effect *e);
void support_check_limit(struct sim *s, uint32_t partition); /* whenever more messages may count */
void support_check_full(struct sim *s, uint32_t partition, usec_t sent_at);
void support_check_known(struct sim *s, const struct order *m);
void support_check_read(struct sim *s, const Mr__Delivery *d);
void support_check_decided(struct sim *s, int team, struct order *m, const Mr__Settlement *item);
void support_check_settled(struct sim *s, int team, struct order *m, const Mr__Settlement *item,
                           usec_t decided_at, enum settle_result result);
void support_check_late_ack(struct sim *s, const struct order *m, enum settle_result result);
void support_check_begins(struct sim *s);
void support_check_found(struct sim *s, const Mr__PeekedMessage *found);
void support_check_returns(struct sim *s);
bool support_check_drained(struct sim *s, char *reason, size_t size);

#endif
