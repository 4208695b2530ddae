// SPDX-License-Identifier: Apache-2.0
/* The answer to a declaration of a queue that exists. */
#include <stdlib.h>

#include "base/counters.h"
#include "base/log.h"
#include "client/json/arguments.h"
#include "client/lib/proxy/proxy.h"
#include "front/declare_private.h"
#include "model/policies.h"
#include "model/settings/dead_letter_causes.h"
#include "model/settings/redeclare.h"

enum { COMPLETE_MS = 3000 };

void queue_warn_of_idle(const struct declarer *d, const struct queue_request *r, const char *argument,
                        const char *reason, const char *detail) {
    log_event(LOG_WARN, EVENT_DECLARE_MISMATCH, r->queue.mailbox,
              "user '%s' declared queue '%s' with an %s that has no effect: %s%s", d->user, r->queue.name,
              argument, reason, detail);
}

/* Gives a queue the declared value of a switch, unless an update, a policy or an earlier declaration has
 * chosen one. After a failure, the next declaration tries again. */
static void apply_switch(const struct declarer *d, const struct queue_request *r, const mr_declared *declared,
                         const struct late_argument *late) {
    const struct declaration has = internal_declaration(declared);
    const struct settings_request request = request_of_fields(&r->settings, late->field);
    const struct mailbox_settings in_force = internal_in_force(declared);
    uint32_t chosen = has.chosen | settings_from_policies(&has) | settings_changed_fields(&has.own);
    mr_error error;
    if (queue_asks_for_dispatch(has.arguments, DISPATCH_ROUND_ROBIN))
        chosen |= SETTINGS_DISPATCH;
    if (!(settings_differences(&r->settings, &in_force) & request.named))
        return;
    if (r->queue.subscription[0])
        queue_warn_of_idle(d, r, late->name, "a subscription has the value of its mailbox", "");
    else if (chosen & late->field)
        queue_warn_of_idle(d, r, late->name, "another value has been chosen; see 'mailroom mailbox show'",
                           "");
    else if (internal_mailbox_update(d->client, r->queue.mailbox, &request, COMPLETE_MS, &error) != MR_OK)
        queue_warn_of_idle(d, r, late->name, error.text, "");
}

void queue_follow_switches(const struct declarer *d, const struct queue_request *r,
                           const mr_declared *existing) {
    struct argument unused;
    LATE_ARGUMENTS_EACH(late) {
        if (!arguments_find(r->declaration.arguments, late->name, &unused))
            continue;
        if (!(queue_choices(r->declaration.arguments).fields & late->field))
            queue_warn_of_idle(d, r, late->name, "expected ", late->expected);
        else if (existing)
            apply_switch(d, r, existing, late);
    }
}

/* Release 0.1 gave durability none and one replica to each queue that was to end by itself. */
static bool was_temporary(const struct queue_request *r) {
    const struct mailbox_settings *has = &r->queue.settings;
    return !has->declared_name[0] && has->replicas == 1 &&
           (r->exclusive || r->settings.auto_delete || r->settings.expires);
}

/* Adds to the record of a queue what an earlier release has left out. A declaration with other settings, or
 * for an operator's queue, counts only if it wishes to lose no messages. After a failure, the next
 * declaration tries again. */
static void complete_record(const struct declarer *d, const struct queue_request *r, const mr_resolved *found,
                            bool differs) {
    const struct queue_mailbox *q = &r->queue;
    struct encoder all = {0};
    if (mr_declared_complete(found->declared) || !q->settings.limit_ready || q->settings.owner[0])
        return;
    bool has_record = arguments_from_text(found->declared->arguments, &all);
    bool of_operator = !has_record && internal_declaration(found->declared).knows_updates;
    size_t known = all.size;
    if (differs || of_operator)
        queue_arguments_against_loss(r->declaration.arguments, &all);
    bool agrees = !differs && !of_operator;
    if (agrees || (!has_record && all.size)) /* with a record of its own, this declaration stays valid */
        encode_raw(&all, r->declaration.arguments.data, r->declaration.arguments.size);
    bool adds = all.size > known;
    char *text = arguments_json_text(arguments_sort(&all));
    const struct mailbox_creation again = {q->mailbox, &(struct settings_request){q->settings}, text};
    if (adds)
        internal_mailbox_create(d->client, &again, COMPLETE_MS, NULL);
    free(text);
    encoder_free(&all);
}

/* A program that means a queue of its own by the name STREAM/NAME must learn that it gets none. */
static bool fits_subscription(struct declarer *d, const struct queue_request *r) {
    struct arguments all = r->declaration.arguments;
    bool plain = !r->exclusive && !r->settings.auto_delete && !r->settings.no_default;
    for (struct argument a; arguments_next(&all, &a);)
        plain &= !queue_argument_known(&a, false) || argument_named(&a, "x-queue-type") ||
                 queue_argument_role(&a) == ROLE_SWITCH;
    if (plain && r->has_start && r->start.from != MR_FROM_LAST)
        return true;
    return declare_fail(
        d, AMQP_PRECONDITION_FAILED, "queue '%s' is a subscription of a stream: %s", r->queue.name,
        plain ? "expected first, next, an offset, a timestamp or an age as " STREAM_OFFSET
              : "it has no settings of its own, and is no stream, not exclusive and not auto-delete");
}

/* what: a flag or an argument. */
static bool refuse_difference(struct declarer *d, const struct queue_request *r, const mr_resolved *found,
                              const char *what) {
    const struct mailbox_settings *has = &r->queue.settings;
    struct encoder shown = {0};
    struct argument received, current;
    arguments_find(r->declaration.arguments, what, &received);
    arguments_find(arguments_shown(found->declared, &shown), what, &current);
    if (strcmp(what, "x-queue-type") == 0) {
        received = text_argument(queue_type_name(r->settings.stream, r->settings.quorum));
        current = text_argument(queue_type_name(has->stream, has->quorum));
    } else if (!bytes_start_with(bytes_text(what), "x-")) {
        bool flag = strcmp(what, "durable") == 0 ? r->declaration.durable : r->declaration.auto_delete;
        received = flag_argument(flag);
        current = flag_argument(!flag);
    }
    declare_inequivalent(d, "queue", r->queue.name, what, &received, &current);
    encoder_free(&shown);
    return false;
}

/* RabbitMQ would have deleted a queue that only stays for its scheduled messages. The declaration that would
 * have created it anew stays valid when the queue has consumers again. */
static bool would_be_new(struct declarer *d, const struct queue_mailbox *q,
                         const struct mailbox_settings *wanted, const struct declaration *stored) {
    const mr_mailbox_info *info;
    if (!settings_have_lifetime(&q->settings) || q->settings.owner[0])
        return false;
    if (stored->has_ignored && !arguments_mismatch(wanted, &stored->ignored))
        return true;
    if (mr_mailbox_show(d->client, q->mailbox, COUNT_MS, &info, NULL) != MR_OK)
        return false;
    const struct queue_counts n = queue_counts_of(info, q);
    mr_info_free(info);
    return n.scheduled && !n.consumers;
}

/* Some programs declare before each message, so only a new difference is stored. */
static void store_ignored(struct declarer *d, const struct queue_mailbox *q,
                          const struct mailbox_settings *wanted, const mr_resolved *found) {
    const struct declaration stored = internal_declaration(found->declared);
    if (!stored.has_ignored || arguments_mismatch(wanted, &stored.ignored))
        proxy_note_ignored(d->client, q->mailbox, wanted, NOTE_MS);
}

/* Such a declaration is never refused. */
static void report_ignored_causes(struct declarer *d, const struct queue_mailbox *q,
                                  const struct mailbox_settings *wanted, const mr_resolved *found) {
    const struct mailbox_settings in_force = internal_in_force(found->declared);
    unsigned causes = causes_ignored(wanted, &in_force);
    if (!causes)
        return;
    log_event(LOG_WARN, EVENT_DECLARE_MISMATCH, q->mailbox,
              "user '%s' declared queue '%s' with a dead-letter target, but dead-letter-on of mailbox %s "
              "lacks '%s', so those messages are dropped",
              d->user, q->name, q->mailbox, causes & DEAD_LETTER_ON_EXPIRED ? "expired" : "overflow");
    counters_add(COUNTER_ignored_declarations, 1);
    store_ignored(d, q, wanted, found);
}

/* Returns a kind or a promise that the queue lacks, or NULL. But if an earlier release has created the queue
 * from a declaration with the promise, the program has always run without it, and *wanted loses it. */
static const struct setting *find_unmet(const struct declarer *d, const struct queue_request *r,
                                        const mr_declared *declared, struct mailbox_settings *wanted) {
    const struct declaration existing = internal_declaration(declared);
    uint64_t idle = arguments_text_idle_promises(declared->arguments, &existing.own);
    SETTINGS_FOREACH(row) {
        if (!(idle & setting_bit(row)) || !setting_is_on(row, wanted))
            continue;
        queue_warn_of_idle(d, r, queue_argument_name(row), PROMISE_ONLY_RECORDED, "");
        counters_add(COUNTER_ignored_declarations, 1);
        setting_put(wanted, row->place, 0);
    }
    const struct settings_request asked = {*wanted, SETTINGS_ALL_ROWS};
    return redeclare_refusal(&(struct redeclaration){BY_AMQP, &asked, &existing});
}

/* An update or a policy may have given a promise another value, and the queue's programs must still start. */
static void follow_promises(const struct queue_mailbox *q, const struct declaration *existing,
                            struct mailbox_settings *wanted) {
    const struct settings_request asked = {*wanted, SETTINGS_ALL_ROWS};
    uint64_t accepted = redeclare_rows(&(struct redeclaration){BY_AMQP, &asked, existing}, REDECLARE_ACCEPT);
    settings_merge(wanted, &q->settings, settings_fields_of(accepted) & settings_fields_with(ROLE_PROMISE));
}

/* Returns an argument against loss that the queue's record lacks, or NULL. The settings show neither a
 * dead-letter strategy, nor the overflow of a queue that leaves its limit to a policy, nor whether refused
 * messages become dead letters. */
static const char *other_choice(struct arguments arguments, const struct mailbox_settings *wanted,
                                const struct declaration *existing) {
    const struct queue_choices asked = queue_choices(arguments);
    if (!existing->typed)
        return NULL;
    if (asked.at_least_once && !existing->said.at_least_once)
        return "x-dead-letter-strategy";
    if (asked.overflow != OVERFLOW_REJECT || existing->chosen & SETTINGS_OVERFLOW)
        return NULL;
    bool adds = !settings_limit_length(wanted) && existing->said.overflow != OVERFLOW_REJECT;
    bool forwards = queue_asks_to_forward_refused(existing->arguments, false);
    bool swaps = existing->has_exact_overflow && queue_asks_to_forward_refused(arguments, false) != forwards;
    return adds || swaps ? "x-overflow" : NULL;
}

/* Returns the settings that an operator may have changed. A queue without `knows_updates` may have got its
 * record long after its creation: from its settings of that day, and an argument against loss. */
static uint32_t updated_fields(const struct declaration *existing) {
    bool guards = existing->said.overflow == OVERFLOW_REJECT || existing->said.at_least_once;
    return !existing->knows_updates && guards ? UINT32_MAX : declaration_updated(existing);
}

/* Returns a difference that is not the operator's doing, or NULL. A restore forgets updates, and the
 * dashboard's form sets fixed settings too, but both still differ from the record. As in RabbitMQ, the
 * consumer timeout is not compared. */
static const char *own_difference(struct arguments arguments, const struct mailbox_settings *wanted,
                                  const struct mailbox_settings *recorded,
                                  const struct declaration *existing) {
    struct queue_difference changed[QUEUE_DIFFERENCES_MAX], found[QUEUE_DIFFERENCES_MAX];
    size_t changes = queue_differences(recorded, &existing->own, changed);
    uint32_t excused = updated_fields(existing) | SETTINGS_ACK_TIMEOUT;
    for (size_t k = 0; k < changes; k++)
        excused |= changed[k].fields;
    bool names_overflow = queue_choices(arguments).fields & SETTINGS_OVERFLOW;
    if (excused & (SETTINGS_MAX_MESSAGES | SETTINGS_MAX_BYTES) && !names_overflow)
        excused |= SETTINGS_OVERFLOW; /* it only follows from the limit */
    excused &= ~(uint32_t)SETTINGS_DEAD_LETTER_ON;
    for (size_t i = 0, count = queue_differences(wanted, &existing->own, found); i < count; i++) {
        bool of_operator = found[i].fields & excused;
        for (size_t k = 0; k < changes; k++)
            of_operator |= strcmp(found[i].name, changed[k].name) == 0;
        if (!of_operator)
            return found[i].name;
    }
    return NULL;
}

/* False: no declaration is recorded. */
static bool read_record(const struct declarer *d, const struct queue_mailbox *q, const mr_declared *declared,
                        struct mailbox_settings *out) {
    struct encoder record = {0};
    bool valid = arguments_from_text(declared->arguments, &record) &&
                 queue_recorded_settings(d->prefix, arguments_in(&record), &q->settings, out);
    encoder_free(&record);
    if (valid)
        queue_keep_switches(out, &q->settings, LATE_ARGUMENT_FIELDS);
    return valid;
}

bool queue_compare(struct declarer *d, const struct queue_request *r, const mr_resolved *found) {
    const struct queue_mailbox *q = &r->queue;
    const struct declaration existing = internal_declaration(found->declared);
    if (q->subscription[0] && q->settings.stream)
        return fits_subscription(d, r);
    struct mailbox_settings wanted = r->settings, recorded;
    const struct setting *unmet = find_unmet(d, r, found->declared, &wanted);
    if (unmet)
        return refuse_difference(d, r, found, queue_argument_name(unmet));
    const struct mailbox_settings in_force = internal_in_force(found->declared);
    if (queue_lacks_window(r, &in_force))
        queue_warn_of_idle(d, r, ARGUMENT_DEDUPLICATION, "see 'mailroom mailbox update --dedup-window'", "");
    follow_promises(q, &existing, &wanted);
    wanted.route = q->settings.route;                                 /* no argument names one */
    queue_keep_switches(&wanted, &q->settings, LATE_ARGUMENT_FIELDS); /* left to queue_follow_switches */
    memset(wanted.owner, r->exclusive ? '0' : 0, sizeof wanted.owner - 1);
    bool has_record = read_record(d, q, found->declared, &recorded);
    bool same_record = has_record && !arguments_mismatch(&wanted, &recorded);
    const char *setting = arguments_mismatch(&wanted, &q->settings);
    const char *choice = has_record ? other_choice(r->declaration.arguments, &wanted, &existing) : NULL;
    const char *differs = setting && !same_record ? setting : choice;
    if (!differs) { /* it agrees with the queue's settings, or with the declaration that created the queue */
        if (!same_record)
            report_ignored_causes(d, q, &wanted, found);
        complete_record(d, r, found, has_record && !same_record);
        return true;
    }
    const char *refused = NULL;
    if (has_record && (q->settings.limit_ready || q->settings.stream)) {
        const char *own = own_difference(r->declaration.arguments, &wanted, &recorded, &existing);
        refused = own ? own : choice;
    }
    if (refused && r->exclusive != (q->settings.owner[0] != 0))
        return declare_fail(
            d, AMQP_RESOURCE_LOCKED,
            "cannot obtain exclusive access to locked queue '%s' in vhost '%s'. It exists with "
            "another value of 'exclusive'",
            q->name, d->vhost);
    bool loses = wanted.durability == DURABILITY_SYNCED && q->settings.durability == DURABILITY_NONE &&
                 !was_temporary(r);
    if (loses)
        return refuse_difference(d, r, found, "durable");
    if (refused && !would_be_new(d, q, &wanted, &existing))
        return queue_flags_fit_type(d, r) && refuse_difference(d, r, found, refused);
    log_event(LOG_WARN, EVENT_DECLARE_MISMATCH, q->mailbox,
              "user '%s' declared queue '%s' with another value of '%s'; mailbox %s keeps its settings and "
              "durability %s",
              d->user, q->name, differs, q->mailbox, durability_name(q->settings.durability));
    counters_add(COUNTER_ignored_declarations, 1);
    if (setting)
        store_ignored(d, q, &wanted, found);
    complete_record(d, r, found, true);
    return true;
}
