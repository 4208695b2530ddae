// SPDX-License-Identifier: Apache-2.0
/*
 * The theme `sites`: an active site and a standby, with clients and checks of its own.
 *
 * A job travels along a chain. Each worker acks only after the receipt for its result:
 *
 *     publishers -> jobs -> steps -> results, or a mailbox that was declared meanwhile
 *                     `-> dead (rejected)
 *
 * Nobody consumes the ends of the chain before the last fault is over, so no early consumer hides a loss.
 */
#ifndef MAILROOM_SIM_SITES_H
#define MAILROOM_SIM_SITES_H

#include "clients.h"

enum { BOX_DEAD, BOX_RESULTS, BOX_STEPS, BOX_JOBS, BOX_MEMORY, BOX_LATE, NO_BOX = -1 };
enum { SITE_PARTITIONS_MAX = 3, PROMOTIONS_MAX = 3, DEFINITIONS_MAX = 64, ANY_SITE = -1 };
enum { SITE_BULK_BYTES = 16384 }; /* of each message of a backlog */

/* When a client learned something, and from which generation. at 0: never. */
struct moment {
    usec_t at;
    uint32_t generation;
};

/* One publish, or the dead letter of one. Its payload has its number. */
struct site_message {
    uint32_t number, partition;
    int box;
    uint32_t id;                   /* for deduplication; 0: none */
    struct site_message *original; /* the earlier message with this id; NULL: none */
    struct site_message *first_result, *next_result, *dead_letter;
    usec_t delay;
    struct moment sent, stored; /* stored: its receipt or first delivery */
    struct moment delivered;    /* last */
    struct place *place;        /* latest */
    bool damaged;               /* a bit has flipped in a copy of its batch */
    bool exported;
    bool is_bulk;
};

struct promotion {
    uint32_t generation; /* that it began */
    usec_t safe_point;   /* in simulated time, as `promote` reported it; 0: none */
    usec_t floor;        /* even affected mailboxes keep the messages from before this time; 0: none */
    bool affected[SIM_MAILBOXES_MAX];
};

struct definition {
    char name[SIM_NAME_BYTES];
    int box; /* NO_BOX: an exchange */
    bool deleting;
    struct moment created, deleted;
};

/* An administration call, which is repeated until it has a final response. */
struct call {
    struct session session;
    int site; /* whose gateways it uses, or ANY_SITE */
    Mr__Request request;
    bool running, once; /* once: any response is final */
    usec_t began, next_at;
    Mr__Response *response; /* valid until the next call */
};

struct sites {
    int sizes[2]; /* nodes; those of site 0 come first */
    int active, asked_site;
    bool has_standby;
    bool backlog_is_due; /* the next episode is one of sites_copies.c */
    uint32_t generation;
    uint32_t superseded_below; /* all nodes of lower generations have said that they are superseded */
    struct sim_path link;
    usec_t faultless_from;  /* only switches and failures of the standby have happened since */
    usec_t busy_until;      /* afterwards publishers slow down, which saves processor time */
    bool noisy;             /* ordinary faults are being injected */
    usec_t steady_from;     /* from then on, clients must not wait (guarantee 1); USEC_NEVER: they may */
    bool calm_switch;       /* a switch runs without any fault (guarantee 2) */
    usec_t safe_point;      /* the latest that status has shown with the state `following` */
    usec_t copy_moved_at;   /* to another shard, where it is incomplete at first */
    uint64_t emptied_nodes; /* standby nodes that have lost all their disks; one bit for each */
    usec_t first_copy_at;   /* of a node, whose own safe point counts only from then on */
    bool copies_harmed;     /* the standby has lost data since */
    bool may_be_incomplete; /* so `promote` may name affected mailboxes */
    usec_t switched_at;     /* when the last switch ended; 0: never */
    bool switching;
    bool promoting;      /* from the loss of a site until the report of `promote` */
    bool lost_in_switch; /* at any time: a log may have had the messages of durability none */
    struct {             /* what the site to be promoted has of each partition of the chain */
        uint32_t generation;
        uint64_t committed[SIM_PARTITIONS_MAX];
    } longest;
    bool short_logs;                   /* the active shards have no room for logs */
    bool recovered[SIM_MAILBOXES_MAX]; /* with `mailbox recover` */
    struct promotion promotions[PROMOTIONS_MAX];
    int promotions_count;
    struct call calls[2];
    struct definer *definer;
    struct definition definitions[DEFINITIONS_MAX];
    int definitions_count;
    uint32_t box_generation[SIM_MAILBOXES_MAX]; /* the latest that is known to have the mailbox */
    struct site_client *clients;
    int clients_count;
    struct site_message **messages; /* by number */
    size_t messages_count, messages_capacity;
    struct place *places;
};

/* ---- sites.c: the two sites, and the course of a seed ---- */
extern const char *const site_names[2];
void sites_draw(struct sim *s);
void sites_run(struct sim *s);
void sites_free(struct sim *s);
void sites_join(struct sim *s); /* the other site starts with empty disks, as the standby */
int site_of(const struct sim *s, int node);
int site_first(const struct sim *s, int site);
int site_some_node(struct sim *s, int site);
#define SITE_FOREACH(s, site, node)                                                                          \
    for (int node = site_first(s, site); node < site_first(s, site) + (s)->sites->sizes[site]; node++)
void sites_pass(struct sim *s, usec_t low, usec_t high); /* lets some time pass */
usec_t sites_time(int64_t wall);                         /* as simulated time; 0 stays 0 */
void sites_cut(struct sim *s, bool cut);
void sites_shape(struct sim *s, struct sim_path path);
void sites_unsteady(struct sim *s); /* clients may have to wait from now on */
void sites_maybe_noise(struct sim *s);
void sites_await_following(struct sim *s);            /* ends the ordinary faults */
const struct metadata *sites_metadata(struct sim *s); /* the newest at the active site; NULL: all are down */

/* ---- sites_failures.c, sites_promotion.c: they return when their part of the story is over ---- */
struct process *sites_shard_of(struct sim *s, member_t member); /* NULL: no disk has that identity */
void sites_episode(struct sim *s);
void sites_limit_log(struct process *p, struct partition *at); /* after each turn of a partition */
void sites_switch(struct sim *s);
void sites_disaster(struct sim *s);
void sites_applies(struct process *p, const struct partition *at, const struct entry *e);
void sites_needless_promotion(struct sim *s);
void sites_repair(struct sim *s, int site);
void sites_empty_node(struct sim *s, int node); /* it stays off until node_return */

/* ---- sites_copies.c ---- */
void sites_backlog_episode(struct sim *s);

/* ---- sites_damage.c ---- */
bool sites_flip(struct process *p, bool hides_identifiers); /* false: no bit may flip there */
bool sites_has_damage(struct sim *s, int site);
void sites_recover_damaged(struct sim *s);
void sites_rejoin_left_out(struct sim *s);

/* ---- sites_operator.c ---- */
void operator_start(struct sim *s);
void operator_tick(struct sim *s);
void operator_free(struct sim *s);
/* The message must stay valid while the call runs. */
void call_begin(struct call *c, int site, Mr__Request__WhatCase what, void *message);
const Mr__Response *call_wait(struct call *c);
void call_elsewhere(struct call *c);             /* begins the last call again, at any node of its site */
const Mr__Response *call_insist(struct call *c); /* repeats a call that is refused as unsafe */
const Mr__Response *operator_call(struct sim *s, int site, Mr__Request__WhatCase what, void *message);
const Mr__SiteStatus *operator_status(struct sim *s, int site);
const Mr__SiteStatus *operator_await(struct sim *s, int site, const char *state);
void operator_create_chain(struct sim *s);
bool operator_done(const struct sim *s);

/* ---- sites_clients.c ---- */
void site_clients_start(struct sim *s);
void site_clients_add(struct sim *s, int source); /* a worker for this mailbox; NO_BOX: a publisher */
void site_clients_publish_bulk(struct sim *s);    /* one large result */
void site_clients_tick(struct sim *s);
void site_clients_collect(struct sim *s); /* starts consumers for the ends of the chain */
bool site_clients_done(struct sim *s, char *reason, size_t size);
void site_clients_free(struct sim *s);

/* ---- sites_check.c ---- */
struct site_message *site_message_new(struct sim *s, int box, uint32_t generation,
                                      struct site_message *cause);
void site_check_receipt(struct sim *s, struct site_message *m, const Mr__Receipt *r);
struct place *site_check_delivery(struct sim *s, int box, uint32_t generation, const Mr__Delivery *d,
                                  uint64_t offset, struct batch_string payload);
struct site_message *place_message(const struct place *p);
void site_check_settling(struct sim *s, struct place *p, uint32_t generation, enum settle_kind kind);
void site_check_settled(struct sim *s, struct place *p, uint32_t generation, const Mr__Settlement *item,
                        uint32_t attempt, enum settle_result result);
void site_check_damaged(struct sim *s, int box, struct batch_string payload);
void site_check_wait(struct sim *s, usec_t since, const char *what);
void site_check_deliveries(struct sim *s);
void site_check_definitions(struct sim *s, const struct metadata *m);
void site_check_export(struct sim *s, int site, uint32_t generation);
void site_check_end(struct sim *s);
void site_check_free(struct sim *s);

#endif
