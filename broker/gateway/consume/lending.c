// SPDX-License-Identifier: Apache-2.0
/* The frames by which leaders ask for credit, get it and return it. core/consumers.h decides how much. */
#include "gateway/consume/private.h"
#include "gateway/core/favourites.h"

Mr__Workload workload_message(const struct gateway *g, const struct part *part) {
    struct workload_report report = favourites_report(part, loop_now(g->loop));
    return *NEW(workload, .mean_ns = report.pace.mean_ns, .spread_ns = report.pace.spread_ns,
                .failures = report.failures, .age_us = report.age, .load = report.load,
                .took_age_us = report.took_age, .overtakes = report.overtakes);
}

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
    struct group *group = consumers_group(&l->gateway->consume->consumers, p->mailbox->id, m->subscription);
    struct consumer *named = find_named(l, p, &m->consumer_id, m->subscription);
    if (group && !m->consumer_id.len)
        favourites_guess(&l->gateway->consume->consumers, group, p->number, m->messages, m->message_bytes,
                         loop_now(l->gateway->loop));
    if (named)
        consumer_ready(&l->gateway->consume->consumers, named, p->number, m->messages, m->message_bytes);
    else if (group && m->any)
        consumers_ready_any(&l->gateway->consume->consumers, group, p->number, m->messages, m->message_bytes);
    else if (group && !m->consumer_id.len)
        consumers_ready(&l->gateway->consume->consumers, group, p->number, m->messages, m->message_bytes);
}

void on_credit_back(void *ctx, struct link *link, const void *header, struct body *body) {
    struct shard_link *l = ctx;
    const Mr__CreditBack *m = header;
    const struct map_partition *p = map_find_partition(&l->gateway->map, m->partition);
    struct consumer *c = find_named(l, p, &m->consumer_id, m->subscription);
    if (c)
        consumer_credit_back(&l->gateway->consume->consumers, c, p->number, m->credit);
    if (c && m->drained)
        fetch_drained(l->gateway, c, p->number, m->ready);
}

bool consume_lend(struct gateway *g, const struct part *part, Mr__Lend *m) {
    const struct group *group = part->consumer->group;
    const struct map_mailbox *box = map_find_id(&g->map, group->mailbox);
    const struct map_partition *p = box ? box->partitions[part->number] : NULL;
    struct shard_link *l = p ? shards_leader(g, p) : NULL;
    if (!l)
        return false; /* gateway_leader_lost resets the lent credit */
    m->partition = p->id;
    m->consumer_id = (ProtobufCBinaryData){CONSUMER_ID_BYTES, part->consumer->key.id};
    m->subscription = (char *)(uintptr_t)group->subscription;
    m->total_credit = part->consumer->credit;
    m->threads = part->consumer->threads;
    return frame_send_lend(l->link, m, NULL, 0) == ERR_OK;
}

static void send_lend(void *ctx, const struct part *part, uint32_t more) {
    const struct group *group = part->consumer->group;
    Mr__Workload workload = workload_message(ctx, part);
    Mr__Lend *m = NEW(lend, .more = more, .keep = part->keeps, .message_bytes = 2 * part->lent_message_bytes);
    if (group->by_load && group->partitions > 1)
        m->workload = &workload;
    consume_lend(ctx, part, m);
}

/* Reports a changed credit to all leaders, also to those that are not lent more now. */
void lending_send_credit(struct gateway *g, struct consumer *c) {
    if (!c->credit_changed)
        return;
    c->credit_changed = false;
    for (uint32_t i = 0; i < c->group->partitions; i++)
        if (c->parts[i].state == PART_ATTACHED)
            send_lend(g, &c->parts[i], 0);
}

void consume_turn(struct gateway *g) {
    consumers_pump(&g->consume->consumers, send_lend, g);
}

void consume_pause(struct session *s, bool paused) {
    s->consume->gate.closed = paused;
    while (!paused && s->consume->gate.paused) {
        struct consumer *c = s->consume->gate.paused;
        consumer_pause(&s->gateway->consume->consumers, c, false);
        fetch_continue(s->gateway, c);
    }
}
