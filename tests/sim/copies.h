// SPDX-License-Identifier: Apache-2.0
/* Copies of partitions that are large beside the disk and the link: their checks, and what provokes them. */
#ifndef MAILROOM_SIM_COPIES_H
#define MAILROOM_SIM_COPIES_H

#include "sim.h"

enum { COPY_CURRENT_ENTRIES = 10 }; /* a replica that lacks fewer entries is current */

/* ---- space.c: the disk that the shards of a node share ---- */
uint64_t space_reserve(const struct sim *s);
void space_attach(struct process *shard);
uint64_t space_used(struct sim *s, int node); /* by its shards */
uint64_t space_free(struct sim *s, int node);
/* Gives the disk the size at which so many bytes are free now. */
void space_limit(struct sim *s, int node, uint64_t free_bytes);
void space_unlimit(struct sim *s, int node);
/* Another program takes all of a limited disk except so many bytes, until space_give_back. */
void space_take(struct sim *s, int node, uint64_t free_bytes);
void space_give_back(struct sim *s, int node);

/* ---- check_copies.c: the invariants `copied` and `majority` ---- */
/* Call it before the effect is carried out. */
void copy_check_effect(struct process *p, const struct partition *at, const struct replica_effect *e);
/* Call it before the replica empties its log to make room for a copy. */
void copy_check_emptying(struct process *p, const struct partition *at);
void copy_check_turn(struct process *p, struct partition *at);
void copy_check_free(struct process *p);

/* ---- copies.c: absences, small disks and faults at each step of a copy, on top of another theme ---- */
void copies_force(void); /* all seeds get them */
bool copies_forced(void);
void copies_draw(struct sim *s);
void copies_start(struct sim *s);
void copies_effect(struct process *p, const struct partition *at, const struct replica_effect *e);
/* Makes the partition forget its log soon, as it does with real amounts of data. */
void copies_shorten_log(struct partition *at);
/* The node's shards get nothing until copies_end_absence: they are cut off, killed, or without power. */
void copies_begin_absence(struct sim *s, int node);
void copies_end_absence(struct sim *s, int node);

/* ---- returns.c ---- */
void returns_draw(struct sim *s);
void returns_run(struct sim *s); /* in place of the time of faults */

#endif
