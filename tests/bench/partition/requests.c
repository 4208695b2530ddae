// SPDX-License-Identifier: Apache-2.0
/* Each request that a partition knows, with the work that follows from it. coverage.h finds the missing ones.
 */
#include "base/check.h"
#include "base/minmax.h"
#include "shapes.h"

#define SHOW(...)  ask_show(NEW(show_partition, __VA_ARGS__))
#define PURGE(...) ask_purge(NEW(purge_partition, __VA_ARGS__))

enum { PAGE_MESSAGES = 4096, BACKUP = 9 };

static struct mailbox_settings *const settings = &definition.settings;

/* ---- steps that several requests have ---- */

static uint64_t gone_since(uint64_t before) {
    return before - waiting_messages();
}

/* Afterwards, no message is scheduled or in back-off. */
static void let_all_become_due(void) {
    host_wait(3 * DAY_US);
}

static uint64_t ack_everywhere(const struct row *row) {
    uint64_t acked = 0;
    for (size_t i = 0; i < definition.count; i++)
        acked += consume((struct consumption){SETTLES, SETTLE_ACK, definition.subscriptions[i].name},
                         row->messages);
    return acked;
}

static uint64_t hold_all(const struct row *row) {
    let_all_become_due();
    uint64_t held = consume((struct consumption){HOLDS}, row->messages);
    host_measure_from_here();
    return held;
}

static void make_history(const struct row *row) {
    settings->retain_time = 30 * DAY_US;
    define();
    let_all_become_due();
    ack_everywhere(row);
    detach_all(true);
    host_measure_from_here();
}

/* Sends the changed definition. Returns how many messages that has removed. */
static uint64_t change(void) {
    uint64_t before = waiting_messages();
    define();
    host_wait(2 * USEC_S);
    return gone_since(before);
}

/* ---- publishers and time ---- */

static uint64_t publish_more(const struct row *row) {
    uint64_t stored = publish(row->shape->form, row->messages);
    end_producer();
    return stored;
}

static uint64_t publish_at_limit(const struct row *row) {
    settings->max_messages = waiting_messages();
    settings->overflow = OVERFLOW_DROP_OLDEST;
    define();
    host_measure_from_here();
    return publish((struct message_form){row->shape->form.batch, row->shape->form.keys}, row->messages / 10);
}

static uint64_t pass_time(const struct row *row) {
    let_all_become_due();
    host_wait(7 * DAY_US);
    return waiting_messages();
}

static uint64_t write_checkpoint(const struct row *row) {
    host_ask_for_checkpoint();
    host_finish();
    return waiting_messages();
}

/* ---- consumers ---- */

static uint64_t take(const struct row *row, struct consumption how) {
    let_all_become_due();
    host_measure_from_here();
    return consume(how, row->messages);
}

static uint64_t hold(const struct row *row) {
    return take(row, (struct consumption){HOLDS});
}

static uint64_t ack(const struct row *row) {
    return take(row, (struct consumption){SETTLES, SETTLE_ACK});
}

static uint64_t ack_half(const struct row *row) {
    return take(row, (struct consumption){ACKS_EVERY_SECOND});
}

static uint64_t reject(const struct row *row) {
    return take(row, (struct consumption){SETTLES, SETTLE_REJECT});
}

static uint64_t read_all(const struct row *row) {
    return take(row, (struct consumption){READS});
}

static uint64_t settle_all(const struct row *row, enum settle_kind kind) {
    uint64_t held = hold_all(row);
    settle_held(kind);
    return held;
}

static uint64_t nack(const struct row *row) {
    return settle_all(row, SETTLE_NACK);
}

static uint64_t release(const struct row *row) {
    return settle_all(row, SETTLE_RELEASE);
}

static uint64_t extend(const struct row *row) {
    return settle_all(row, SETTLE_EXTEND);
}

static uint64_t reconnect(const struct row *row) {
    uint64_t held = hold_all(row);
    attach_again();
    return held;
}

static uint64_t detach(const struct row *row) {
    uint64_t held = hold_all(row);
    detach_all(true);
    return held;
}

static uint64_t lose_gateway(const struct row *row) {
    uint64_t held = hold_all(row);
    host_lose_gateway();
    host_wait(USEC_S);
    return held;
}

static uint64_t outlast_leases(const struct row *row) {
    uint64_t held = hold_all(row);
    host_wait(HOUR_US);
    return held;
}

static uint64_t tell_of_consumer(const struct row *row) {
    uint64_t held = hold_all(row);
    TELL(GATEWAY, CONSUMER_HEALTH, consumer_health, .partition = PARTITION, .consumer_id = last_consumer(),
         .subscription = DEFAULT, .news = HEALTH_HUNG);
    TELL(GATEWAY, ACTIVE_CONSUMER, active_consumer, .partition = PARTITION, .consumer_id = last_consumer(),
         .subscription = DEFAULT, .choice = 1);
    return held;
}

/* ---- looking ---- */

static uint64_t show(const struct row *row) {
    SHOW(.touch = true, .declares = true, .renewed = 1);
    TELL(GATEWAY, SHOW_LED, show_led, .request = 1);
    host_finish();
    return SHOW()->show->messages;
}

static uint64_t show_held(const struct row *row) {
    hold_all(row);
    return show(row);
}

static uint64_t price_of(const struct mailbox_settings *after) {
    struct encoder e = {0};
    if (after)
        settings_encode(after, &e);
    const Mr__Price *price = SHOW(.price = NEW(price_ask, .settings = {e.size, e.data}))->show->price;
    encoder_free(&e);
    return price ? price->removed : 0;
}

static uint64_t price(const struct row *row) {
    struct mailbox_settings few = *settings, small = *settings, brief = *settings;
    few.overflow = small.overflow = OVERFLOW_DROP_OLDEST;
    few.max_messages = 1;
    small.max_bytes = KIB;
    brief.ttl = USEC_MS;
    return price_of(NULL) + price_of(&few) + price_of(&small) + price_of(&brief);
}

static uint64_t peek_page(Mr__MailboxPeek *what) {
    what->messages = PAGE_MESSAGES;
    what->bytes = KIB;
    return SHOW(.peek = what)->n_peeked;
}

static uint64_t peek(const struct row *row) {
    return peek_page(NEW(mailbox_peek, .subscription = DEFAULT, .from = row->messages / 2)) +
           peek_page(NEW(mailbox_peek, .stored = true)) + peek_page(NEW(mailbox_peek, .scheduled = true));
}

static void step_backup(Mr__HoldStep step) {
    SHOW(.peek = NEW(mailbox_peek, .backup = BACKUP, .step = step));
}

/* The purge leaves all messages to the backup's pin. */
static uint64_t back_up(const struct row *row) {
    step_backup(MR__HOLD_STEP__HOLD_BEGIN);
    step_backup(MR__HOLD_STEP__HOLD_SEAL);
    PURGE();
    uint64_t found = peek_page(NEW(mailbox_peek, .backup = BACKUP, .stored = true, .whole = true));
    found += peek_page(NEW(mailbox_peek, .backup = BACKUP, .scheduled = true, .whole = true));
    step_backup(MR__HOLD_STEP__HOLD_DROP_ALL);
    return found;
}

/* Visits all pages of a search or a removal. */
static uint64_t walk(const struct row *row, Mr__MailboxSearch *what, bool removes) {
    Mr__SearchPlace place;
    uint64_t found = 0;
    what->scheduled = row->shape->form.is_scheduled;
    for (;;) {
        const Mr__PurgePartitionReply *removed = removes ? PURGE(.remove = what) : NULL;
        const Mr__ShowPartitionReply *shown = removes ? NULL : SHOW(.search = what);
        const Mr__SearchPlace *rest = removes ? removed->rest : shown->rest;
        found += removes ? removed->removed->messages : shown->n_peeked;
        if (!rest)
            return found;
        place = *rest;
        what->from = &place;
    }
}

static uint64_t search(const struct row *row) {
    return walk(row, NEW(mailbox_search, .id = BYTES(KNOWN_LABEL)), false);
}

/* ---- removing and replaying ---- */

static uint64_t remove_key(const struct row *row) {
    return walk(row, NEW(mailbox_search, .key = BYTES(KNOWN_LABEL)), true);
}

static uint64_t remove_id(const struct row *row) {
    return walk(row, NEW(mailbox_search, .id = BYTES(KNOWN_LABEL)), true);
}

static uint64_t cancel(const struct row *row) {
    uint64_t cancelled = 0;
    const Mr__PurgePartitionReply *reply;
    do {
        reply = PURGE(.cancel = NEW(mailbox_search, .id = BYTES(KNOWN_LABEL)));
        cancelled += reply->removed->messages;
    } while (reply->rest);
    return cancelled;
}

static uint64_t purge(const struct row *row) {
    uint64_t before = waiting_messages();
    PURGE();
    return gone_since(before);
}

static uint64_t purge_held(const struct row *row) {
    hold_all(row);
    return purge(row);
}

static uint64_t purge_ready(const struct row *row) {
    return PURGE(.ready_of = DEFAULT)->purged;
}

static uint64_t set_aside(const struct row *row) {
    return PURGE(.aside = NEW(mailbox_set_aside, .subscription = DEFAULT, .offset = 1))->code == ERR_OK;
}

static uint64_t rewind_to_first(const struct row *row) {
    Mr__SubscriptionRewind *what =
        NEW(subscription_rewind, .name = DEFAULT, .from = FROM_FIRST, .dry_run = true);
    PURGE(.rewind = what);
    what->dry_run = false;
    what->id = 1;
    return PURGE(.rewind = what)->rewound->messages;
}

static uint64_t rewind_acked(const struct row *row) {
    settings->retain_time = 30 * DAY_US;
    define();
    return rewind_to_first(row);
}

static uint64_t rewind_history(const struct row *row) {
    make_history(row);
    return rewind_to_first(row);
}

/* ---- subscriptions ---- */

static uint64_t subscribe_from(enum subscription_from from, uint64_t value) {
    add_subscription(from, value);
    define();
    return waiting_messages();
}

static uint64_t subscribe(const struct row *row) {
    subscribe_from(FROM_NEW, 0);
    return subscribe_from(FROM_FIRST, 0);
}

static uint64_t subscribe_at_offset(const struct row *row) {
    return subscribe_from(FROM_OFFSET, row->messages / 10);
}

static uint64_t subscribe_at_time(const struct row *row) {
    return subscribe_from(FROM_TIME, 1);
}

static uint64_t subscribe_four(const struct row *row) {
    for (int i = 0; i < 3; i++)
        add_subscription(FROM_OFFSET, row->messages / 4 * 3);
    return subscribe_from(FROM_OFFSET, row->messages / 4 * 3);
}

static uint64_t subscribe_to_history(const struct row *row) {
    make_history(row);
    return subscribe(row);
}

static uint64_t unsubscribe(const struct row *row) {
    definition.count = 0;
    return change();
}

static uint64_t unsubscribe_held(const struct row *row) {
    hold_all(row);
    return unsubscribe(row);
}

static uint64_t pause_and_resume(const struct row *row) {
    definition.subscriptions[0].paused = true;
    define();
    definition.subscriptions[0].paused = false;
    define();
    return waiting_messages();
}

/* ---- settings ---- */

static uint64_t limit_messages(const struct row *row) {
    settings->overflow = OVERFLOW_DROP_OLDEST;
    settings->max_messages = 1;
    return change();
}

static uint64_t limit_bytes(const struct row *row) {
    settings->overflow = OVERFLOW_DROP_OLDEST;
    settings->max_bytes = KIB;
    return change();
}

static uint64_t expire(const struct row *row) {
    settings->ttl = USEC_S;
    return change();
}

static uint64_t expire_to_letters(const struct row *row) {
    settings->dead_letter_on = DEAD_LETTER_ON_EXPIRED;
    return expire(row);
}

static uint64_t end_retention(const struct row *row) {
    make_history(row);
    settings->retain_bytes = row->messages;
    define();
    settings->retain_time = settings->retain_bytes = 0;
    define();
    return row->messages;
}

static uint64_t change_key_limit(const struct row *row) {
    if (settings->key_limit)
        settings->key_limit = MAILBOX_KEY_LIMIT_MAX;
    define();
    return waiting_messages();
}

static uint64_t change_the_rest(const struct row *row) {
    uint64_t held = hold_all(row);
    settings->replicas = 1;
    settings->dispatch = DISPATCH_LEAST_LOADED;
    settings->max_deliveries = 1;
    settings->ack_timeout = 2 * HOUR_US;
    settings->retry_min = settings->retry_max = USEC_S;
    settings->dedup_window = USEC_S;
    settings->isolate_retries = USEC_S;
    settings->expires = 100 * DAY_US;
    name_copy(settings->dead_letter, "");
    name_copy(settings->dead_letter_exchange, "letters");
    name_copy(settings->dead_letter_key, "failed");
    change();
    return held;
}

/* ---- the controller's orders ---- */

static uint64_t lead_again(const struct row *row) {
    definition.epoch++;
    TELL(CONTROLLER, HOLD, hold, .partition = PARTITION, .target = SELF, .at_most_us = USEC_MS);
    TELL(CONTROLLER, SEALS, seals, .n_seals = 1,
         .seals =
             ONE(seal, .partition = PARTITION, .to = SELF, .epoch = definition.epoch, .candidate = SELF));
    host_finish();
    define();
    host_wait(USEC_S / 2);
    attach_again();
    host_wait(2 * USEC_S);
    return show(row);
}

static uint64_t lead_again_held(const struct row *row) {
    hold_all(row);
    return lead_again(row);
}

static uint64_t give_other_orders(const struct row *row) {
    TELL(CONTROLLER, ROUND, round, .number = 1, .began = host_wall());
    TELL(CONTROLLER, INVENTORY_ASK, inventory_ask);
    TELL(CONTROLLER, STORED_SUMS, stored_sums, .all = true);
    TELL(CONTROLLER, SCHEDULE_POLL, schedule_poll, .partition = PARTITION);
    TELL(CONTROLLER, RESTORE_PROMISE, restore_promise, .partition = PARTITION, .epoch = definition.epoch);
    TELL(CONTROLLER, GIVE_UP, give_up, .partition = PARTITION, .epoch = definition.epoch);
    return waiting_messages();
}

static uint64_t drop_replica(const struct row *row) {
    uint64_t before = waiting_messages();
    TELL(CONTROLLER, DROP_REPLICA, drop_replica, .partition = PARTITION, .epoch = definition.epoch + 1);
    host_finish();
    return gone_since(before);
}

static uint64_t delete_mailbox(const struct row *row) {
    definition.is_removed = true;
    return change();
}

const struct request requests[] = {{"publish", publish_more},
                                   {"publish at a limit", publish_at_limit},
                                   {"days pass", pass_time},
                                   {"checkpoint", write_checkpoint},
                                   {"hold", hold},
                                   {"ack", ack},
                                   {"ack every second", ack_half},
                                   {"reject", reject},
                                   {"read", read_all},
                                   {"nack", nack},
                                   {"release", release},
                                   {"extend", extend},
                                   {"reconnect", reconnect},
                                   {"detach", detach},
                                   {"gateway lost", lose_gateway},
                                   {"leases end", outlast_leases},
                                   {"hung consumer", tell_of_consumer},
                                   {"show", show},
                                   {"show, all held", show_held},
                                   {"price", price},
                                   {"peek", peek},
                                   {"backup", back_up},
                                   {"search", search},
                                   {"remove by key", remove_key},
                                   {"remove by id", remove_id},
                                   {"cancel", cancel},
                                   {"purge", purge},
                                   {"purge, all held", purge_held},
                                   {"purge ready", purge_ready},
                                   {"set aside", set_aside},
                                   {"rewind", rewind_acked},
                                   {"rewind a history", rewind_history},
                                   {"subscribe", subscribe},
                                   {"subscribe at an offset", subscribe_at_offset},
                                   {"subscribe at a time", subscribe_at_time},
                                   {"subscribe four at once", subscribe_four},
                                   {"subscribe to a history", subscribe_to_history},
                                   {"unsubscribe", unsubscribe},
                                   {"unsubscribe, all held", unsubscribe_held},
                                   {"pause", pause_and_resume},
                                   {"max-messages", limit_messages},
                                   {"max-bytes", limit_bytes},
                                   {"ttl", expire},
                                   {"ttl with dead letters", expire_to_letters},
                                   {"retention ends", end_retention},
                                   {"key-limit", change_key_limit},
                                   {"other settings", change_the_rest},
                                   {"new leader", lead_again},
                                   {"new leader, all held", lead_again_held},
                                   {"other orders", give_other_orders},
                                   {"drop the replica", drop_replica},
                                   {"delete the mailbox", delete_mailbox},
                                   {NULL}};
