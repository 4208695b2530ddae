// SPDX-License-Identifier: Apache-2.0
#include "amqp/properties.h"

#include <stdio.h>
#include <string.h>

enum { HEAD_PARTS_MAX = 3 }; /* the properties came in one frame */

amqp_basic_properties_t *properties_decode(amqp_pool_t *pool, amqp_bytes_t encoded) {
    void *decoded;
    if (encoded.len < 2 || amqp_decode_properties(AMQP_BASIC_CLASS, pool, encoded, &decoded) < 0)
        return NULL;
    amqp_basic_properties_t *p = decoded;
    p->_flags &= UINT16_MAX; /* further words of flags stand for no properties */
    if (!(p->_flags & AMQP_BASIC_HEADERS_FLAG))
        p->headers = amqp_empty_table;
    return p;
}

static amqp_bytes_t join_head(const mr_message *m, amqp_pool_t *pool) {
    size_t size = 0, name_size, parts = 0;
    const char *name;
    const void *part = mr_message_header_get(m, MESSAGE_091_HEADER, &size);
    if (size < MESSAGE_HEAD_BYTES_MAX)
        return (amqp_bytes_t){size, (void *)(uintptr_t)part};
    struct encoder all = {0};
    for (size_t i = 0; mr_message_header(m, i, &name, &name_size, &part, &size) == 0; i++)
        if (amqp_text_equals(name, name_size, MESSAGE_091_HEADER) && parts++ < HEAD_PARTS_MAX)
            encode_raw(&all, part, size);
    amqp_bytes_t joined = {all.size, pool_text(pool, (amqp_bytes_t){all.size, all.data})};
    encoder_free(&all);
    return joined;
}

static amqp_bytes_t read_short(struct decoder *d) {
    size_t size = decode_u8(d);
    return (amqp_bytes_t){size, (void *)(uintptr_t)decode_raw(d, size)};
}

amqp_basic_properties_t *properties_stored(const mr_message *m, amqp_pool_t *pool, struct published *out) {
    amqp_bytes_t head = join_head(m, pool);
    if (!head.len)
        return NULL;
    struct decoder d = decoder_of(head.bytes, head.len);
    out->exchange = read_short(&d);
    out->key = read_short(&d);
    if (d.failed)
        return NULL;
    out->encoded = (amqp_bytes_t){decoder_left(&d), (uint8_t *)head.bytes + d.position};
    return properties_decode(pool, out->encoded);
}

bool properties_alias_key(amqp_bytes_t *key, amqp_pool_t *pool) {
    const size_t start = strlen(QUEUE_REPLY_TO);
    if (!route_name_is_generated(QUEUE_REPLY_TO, key->bytes, key->len))
        return false;
    char *alias = pool_alloc(pool, ROUTE_NAME_BYTES);
    snprintf(alias, ROUTE_NAME_BYTES, QUEUE_REPLY_ALIAS "%.*s", (int)(key->len - start),
             (const char *)key->bytes + start);
    *key = bytes_text(alias);
    return true;
}

bool properties_alias_reply_to(amqp_basic_properties_t *p, amqp_pool_t *pool) {
    return p->_flags & AMQP_BASIC_REPLY_TO_FLAG && properties_alias_key(&p->reply_to, pool);
}
