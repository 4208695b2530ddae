// SPDX-License-Identifier: Apache-2.0
/*
 * Decides when a node's loops share one core. A single message passes the loops one after the other, and
 * waking an idle core for each step costs more than the step. Pure.
 *
 *   RESTING  --traffic-->  WATCHING  --light, and rarely waiting-->  SHARING
 *      ^                    |    ^                                    |  |
 *      +-----otherwise------+    +-------------each second------------+  |
 *      +--------------------idle, heavy, or waiting for the core---------+
 */
#ifndef MAILROOM_SUPERVISOR_CORE_RULE_H
#define MAILROOM_SUPERVISOR_CORE_RULE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

#define CORE_SAMPLE_USEC (20 * USEC_MS)

enum core_phase { CORE_RESTING, CORE_WATCHING, CORE_SHARING };

/* The scheduler's figures for all loops together. */
struct core_sample {
    usec_t length;
    usec_t ran, waited; /* on a core, and for one */
    uint64_t runs;
};

/* Initially zeroed. */
struct core_rule {
    enum core_phase phase;
    unsigned samples;  /* in this phase */
    unsigned streak;   /* the latest samples in a row that speak for a change */
    unsigned failures; /* attempts in a row that found their core busy; each tries the next core */
    usec_t rests_until;
};

/* A loop has had many turns. */
void core_rule_traffic(struct core_rule *r, usec_t now);
/* Call it every CORE_SAMPLE_USEC, unless the phase is CORE_RESTING. */
void core_rule_sample(struct core_rule *r, struct core_sample sample, usec_t now);
/* The core to share, or -1. idle: how long each core was idle during CORE_WATCHING; 0 if it is forbidden. */
int core_rule_choose(const struct core_rule *r, const unsigned *idle, unsigned cores);

#endif
