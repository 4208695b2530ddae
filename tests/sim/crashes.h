// SPDX-License-Identifier: Apache-2.0
/* Crashes that the supervisor blames on a partition (crashes.c), and dead letters on a broken path
 * (detours.c). */
#ifndef MAILROOM_SIM_CRASHES_H
#define MAILROOM_SIM_CRASHES_H

#include "sim.h"

void sim_crashes_draw(struct sim *s); /* after the other parameters of the seed */
void sim_crashes_start(struct sim *s);
/* Whether the partition has crashed shards often enough for a quarantine. */
bool sim_crashes_suffice(const struct sim *s, uint64_t partition);
/* The end of the longest pause that a stopped replica may be in now; 0: no replica is stopped. */
usec_t sim_crashes_retry_by(struct sim *s);
/* True: a running replica of the crashing partition counts toward no majority. A stopped one cannot see
 * that, and so keeps its long pause although it is needed. */
bool sim_crashes_hide_need(struct sim *s);
/* The supervisor's state. Its counts end with the machine's power. */
unsigned sim_crashes_of(const struct process *p, uint64_t partition);
bool sim_crashed_on(const struct process *p, uint64_t partition);
void sim_crashes_forgive(const struct process *p, uint64_t partition);
void sim_crashes_process_ended(const struct process *p, bool host_gone);

void detours_draw(struct sim *s);
void detours_start(struct sim *s);

#endif
