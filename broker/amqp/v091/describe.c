// SPDX-License-Identifier: Apache-2.0
/* A connection's channels and consumers, for a list of connections. */
#include "amqp/v091/channel.h"
#include "client/lib/connections/connections.h"

static uint64_t place_of(const struct channel *ch, uint32_t consumer_serial) {
    return (uint64_t)ch->serial << 32 | consumer_serial;
}

static void add_channel(const struct channel *ch, struct roster_page *page) {
    roster_add_channel(page, place_of(ch, 0),
                       NEW(connection_channel, .number = ch->number, .confirms = ch->mode == MODE_CONFIRM,
                           .transactional = ch->mode == MODE_TX, .consumers = HASH_COUNT(ch->by_tag),
                           .prefetch = ch->prefetch, .shared_prefetch = prefetch_shared(ch),
                           .unacked = HASH_COUNT(ch->deliveries) - ch->settlements_count,
                           .unconfirmed = ch->mode == MODE_CONFIRM ? ch->publications_count : 0,
                           .uncommitted = ch->uncommitted_count, .uncommitted_acks = ch->settlements_count));
}

static void add_consumers(const struct channel *ch, struct roster_page *page) {
    for (struct subscriber *k = ch->by_tag; k; k = k->hh.next)
        if (roster_wants_part(page, place_of(ch, k->serial)))
            roster_add_consumer(page, place_of(ch, k->serial),
                                NEW(connection_consumer, .channel = ch->number, .tag = k->tag,
                                    .queue = k->queue, .acks = !k->no_ack, .exclusive = k->exclusive,
                                    .prefetch = k->no_ack ? 0 : ch->prefetch, .arguments = k->arguments,
                                    .id = proxy_consumer_id(k->consumer)));
}

void channels_describe(const struct connection *c, Mr__Connection *out, struct roster_page *page) {
    const struct channels *a = c->state;
    Mr__ConnectionDetail detail = roster_asked(page)->detail;
    out->channel_count = c->channels.held;
    out->channel_max = a->channel_max;
    out->frame_max = a->frame_max;
    out->heartbeat_s = (uint32_t)(a->heartbeat / USEC_S);
    bool lists_consumers = detail == MR__CONNECTION_DETAIL__CONSUMERS && c->consumers;
    if (!lists_consumers && detail != MR__CONNECTION_DETAIL__CHANNELS)
        return;
    for (const struct channel *ch = a->channels; ch; ch = ch->hh.next) {
        if (ch->closing || !roster_wants_part(page, place_of(ch, UINT32_MAX)))
            continue;
        if (lists_consumers)
            add_consumers(ch, page);
        else
            add_channel(ch, page);
    }
}
