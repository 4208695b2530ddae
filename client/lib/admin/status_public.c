// SPDX-License-Identifier: Apache-2.0
/* The public structs cannot grow, so a new counter changes nothing here. */
#include "client/lib/admin/status.h"

/* The members that mr_subscription_state and mr_subscription_stats share. */
#define SUBSCRIPTION_MEMBERS(in)                                                                             \
    .name = (in)->name, .reason = (in)->reason, .published = (in)->published, .ready = (in)->ready,          \
    .leased = (in)->leased, .delayed = (in)->delayed, .dying = (in)->dying, .acked = (in)->acked,            \
    .dead = (in)->dead, .expired = (in)->expired, .dropped = (in)->dropped, .purged = (in)->purged,          \
    .delivered = (in)->delivered, .redelivered = (in)->redelivered, .oldest_us = (in)->oldest_us,            \
    .paused = (in)->paused, .timed_out = (in)->timed_out, .overdue = (in)->overdue

static mr_subscription_state public_subscription(struct info *info, const struct subscription_status *in) {
    mr_consumer_info **list = info_list(info, in->listed_consumers, sizeof **list);
    for (size_t i = 0; i < in->listed_consumers; i++) {
        const struct consumer_status *c = &in->consumer_list[i];
        *list[i] = (mr_consumer_info){c->id,        c->client, c->credit,         c->leased,
                                      c->delivered, c->host,   c->holds_since_us, c->user};
    }
    return (mr_subscription_state){SUBSCRIPTION_MEMBERS(in), .consumers_count = in->listed_consumers,
                                   .consumers = (const mr_consumer_info *const *)list,
                                   .delayed_until_us = in->delayed_until_us,
                                   .dying_reason = in->dying_reason};
}

static const mr_replica_info *public_copy(const struct copy_status *in, mr_replica_info *out) {
    *out = (mr_replica_info){in->node, in->state, in->lag};
    return out;
}

mr_partition_info status_public_partition(struct info *info, const struct partition_status *in) {
    mr_replica_info **copies = info_list(info, in->copies_count, sizeof **copies);
    for (size_t i = 0; i < in->copies_count; i++)
        public_copy(in->copies[i], copies[i]);
    const mr_replica_info *standby =
        in->standby ? public_copy(in->standby, info_piece(info, sizeof *standby)) : NULL;
    mr_subscription_state **list = info_list(info, in->subscriptions_count, sizeof **list);
    for (size_t i = 0; i < in->subscriptions_count; i++)
        *list[i] = public_subscription(info, in->subscriptions[i]);
    return (mr_partition_info){.partition = in->partition,
                               .leader = in->leader,
                               .state = in->state,
                               .reason = in->reason,
                               .epoch = in->epoch,
                               .messages = in->messages,
                               .bytes = in->bytes,
                               .no_reply = in->no_reply,
                               .scheduled = in->scheduled,
                               .next_due_us = in->next_due_us,
                               .ids = in->ids,
                               .memory_bytes = in->memory_bytes,
                               .retained = in->retained,
                               .first_offset = in->first_offset,
                               .next_offset = in->next_offset,
                               .disk_bytes = in->disk_bytes,
                               .uncounted_bytes = in->uncounted_bytes,
                               .replicas_count = in->replicas_count,
                               .replicas = in->replicas,
                               .copies_count = in->copies_count,
                               .copies = (const mr_replica_info *const *)copies,
                               .standby = standby,
                               .readers_count = in->reader_count,
                               .subscriptions_count = in->subscriptions_count,
                               .subscriptions = (const mr_subscription_state *const *)list};
}

static mr_mailbox_stats public_mailbox(struct info *info, const struct mailbox_status *in) {
    mr_subscription_stats **list = info_list(info, in->subscriptions_count, sizeof **list);
    for (size_t i = 0; i < in->subscriptions_count; i++) {
        const struct subscription_status *s = in->subscriptions[i];
        *list[i] = (mr_subscription_stats){SUBSCRIPTION_MEMBERS(s), .consumers = s->consumer_count,
                                           .active = s->active, .verdict = s->verdict};
    }
    return (mr_mailbox_stats){.name = in->name,
                              .declared_name = in->declared_name,
                              .partitions = in->partitions,
                              .without_leader = in->without_leader,
                              .unanswered = in->unanswered,
                              .leader = in->leader,
                              .state = in->state,
                              .reason = in->reason,
                              .verdict = in->verdict,
                              .stream = in->stream,
                              .messages = in->messages,
                              .bytes = in->bytes,
                              .scheduled = in->scheduled,
                              .memory_bytes = in->memory_bytes,
                              .retained = in->retained,
                              .readers_count = in->reader_count,
                              .subscriptions_count = in->subscriptions_count,
                              .subscriptions = (const mr_subscription_stats *const *)list};
}

mr_stats status_public_list(struct info *info, const struct status_list *in) {
    mr_mailbox_stats **list = info_list(info, in->count, sizeof **list);
    for (size_t i = 0; i < in->count; i++)
        *list[i] = public_mailbox(info, in->mailboxes[i]);
    return (mr_stats){in->count, (const mr_mailbox_stats *const *)list, in->complete};
}
