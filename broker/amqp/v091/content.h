// SPDX-License-Identifier: Apache-2.0
/*
 * Messages of AMQP 0-9-1 as messages of a mailbox, and back.
 *
 *   body                                         payload
 *   content-type, content-encoding, message-id,
 *   correlation-id, reply-to, type, expiration,
 *   user-id, app-id                              headers of these names
 *   headers                                      headers, as text (n = 5 -> "5"); group-id is the key
 *   priority, expiration, and the headers
 *   x-opt-delivery-time, x-deduplication-header  attributes
 *   the headers CC and BCC                       more routing keys; BCC is removed
 *   exchange, routing key and all properties     header "amqp-0-9-1", repeated for each 65,535 bytes
 *
 * Another client of AMQP 0-9-1 gets the properties from the last one, bit for bit. For other messages
 * they are built from key and headers, unless ../conversion.h applies. A dead letter also gets its history
 * (x_death.h).
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_CONTENT_H
#define MAILROOM_AMQP_CONTENT_H

#include "amqp/conversion.h"
#include "amqp/v091/framing.h"

/* Clients consume from this queue to get replies without declaring one, and name it in `reply-to`. */
#define CONTENT_REPLY_TO "amq.rabbitmq.reply-to"

/* A message as its publisher sent it, without the body. */
struct content_source {
    const char *exchange, *key;
    const char *reply_to; /* the queue behind CONTENT_REPLY_TO; "": the channel does not consume from it */
    amqp_bytes_t properties;
};

/* Returns NULL, or what is wrong. in->publication also points into `pool`. *user_id: its bytes are NULL if
 * the message names no user. */
const char *content_parse(struct incoming *in, amqp_pool_t *pool, const struct content_source *from,
                          amqp_bytes_t *user_id);

/* The consumer of a message. */
struct content_reader {
    const char *queue;
    bool counts_deliveries; /* add x-delivery-count */
    bool of_stream;         /* add x-stream-offset */
    size_t frame_max;
};

struct content {
    amqp_bytes_t exchange, key;
    const void *properties; /* encoded; valid until `pool` or `scratch` is used again */
    size_t size;
    bool has_sections; /* see conversion_to_091 */
};
void content_of(const mr_message *m, const struct content_reader *reader, amqp_pool_t *pool,
                struct encoder *scratch, struct content *out);

#endif
