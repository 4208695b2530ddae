// SPDX-License-Identifier: Apache-2.0
/* Reads what an AMQP 0-9-1 publisher has sent from the header MESSAGE_091_HEADER (v091/content.h). Pure. */
#ifndef MAILROOM_AMQP_PROPERTIES_H
#define MAILROOM_AMQP_PROPERTIES_H

#include "amqp/message.h"
#include "front/table.h"

enum {
    PROPERTIES_SHORT_BYTES_MAX = 255 /* of a short string */,
    PROPERTIES_PERSISTENT = 2 /* delivery mode */
};

struct published {
    amqp_bytes_t exchange, key;
    amqp_bytes_t encoded; /* the properties */
};

/* NULL: malformed. */
amqp_basic_properties_t *properties_decode(amqp_pool_t *pool, amqp_bytes_t encoded);
/* NULL: the message has none, or malformed ones: a native client may have written any such header. The
 * results point into the message and the pool. */
amqp_basic_properties_t *properties_stored(const mr_message *m, amqp_pool_t *pool, struct published *out);

/* Replaces an address of direct reply-to by its alias (model/queue_names.h), in the pool. False: there is no
 * such address. */
bool properties_alias_key(amqp_bytes_t *key, amqp_pool_t *pool);
bool properties_alias_reply_to(amqp_basic_properties_t *p, amqp_pool_t *pool);

#endif
