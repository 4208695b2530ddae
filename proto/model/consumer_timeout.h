// SPDX-License-Identifier: Apache-2.0
/* A node's amqp.consumer_timeout. Its gateways and shards apply it to the settings that the controller sends.
 */
#ifndef MAILROOM_MODEL_CONSUMER_TIMEOUT_H
#define MAILROOM_MODEL_CONSUMER_TIMEOUT_H

#include "model/settings/settings.h"

/* Replaces the default ack timeout of an AMQP queue, unless `timeout` is 0. */
static inline void consumer_timeout_apply(usec_t timeout, struct mailbox_settings *s) {
    if (timeout && s->limit_ready && s->ack_timeout == QUEUE_ACK_TIMEOUT_US)
        s->ack_timeout = timeout;
}

#endif
