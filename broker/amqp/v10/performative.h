// SPDX-License-Identifier: Apache-2.0
/* The body of an AMQP 1.0 frame, checked and split into its fields. Pure. */
#ifndef MAILROOM_AMQP_PERFORMATIVE_H
#define MAILROOM_AMQP_PERFORMATIVE_H

#include "amqp/value.h"

enum {
    PERFORMATIVE_OPEN = 0x10,
    PERFORMATIVE_BEGIN,
    PERFORMATIVE_ATTACH,
    PERFORMATIVE_FLOW,
    PERFORMATIVE_TRANSFER,
    PERFORMATIVE_DISPOSITION,
    PERFORMATIVE_DETACH,
    PERFORMATIVE_END,
    PERFORMATIVE_CLOSE,
    PERFORMATIVE_SASL_INIT = 0x41
};

enum { PERFORMATIVE_FIELDS = 10 /* nothing looks at later ones */ };

/* A described list: a performative, or the state of a delivery. */
struct performative {
    uint64_t code; /* 0: the descriptor is no number */
    struct amqp_value list;
    struct amqp_value fields[PERFORMATIVE_FIELDS]; /* missing ones are null */
    size_t values;                                 /* in the list, at any depth */
    size_t payload_size;                           /* bytes behind the list */
};

/* Returns NULL, or what is wrong. */
const char *performative_read(const uint8_t *data, size_t size, struct performative *out);
/* False: the field is no uint. */
bool performative_uint(const struct performative *p, int field, uint32_t *out);

#endif
