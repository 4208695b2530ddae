// SPDX-License-Identifier: Apache-2.0
/*
 * A reader is a consumer with a position in each partition: the offset after the last message that has
 * arrived. Only the library remembers the positions, and nothing below them is delivered again. So a reader's
 * waiting messages have no leases, and stay in the library until the program takes them.
 */
#ifndef MAILROOM_CLIENT_READER_H
#define MAILROOM_CLIENT_READER_H

#include "client/lib/consume/consume_private.h"

int reader_options_check(const mr_consumer_options *o, mr_error *error);
/* NULL: the options are not those of a reader. Free it with free(). */
struct reader *reader_new(const mr_consumer_options *o);
/* For Subscribe. Free the list with free(). */
Mr__ReaderStart **reader_starts(const struct reader *r, size_t *count);

/* These two return the rule that the gateway has broken, or NULL. */
const char *reader_subscribed(mr_consumer *k, const Mr__Subscribed *m);
const char *reader_delivery_error(const struct reader *r, const Mr__Delivery *m);
/* Moves the position beyond a valid delivery, and gives the messages of its run their times. */
void reader_advance(struct run *run, const Mr__Delivery *m);

#endif
