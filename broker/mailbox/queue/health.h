// SPDX-License-Identifier: Apache-2.0
/*
 * Each consumer has one state of health, which decides what it may get (health_rules).
 *
 *   untried   it has offered no credit yet, or is passive and asks for each message
 *   healthy   however busy it is, and also during the grace after its loss
 *   hung      one of its leases has run out, and its program has settled nothing since
 *   demoted   hung, beside a consumer that is healthy, or at least fails its jobs
 *   failing   it has failed an unusual row of messages, and has acked none since
 *   outlier   failing, beside a healthy consumer. Or a colleague has done a job that it failed, and a
 *             consumer is left of which that is not known
 *   ahead     failing like all others, but much faster. The slower ones may just have met bad jobs, and be
 *             at work on good ones, while this one would use up the attempts of the whole backlog
 *
 * A healthy consumer in a long job proves nothing, and takes no message. So when messages have waited for
 * such colleagues for some seconds, a consumer whose fault is not proven is no outlier: it is failing for a
 * few messages, and then ahead.
 *
 * An excused failure costs the message no attempt, and starts no back-off. The failures of some
 * consumer count, so a message that fails everywhere still ends. Only while all consumers are proven to be at
 * fault does none count, for a short time after the last ack.
 *
 * A program that crashes returns as a new consumer. So after such false starts, newcomers begin as failing.
 *
 * The gateway tells all partitions of a lease that has run out (gateway/consume/health.c). Of failures, each
 * leader knows only those that it has seen.
 */
#ifndef MAILROOM_MAILBOX_HEALTH_H
#define MAILROOM_MAILBOX_HEALTH_H

#include "mailbox/leader/layer.h"

enum ration {
    GETS_ALL,
    GETS_NEW, /* only messages that have not failed, and have not come back from a demoted consumer */
    GETS_NONE
};

struct health_rule {
    int rank;            /* its turn comes only if no consumer of a lower rank has credit */
    enum ration in_turn; /* what it gets then */
    bool gets_probes;    /* single messages out of turn: see dispatch/probes.h */
    bool is_excused;
};

/* clang-format off */
static const struct health_rule health_rules[] = {
    /*              rank  in turn    probes  excused */
    [IS_UNTRIED] = {0,    GETS_ALL,  false,  false},
    [IS_HEALTHY] = {0,    GETS_ALL,  false,  false},
    [IS_FAILING] = {1,    GETS_ALL,  false,  false},
    [IS_HUNG]    = {2,    GETS_ALL,  false,  false},
    [IS_DEMOTED] = {2,    GETS_NEW,  true,   false},
    [IS_AHEAD]   = {3,    GETS_NEW,  true,   true},
    [IS_OUTLIER] = {3,    GETS_NONE, true,   true}};
/* clang-format on */

static inline const struct health_rule *health_rule(const struct consumer *c) {
    return &health_rules[c->health.state];
}

static inline bool health_is_hung(const struct consumer *c) {
    return c->health.lease_ran_out;
}

/* The priority that dispatch uses. Each rank lies below all priorities of the rank before it. */
static inline int64_t health_priority(const struct consumer *c) {
    return c->role.priority - ((int64_t)health_rule(c)->rank << 32);
}

/* The consumers of a better rank than this one have priorities above the result. */
static inline int64_t health_rank_ceiling(const struct consumer *c) {
    return health_priority(c) - c->role.priority + INT32_MAX;
}

/* Its failures in a row if it is an outlier, and otherwise 0. */
uint32_t health_failures_shown(const struct consumer *c);
/* Whether READY for any consumer could miss the consumers that come first. */
bool health_must_ask_all(const struct queue *q);

/* ---- dispatch ---- */

void health_review_wait(struct queue *q, bool messages_wait); /* after a dispatch; they wait for credit */
void health_end_wait(struct queue *q);                        /* a healthy consumer takes a message */
void health_wake_at(struct queue *q, usec_t time);            /* for a dispatch */

/* ---- a consumer comes and goes ---- */

/* `known`: the gateway has attached this connection before, so the gateway's view counts. */
void health_attached(struct consumer *c, bool known);
void health_joined(struct consumer *c); /* for the first time */
void health_credit_offered(struct consumer *c);
void health_gave_up(struct consumer *c); /* it has gone with messages, or after failures */
void health_forget(struct consumer *c);  /* the consumer is freed, or has become passive */

/* ---- leases ---- */

void health_lease_ran_out(struct consumer *c);
void health_set_hung(struct consumer *c, bool hung);                            /* as its gateway says */
void health_settled(struct consumer *c, const struct mailbox_settlement *item); /* whatever the result */

/* ---- successes and failures ---- */

void health_acked(struct consumer *c, const struct range *r);
/* The program releases these messages of the lease. True: it refuses to do them, which is a failure. */
bool health_released(const struct lease *l, const struct range *r);
/* The consumer nacks the last attempt of a message. That may make it an outlier before its row is complete.
 True: the nack is excused although the consumer is not. */
bool health_nacks_last_attempt(struct consumer *c, uint32_t earlier_attempts);
/* Whether a failure of these messages of the lease is excused. Shortens the range to those with this result.
 */
bool health_excuses(const struct lease *l, struct range *r);
void health_note_excused(struct consumer *c, const struct range *r, bool holds_reject);
void health_failed(struct consumer *c, uint64_t messages);

#endif
