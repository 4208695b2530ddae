// SPDX-License-Identifier: Apache-2.0
/*
 * A consumer gets a message of the other AMQP version as RabbitMQ converts it. The source is what the
 * publisher has sent. The result is what a publisher of the consumer's version would have sent; the usual
 * code then adds counts and deaths.
 *
 *   AMQP 1.0                                      AMQP 0-9-1
 *   properties                                    properties: see the table in conversion.c
 *   durable, priority, ttl                        delivery mode, priority, expiration
 *   application properties                        headers with simple values (typed_fields.h)
 *   annotations that begin with "x-"              headers of these names
 *   annotations x-cc and x-basic-type             header CC, property type
 *   data sections                                 body
 *   one string or binary value                    body; RabbitMQ would encode it
 *   any other body                                the encoded sections, with the type "amqp-1.0"
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_CONVERSION_H
#define MAILROOM_AMQP_CONVERSION_H

#include "amqp/properties.h"

/* Returns NULL if no client of AMQP 1.0 has published the message. Headers beyond `header_bytes` are left
 * out. *has_sections: the body is not the payload itself, but the result of conversion_join_body. */
amqp_basic_properties_t *conversion_to_091(const mr_message *m, size_t header_bytes, amqp_pool_t *pool,
                                           bool *has_sections);
/* Appends the contents of the payload's data sections. */
void conversion_join_body(const mr_message *m, struct encoder *out);

/* Calls outgoing_head for a message of any protocol. True: it is of AMQP 0-9-1, and was converted. */
bool conversion_head(const mr_message *m, int64_t wall, bool of_stream, const char *queue,
                     struct encoder *head);

#endif
