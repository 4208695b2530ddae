// SPDX-License-Identifier: Apache-2.0
/*
 * `mailbox show`: the state of a partition, or why its expected leader does not lead it. For statistics, a
 * gateway asks for all partitions that this shard leads, without their consumers, or for those that have
 * changed (changes.h).
 */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/consumers/lifetime.h"
#include "model/status/states.h"
#include "mailbox/queue/drops.h"
#include "shard/core/queries/layer.h"
#include "shard/core/replication/health.h"
#include "shard/core/events/losses.h"

enum { SHOWN_READERS_MAX = 1000 };

static void free_consumers(Mr__ConsumerShow **consumers, size_t count) {
    for (size_t i = 0; i < count; i++) {
        free(consumers[i]->id.data);
        free(consumers[i]);
    }
    free(consumers);
}

static void free_show(Mr__PartitionShow *show) {
    free_consumers(show->readers, show->n_readers);
    for (size_t i = 0; i < show->n_subscriptions; i++) {
        Mr__SubscriptionShow *sub = show->subscriptions[i];
        free_consumers(sub->consumers, sub->n_consumers);
        for (size_t k = 0; k < sub->n_longest_keys; k++)
            free(sub->longest_keys[k]);
        free(sub->longest_keys);
        free(sub->stalled_key);
        free(sub);
    }
    free(show->subscriptions);
    for (size_t i = 0; i < show->n_copies; i++)
        free(show->copies[i]);
    free(show->copies);
    free(show->standby);
    free(show->shortage);
    free(show->traffic);
    free(show->unreadable);
    free(show->recent_exhausted);
    free(show->recent_emptied);
}

static Mr__ConsumerShow *show_consumer(const struct mailbox *m, const struct consumer_stats *consumer) {
    Mr__ConsumerShow *c = xmalloc(sizeof *c);
    mr__consumer_show__init(c);
    c->id.len = sizeof consumer->id;
    c->id.data = xmalloc(sizeof consumer->id);
    memcpy(c->id.data, consumer->id.bytes, sizeof consumer->id);
    c->client = (char *)(uintptr_t)consumer->client;
    c->credit = consumer->credit;
    c->leased = consumer->leased;
    c->delivered = consumer->delivered;
    c->host = (char *)(uintptr_t)consumer->host;
    c->user = (char *)(uintptr_t)consumer->user;
    c->holds_since = mailbox_wall_time(m, consumer->holds_since);
    c->position = consumer->position;
    c->lag = consumer->lag;
    c->skipped = consumer->skipped;
    c->hung = consumer->hung;
    c->failures = consumer->failures;
    return c;
}

static int greatest_lag_first(const void *left, const void *right) {
    const struct consumer_stats *a = left, *b = right;
    if (a->lag != b->lag)
        return a->lag > b->lag ? -1 : 1;
    if (a->skipped != b->skipped)
        return a->skipped > b->skipped ? -1 : 1;
    return memcmp(&a->id, &b->id, sizeof a->id);
}

static void show_readers(const struct mailbox *m, Mr__PartitionShow *show) {
    struct consumer_stats *all = xcalloc(show->reader_count + 1, sizeof *all);
    const struct mailbox_reader *at = NULL;
    size_t count = 0;
    while (count < show->reader_count && readers_stats(m, &at, &all[count]))
        count++;
    qsort(all, count, sizeof *all, greatest_lag_first);
    show->n_readers = count < SHOWN_READERS_MAX ? count : SHOWN_READERS_MAX;
    show->readers = xcalloc(show->n_readers, sizeof *show->readers);
    for (size_t i = 0; i < show->n_readers; i++)
        show->readers[i] = show_consumer(m, &all[i]);
    free(all);
}

static Mr__StreamTraffic *show_traffic(const struct mailbox *m) {
    const struct stream_traffic traffic = readers_traffic(m), *in = &traffic;
    Mr__StreamTraffic *out = xmalloc(sizeof *out);
    mr__stream_traffic__init(out);
    TRAFFIC_COUNTERS(COUNTER_COPY)
    out->partitions = 1;
    return out;
}

static Mr__KeyLine *show_key(const struct hosted_partition *h, const struct key_queue_stats *key) {
    Mr__KeyLine *out = xmalloc(sizeof *out);
    mr__key_line__init(out);
    out->partition = h->number;
    out->offset = key->offset;
    out->waiting = key->waiting;
    out->under_way = key->under_way;
    out->stalled_since = mailbox_wall_time(h->partition->mailbox, key->stalled_since);
    return out;
}

static void show_keys(const struct hosted_partition *h, const struct subscription_stats *stats,
                      Mr__SubscriptionShow *out) {
    if (stats->stalled_key.waiting)
        out->stalled_key = show_key(h, &stats->stalled_key);
    if (stats->longest_keys[0].waiting)
        out->longest_keys = xcalloc(SHOWN_KEYS_MAX, sizeof *out->longest_keys);
    for (size_t i = 0; i < SHOWN_KEYS_MAX && stats->longest_keys[i].waiting; i++)
        out->longest_keys[out->n_longest_keys++] = show_key(h, &stats->longest_keys[i]);
}

static Mr__SubscriptionShow *show_subscription(const struct hosted_partition *h, size_t i, bool consumers) {
    const struct mailbox *m = h->partition->mailbox;
    struct subscription_stats stats;
    if (!mailbox_subscription_stats(m, i, &stats))
        return NULL;
    Mr__SubscriptionShow *out = xmalloc(sizeof *out);
    mr__subscription_show__init(out);
    out->name = (char *)(uintptr_t)stats.name;
    out->reason = (char *)(uintptr_t)stats.reason;
    out->wait = (char *)(uintptr_t)state_word(stats.wait);
    const struct subscription_stats *in = &stats;
    SUBSCRIPTION_COUNTERS(COUNTER_COPY)
    out->failing = stats.failing;
    out->failing_partition = stats.failing ? h->number : 0;
    out->failing_offset = stats.failing_offset;
    out->failing_returns = stats.failing_returns;
    out->key_waiting = stats.key_waiting;
    out->key_partition = stats.key_waiting ? h->number : 0;
    out->key_offset = stats.key_offset;
    out->key_returns = stats.key_returns;
    show_keys(h, &stats, out);
    out->oldest = mailbox_wall_time(m, stats.oldest);
    out->delayed_until = mailbox_wall_time(m, stats.delayed_until);
    out->expires = mailbox_wall_time(m, stats.expires);
    out->held_since = mailbox_wall_time(m, stats.held_since);
    out->idle_us = stats.progress_at ? (uint64_t)(shard_now(h->shard) - stats.progress_at) + 1 : INT64_MAX;
    out->fetched = stats.fetched;
    out->dying_reason = (char *)(uintptr_t)stats.dying_reason;
    if (stats.active)
        out->active = (ProtobufCBinaryData){sizeof *stats.active, (uint8_t *)(uintptr_t)stats.active};
    if (!consumers)
        return out;
    out->held_offset = stats.held_offset;
    if (stats.held_by)
        out->held_by = (ProtobufCBinaryData){sizeof *stats.held_by, (uint8_t *)(uintptr_t)stats.held_by};
    out->consumers = xcalloc(stats.consumer_count, sizeof *out->consumers);
    const struct consumer *at = NULL;
    struct consumer_stats consumer;
    while (out->n_consumers < stats.consumer_count && mailbox_consumer_stats(m, i, &at, &consumer))
        out->consumers[out->n_consumers++] = show_consumer(m, &consumer);
    return out;
}

/* A follower that the leader has just passed has not said yet what it lacks. */
static void show_wait(const struct hosted_partition *h, const struct replica_peer_status *status,
                      Mr__ReplicaShow *copy) {
    const struct peer *p = peers_find(h->shard, copy->member);
    copy->waits = status->lacks_bytes || !p || !p->resources.disk_full;
    copy->lacks_bytes = status->lacks_bytes;
}

static void show_copies(const struct hosted_partition *h, const struct replica_set *set, const char *role,
                        Mr__PartitionShow *show) {
    const struct replica *r = h->partition->replica;
    struct replica_peer_status status;
    show->copies = xrealloc(show->copies, (show->n_copies + set->count + 1) * sizeof *show->copies);
    for (size_t i = 0; i < set->count; i++) {
        bool self = set->members[i] == replica_self(r);
        if (!self && !replica_peer_status(r, set->members[i], &status))
            continue;
        Mr__ReplicaShow *copy = show->copies[show->n_copies++] = xmalloc(sizeof *copy);
        mr__replica_show__init(copy);
        copy->member = set->members[i];
        copy->state = (char *)(uintptr_t)(self             ? state_word(STATE_LEADER)
                                          : !status.up     ? state_word(STATE_UNREACHABLE)
                                          : status.damaged ? state_word(STATE_DAMAGED)
                                                           : role);
        if (!self && status.up && status.waits)
            show_wait(h, &status, copy);
        copy->awaited = progress_awaits_copy(h, copy->member);
        copy->lag_known = self || status.match;
        if (!self && status.match && status.match < replica_commit(r))
            copy->lag = replica_commit(r) - status.match;
    }
}

static const char *state_of(const struct hosted_partition *h, bool leads) {
    if (replica_damaged(h->partition->replica))
        return state_word(STATE_DAMAGED);
    if (!leads)
        return state_word(STATE_ELECTING);
    return h->record.activating ? state_word(STATE_ACTIVATING) : state_word(STATE_OK);
}

static uint64_t add_shortages(uint64_t digest, const struct vhost_list *list) {
    for (size_t i = 0; i < list->count; i++)
        digest = XXH64(list->items[i]->prefix, strlen(list->items[i]->prefix), digest + list->items[i]->state);
    return digest;
}

/* A digest of everything outside a partition from which `show` derives the reason for refusing publishes. */
static uint64_t conditions(const struct shard *s) {
    const bool own[] = {journal_full(s->journal), full_disks_has_clear_room(s), s->budget.full,
                        histories_are_full(s),    s->progress.stalled,          s->budget.clear_memory,
                        s->budget.clear_history};
    uint64_t digest = XXH64(own, sizeof own, stored_full_digest(s));
    digest = add_shortages(digest, &s->shares.report.shortages);
    for (const struct peer *p = s->peers; p; p = p->hh.next) {
        const struct resources *r = &p->resources;
        const bool theirs[] = {r->disk_full,    r->clear_room,   r->memory_full,
                               r->history_full, r->clear_memory, r->clear_history};
        digest = add_shortages(XXH64(theirs, sizeof theirs, digest), &p->share_report.shortages);
    }
    return digest;
}

static void show_unreadable(const struct hosted_partition *h, bool details, Mr__PartitionShow *show) {
    Mr__Unreadable found;
    if (!health_unreadable(h, &found))
        return;
    show->state = (char *)(uintptr_t)state_word(STATE_DAMAGED);
    if (details) {
        show->unreadable = xmalloc(sizeof found);
        *show->unreadable = found;
    }
}

/* An aside with a very short time to live is the way to discard failed messages. */
static uint64_t aside_letters(const struct hosted_partition *h, const Mr__PartitionShow *show) {
    enum { DISCARDING_TTL_S = 60 };
    bool discards = h->settings.ttl && h->settings.ttl < DISCARDING_TTL_S * USEC_S;
    uint64_t most = 0;
    for (size_t i = 0; h->settings.aside && !discards && i < show->n_subscriptions; i++)
        most = MAX(most, show->subscriptions[i]->ready + show->subscriptions[i]->delayed);
    return most;
}

/* details: with replicas and consumers. */
static void show(const struct hosted_partition *h, bool leads, bool details, Mr__PartitionShow *show) {
    struct mailbox_stats stats;
    Mr__SubscriptionShow *sub;
    mr__partition_show__init(show);
    show->partition = h->number;
    show->epoch = replica_epoch(h->partition->replica);
    show->state = (char *)(uintptr_t)state_of(h, leads);
    const char *obstacle = shard_obstacle(h);
    show->reason = (char *)(uintptr_t)(obstacle ? obstacle : ""); /* why publishes are refused */
    if (!leads && details && obstacle && replica_leading(h->partition->replica))
        show_copies(h, &h->record.current, state_word(STATE_FOLLOWER), show);
    if (!leads)
        return;
    const struct mailbox *m = h->partition->mailbox;
    mailbox_stats(m, &stats);
    show_unreadable(h, details, show);
    losses_show(h, details, show);
    if (!obstacle && stats.much_waiting)
        show->reason = (char *)(uintptr_t)state_word(STATE_WAITING_FULL);
    if (!obstacle && stats.full)
        show->reason = (char *)(uintptr_t)state_word(STATE_MAILBOX_FULL);
    if (!obstacle && stored_refusal(h, 0).reason == REASON_VHOST_FULL)
        show->reason = (char *)(uintptr_t)state_word(STATE_VHOST_FULL);
    if (!obstacle && state_limit_refusal(h->partition).reason == REASON_LARGE_STATE)
        show->reason = (char *)(uintptr_t)state_word(STATE_PARTITION_FULL);
    show->too_large_to_copy = state_limit_stops_copy(h->partition);
    show->retained = stats.retained;
    show->settled_stored = stats.settled_stored;
    show->memory_bytes = h->memory.backlog_bytes;
    show->disk_bytes = h->settings.durability == DURABILITY_NONE ? 0 : stats.stored_bytes;
    show->scheduled = stats.scheduled;
    show->next_due = mailbox_wall_time(m, stats.next_due);
    show->wall = h->shard->calls->wall(h->shard->host);
    show->skew = mailbox_skew(m);
    show->ids = stats.ids;
    show->first_offset = stats.first_offset;
    show->first_stamp = mailbox_wall_time(m, stats.first_stamp);
    show->deleted_until = mailbox_wall_time(m, stats.deleted_until);
    show->next_offset = stats.next_offset;
    show->messages = stats.messages;
    show->bytes = stats.bytes;
    show->uncounted_bytes = stats.uncounted_bytes;
    show->replayed = stats.replayed;
    show->subscriptions = xcalloc(stats.subscriptions, sizeof *show->subscriptions);
    while (show->n_subscriptions < stats.subscriptions &&
           (sub = show_subscription(h, show->n_subscriptions, details)))
        show->subscriptions[show->n_subscriptions++] = sub;
    show->aside_letters = aside_letters(h, show);
    show->reader_count = (uint32_t)readers_count(m);
    if (settings_retain(&h->settings))
        show->traffic = show_traffic(m);
    if (details) {
        if (!obstacle || peers_memory_full(h))
            show->shortage = shares_show(h);
        if (h->settings.durability == DURABILITY_NONE)
            show->waiting_tail = mailbox_waiting_tail(m);
        show_readers(m, show);
        show_copies(h, &h->record.current, state_word(STATE_FOLLOWER), show);
        show_copies(h, &h->record.learners, state_word(STATE_LEARNER), show);
        size_t others = show->n_copies;
        if (h->record.standby)
            show_copies(h, &(struct replica_set){.count = 1, .members = {h->record.standby}},
                        state_word(STATE_FOLLOWER), show);
        if (show->n_copies > others)
            show->standby = show->copies[--show->n_copies];
    }
}

void on_show_partition(struct shard_link *l, struct hosted_partition *h, const void *message,
                       struct body *body) {
    const Mr__ShowPartition *m = message;
    if (m->peek || m->search) {
        peek_partition(l, h, m);
        return;
    }
    const struct hosted_partition *known = h ? h : shard_find(l->shard, m->partition);
    Mr__ShowPartitionReply shown = MR__SHOW_PARTITION_REPLY__INIT;
    Mr__PartitionShow details = MR__PARTITION_SHOW__INIT;
    shown.request = m->request;
    shown.partition = m->partition;
    shown.code = h ? ERR_OK : ERR_NOT_LEADER;
    if (h && m->touch) {
        gateways_prepare(h); /* a new leader may not know yet that the mailbox lingers */
        shown.renewed = m->renewed;
        shown.code = mailbox_looked_up(h->partition->mailbox, m->declares, &shown.renewed,
                                       shard_now(l->shard), &h->partition->mailbox_effects);
    }
    if (h && !m->touch && subscriptions_lag(h))
        shown.code = ERR_BUSY; /* the gateway asks again, and shows these details only if its time runs out */
    if (known && known->partition) {
        shown.show = &details;
        show(known, h != NULL, !m->price, &details);
    }
    Mr__Price price;
    if (h && m->price && price_show(h, m->price, &price))
        details.price = &price;
    frame_send_show_partition_reply(shard_out(l), &shown, NULL, 0);
    free_show(&details);
}

/* ---- all partitions that this shard leads: some per turn, so that other work continues ---- */

enum { SURVEY_PARTITIONS_MAX = 200, SURVEY_SUBSCRIPTIONS_MAX = 400 }; /* in one turn and frame */

enum { NAMED_CHANGES_MAX = 16384 };

struct survey {
    uint64_t request, mark;
    size_t count, next;
    uint64_t partitions[];
};

void show_turn(struct shard_link *l) {
    struct survey *v = l->survey;
    Mr__ShowPartitionReply shown[SURVEY_PARTITIONS_MAX], *list[SURVEY_PARTITIONS_MAX];
    Mr__PartitionShow details[SURVEY_PARTITIONS_MAX];
    Mr__ShowLedReply m = MR__SHOW_LED_REPLY__INIT;
    m.request = v->request;
    m.mark = v->mark;
    m.shown = list;
    changes_note_conditions(l->shard, conditions(l->shard));
    for (size_t subscriptions = 0;
         v->next < v->count && m.n_shown < SURVEY_PARTITIONS_MAX && subscriptions < SURVEY_SUBSCRIPTIONS_MAX;
         v->next++) {
        struct hosted_partition *leader = shard_leader(l->shard, v->partitions[v->next]);
        size_t i = m.n_shown;
        if (!leader)
            continue;
        shard_working_on(l->shard, leader->id);
        show(leader, true, false, &details[i]);
        if (shard_obstacle(leader)) /* an obstacle can end without an event */
            changes_note(leader);
        mr__show_partition_reply__init(&shown[i]);
        shown[i].partition = leader->id;
        shown[i].show = &details[i];
        list[m.n_shown++] = &shown[i];
        subscriptions += details[i].n_subscriptions;
    }
    shard_working_on(l->shard, 0);
    m.last = v->next == v->count;
    frame_send_show_led_reply(shard_out(l), &m, NULL, 0);
    for (size_t i = 0; i < m.n_shown; i++)
        free_show(&details[i]);
    if (m.last)
        show_free(l);
    else
        l->shard->calls->timer(l->shard->host, NULL, shard_now(l->shard));
}

static void name_changes(struct shard_link *l, const Mr__ShowLed *m) {
    struct shard *s = l->shard;
    for (size_t i = 0; i < s->progress.watched_count; i++) { /* these get stuck by the lack of events */
        struct hosted_partition *h = shard_leader(s, s->progress.watched[i]);
        if (h)
            changes_note(h);
    }
    for (struct hosted_partition *h = s->dirty_first; h; h = h->next_dirty)
        changes_note(h);
    uint64_t *ids = xmalloc(NAMED_CHANGES_MAX * sizeof *ids);
    Mr__ShowLedReply *reply = NEW(show_led_reply, .request = m->request, .last = true, .changed = ids);
    if (changes_since(s, m->changed_since, ids, NAMED_CHANGES_MAX, &reply->n_changed))
        reply->mark = changes_mark(s);
    frame_send_show_led_reply(shard_out(l), reply, NULL, 0);
    free(ids);
}

void on_show_led(struct shard_link *l, struct hosted_partition *none, const void *message,
                 struct body *body) {
    const Mr__ShowLed *m = message;
    struct shard *s = l->shard;
    if (l->survey) {
        link_refuse(l->link, ERR_PROTOCOL, "SHOW_LED: the previous request is still in progress");
        return;
    }
    changes_note_conditions(s, conditions(s));
    if (m->changed_since) {
        name_changes(l, m);
        return;
    }
    size_t capacity = m->n_partitions ? m->n_partitions : HASH_COUNT(s->partitions);
    struct survey *v = xcalloc(1, sizeof *v + capacity * sizeof *v->partitions);
    v->request = m->request;
    v->mark = changes_mark(s);
    for (size_t i = 0; i < m->n_partitions; i++)
        v->partitions[v->count++] = m->partitions[i];
    for (struct hosted_partition *h = m->n_partitions ? NULL : s->partitions; h; h = h->hh.next)
        if (shard_leader(s, h->id))
            v->partitions[v->count++] = h->id;
    l->survey = v;
}

void show_free(struct shard_link *l) {
    free(l->survey);
    l->survey = NULL;
}
