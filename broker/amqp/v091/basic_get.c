// SPDX-License-Identifier: Apache-2.0
/* basic.get fetches one message with a passive consumer, which the channel keeps for the next time. */
#include <string.h>

#include "amqp/v091/mailboxes.h"

enum { GETTERS_MAX = 64 }; /* that a channel keeps */

static void answer(struct subscriber *k, mr_message *message, uint64_t left) {
    amqp_basic_get_empty_t empty = {0};
    if (message)
        delivery_send(k, message, left);
    else
        channel_send(k->channel, AMQP_BASIC_GET_EMPTY_METHOD, &empty);
}

static void on_fetched(struct subscriber *k, uint64_t ready, const mr_error *error) {
    struct channel *ch = k->channel;
    mr_message *message = NULL;
    ch->all->waits = false;
    if (ch->all->phase != PHASE_OPENED)
        return;
    if (!error) {
        proxy_next(k->consumer, &ch->all->connection->holding.account, &message, NULL);
        answer(k, message, ready);
    } else if (k->reused && (error->code == MR_ENOTFOUND || mr_consumer_error(k->consumer, NULL) != MR_OK)) {
        subscriber_open_for_get(ch, k->queue, k->no_ack); /* the name may stand for a new queue */
        subscriber_retire(k);
    } else {
        channel_refuse(ch, AMQP_BASIC_GET_METHOD, error);
    }
}

void basic_get_from(struct subscriber *k) {
    k->channel->all->waits = true;
    step_fetch(k, 1, on_fetched);
}

void basic_get(struct channel *ch, const amqp_basic_get_t *m) {
    char queue[CHANNEL_TEXT_BYTES];
    struct subscriber *k, *oldest = NULL;
    unsigned getters = 0;
    if (!channel_queue(ch, AMQP_BASIC_GET_METHOD, m->queue, queue))
        return;
    for (k = ch->subscribers; k && k->gets; k = k->next) {
        if (k->cancelled)
            continue;
        if (strcmp(k->queue, queue) == 0) {
            k->no_ack = m->no_ack;
            k->reused = true;
            basic_get_from(k);
            return;
        }
        getters++;
        oldest = k;
    }
    if (getters >= GETTERS_MAX)
        subscriber_retire(oldest);
    if (subscriber_check_room(ch, AMQP_BASIC_GET_METHOD))
        subscriber_open_for_get(ch, queue, m->no_ack);
}
