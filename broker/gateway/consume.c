// SPDX-License-Identifier: Apache-2.0
/*
 * Consumers. on_subscribe adds a consumer and attaches it to the leader of each partition. on_ready notes
 * which partitions have messages, and consume_turn lends them credit. on_shard_delivery forwards messages
 * to the client. on_settle splits the client's settlements by partition; on_shard_settle_reply frees the
 * credit and replies to the client.
 *
 * A new leader is informed of the messages that consumers hold (Attach), gets the settlements that have no
 * reply yet, and then AttachDone.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/counters.h"
#include "base/crc.h"
#include "base/level.h"
#include "base/log.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"

/* In an Attach, so that it fits into a frame: an encoded Mr__Held has at most 48 bytes. The leader delivers
 * the other messages again. */
enum { ATTACH_RANGES_MAX = FRAME_HEADER_BYTES_MAX / 48 };

#define TEXT_RECONNECTED "the consumer reconnected in another session"

static ProtobufCBinaryData id_bytes(const uint8_t id[CONSUMER_ID_BYTES]) {
    return (ProtobufCBinaryData){CONSUMER_ID_BYTES, (uint8_t *)(uintptr_t)id};
}

static struct consumer *by_handle(const struct session *s, uint32_t handle) {
    struct consumer *c;
    HASH_FIND(hh_handle, s->consumers, &handle, sizeof handle, c);
    return c;
}

/* Whether a frame about the partition comes from its leader, and the mailbox is known. */
static bool leads(const struct shard_link *l, const struct map_partition *p) {
    return p && p->mailbox && p->leader != 0 && p->leader == l->member;
}

/* The consumer that a leader's frame names. NULL: it is unknown, or the shard does not lead the partition. */
static struct consumer *find_named(const struct shard_link *l, const struct map_partition *p,
                                   const ProtobufCBinaryData *id, const char *subscription) {
    const struct consumers *t = &l->gateway->consumers;
    if (!leads(l, p) || id->len != CONSUMER_ID_BYTES)
        return NULL;
    const struct group *group = consumers_group(t, p->mailbox->id, subscription);
    return group ? consumers_find(t, group, id->data) : NULL;
}

/* ---- attach and detach ---- */

/* Each new leader of partition 0 chooses again, and only the gateway of the chosen consumer is informed. So
 * the choice of an earlier leader is not forwarded. */
static void forward_choice(const struct consumer *c, const struct map_partition *p, struct shard_link *l) {
    Mr__ActiveConsumer m = MR__ACTIVE_CONSUMER__INIT;
    const struct map_partition *first = p->mailbox->partitions[0];
    if (!c->choice || p->number == 0 || link_level(l->link) < LEVEL_PARTITIONS)
        return;
    if (first && c->choice_epoch < first->epoch)
        return;
    m.partition = p->id;
    m.consumer_id = id_bytes(c->key.id);
    m.subscription = c->group->subscription;
    m.choice = c->choice;
    frame_send_active_consumer(l->link, &m, NULL, 0);
}

static void attach(struct gateway *g, struct consumer *c, const struct map_partition *p,
                   struct shard_link *l) {
    struct part *part = &c->parts[p->number];
    const struct session *s = sessions_find(g, c->session);
    Mr__Attach m = MR__ATTACH__INIT;
    size_t n = part->unacked.count < ATTACH_RANGES_MAX ? part->unacked.count : ATTACH_RANGES_MAX;
    Mr__Held *held = xcalloc(n + 1, sizeof *held);
    m.held = xcalloc(n + 1, sizeof *m.held);
    for (size_t i = 0; i < n; i++) {
        const struct unacked_range *from = unacked_at(&part->unacked, i);
        mr__held__init(&held[i]);
        held[i].partition = part->number;
        held[i].first_offset = from->first;
        held[i].count = from->count;
        held[i].epoch = from->epoch;
        held[i].delivery_number = from->number;
        m.held[m.n_held++] = &held[i];
    }
    m.partition = p->id;
    m.consumer_id = id_bytes(c->key.id);
    m.subscription = c->group->subscription;
    m.client = c->client;
    m.host = (char *)(uintptr_t)(s ? link_peer(s->link) : "");
    m.connection = c->connection;
    m.total_credit = c->credit;
    m.epoch = p->epoch;
    if (frame_send_attach(l->link, &m, NULL, 0) == ERR_OK)
        consumer_attaching(&g->consumers, c, p->number, p->epoch);
    forward_choice(c, p, l);
    free(m.held);
    free(held);
}

/* Also sent to leaders that do not seem to have the consumer attached. If one has, the consumer would keep
 * its place there, before all others of an exclusive mailbox. */
static void detach(struct gateway *g, struct consumer *c, bool clean) {
    const struct map_mailbox *box = map_find_id(&g->map, c->group->mailbox);
    Mr__Detach m = MR__DETACH__INIT;
    m.consumer_id = id_bytes(c->key.id);
    m.subscription = c->group->subscription;
    m.clean = clean;
    for (size_t i = 0; box && i < box->partition_count; i++) {
        struct map_partition *p = box->partitions[i];
        struct shard_link *l = p ? shards_leader(g, p) : NULL;
        if (!l)
            continue;
        m.partition = p->id;
        frame_send_detach(l->link, &m, NULL, 0);
    }
}

/* Not attached, or in another epoch. */
static bool unattached(const struct part *part, const struct map_partition *p) {
    return part->state == PART_IDLE || part->epoch != p->epoch;
}

static void attach_everywhere(struct gateway *g, struct consumer *c, const struct map_mailbox *box) {
    for (size_t i = 0; i < box->partition_count; i++) {
        const struct map_partition *p = box->partitions[i];
        struct shard_link *l = p && unattached(&c->parts[i], p) ? shards_leader(g, p) : NULL;
        if (l)
            attach(g, c, p, l);
    }
}

void on_attach_reply(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__AttachReply *m = header;
    const struct map_partition *p = map_find_partition(&g->map, m->partition);
    struct consumer *c = find_named(l, p, &m->consumer_id, m->subscription);
    if (!c || (m->connection && m->connection != c->connection))
        return;
    if (m->code == ERR_OK)
        consumer_attached(&g->consumers, c, p->number);
    else
        /* The shard does not lead yet, or does not know the subscription yet: Led, the next retry or the
         * map will attach the consumer. ERR_EXISTS: the consumer has reconnected through another gateway;
         * its session here is dead and will time out. */
        consumer_idle(&g->consumers, c, p->number);
}

void on_active_consumer(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__ActiveConsumer *m = header;
    const struct map_partition *from = map_find_partition(&g->map, m->partition);
    struct consumer *c = find_named(l, from, &m->consumer_id, m->subscription);
    if (!c)
        return;
    c->choice = m->choice;
    c->choice_epoch = from->epoch;
    for (uint32_t i = 0; i < c->group->partitions; i++) {
        const struct map_partition *p = from->mailbox->partitions[i];
        struct shard_link *leader = p && c->parts[i].state != PART_IDLE ? shards_leader(g, p) : NULL;
        if (leader)
            forward_choice(c, p, leader);
    }
}

/* ---- the end of a consumer ---- */

static void send_consumer_end(struct gateway *g, const struct consumer *c, enum err code, const char *text) {
    struct session *s = sessions_find(g, c->session);
    Mr__ConsumerEnd m = MR__CONSUMER_END__INIT;
    if (!s)
        return;
    m.consumer = c->handle;
    m.code = code;
    m.text = (char *)(uintptr_t)text;
    frame_send_consumer_end(s->link, &m, NULL, 0);
}

static void remove_consumer(struct gateway *g, struct consumer *c) {
    struct session *s = sessions_find(g, c->session);
    if (s)
        HASH_DELETE(hh_handle, s->consumers, c);
    consumers_remove(&g->consumers, c);
    counters_sub(COUNTER_consumers, 1);
}

static void end_consumer(struct gateway *g, struct consumer *c, bool clean, enum err code, const char *text) {
    detach(g, c, clean);
    send_consumer_end(g, c, code, text);
    remove_consumer(g, c);
}

void on_unsubscribe(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Unsubscribe *m = header;
    struct consumer *c = by_handle(s, m->consumer);
    if (c)
        end_consumer(s->gateway, c, true, ERR_OK, "");
}

void on_detached(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__Detached *m = header;
    const struct map_partition *p = map_find_partition(&l->gateway->map, m->partition);
    struct consumer *c = find_named(l, p, &m->consumer_id, m->subscription);
    if (!c || c->parts[p->number].state != PART_ATTACHED)
        return;
    /* ERR_EXISTS: it has moved to another gateway. Leaders that do not know that yet must not remove it */
    end_consumer(l->gateway, c, m->code != ERR_EXISTS || MUTATED(moved_released),
                 m->code ? (enum err)m->code : ERR_CLOSED, err_text((int)m->code));
}

void consume_session_ended(struct session *s) {
    struct consumer *c, *tmp;
    HASH_ITER(hh_handle, s->consumers, c, tmp) {
        detach(s->gateway, c, false);
        remove_consumer(s->gateway, c);
    }
}

void consume_check_rights(struct session *s) {
    struct gateway *g = s->gateway;
    struct consumer *c, *tmp;
    char text[ERR_DETAIL_BYTES];
    HASH_ITER(hh_handle, s->consumers, c, tmp) {
        const struct map_mailbox *box = map_find_id(&g->map, c->group->mailbox);
        if (box && rights_lack(s, RIGHT_CONSUME, box->name, text))
            end_consumer(g, c, true, ERR_DENIED, text);
    }
}

/* Ends all consumers of the group. The last one frees it. */
static void end_group(struct gateway *g, struct group *group, enum err code, const char *text) {
    struct consumer *c, *tmp;
    DL_FOREACH_SAFE(group->consumers, c, tmp) {
        end_consumer(g, c, true, code, text);
    }
}

void consume_check_subscriptions(struct gateway *g, const struct map_mailbox *box) {
    struct group *group = consumers_groups(&g->consumers, box->id);
    while (group) {
        struct group *next = group->next_of_mailbox;
        if (!map_has_subscription(box, group->subscription))
            end_group(g, group, map_lacks(&g->map), "the subscription was deleted");
        group = next;
    }
}

/* ---- subscribe ---- */

static void subscribe(struct session *s, const Mr__Subscribe *m, const struct map_mailbox *box) {
    struct gateway *g = s->gateway;
    uint8_t id[CONSUMER_ID_BYTES];
    rights_consumer_id(s, m->consumer_id.data, id);
    const struct group *group = consumers_group(&g->consumers, box->id, m->subscription);
    struct consumer *c = group ? consumers_find(&g->consumers, group, id) : NULL;
    if (c && m->connection && m->connection < c->connection) {
        frame_send_failure(s->link, m->request, ERR_CLOSED, TEXT_RECONNECTED);
        return;
    }
    /* The consumer has reconnected while its old session still exists. It will be attached again. Then
     * leaders release deliveries that the client has not received, and a Detached that was sent before the
     * AttachReply is ignored. */
    if (c && c->session != s->number)
        send_consumer_end(g, c, ERR_CLOSED, TEXT_RECONNECTED);
    if (c)
        remove_consumer(g, c);
    c = consumers_add(&g->consumers, box->id, m->subscription, (uint32_t)box->partition_count, id,
                      *m->client ? m->client : s->name, m->credit, &s->lent_bytes);
    if (!c) {
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, "consumers",
                  "refused a consumer of %s: too many on this node", link_peer(s->link));
        frame_send_failure(s->link, m->request, ERR_BUSY, "too many consumers on this gateway");
        return;
    }
    counters_add(COUNTER_consumers, 1);
    for (size_t i = 0; i < m->n_held; i++) {
        const Mr__Held *h = m->held[i];
        struct unacked_range range = {
            .first = h->first_offset, .count = h->count, .epoch = h->epoch, .number = h->delivery_number};
        consumer_present(&g->consumers, c, h->partition, &range);
    }
    c->session = s->number;
    c->handle = m->consumer;
    c->connection = m->connection;
    HASH_ADD(hh_handle, s->consumers, handle, sizeof c->handle, c);
    consumer_pause(&g->consumers, c, s->paused);
    Mr__Subscribed reply = MR__SUBSCRIBED__INIT;
    reply.request = m->request;
    reply.consumer = m->consumer;
    reply.mailbox_id = box->id;
    reply.partitions = (uint32_t)box->partition_count;
    reply.ack_timeout_us = box->settings.ack_timeout;
    reply.any_order = box->settings.dispatch != DISPATCH_EXCLUSIVE && box->settings.dispatch != DISPATCH_KEY;
    frame_send_subscribed(s->link, &reply, NULL, 0);
    attach_everywhere(g, c, box);
}

void on_subscribe(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Subscribe *m = header;
    const struct map_mailbox *box = map_find(&s->gateway->map, m->mailbox);
    if (m->consumer_id.len != CONSUMER_ID_BYTES || by_handle(s, m->consumer)) {
        link_refuse(link, ERR_PROTOCOL, "SUBSCRIBE: expected a consumer id of %d bytes and an unused handle",
                    CONSUMER_ID_BYTES);
        return;
    }
    char text[ERR_DETAIL_BYTES];
    if (rights_lack(s, RIGHT_CONSUME, m->mailbox, text)) {
        frame_send_failure(link, m->request, ERR_DENIED, text);
        return;
    }
    enum err missing = map_missing(&s->gateway->map, m->mailbox, m->subscription, text);
    if (missing) { /* the client may know of a new mailbox earlier than this node's map */
        if (!session_park(s, NULL))
            frame_send_failure(link, m->request, missing, text);
        return;
    }
    for (size_t i = 0; i < m->n_held; i++) {
        const Mr__Held *h = m->held[i];
        if (h->partition < box->partition_count && h->count > 0 && h->first_offset <= UINT64_MAX - h->count)
            continue;
        frame_send_failure(link, m->request, ERR_INVALID, "a held delivery does not belong to this mailbox");
        return;
    }
    if (HASH_CNT(hh_handle, s->consumers) >= SESSION_CONSUMERS_MAX)
        frame_send_failure(link, m->request, ERR_BUSY, "too many consumers in this session");
    else
        subscribe(s, m, box);
}

void on_credit(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Credit *m = header;
    struct consumer *c = by_handle(s, m->consumer);
    if (!c)
        return; /* it has ended, and ConsumerEnd was sent */
    uint64_t credit = m->credit || !m->more ? m->credit : (uint64_t)c->credit + m->more;
    consumer_credit(&s->gateway->consumers, c, credit < UINT32_MAX ? (uint32_t)credit : UINT32_MAX);
}

/* ---- lending ---- */

static_assert(
    GATEWAY_QUEUE_PAUSE_BYTES + 2 * SESSION_LENT_BYTES_MAX + CONFIG_MESSAGE_BYTES_MAX <=
        LINK_QUEUED_BYTES_DEFAULT,
    "a session's send queue has room for everything that credit was lent for, and one message more");

void on_ready(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__Ready *m = header;
    const struct map_partition *p = map_find_partition(&l->gateway->map, m->partition);
    if (!leads(l, p))
        return;
    struct group *group = consumers_group(&l->gateway->consumers, p->mailbox->id, m->subscription);
    if (group)
        consumers_ready(&l->gateway->consumers, group, p->number, m->messages, m->message_bytes);
}

void on_credit_back(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__CreditBack *m = header;
    const struct map_partition *p = map_find_partition(&l->gateway->map, m->partition);
    struct consumer *c = find_named(l, p, &m->consumer_id, m->subscription);
    if (c)
        consumer_credit_back(&l->gateway->consumers, c, p->number, m->credit);
}

static void send_lend(void *ctx, const struct part *part, uint32_t more) {
    struct gateway *g = ctx;
    const struct group *group = part->consumer->group;
    const struct map_mailbox *box = map_find_id(&g->map, group->mailbox);
    const struct map_partition *p = box ? box->partitions[part->number] : NULL;
    struct shard_link *l = p ? shards_leader(g, p) : NULL;
    Mr__Lend m = MR__LEND__INIT;
    if (!l)
        return; /* gateway_leader_lost resets the lent credit */
    m.partition = p->id;
    m.consumer_id = id_bytes(part->consumer->key.id);
    m.subscription = (char *)(uintptr_t)group->subscription;
    m.more = more;
    m.message_bytes = 2 * part->lent_message_bytes;
    m.total_credit = part->consumer->credit;
    frame_send_lend(l->link, &m, NULL, 0);
}

/* Reports a changed credit to all leaders, also to those that are not lent more now. */
static void send_credit(struct gateway *g, struct consumer *c) {
    if (!c->credit_changed)
        return;
    c->credit_changed = false;
    for (uint32_t i = 0; i < c->group->partitions; i++)
        if (c->parts[i].state == PART_ATTACHED)
            send_lend(g, &c->parts[i], 0);
}

void consume_turn(struct gateway *g) {
    consumers_pump(&g->consumers, send_lend, g);
}

void consume_pause(struct session *s, bool paused) {
    struct consumer *c, *tmp;
    HASH_ITER(hh_handle, s->consumers, c, tmp) {
        consumer_pause(&s->gateway->consumers, c, paused);
    }
}

/* ---- deliveries ---- */

/* Returns a delivery to its leader, because nobody can receive it. */
static void release(struct shard_link *l, const Mr__ShardDelivery *from) {
    const Mr__Delivery *d = from->delivery;
    Mr__ShardSettle m = MR__SHARD_SETTLE__INIT;
    Mr__Settlement item = MR__SETTLEMENT__INIT, *items[] = {&item};
    item.kind = SETTLEMENT_RELEASE;
    item.first_offset = d->first_offset;
    item.count = d->count;
    item.epoch = d->epoch;
    item.delivery_number = d->delivery_number;
    m.partition = from->partition; /* request 0: the reply is ignored */
    m.consumer_id = from->consumer_id;
    m.subscription = from->subscription;
    m.items = items;
    m.n_items = 1;
    frame_send_shard_settle(l->link, &m, NULL, 0);
}

void on_shard_delivery(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__ShardDelivery *m = header;
    Mr__Delivery *d = m->delivery;
    struct map_partition *p = map_find_partition(&g->map, m->partition);
    if (!d || !body || d->count == 0 || d->first_offset > UINT64_MAX - d->count) {
        link_refuse(link, ERR_PROTOCOL, "SHARD_DELIVERY: no messages, or offsets out of range");
        return;
    }
    struct unacked_range run = {
        .first = d->first_offset, .count = d->count, .epoch = d->epoch, .number = d->delivery_number};
    struct consumer *c = find_named(l, p, &m->consumer_id, m->subscription);
    struct session *s = c ? sessions_find(g, c->session) : NULL;
    if (!s || !consumer_delivered(&g->consumers, c, p->number, &run, body->size)) {
        /* meanwhile, the consumer has left or the leader has changed */
        release(l, m);
        return;
    }
    d->partition = p->number;
    d->consumer = c->handle;
    if (d->crc == 0)
        d->crc = crc32c(0, body->data, body->size);
    enum err e = frame_send_delivery(s->link, d, &body, 1);
    counters_add(COUNTER_delivered_messages, e == ERR_OK ? d->count : 0);
    if (e == ERR_TOO_LARGE)
        end_consumer(g, c, false, ERR_TOO_LARGE, "a message is larger than this client accepts");
    else
        session_queue(s);
}

/* ---- settlements ---- */

static bool send_part(void *ctx, const struct ack_part *part) {
    struct gateway *g = ctx;
    const struct pending_ack *s = part->ack;
    const struct map_mailbox *box = map_find_id(&g->map, s->mailbox);
    const struct map_partition *p = box ? box->partitions[part->partition] : NULL;
    struct shard_link *l = p ? shards_leader(g, p) : NULL;
    if (!l)
        return false;
    Mr__ShardSettle m = MR__SHARD_SETTLE__INIT;
    Mr__Settlement *items = xcalloc(part->count, sizeof *items);
    m.items = xcalloc(part->count, sizeof *m.items);
    for (size_t i = 0; i < part->count; i++) {
        const struct settlement *from = &s->items[part->items[i]];
        mr__settlement__init(&items[i]);
        items[i].kind = from->kind;
        items[i].partition = from->partition;
        items[i].first_offset = from->range.first;
        items[i].count = from->range.count;
        items[i].epoch = from->range.epoch;
        items[i].delivery_number = from->range.number;
        items[i].delay_us = from->delay;
        m.items[m.n_items++] = &items[i];
    }
    m.request = part->number;
    m.partition = p->id;
    m.consumer_id = id_bytes(s->consumer.id);
    m.subscription = (char *)(uintptr_t)s->consumer.subscription;
    enum err e = frame_send_shard_settle(l->link, &m, NULL, 0);
    free(m.items);
    free(items);
    return e == ERR_OK;
}

static void reply_settle(struct gateway *g, struct pending_ack *done) {
    struct session *s = sessions_find(g, done->owner);
    if (s) {
        Mr__Settled m = MR__SETTLED__INIT;
        m.request = done->request;
        m.results = (ProtobufCBinaryData){done->count, done->results};
        s->settle_items -= done->count;
        frame_send_settled(s->link, &m, NULL, 0);
    }
    pending_acks_remove(&g->pending_acks, done);
}

static void begin_settle(struct session *s, const Mr__Settle *m, struct consumer *c,
                         const struct settlement *items) {
    struct gateway *g = s->gateway;
    struct ack_consumer sender = {.number = c->number};
    memcpy(sender.id, c->key.id, sizeof sender.id);
    strcpy(sender.subscription, c->group->subscription);
    struct pending_ack *pending = pending_acks_begin(&g->pending_acks, s->number, m->request, &sender,
                                                     c->group->mailbox, items, m->n_items);
    struct ack_part *part;
    s->settle_items += m->n_items;
    DL_FOREACH(pending->parts, part) {
        part->sent = send_part(g, part);
    }
    if (!pending->parts)
        reply_settle(g, pending);
}

void on_settle(void *ctx, struct link *link, const void *header, struct body *body) {
    struct session *s = ctx;
    const Mr__Settle *m = header;
    struct consumer *c = by_handle(s, m->consumer);
    const struct map_mailbox *box = c ? map_find_id(&s->gateway->map, c->group->mailbox) : NULL;
    if (!box) {
        frame_send_failure(link, m->request, ERR_NOT_FOUND, "the consumer is closed");
        return;
    }
    if (s->settle_items + m->n_items > PENDING_ACKS_OWNER_ITEMS_MAX ||
        m->n_items > SESSION_SETTLE_ITEMS_MAX) {
        frame_send_failure(link, m->request, ERR_BUSY, "too many settlements in progress in this session");
        return;
    }
    struct settlement *items = xcalloc(m->n_items + 1, sizeof *items);
    bool valid = true;
    for (size_t i = 0; i < m->n_items; i++) {
        const Mr__Settlement *in = m->items[i];
        items[i] = (struct settlement){.kind = in->kind,
                                       .partition = in->partition,
                                       .range = {.first = in->first_offset,
                                                 .count = in->count,
                                                 .epoch = in->epoch,
                                                 .number = in->delivery_number},
                                       .delay = in->delay_us};
        valid &= in->kind <= SETTLEMENT_RELEASE && in->partition < box->partition_count && in->count > 0 &&
                 in->delay_us >= 0 && in->first_offset <= UINT64_MAX - in->count;
    }
    if (valid)
        begin_settle(s, m, c, items);
    else
        link_refuse(link, ERR_PROTOCOL, "SETTLE: item out of range");
    free(items);
}

static void on_settled(void *ctx, const struct pending_ack *s, const struct settlement *item,
                       enum settlement_result result) {
    struct gateway *g = ctx;
    struct consumer *c = consumers_numbered(&g->consumers, s->consumer.number);
    if (result == SETTLEMENT_TOO_LATE)
        counters_add(COUNTER_settled_late_messages, item->range.count);
    else if (item->kind == SETTLEMENT_ACK)
        counters_add(COUNTER_acked_messages, item->range.count);
    else if (item->kind == SETTLEMENT_NACK)
        counters_add(COUNTER_nacked_messages, item->range.count);
    else if (item->kind == SETTLEMENT_REJECT)
        counters_add(COUNTER_rejected_messages, item->range.count);
    if (c && settlement_ends(item->kind))
        consumer_settled(&g->consumers, c, item->partition, &item->range);
}

void on_shard_settle_reply(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    struct gateway *g = l->gateway;
    const Mr__ShardSettleReply *m = header;
    struct ack_part *part = pending_acks_find(&g->pending_acks, m->request);
    if (!part)
        return; /* release() needs no reply, or the session has ended */
    struct pending_ack *s = part->ack;
    if (!pending_acks_answer(&g->pending_acks, part, m->results.data, m->results.len, on_settled, g)) {
        link_refuse(link, ERR_PROTOCOL,
                    "SHARD_SETTLE_REPLY: the number of results differs from the number of items");
        return;
    }
    if (!s->parts)
        reply_settle(g, s);
}

void consume_mailbox_removed(struct gateway *g, const struct map_mailbox *box) {
    struct group *group;
    struct pending_ack *s, *tmp;
    while ((group = consumers_groups(&g->consumers, box->id)))
        end_group(g, group, map_lacks(&g->map), TEXT_MAILBOX_DELETED);
    DL_FOREACH_SAFE(g->pending_acks.all, s, tmp) {
        if (s->mailbox == box->id)
            reply_settle(g, s); /* items without a reply get the result "unknown" */
    }
}

/* ---- changes of leaders ---- */

void consume_leader_found(struct gateway *g, struct map_partition *p) {
    struct shard_link *l = p->mailbox ? shards_leader(g, p) : NULL;
    if (!l)
        return;
    for (struct group *group = consumers_groups(&g->consumers, p->mailbox->id); group;
         group = group->next_of_mailbox) {
        struct consumer *c;
        DL_FOREACH(group->consumers, c) {
            if (unattached(&c->parts[p->number], p))
                attach(g, c, p, l);
        }
    }
    pending_acks_send(&g->pending_acks, p->mailbox->id, p->number, send_part, g);
}

void consume_leader_lost(struct gateway *g, struct map_partition *p) {
    if (!p->mailbox)
        return;
    for (struct group *group = consumers_groups(&g->consumers, p->mailbox->id); group;
         group = group->next_of_mailbox) {
        struct consumer *c;
        DL_FOREACH(group->consumers, c) {
            consumer_idle(&g->consumers, c, p->number);
        }
    }
    pending_acks_lost(&g->pending_acks, p->mailbox->id, p->number);
}

void consume_retry(struct gateway *g) {
    struct consumer *c, *tmp;
    HASH_ITER(hh, g->consumers.by_key, c, tmp) {
        const struct map_mailbox *box = map_find_id(&g->map, c->group->mailbox);
        if (box && c->parts_open < c->group->partitions)
            attach_everywhere(g, c, box);
        send_credit(g, c);
    }
    struct pending_ack *s;
    DL_FOREACH(g->pending_acks.all, s) {
        struct ack_part *part;
        DL_FOREACH(s->parts, part) {
            if (!part->sent)
                part->sent = send_part(g, part);
        }
    }
}
