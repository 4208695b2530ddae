// SPDX-License-Identifier: Apache-2.0
/*
 * Messages of AMQP 1.0 as messages of a mailbox, and back.
 *
 *   body: one data section, or a string or binary value   payload: its bytes
 *   any other body                                        payload: the encoded sections
 *   group-id                                              key
 *   message-id, correlation-id, reply-to, subject, to,
 *   content-type, content-encoding                        headers of these names, as text
 *   application-properties                                headers, as text
 *   priority, ttl; x-opt-delivery-time and -delay;
 *   x-deduplication-header                                attributes
 *   all bytes before the payload                          header "amqp"; none for a bare data section
 *
 * To another AMQP client, the header "amqp" and the payload are sent as they are, so it receives the
 * message bit for bit. Only the header section changes, for first-acquirer and delivery-count, and the
 * annotations, for exchanges, deaths and what consumers have noted.
 * For other messages, the sections are built from key and headers, unless conversion.h applies.
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_MESSAGE_H
#define MAILROOM_AMQP_MESSAGE_H

#include "amqp/value.h"
#include "base/codec.h"
#include "client/include/mailroom.h"
#include "model/annotations.h"
#include "model/queue_names.h"

#define MESSAGE_AMQP_HEADER HEAD_HEADER
#define MESSAGE_091_HEADER  "amqp-0-9-1" /* see content.h */


#define MESSAGE_DELIVERY_TIME  "x-opt-delivery-time"
#define MESSAGE_DELIVERY_DELAY "x-opt-delivery-delay"

enum { MESSAGE_HEAD_BYTES_MAX = 65535 /* before the payload: the limit of a header's value */ };

/* Initially zeroed; use it again for the next message. */
struct incoming {
    mr_publication publication; /* points into `texts` and the parsed message */
    mr_header headers[MR_HEADERS_MAX];
    const char *to; /* address; NULL: none */
    size_t to_size;
    struct amqp_value user;       /* user-id; size 0: none */
    struct amqp_value subject;    /* likewise */
    struct amqp_cursor message_id; /* encoded; empty: none */
    char id[256];                 /* for publication.id */
    char key[AMQP_TEXT_BYTES];    /* for publication.key, if the publisher gave a number */
    struct encoder head, texts;
};

/* The name of a header that only clients of one protocol can read. */
bool message_is_head(const void *name, size_t size);

/* The id with which a message was published, also if it is a dead letter now. NULL: it had none. A consumer
 * of a native message gets it as the message-id, which deduplicates nothing if it is published again. */
const char *message_published_id(const mr_message *m, size_t *size);

/* The annotations that consumers have added. Each value is well formed. */
void message_annotations(const mr_message *m, struct annotations *out);

/* The sections of a message's head. A missing one is null. */
struct message_sections {
    struct amqp_value header, annotations, properties, application;
    const uint8_t *body; /* what follows them */
};
struct message_sections message_sections(const uint8_t *head, size_t size);
/* The header "amqp". NULL: there is none, or it forms no message with the payload. */
const uint8_t *message_stored_head(const mr_message *m, size_t *size);

/* For a message of any protocol: start, add headers, end. Headers that do not fit are left out: they are
 * in `head`, which incoming_end adds as header `head_name` (NULL: not needed). */
void incoming_start(struct incoming *in);
void incoming_header(struct incoming *in, const void *name, size_t name_size, const void *value, size_t size);
void incoming_end(struct incoming *in, const char *head_name);
/* Then leave out more, to make room for what the client library adds: the attributes, and if the message is
 * `routed` through a named exchange, that and the key. */
void incoming_fit(struct incoming *in, bool routed);

/* A message of AMQP 1.0. Returns NULL, or what is wrong with it. */
const char *incoming_parse(struct incoming *in, const void *data, size_t size);
void incoming_free(struct incoming *in);

/* Write everything before the payload into `head`, whose old contents are lost. `wall`: the time now.
 * A message `of_stream` gets its offset as an annotation, and its ttl does not run.
 * `queue` is the routing key of a message that has passed no exchange; NULL: such a message gets none.
 * `published` is the header "amqp", or a converted head; it may be NULL. */
void outgoing_head(const uint8_t *published, size_t size, const mr_message *m, int64_t wall, bool of_stream,
                   const char *queue, struct encoder *head);

#endif
