// SPDX-License-Identifier: Apache-2.0
/* Tells the loop when a consumer of the library gets messages or ends. It needs no descriptor. */
#ifndef MAILROOM_AMQP_BELL_H
#define MAILROOM_AMQP_BELL_H

#include "client/include/mailroom.h"
#include "wire/loop.h"

struct bell;

/* Calls `ring` on the loop. It may not ring again before mr_consumer_next has found no message. */
struct bell *bell_new(struct loop *loop, mr_consumer *consumer, void (*ring)(void *owner), void *owner);
/* Call it before the consumer is closed. *bell may be NULL, and is NULL afterwards. */
void bell_stop(struct bell **bell);

#endif
