// SPDX-License-Identifier: Apache-2.0
/* The sections of an AMQP 1.0 message (part 3.2 of the standard). Pure. */
#ifndef MAILROOM_AMQP_SECTIONS_H
#define MAILROOM_AMQP_SECTIONS_H

#include "amqp/value.h"

enum section {
    HEADER = 0x70,
    DELIVERY_ANNOTATIONS = 0x71,
    MESSAGE_ANNOTATIONS = 0x72,
    PROPERTIES = 0x73,
    APPLICATION_PROPERTIES = 0x74,
    DATA = 0x75,
    SEQUENCE = 0x76,
    VALUE = 0x77,
    FOOTER = 0x78
};

/* The fields of the header section. */
enum { DURABLE, PRIORITY, TTL, FIRST_ACQUIRER, DELIVERY_COUNT, HEADER_FIELDS };

/* The descriptor is a number or a symbol. Both return false if no section follows. */
bool section_read_descriptor(struct amqp_cursor *c, enum section *section);
bool section_read(struct amqp_cursor *c, enum section *section, struct amqp_value *contents);
/* The user-id in a properties section; its size is 0 if there is none. False: the section is malformed. */
bool section_read_user(const struct amqp_value *properties, struct amqp_value *user);
/* True: the bytes are sections of a body and its footer, or none. */
bool sections_are_body(struct amqp_cursor c);

#endif
