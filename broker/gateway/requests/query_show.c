// SPDX-License-Identifier: Apache-2.0
/* Shows a mailbox: the replies of its leaders, completed from the map. */
#include <stdlib.h>

#include "base/xalloc.h"
#include "gateway/requests/query.h"
#include "model/status/states.h"
#include "wire/shown_times.h"
#include "wire/turn_meter.h"

/* The nodes of a partition's replicas. The strings point into the map. */
static void add_replicas(const struct gateway *g, const struct map_partition *p, Mr__PartitionShow *out) {
    out->replicas = xcalloc(p->replica_count + 1, sizeof *out->replicas);
    for (size_t i = 0; i < p->replica_count; i++) {
        const struct map_shard *s = map_find_shard(&g->map, p->replicas[i]);
        out->replicas[out->n_replicas++] = (char *)(uintptr_t)(s ? s->node : "");
    }
}

static const Mr__ReplicaShow *find_replica(const Mr__PartitionShow *reply, uint64_t member) {
    for (size_t i = 0; reply && i < reply->n_copies; i++)
        if (reply->copies[i]->member == member)
            return reply->copies[i];
    return NULL;
}

/* Adds a replica, as described by the leader's reply if there is one. The map knows which are unreachable. */
static void add_copy(const struct gateway *g, uint64_t member, const Mr__ReplicaShow *known,
                     Mr__PartitionShow *out) {
    const struct map_shard *s = map_find_shard(&g->map, member);
    Mr__ReplicaShow *copy = out->copies[out->n_copies++] = xmalloc(sizeof *copy);
    mr__replica_show__init(copy);
    if (known)
        *copy = *known;
    copy->node = (char *)(uintptr_t)(s ? s->node : "");
    if (!s || !s->alive)
        copy->state = (char *)(uintptr_t)state_word(STATE_UNREACHABLE);
    else if (!known)
        copy->state = (char *)(uintptr_t)state_word(STATE_FOLLOWER);
}

static void add_copies(const struct gateway *g, const struct map_partition *p, const Mr__PartitionShow *reply,
                       Mr__PartitionShow *out) {
    size_t most = p->replica_count + (reply ? reply->n_copies : 0);
    out->copies = xcalloc(most + 1, sizeof *out->copies);
    out->n_copies = 0;
    for (size_t i = 0; i < p->replica_count; i++) {
        add_copy(g, p->replicas[i], find_replica(reply, p->replicas[i]), out);
        Mr__ReplicaShow *copy = out->copies[i];
        copy->crashed = map_has_bit(p->crashed, i);
        if (state_is(copy->state, STATE_UNREACHABLE))
            continue;
        if (map_has_bit(p->stopped, i))
            copy->state = (char *)(uintptr_t)state_word(STATE_STOPPED);
        else if (map_has_bit(p->damaged, i))
            copy->state = (char *)(uintptr_t)state_word(STATE_DAMAGED);
    }
    for (size_t i = 0; reply && i < reply->n_copies; i++)
        if (state_is(reply->copies[i]->state, STATE_LEARNER))
            add_copy(g, reply->copies[i]->member, reply->copies[i], out);
    if (reply && reply->standby) {
        add_copy(g, reply->standby->member, reply->standby, out);
        out->standby = out->copies[--out->n_copies];
    }
}

static void free_lists(Mr__PartitionShow *show) {
    for (size_t i = 0; i < show->n_copies; i++)
        free(show->copies[i]);
    free(show->copies);
    free(show->standby);
    free(show->replicas);
}

/* An isolated leader does not know that it has no majority, but the map does. */
bool partition_state_differs(const char *known, const char *reported) {
    return (state_is(reported, STATE_OK) || state_is(reported, STATE_ELECTING)) &&
           (state_is(known, STATE_NO_MAJORITY) || state_is(known, STATE_QUARANTINED) ||
            state_is(known, STATE_DAMAGED));
}

/* Combines the leader's reply, if there is one, with the map. */
static void merge(const struct gateway *g, const struct map_partition *p, const struct query_part *part,
                  Mr__PartitionShow *out) {
    const Mr__PartitionShow *reply = part->show;
    mr__partition_show__init(out);
    if (reply)
        *out = *reply;
    const struct map_shard *leader = map_find_shard(&g->map, p->leader);
    out->partition = p->number;
    out->leader = (char *)(uintptr_t)(leader ? leader->node : "");
    if (!reply)
        out->epoch = p->epoch;
    const char *state = map_state(&g->map, p);
    if (!reply || partition_state_differs(state, reply->state))
        out->state = (char *)(uintptr_t)state;
    out->no_reply = part->state != QUERY_DONE;
    add_replicas(g, p, out);
    add_copies(g, p, reply, out);
}

static void hide_names(Mr__ConsumerShow *const *consumers, size_t count) {
    for (size_t i = 0; i < count; i++) {
        char *texts[] = {consumers[i]->client, consumers[i]->host, consumers[i]->user};
        for (size_t t = 0; t < sizeof texts / sizeof *texts; t++)
            if (texts[t][0]) /* an empty one may be a constant */
                texts[t][0] = 0;
    }
}

/* For a user who may only count the readers and consumers, except those of its own subscriptions. */
static void hide_consumers(const struct session *s, const char *mailbox, Mr__PartitionShow *show) {
    hide_names(show->readers, show->n_readers);
    for (size_t i = 0; i < show->n_subscriptions; i++) {
        const Mr__SubscriptionShow *subscription = show->subscriptions[i];
        if (!rights_on_subscription(s, MAY_SEE, mailbox, subscription->name, NULL))
            hide_names(subscription->consumers, subscription->n_consumers);
    }
}

/* A client asks for a key's text only if it may, because a refusal would be an event. */
static void mark_readable_keys(const struct session *s, const char *mailbox,
                               const Mr__SubscriptionShow *show) {
    bool may_read = show->n_longest_keys && rights_on_subscription(s, MAY_CONSUME, mailbox, show->name, NULL);
    for (size_t i = 0; i < show->n_longest_keys; i++)
        show->longest_keys[i]->may_read = may_read;
    if (show->stalled_key)
        show->stalled_key->may_read = may_read;
}

static void reply_show(struct gateway *g, struct partition_query *q, const struct map_mailbox *box) {
    struct session *s = sessions_find(g, q->session);
    size_t bytes = 0;
    Mr__Response m = MR__RESPONSE__INIT;
    Mr__MailboxShow show = MR__MAILBOX_SHOW__INIT;
    Mr__Settings settings;
    Mr__PartitionShow *parts = xcalloc(q->count, sizeof *parts);
    turn_doing(g->loop, "mailbox show", s ? s->name : NULL);
    rewrite_settings(box, &settings);
    m.request = q->client_request;
    m.cluster_level = g->map.level;
    m.mailbox_show = &show;
    show.name = (char *)(uintptr_t)box->name;
    show.mailbox_id = box->id;
    show.cluster_id = g->cluster_id;
    show.settings = &settings;
    show.declaration = (ProtobufCBinaryData){box->declaration_size, box->declaration};
    show.no_observe = s && !rights_allow(s, MAY_OBSERVE, "");
    if (s)
        rights_begin(s);
    show.partitions = xcalloc(q->count, sizeof *show.partitions);
    for (size_t i = 0; i < q->count; i++) {
        merge(g, box->partitions[i], &q->parts[i], &parts[i]);
        parts[i].wall = loop_wall(g->loop);
        if (s && !rights_on_mailbox(s, MAY_SEE, box->name, NULL))
            hide_consumers(s, box->name, &parts[i]);
        for (size_t k = 0; s && k < parts[i].n_subscriptions; k++)
            mark_readable_keys(s, box->name, parts[i].subscriptions[k]);
        if (show.no_observe && parts[i].shortage && !vhost_contains(parts[i].shortage->prefix, box->name))
            parts[i].shortage = NULL; /* a tenant does not learn the names of the others */
        if (s && response_split(s, &m, &bytes, mr__partition_show__get_packed_size(&parts[i])))
            show.n_partitions = 0;
        show.partitions[show.n_partitions++] = &parts[i];
    }
    if (s && frame_send_response(s->link, &m, NULL, 0) == ERR_TOO_LARGE)
        request_reply(g, q->session, q->client_request, ERR_TOO_LARGE, TEXT_LARGE_REPLY);
    for (size_t i = 0; i < q->count; i++)
        free_lists(&parts[i]);
    free(show.partitions);
    free(parts);
}

Mr__PartitionShow *partition_show_copy(const Mr__PartitionShow *show) {
    size_t size = mr__partition_show__get_packed_size(show);
    uint8_t *packed = xmalloc(size + 1);
    mr__partition_show__pack(show, packed);
    Mr__PartitionShow *copy = mr__partition_show__unpack(NULL, size, packed);
    free(packed);
    return copy;
}

static enum err send_show(struct partition_query *q, const struct map_partition *p, struct shard_link *l) {
    return SEND(l->link, show_partition, .request = q->number, .partition = p->id, .price = q->price);
}

static void on_shown(struct gateway *g, struct partition_query *q, struct query_part *part,
                     const Mr__ShowPartitionReply *m) {
    if (m->show) {
        if (part->show)
            mr__partition_show__free_unpacked(part->show, NULL);
        part->show = partition_show_copy(m->show);
        shown_partition_move(part->show, loop_wall(g->loop));
    }
    if (m->code == ERR_OK && m->show)
        query_part_done(g, q, part);
    else
        part->state = QUERY_WAITING; /* the next tick sends the query again */
}

/* After SHOW_TIMEOUT_US. An incomplete reply must still reach the client in time. */
static bool awaits_slow_leader(struct gateway *g, const struct partition_query *q,
                               const struct map_mailbox *box) {
    if (loop_now(g->loop) + SHOW_TIMEOUT_US / 2 >= q->client_deadline)
        return false;
    for (size_t i = 0; i < box->partition_count; i++) {
        struct shard_link *l = q->parts[i].state == QUERY_SENT ? shards_leader(g, box->partitions[i]) : NULL;
        if (l && !shards_give_up(l, q->deadline - SHOW_TIMEOUT_US, SHOW_TIMEOUT_US))
            return true;
    }
    return false;
}

static const struct query_type show_type = {.send = send_show,
                                            .on_shown = on_shown,
                                            .respond = reply_show,
                                            .waits_longer = awaits_slow_leader,
                                            .timeout = SHOW_TIMEOUT_US,
                                            .asks_without_leader = true};

void query_show(struct session *s, const Mr__Request *m, usec_t deadline) {
    if (!query_finds(s, m, m->mailbox_show->name, NULL))
        return;
    const struct map_mailbox *box = map_find(&s->gateway->map, m->mailbox_show->name);
    struct partition_query *q = query_new(&show_type, s, m, box, deadline);
    const Mr__PriceAsk *price = m->mailbox_show->price;
    /* The size is limited because each partition gets a copy. */
    if (price && mr__price_ask__get_packed_size(price) <= 2 * sizeof box->settings)
        q->price = message_copy(price);
    begin_query(s, q, box);
}
