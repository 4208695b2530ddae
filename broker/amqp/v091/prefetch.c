// SPDX-License-Identifier: Apache-2.0
/*
 * The limits of basic.qos. The prefetch count is the consumer's credit. It also applies to existing consumers
 * of the channel, as in the standard (RabbitMQ: only to later ones), because Celery changes it while it
 * consumes.
 *
 * Under a limit that a channel's consumers share, each has credit for all free places, because any queue may
 * get the next message. The client library returns the messages that find no place
 * (client/lib/consume/surplus.c).
 *
 * A reader of a stream takes nothing from others, so its messages are fetched ahead of these limits while
 * memory is ample.
 */
#include <string.h>

#include "amqp/v091/channel.h"
#include "base/minmax.h"

#define FAVOURED_USEC (50 * USEC_MS)

/* Without a prefetch limit, so many messages may be on their way to the client. */
enum { WINDOW_MIN = 2, WINDOW_MAX = 8192, WINDOW_BYTES = 8 << 20 };

/* ---- Celery ----
 *
 * A Celery worker means the whole channel, but sets `global` only if the server is called RabbitMQ, and not
 * for quorum queues. Other programs use its library too, so a worker is known by its queue for remote
 * control, or by the headers of a task. */

void prefetch_consuming(const struct subscriber *k) {
    const char *ending = strrchr(k->queue, '.');
    k->channel->all->pidbox |= ending && strcmp(ending, ".pidbox") == 0;
}

static bool has_task_headers(const mr_message *m) {
    static const char *const names[] = {"task", "id", "lang", "root_id"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (!mr_message_header_get(m, names[i], NULL))
            return false;
    return true;
}

static bool is_celery_task(const struct subscriber *k, const mr_message *m) {
    const struct channels *a = k->channel->all;
    if (!a->py_amqp || k->gets || k->quorum)
        return false;
    return a->pidbox || has_task_headers(m);
}

/* ---- places ---- */

uint32_t prefetch_shared(const struct channel *ch) {
    return ch->celery && !ch->prefetch_channel ? ch->prefetch : ch->prefetch_channel;
}

bool prefetch_has_place(const struct subscriber *k) {
    const struct channel *ch = k->channel;
    uint32_t shared = prefetch_shared(ch);
    return k->no_ack || ((!ch->prefetch || k->unacked < ch->prefetch) && (!shared || ch->consumed < shared));
}

/* The first consumer in line that had to return a message gets time to fetch one again. Otherwise the queue
 * with the nearest leader would win every place. */
bool prefetch_gives_way(struct subscriber *k) {
    struct channel *ch = k->channel;
    uint32_t shared = prefetch_shared(ch);
    if (!shared || k->no_ack)
        return false;
    usec_t now = loop_now(ch->all->connection->server->loop);
    if (!ch->favoured && proxy_has_returned(k->consumer)) {
        ch->favoured = k;
        ch->favoured_until = now + FAVOURED_USEC;
    }
    bool kept = ch->favoured && now < ch->favoured_until;
    bool gives_way = kept && ch->favoured != k && ch->consumed + 1 == shared;
    if (gives_way)
        connection_wake(ch->all->connection, ch->favoured_until);
    return gives_way;
}

void prefetch_sending(const struct subscriber *k, const mr_message *m) {
    struct channel *ch = k->channel;
    ch->celery = ch->celery || is_celery_task(k, m);
    if (ch->favoured == k || loop_now(ch->all->connection->server->loop) >= ch->favoured_until)
        ch->favoured = NULL;
}

/* ---- credit ---- */

static void adapt_window(struct subscriber *k) {
    if (k->reads) { /* mr_consumer_options.buffer_bytes limits the bytes */
        k->window = READING_WINDOW;
        return;
    }
    while (k->window > WINDOW_MIN && k->window * k->message_bytes > WINDOW_BYTES)
        k->window /= 2;
    while (k->window < WINDOW_MAX && k->message_bytes && k->window * k->message_bytes <= WINDOW_BYTES / 4)
        k->window *= 2;
}

uint32_t prefetch_credit(const struct subscriber *k) {
    const struct channel *ch = k->channel;
    uint32_t credit = ch->prefetch, shared = prefetch_shared(ch);
    if (k->gets)
        return MR_CREDIT_NONE;
    bool ahead = k->reads && connection_fetches_ahead(ch->all->connection);
    if (!credit || k->no_ack || ahead) /* grows in steps, so that it does not change with each message */
        credit = (k->unacked / k->window + 2) * k->window;
    if (shared && !k->no_ack && !ahead) {
        uint32_t left = shared > ch->consumed ? shared - ch->consumed : 0;
        if (credit > k->unacked + left)
            credit = k->unacked + left;
    }
    if (k->readable && !k->reads && !connection_may_deliver(ch->all->connection, USE_UNACKED, k->unacked))
        credit = MIN(credit, k->unacked); /* further messages go to other consumers */
    return credit == 0 ? MR_CREDIT_NONE : MIN(credit, MR_CREDIT_MAX);
}

void prefetch_set_credit(struct subscriber *k) {
    adapt_window(k);
    uint32_t credit = prefetch_credit(k);
    if (credit == k->credit)
        return;
    k->credit = credit;
    mr_consumer_credit(k->consumer, credit, NULL);
}
