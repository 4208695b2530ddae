// SPDX-License-Identifier: Apache-2.0
#include <inttypes.h>

#include "base/minmax.h"
#include "base/units.h"
#include "client/lib/admin/admin_private.h"
#include "client/lib/publish/publish.h"
#include "model/removal.h"
#include "model/status/states.h"

int guard_apply(mr_client *c, const char *kind, const char *name, struct mistake m, mr_error *error) {
    if (m.refuses)
        return error_set(error, MR_EINVALID, "%s", m.text);
    warning_give(c, kind, name, m.text);
    return MR_OK;
}

/* ---- exchanges ---- */

/* The cluster refuses a guarded change too, but it gives no warnings, and needs a finished upgrade. */
int guarded_exchange_change(mr_client *c, const struct exchange_change *change, int64_t timeout_ms,
                            mr_error *error) {
    struct exchange_change guarded = *change;
    struct mistake mistake = {0};
    struct exchanges table = {0};
    usec_t deadline;
    guarded.guarded = exchange_may_be_mistake(change);
    if (!guarded.guarded)
        return internal_exchange_change(c, change, timeout_ms, error);
    int code = client_wait_start(c, timeout_ms, &deadline, error);
    if (code == MR_OK)
        code = internal_exchanges(c, change, left_ms(deadline), &table, error);
    if (code == MR_OK)
        mistake = exchange_mistake(&table, change);
    exchanges_free(&table);
    if (code != MR_OK && code != MR_EDENIED)
        return code;
    if (!mistake.refuses)
        code = internal_exchange_change(c, &guarded, left_ms(deadline), error);
    return code == MR_OK ? guard_apply(c, "exchange", change->exchange, mistake, error) : code;
}

/* ---- settings ---- */

int guard_update(mr_client *c, const char *mailbox, const struct settings_request *update, int64_t timeout_ms,
                 mr_error *error) {
    const mr_resolved *found = NULL;
    int code = guard_apply(c, "mailbox", mailbox, update_mistake(update), error);
    if (code != MR_OK || !(request_fields(update) & SETTINGS_RETAIN))
        return code;
    code = mr_mailbox_resolve(c, mailbox, timeout_ms, &found, error);
    if (code == MR_OK && found->declared) {
        const struct declaration has = internal_declaration(found->declared);
        code = guard_apply(c, "mailbox", mailbox, retention_mistake(update, &has.own), error);
    }
    mr_info_free(found);
    return code;
}

struct mistake guard_removal(mr_client *c, const char *mailbox, const struct settings_request *update,
                             int64_t timeout_ms) {
    struct mistake warning = {0};
    const mr_resolved *found = NULL;
    const mr_price *price = NULL;
    char text[PRICE_TEXT_BYTES];
    if (warnings_wanted(c) && mr_mailbox_resolve(c, mailbox, timeout_ms / 2, &found, NULL) == MR_OK &&
        found->declared) {
        const struct mailbox_settings now = internal_in_force(found->declared);
        struct mailbox_settings next = now;
        settings_merge(&next, &update->values, request_fields(update));
        if (settings_may_remove(&now, &next))
            internal_mailbox_price(c, mailbox, &next, false, timeout_ms / 2, &price, NULL);
    }
    if (price && price_describe(price, "", true, text)[0])
        snprintf(warning.text, sizeof warning.text, "this %.*s", (int)(sizeof warning.text - sizeof "this "),
                 text);
    mr_info_free(price);
    mr_info_free(found);
    return warning;
}

bool guard_lacks_mailbox(mr_client *c, const char *name, int64_t timeout_ms) {
    const mr_resolved *found;
    if (!name[0] || mr_mailbox_resolve(c, name, timeout_ms, &found, NULL) != MR_OK)
        return false;
    bool lacks = !found->settings;
    mr_info_free(found);
    return lacks;
}

bool guard_lacks_exchange(mr_client *c, const char *name, int64_t timeout_ms) {
    struct exchange_change only = {0};
    struct exchanges table = {0};
    if (!name[0] || exchange_is_built_in(name))
        return false;
    name_copy(only.exchange, name);
    bool lacks =
        internal_exchanges(c, &only, timeout_ms, &table, NULL) == MR_OK && !exchanges_find(&table, name);
    exchanges_free(&table);
    return lacks;
}

static void warn_of_target(mr_client *c, const char *mailbox, const char *setting, const char *target) {
    char text[MR_ERROR_TEXT_BYTES];
    snprintf(text, sizeof text, TEXT_MISSING_TARGET, setting, target);
    warning_give(c, "mailbox", mailbox, text);
}

void guard_settings(mr_client *c, const char *mailbox, uint32_t fields, bool creates, int64_t timeout_ms) {
    const mr_resolved *now = NULL;
    struct caution all[CAUTIONS_MAX];
    usec_t deadline;
    if (!warnings_wanted(c) || client_wait_start(c, timeout_ms, &deadline, NULL) != MR_OK)
        return;
    if (mr_mailbox_resolve(c, mailbox, left_ms(deadline), &now, NULL) == MR_OK && now->declared) {
        const struct mailbox_settings in_force = internal_in_force(now->declared);
        const struct declaration d = internal_declaration(now->declared);
        size_t count = settings_cautions(fields, creates, &in_force, &d, all);
        for (size_t i = 0; i < count; i++)
            warning_give(c, "mailbox", mailbox, all[i].text);
        if (fields & SETTINGS_DEAD_LETTER && guard_lacks_mailbox(c, d.own.dead_letter, left_ms(deadline)))
            warn_of_target(c, mailbox, "dead-letter", d.own.dead_letter);
        if (fields & SETTINGS_DEAD_LETTER_EXCHANGE &&
            guard_lacks_exchange(c, d.own.dead_letter_exchange, left_ms(deadline)))
            warn_of_target(c, mailbox, "dead-letter-exchange", d.own.dead_letter_exchange);
    }
    mr_info_free(now);
}

/* ---- subscriptions ---- */

void guard_replay(mr_client *c, const char *mailbox, int from, uint64_t value, int64_t timeout_ms) {
    enum { SHOW_MS_MAX = 2000 }; /* a partition without a leader would use up the whole timeout */
    const mr_mailbox_info *m = NULL;
    const Mr__PartitionShow *worst = NULL;
    char text[MR_ERROR_TEXT_BYTES] = "", time[32];
    if (from == MR_FROM_TIME || from == MR_FROM_OFFSET)
        mr_mailbox_show(c, mailbox, MIN(timeout_ms, SHOW_MS_MAX), &m, NULL);
    for (size_t i = 0; m && i < m->partitions_count; i++) {
        const Mr__PartitionShow *p = info_response(m)->mailbox_show->partitions[i];
        uint64_t first = p->first_stamp ? p->first_offset : p->next_offset;
        bool has_gap = from == MR_FROM_TIME ? (uint64_t)p->deleted_until >= value : first > value;
        if (has_gap && p->deleted_until > (worst ? worst->deleted_until : 0))
            worst = p;
    }
    if (worst)
        snprintf(text, sizeof text,
                 "the replay is incomplete: older messages are already deleted. Partition %u starts at "
                 "offset %" PRIu64 ", %s%s",
                 worst->partition, worst->first_stamp ? worst->first_offset : worst->next_offset,
                 worst->first_stamp ? "which was published at " : "with its next message",
                 worst->first_stamp ? instant_format(worst->first_stamp, time) : "");
    mr_info_free(m);
    warning_give(c, "mailbox", mailbox, text);
}

static bool subscription_exists(mr_client *c, const char *mailbox, const char *name, int64_t timeout_ms) {
    const mr_subscription_list *all;
    bool is_listed = false;
    if (mr_subscriptions(c, mailbox, timeout_ms, &all, NULL) != MR_OK)
        return false;
    for (size_t i = 0; i < all->count; i++)
        is_listed |= strcmp(all->subscriptions[i]->name, name) == 0;
    mr_info_free(all);
    return is_listed;
}

int mr_subscription_create(mr_client *c, const char *mailbox, const char *subscription, int from,
                           uint64_t value, int64_t timeout_ms, mr_error *error) {
    usec_t deadline;
    int code = subscription_start_check(mailbox, subscription, from, error);
    if (code == MR_OK)
        code = client_wait_start(c, timeout_ms, &deadline, error);
    if (code != MR_OK)
        return code;
    bool warns = from != MR_FROM_NEW && warnings_wanted(c);
    bool existed = warns && subscription_exists(c, mailbox, subscription, left_ms(deadline));
    code = internal_subscription_create(c, mailbox, subscription, from, value, left_ms(deadline), error);
    if (code != MR_OK || !warns)
        return code;
    if (from == MR_FROM_OFFSET)
        warning_give(c, "mailbox", mailbox, offset_mistake(value).text);
    if (existed)
        warning_give(
            c, "mailbox", mailbox,
            "the subscription exists already, so nothing is replayed; see 'mailroom subscription rewind'");
    else
        guard_replay(c, mailbox, from, value, left_ms(deadline));
    return MR_OK;
}

void guard_subscription_deleted(mr_client *c, const mr_mailbox_info *before, const char *name) {
    uint64_t unsettled = 0, orphans = 0;
    bool uncounted = false;
    char text[MR_ERROR_TEXT_BYTES];
    for (size_t i = 0; i < before->partitions_count; i++) {
        const mr_partition_info *p = before->partitions[i];
        uncounted |= p->no_reply || !state_is(p->state, STATE_OK);
        for (size_t k = 0; k < p->subscriptions_count; k++) {
            const mr_subscription_state *s = p->subscriptions[k];
            if (strcmp(s->name, name) == 0)
                unsettled += s->ready + s->leased + s->delayed + s->dying;
        }
        orphans += p->subscriptions_count == 1 ? p->scheduled : 0;
    }
    if (unsettled) {
        snprintf(text, sizeof text, "this removes %" PRIu64 " unsettled message%s of the subscription",
                 unsettled, unsettled == 1 ? "" : "s");
        warning_give(c, "mailbox", before->name, text);
    }
    if (orphans) {
        snprintf(text, sizeof text,
                 "no subscription is left for %" PRIu64 " scheduled message%s: create one before %s due",
                 orphans, orphans == 1 ? "" : "s", orphans == 1 ? "it is" : "they are");
        warning_give(c, "mailbox", before->name, text);
    }
    if (uncounted)
        warning_give(c, "mailbox", before->name,
                     "a partition could not count the subscription's messages; they are removed too");
}

/* ---- messages ---- */

void guard_published(mr_client *c, const char *mailbox, bool has_id, bool has_priority, int64_t timeout_ms) {
    attributes_warn(c, mailbox, has_id, has_priority, timeout_ms);
}
