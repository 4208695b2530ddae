// SPDX-License-Identifier: Apache-2.0
/* basic.get fetches one message with a passive consumer, which the channel keeps for the next time. */
#include <string.h>

#include "amqp/v091/mailboxes.h"
#include "base/xalloc.h"

enum {
    GETTERS_MAX = 64,     /* that a channel keeps */
    CREDIT_WAIT_MS = 1000 /* another consumer may have taken the message */
};

static void answer(struct subscriber *k, mr_message *message, uint64_t left) {
    amqp_basic_get_empty_t empty = {0};
    if (message)
        delivery_send(k, message, left);
    else
        channel_send(k->channel, AMQP_BASIC_GET_EMPTY_METHOD, &empty);
}

/* ---- nodes of release 0.1 cannot fetch: count the messages, then give credit for one ---- */

struct credited_get {
    struct call call;
    struct queue_mailbox queue;
    struct queue_counts counts;
    struct subscriber *subscriber;
    mr_consumer *consumer; /* taken from it, because the channel may end meanwhile */
    uint32_t credit;
    mr_message *message;
};

static void run_credited(struct call *call) {
    struct credited_get *g = (struct credited_get *)call;
    if (!queue_open(call, &g->queue) || !queue_count(call, &g->queue, &g->counts) || !g->counts.ready)
        return;
    mr_consumer_flush(g->consumer, MR_TIMEOUT_DEFAULT, NULL);
    mr_consumer_credit(g->consumer, g->credit, NULL);
    mr_consumer_next(g->consumer, CREDIT_WAIT_MS, &g->message, NULL);
    mr_consumer_credit(g->consumer, MR_CREDIT_NONE, NULL);
    g->counts.ready--;
}

static void on_credited(struct channel *ch, struct call *call) {
    struct credited_get *g = (struct credited_get *)call;
    (void)ch;
    g->subscriber->consumer = g->consumer;
    answer(g->subscriber, g->message, g->counts.ready);
    call->release = NULL;
}

static void release_credited(struct call *call) {
    struct credited_get *g = (struct credited_get *)call;
    mr_message_free(g->message);
    mr_consumer_close_async(g->consumer);
}

static void get_with_credit(struct subscriber *k) {
    struct credited_get *g = xcalloc(1, sizeof *g);
    g->call = (struct call){.method = AMQP_BASIC_GET_METHOD,
                            .run = run_credited,
                            .reply = on_credited,
                            .release = release_credited};
    memcpy(g->queue.name, k->queue, sizeof k->queue);
    g->subscriber = k;
    g->consumer = k->consumer;
    g->credit = k->unacked + 1;
    k->consumer = NULL;
    call_start(k->channel->all, k->channel, &g->call);
}

/* ---- fetching ---- */

static void on_fetched(struct subscriber *k, uint64_t ready, const mr_error *error) {
    struct channel *ch = k->channel;
    mr_message *message = NULL;
    ch->all->waits = false;
    if (ch->all->phase != PHASE_OPENED)
        return;
    if (!error) {
        mr_consumer_next(k->consumer, 0, &message, NULL);
        answer(k, message, ready);
    } else if (k->reused && (error->code == MR_ENOTFOUND || mr_consumer_error(k->consumer, NULL) != MR_OK)) {
        subscriber_open_for_get(ch, k->queue, k->no_ack); /* the name may stand for a new queue */
        subscriber_retire(k);
    } else if (error->code == MR_EVERSION) {
        get_with_credit(k);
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
    subscriber_open_for_get(ch, queue, m->no_ack);
}
