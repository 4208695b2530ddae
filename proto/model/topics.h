// SPDX-License-Identifier: Apache-2.0
/* Finds the bindings of a topic exchange that match a routing key, without a look at the others. Pure. */
#ifndef MAILROOM_MODEL_TOPICS_H
#define MAILROOM_MODEL_TOPICS_H

#include "model/exchanges.h"

/* Calls `found` once for each matching pattern, with the first of its bindings. The key "" has no word, as in
 * RabbitMQ. A key with more words than EXCHANGE_KEY_BYTES_MAX bytes can hold matches nothing. Returns the
 * steps that it took (see struct routes). */
size_t topics_match(const struct exchange *e, const char *key,
                    void (*found)(void *ctx, const struct binding *first), void *ctx);

#endif
