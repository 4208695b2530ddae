// SPDX-License-Identifier: Apache-2.0
/* The two tables of the benchmark. Each pair of a shape and a request is a row. */
#ifndef MAILROOM_BENCH_SHAPES_H
#define MAILROOM_BENCH_SHAPES_H

#include "clients.h"

struct shape {
    const char *name;
    struct message_form form;
    void (*configure)(void);         /* changes the definition before the mailbox exists; may be NULL */
    void (*wear)(uint64_t messages); /* after the messages are published; may be NULL */
};

struct row {
    const struct shape *shape;
    uint64_t messages;
    unsigned part; /* see host_open */
};

struct request {
    const char *name;
    /* What precedes a call of host_measure_from_here does not count. Returns how many messages it has
     * concerned. */
    uint64_t (*run)(const struct row *row);
};

/* Both end with a NULL name. */
extern const struct shape shapes[];
extern const struct request requests[];

void shape_build(const struct row *row);

#endif
