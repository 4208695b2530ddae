// SPDX-License-Identifier: Apache-2.0
/*
 * How controllers know that shards are alive. A shard that stops answering is dead for every controller one
 * and a half failure timeouts after its last answer.
 *
 * The leading controller decides on failovers, so it relies on nobody: it pings every shard three times in a
 * failure timeout. Its heartbeats vouch for the shards of its site, with the age of their answers.
 *
 * While that evidence is fresh, another controller does not ping its own shards. It pings the others once in
 * a failure timeout, to test its own paths to them. It returns to the leader's rate if an answer is late, or
 * if the evidence gets old: the leader is gone, or misses a shard of that node. The
 * shards then still have time to answer before they are suspected.
 */
#ifndef MAILROOM_CONTROLLER_PINGS_H
#define MAILROOM_CONTROLLER_PINGS_H

#include "base/units.h"
#include "wire/frames.h"

struct controller;
struct peer;

struct shard_pings {
    usec_t sent_at;       /* of the latest ping */
    usec_t answered;      /* the shard has read all that was sent before this time */
    usec_t awaited_since; /* the first ping after the latest answer; 0: there is none */
    usec_t vouched_at;    /* the leader knows that the shard was alive at this time */
    usec_t doubted_until; /* an answer was late */
};

void pings_send_due(struct controller *c); /* at each beat */
void pings_send_to_own_site(struct controller *c);
void pings_answered(struct shard_pings *pings, usec_t sent_at);
/* Adds the leader's evidence to its heartbeat. */
void pings_vouch(struct controller *c, Mr__Heartbeat *m);
void pings_take_vouchers(struct controller *c, const struct peer *from, const Mr__Heartbeat *m);

#endif
