// SPDX-License-Identifier: Apache-2.0
/* Nodes that return at other addresses (moves.c), and copies of nodes beside their originals (twins.c). */
#ifndef MAILROOM_SIM_MOVES_H
#define MAILROOM_SIM_MOVES_H

#include "sim.h"

void moves_draw(struct sim *s); /* after swarm_draw */
void moves_inject(struct sim *s);
unsigned node_host(const struct sim *s, int node);    /* for SIM_HOST */
int node_at_host(const struct sim *s, unsigned host); /* -1: none is there any more */
/* For a node without power: any address of the pool at which no node runs, perhaps the same as before. */
void moves_draw_host(struct sim *s, int node);

#define SIM_NAME "node%d" /* names.c; the first node has number 1 */
unsigned host_by_name(const struct sim *s, int node);

void addresses_draw(struct sim *s);
void addresses_run(struct sim *s); /* in place of the time of faults */

/* The twin of a node has the number nodes_count + node. Its processes follow the first processes_count, and
 * no check but `apart` sees them. */
void twins_draw(struct sim *s);
void twins_start(struct sim *s);
void twins_sent(const struct process *from, const struct process *to, uint16_t type, const void *header);
void twins_give_up(struct process *p, const char *reason);
void twins_free(struct sim *s);

static inline bool is_twin(const struct process *p) {
    return p && p->node >= p->sim->nodes_count;
}

#endif
