// SPDX-License-Identifier: Apache-2.0
/*
 * What a client wants from a stream: where to start, and which messages. The cluster sends a reader all
 * messages, and this process leaves out the others. Pure.
 */
#ifndef MAILROOM_AMQP_READING_H
#define MAILROOM_AMQP_READING_H

#include "amqp/message.h"
#include "front/stream_start.h"

enum { READING_WINDOW = 4096 }; /* messages that are fetched ahead for a reader */

/* Start with zeros: all messages from the next one on. The encoders have values of AMQP 1.0; an empty one
 * selects all messages. */
struct reading {
    struct stream_start start;
    struct encoder values;      /* strings, of which x-stream-filter-value must be one */
    bool unfiltered;            /* messages without such a value are wanted too */
    struct encoder properties;  /* pairs of a field's name and the value that it must have */
    struct encoder application; /* the same for application properties */
};

/* The arguments of basic.consume. Returns NULL, or the name of the wrong one and what was expected.
 * *given: one of them is about streams. */
const char *reading_of_arguments(struct reading *r, const amqp_table_t *arguments, int64_t wall, bool *given);

/* The filters of a source. Returns NULL, or what is wrong. *unknown: there is no such kind of filter. */
const char *reading_of_filters(struct reading *r, const struct amqp_value *filters, int64_t wall,
                               bool *unknown);

/* Makes the options those of a reader. */
void reading_options(const struct reading *r, mr_consumer_options *options);
bool reading_selects(const struct reading *r, const mr_message *m, struct encoder *scratch);
void reading_free(struct reading *r);

#endif
