// SPDX-License-Identifier: Apache-2.0
/* The measured memory of a node's processes, against limits.memory. For the thread of the process's loop. */
#ifndef MAILROOM_SUPERVISOR_FOOTPRINT_H
#define MAILROOM_SUPERVISOR_FOOTPRINT_H

#include "supervisor/child.h"

#define FOOTPRINT_USEC (100 * USEC_MS) /* between two measurements of a busy process */

struct footprint {
    int64_t bytes;  /* of all processes, without one password check in each */
    int64_t own;    /* of this process */
    int64_t excess; /* beyond the limit and the overshoot that the manual allows; negative: none */
    int64_t spare;  /* further bytes for this process's clients; negative: they hold too much */
    int64_t room; /* `spare`, or more for an amqp process whose clients hold more than those of the others */
    int64_t assured;                /* for its clients, however full the node is */
    char largest[CHILD_NAME_BYTES]; /* the process with the most memory */
    int64_t largest_bytes, largest_counted;
};

struct footprint footprint_measure(const struct child *child);

/* The same for amqp and admin, whose accounts hold `counted` bytes. If freed memory would reduce the spare
 * bytes much, the process first returns it to the kernel. */
struct footprint footprint_for_accounts(const struct child *child, size_t counted, usec_t now);

/* Was the node above its limit at the last measurement of the controller or an amqp process? Needs no access
 * to /proc. */
bool footprint_is_over(const struct child *child);

#endif
