// SPDX-License-Identifier: Apache-2.0
#include "model/setting_notes.h"

#include "model/dead_letter_causes.h"
#include "model/policies.h"

static const char *overflow_note(const struct mailbox_settings *s, const struct declaration *d) {
    if (s->stream)
        return "no effect: retention limits a stream";
    if (settings_acting_overflow(d, s) != s->overflow)
        return "no limit yet; a policy's limit drops the oldest messages, an own limit rejects new ones";
    if (settings_forward_refused(s))
        return "refused messages become dead letters";
    if (s->overflow == OVERFLOW_REJECT)
        return s->forwards_refused ? OVERFLOW_WITH_LETTERS ", but overflow makes no dead letters here" : NULL;
    if (!settings_limit_length(s))
        return "no effect without max-messages or max-bytes";
    if (causes_dropped(s) & DEAD_LETTER_ON_OVERFLOW)
        return "dropped messages do not become dead letters; see dead-letter-on";
    if (s->overflow != d->own.overflow && !(settings_from_policies(d) & SETTINGS_OVERFLOW))
        return "as for any AMQP queue with a limit";
    return NULL;
}

static const char *ttl_note(const struct mailbox_settings *s) {
    if (causes_dropped(s) & DEAD_LETTER_ON_EXPIRED)
        return "expired messages do not become dead letters; see dead-letter-on";
    return NULL;
}

static const char *dispatch_note(const struct mailbox_settings *s) {
    if (s->dispatch == DISPATCH_KEY && s->partitions > 1 && s->route != ROUTE_KEY)
        return "only within each partition, because the route is not by key";
    return NULL;
}

static const char *order_note(const struct mailbox_settings *s) {
    if (s->max_deliveries)
        return NULL;
    return s->ttl || s->ttl_zero ? "without max-deliveries, a poison message stops its key until it expires"
                                 : "without max-deliveries, a poison message stops its key for good";
}

const char *setting_note(const struct setting *row, const struct mailbox_settings *in_force,
                         const struct declaration *d) {
    if (row->update == SETTINGS_OVERFLOW)
        return overflow_note(in_force, d);
    if (!setting_is_on(row, in_force))
        return NULL;
    if (SETTING_IS(row, ordered_keys))
        return order_note(in_force);
    switch (row->update) {
    case SETTINGS_REPLICAS:
        return in_force->durability == DURABILITY_NONE ? "only the leader has the messages" : NULL;
    case SETTINGS_DISPATCH:
        return dispatch_note(in_force);
    case SETTINGS_MAX_MESSAGES:
        return in_force->limit_ready ? "counts only ready messages" : NULL;
    case SETTINGS_MAX_BYTES:
        return in_force->limit_ready ? "counts only the bodies of ready messages" : NULL;
    case SETTINGS_TTL:
        return ttl_note(in_force);
    case SETTINGS_MAX_DELIVERIES:
        return dead_letters_wanted(in_force) ? NULL : "then dropped: there is no dead-letter target";
    case SETTINGS_ISOLATE_RETRIES:
        return settings_isolate(in_force) ? NULL : "no effect without a max-deliveries of 3 or more";
    case SETTINGS_DEAD_LETTER_ON:
        return dead_letters_wanted(in_force) ? NULL : "no effect without a dead-letter target";
    case SETTINGS_DEAD_LETTER_KEY:
        return in_force->dead_letter_exchange[0] ? NULL : "no effect without dead-letter-exchange";
    default:
        return NULL;
    }
}

struct setting_origin setting_origin(const struct setting *row, const struct declaration *d) {
    if (d->policies[POLICY_OF_OPERATOR].fields & row->update)
        return (struct setting_origin){"operator policy", d->policies[POLICY_OF_OPERATOR].name};
    if (d->policies[POLICY_ORDINARY].fields & row->update)
        return (struct setting_origin){"policy", d->policies[POLICY_ORDINARY].name};
    return (struct setting_origin){0};
}
