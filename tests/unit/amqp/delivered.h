// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_TESTS_DELIVERED_H
#define MAILROOM_TESTS_DELIVERED_H

#include <criterion/criterion.h>
#include <string.h>

#include "client/lib/consume/consume_private.h"

/* A message as a consumer of the mailbox "orders" receives it. */
struct delivered {
    mr_consumer consumer;
    struct batch_builder batch;
    mr_message message;
    struct run run; /* last: it ends with an array */
};

static inline void deliver(struct delivered *d, const mr_publication *p, uint32_t attempt) {
    struct batch_field fields[MR_HEADERS_MAX];
    for (size_t i = 0; i < p->headers_count; i++)
        fields[i] = (struct batch_field){.name = p->headers[i].name,
                                         .name_size = strlen(p->headers[i].name),
                                         .value = p->headers[i].value,
                                         .value_size = p->headers[i].value_size};
    cr_assert(batch_add(&d->batch, p->key, p->key_size, fields, p->headers_count, p->payload,
                        p->payload_size) == ERR_OK);
    struct batch_cursor c = batch_run(d->batch.data + BATCH_HEADER_BYTES, d->batch.size - BATCH_HEADER_BYTES);
    cr_assert(batch_next(&c, &d->message.view));
    d->consumer.mailbox = "orders";
    d->run.consumer = &d->consumer;
    d->run.attempt = attempt;
    d->run.redelivered = attempt > 1;
    d->message.run = &d->run;
}

#endif
