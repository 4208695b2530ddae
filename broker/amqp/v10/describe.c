// SPDX-License-Identifier: Apache-2.0
/* A connection's consumers, for a list of connections. As in RabbitMQ, sessions are not listed as channels.
 */
#include <stdio.h>

#include <proton/transport.h>

#include "amqp/arguments.h"
#include "amqp/v10/engine.h"
#include "client/lib/connections/connections.h"

void engine_keep_properties(struct connection *c, const struct amqp_value *map) {
    amqp_pool_t pool;
    amqp_table_t table;
    init_amqp_pool(&pool, AMQP_FRAME_MIN_SIZE);
    if (amqp_read_arguments(map, &pool, &table))
        listing_keep_properties(c, &table);
    empty_amqp_pool(&pool);
}

void engine_describe(const struct connection *c, Mr__Connection *out, struct roster_page *page) {
    const struct engine *e = c->state;
    out->channel_max = pn_transport_get_channel_max(e->driver.transport);
    out->frame_max = pn_transport_get_max_frame(e->driver.transport);
    out->heartbeat_s =
        (uint32_t)(pn_transport_get_remote_idle_timeout(e->driver.transport) * USEC_MS / USEC_S);
    if (roster_asked(page)->detail != MR__CONNECTION_DETAIL__CONSUMERS)
        return;
    for (const struct consumer *k = e->consumers; k; k = k->next) {
        char queue[sizeof k->address.name + sizeof k->address.part];
        if (!k->consumer || !roster_wants_part(page, k->serial))
            continue;
        bool is_subscription = k->of_stream && k->address.part[0];
        snprintf(queue, sizeof queue, is_subscription ? "%s/%s" : "%s", terminus_queue(&k->address),
                 k->address.part);
        roster_add_consumer(page, k->serial,
                            NEW(connection_consumer, .tag = (char *)pn_link_name(k->link), .queue = queue,
                                .acks = !k->settled, .id = proxy_consumer_id(k->consumer)));
    }
}
