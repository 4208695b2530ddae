// SPDX-License-Identifier: Apache-2.0
/* The consumer from which reply/ takes the replies to its requests. */
#include "client/lib/consume/consume_private.h"

mr_consumer *reply_consumer_open(mr_temporary *owner, uint32_t credit, const uint8_t id[16]) {
    mr_consumer_options options = {.credit = credit, .owner = owner};
    mr_consumer *k = consumer_new(owner->consumer.client, owner->consumer.mailbox, &options, id);
    k->role = ROLE_REPLIES;
    k->internal = owner->consumer.internal = true;
    return k;
}

void reply_consumer_close(mr_consumer *k, mr_temporary *owner) {
    consumer_abandon(k);
    consumer_drop(k);
    consumer_abandon(&owner->consumer);
    consumer_drop(&owner->consumer);
}

mr_message *reply_consumer_next(mr_consumer *k) {
    return run_pop(k, loop_now(k->client->loop));
}

void reply_consumer_ack(mr_message *m, bool awaited) {
    settle_add(m, MR_ACK, 0, NULL, NULL, NULL);
    m->freed = !awaited;
    m->run->consumer->client->consuming->delivered += awaited;
}
