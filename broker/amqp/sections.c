// SPDX-License-Identifier: Apache-2.0
#include "amqp/sections.h"

bool section_read_descriptor(struct amqp_cursor *c, enum section *section) {
    static const char *const symbols[] = {"amqp:header:list",
                                          "amqp:delivery-annotations:map",
                                          "amqp:message-annotations:map",
                                          "amqp:properties:list",
                                          "amqp:application-properties:map",
                                          "amqp:data:binary",
                                          "amqp:amqp-sequence:list",
                                          "amqp:amqp-value:*",
                                          "amqp:footer:map"};
    struct amqp_value v;
    if (c->at == c->end || *c->at++ != AMQP_DESCRIBED || !amqp_read(c, &v))
        return false;
    uint64_t number = v.code == AMQP_SMALL_ULONG ? v.data[0]
                      : v.code == AMQP_ULONG     ? __builtin_bswap64(get_u64(v.data))
                                                 : 0;
    for (unsigned i = HEADER; i <= FOOTER && !number && amqp_kind(&v) == AMQP_SYMBOL8; i++)
        if (amqp_text_equals(v.data, v.size, symbols[i - HEADER]))
            number = i;
    *section = (enum section)(uint8_t)number;
    return number >= HEADER && number <= FOOTER;
}

bool section_read(struct amqp_cursor *c, enum section *section, struct amqp_value *contents) {
    return section_read_descriptor(c, section) && amqp_read(c, contents);
}

bool section_read_user(const struct amqp_value *properties, struct amqp_value *user) {
    struct amqp_cursor c = amqp_elements(properties);
    struct amqp_value message_id;
    *user = (struct amqp_value){.code = AMQP_NULL};
    if (properties->size && amqp_kind(properties) != AMQP_LIST8)
        return false;
    return properties->count < 2 || (amqp_read(&c, &message_id) && amqp_read(&c, user));
}

bool sections_are_body(struct amqp_cursor c) {
    enum section section;
    struct amqp_value v;
    while (c.at < c.end)
        if (!section_read(&c, &section, &v) || section < DATA)
            return false;
    return true;
}
