// SPDX-License-Identifier: Apache-2.0
/*
 * Messages of AMQP 0-9-1 as messages of a mailbox, and back.
 *
 *   body                                         payload
 *   content-type, content-encoding, message-id,
 *   correlation-id, reply-to, type, expiration,
 *   user-id, app-id                              headers of these names
 *   headers                                      headers, as text (n = 5 -> "5"); group-id is the key
 *   routing key, if there is an exchange         header "subject"
 *   exchange, routing key and all properties     header "amqp-0-9-1"
 *
 * Another client of AMQP 0-9-1 gets the properties from the last one, bit for bit. For other messages
 * they are built from key and headers.
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_CONTENT_H
#define MAILROOM_AMQP_CONTENT_H

#include "amqp/v091/framing.h"
#include "amqp/message.h"

/* Clients consume from this queue to get replies without declaring one, and name it in `reply-to`. */
#define CONTENT_REPLY_TO "amq.rabbitmq.reply-to"

/* reply_to: the mailbox behind CONTENT_REPLY_TO; "": the channel does not consume from it.
 * properties: as they arrived. The payload is left out. Returns NULL, or what is wrong. */
const char *content_parse(struct incoming *in, amqp_pool_t *pool, const char *exchange, const char *key,
                          const char *reply_to, const void *properties, size_t size);

struct content {
    amqp_bytes_t exchange, key;
    const void *properties; /* encoded; valid until `scratch` is used again */
    size_t size;
};
void content_of(const mr_message *m, amqp_pool_t *pool, struct encoder *scratch, struct content *out);

#endif
