// SPDX-License-Identifier: Apache-2.0
/* Policies: their effect on one mailbox, and how the controller brings them to all. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "control_story.h"
#include "fixture.h"

#define POLICY(...) (&(struct policy){.name = "p", .vhost = "/", __VA_ARGS__})

static struct declaration native(void) {
    struct declaration d = {0};
    settings_default(&d.own);
    return d;
}

static struct declaration queue(const char *arguments) {
    struct declaration d = native();
    d.own.limit_ready = true;
    d.own.ack_timeout = QUEUE_ACK_TIMEOUT_US;
    declaration_set_text(&d, arguments);
    return d;
}

static struct mailbox_settings settled(struct declaration *d, const struct policy *p,
                                       const struct policy *op) {
    struct mailbox_settings s;
    settings_in_force((const struct policy *[]){p, op}, "box", d, &s);
    cr_assert_eq(settings_check(&s, NULL), ERR_OK);
    return s;
}

Test(policies, the_lowest_limit_counts_and_has_its_origin) {
    const uint32_t fields = SETTINGS_MAX_MESSAGES | SETTINGS_TTL | SETTINGS_MAX_BYTES;
    struct declaration d = native();
    d.own.max_messages = 5;
    d.own.ttl = MS(9);
    struct mailbox_settings s =
        settled(&d, POLICY(.fields = fields, .settings = {.max_messages = 7, .ttl = MS(8), .max_bytes = 4}),
                POLICY(.fields = fields, .settings = {.max_bytes = 3}));
    cr_expect(s.max_messages == 5 && s.ttl == MS(8) && s.max_bytes == 3 && s.overflow == OVERFLOW_REJECT);
    cr_expect_eq(d.policies[POLICY_ORDINARY].fields, SETTINGS_TTL);
    cr_expect_eq(d.policies[POLICY_OF_OPERATOR].fields, SETTINGS_MAX_BYTES);
    d = queue("");
    d.own.limit_zero = true;
    cr_expect_eq(settled(&d, POLICY(.fields = fields, .settings.max_messages = 7), NULL).max_messages, 0);
}

Test(policies, a_default_ack_timeout_may_be_raised) {
    const struct policy *p = POLICY(.fields = SETTINGS_ACK_TIMEOUT, .settings.ack_timeout = 7200 * USEC_S);
    struct declaration plain = queue("{}"), asked = queue("{\"x-consumer-timeout\":1800000}"), box = native();
    cr_expect_eq(settled(&plain, p, NULL).ack_timeout, 7200 * USEC_S);
    cr_expect_eq(settled(&asked, p, NULL).ack_timeout, QUEUE_ACK_TIMEOUT_US);
    cr_expect_eq(settled(&box, p, NULL).ack_timeout, 7200 * USEC_S);
    box.chosen = SETTINGS_ACK_TIMEOUT;
    cr_expect_eq(settled(&box, p, NULL).ack_timeout, ACK_TIMEOUT_DEFAULT_US);
}

Test(policies, a_queue_drops_at_a_limit_unless_it_has_asked_otherwise) {
    const struct policy *limit = POLICY(.fields = SETTINGS_MAX_MESSAGES, .settings.max_messages = 1);
    struct declaration plain = queue("{}"), rejects = queue("{\"x-overflow\":\"reject-publish\"}");
    cr_expect_eq(settled(&plain, NULL, NULL).overflow, plain.own.overflow);
    cr_expect_eq(settled(&plain, limit, NULL).overflow, OVERFLOW_DROP_OLDEST);
    cr_expect_eq(settled(&plain, limit, POLICY(.fields = SETTINGS_OVERFLOW)).overflow, OVERFLOW_REJECT);
    cr_expect_eq(settled(&rejects, limit, NULL).overflow, OVERFLOW_REJECT);
    plain.chosen = SETTINGS_OVERFLOW;
    cr_expect_eq(settled(&plain, limit, NULL).overflow, OVERFLOW_REJECT);
}

Test(policies, dead_letters_and_conflicts) {
    const struct policy *p =
        POLICY(.fields = SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY,
               .settings = {.dead_letter_exchange = "amq.default", .dead_letter_key = "dead"});
    struct declaration d = native();
    strcpy(d.own.dead_letter_key, "payroll");
    cr_expect_str_eq((char *)memcpy(d.text, settled(&d, p, NULL).dead_letter_key, 5), "dead");
    d = native();
    strcpy(d.own.dead_letter, "own");
    struct mailbox_settings s = settled(&d, p, NULL);
    cr_expect(settings_equal(&s, &d.own));
    d = native();
    d.own.replicas = 1;
    s = settled(&d,
                POLICY(.fields = SETTINGS_EXPIRES | SETTINGS_DEAD_LETTER,
                       .settings = {.expires = MS(1), .dead_letter = "box"}),
                NULL);
    cr_expect(settings_equal(&s, &d.own));
}

Test(policies, a_declaration_hides_the_owner_and_survives_no_cut) {
    struct declaration d = queue("{\"a\":1}"), read;
    struct encoder e = {0};
    memset(d.own.owner, 'a', SETTINGS_ID_DIGITS);
    struct mailbox_settings s = settled(&d, POLICY(.fields = SETTINGS_TTL, .settings.ttl = MS(1)), NULL);
    declaration_encode(&d, &s, &e);
    cr_expect_null(memmem(e.data, e.size, "aaaa", 4));
    cr_assert(declaration_decode(e.data, e.size, &s, &read));
    cr_expect(settings_equal(&read.own, &d.own) && strcmp(read.text, d.text) == 0);
    for (size_t size = 1; size < e.size; size++)
        cr_expect(!declaration_decode(e.data, size, &s, &read) && settings_equal(&read.own, &s));
    encoder_free(&e);
}

static struct command change_of(const char *name, const char *pattern, int priority, uint64_t max_messages) {
    struct command c = {.type = COMMAND_POLICY,
                        .policy.item = {.vhost = "/", .priority = priority, .fields = SETTINGS_MAX_MESSAGES}};
    strcpy(c.policy.item.name, name);
    strcpy(c.policy.item.pattern, pattern);
    settings_default(&c.policy.item.settings);
    c.policy.item.settings.max_messages = max_messages;
    return c;
}

static void run(struct story *s, struct command c) {
    propose_command(s, &c);
    world_run(s->world, MS(30));
}

static uint64_t limit_of(const struct metadata *m, const char *name) {
    return metadata_mailbox_named(m, name)->settings.max_messages;
}

STORY(policies, they_reach_earlier_and_later_mailboxes_of_their_host, story_new(3, 1)) {
    create(s, "a.early", 1, 3);
    create(s, "vh.shop.a.other", 1, 3);
    run(s, change_of("all", "", 0, 9));
    run(s, change_of("a", "^a\\.", 1, 5));
    run(s, change_of("younger", "^a", 1, 6));
    create(s, "a.late", 1, 3);
    create(s, "amq.gen.reply-to.1", 1, 3);
    cr_expect(limit_of(s->m, "a.early") == 5 && limit_of(s->m, "a.late") == 5);
    cr_expect(!limit_of(s->m, "vh.shop.a.other") && !limit_of(s->m, "amq.gen.reply-to.1"));
    struct placing p = fixture_placing(3, (unsigned[]){1, 2, 3});
    cr_expect_eq(fixture_create(s->m, "a.late", NULL, &p, 1).code, ERR_OK,
                 "it has these settings of its own");
    cr_expect_eq(fixture_create(s->m, "a.stale", NULL, &p, 1).code, ERR_STALE, "chosen before the policies");
    struct command removal = change_of("a", "", 0, 0);
    removal.policy.removed = true;
    run(s, removal);
    cr_expect_eq(limit_of(s->m, "a.early"), 6);
    cr_expect_eq(fixture_apply(s->m, &removal, NULL).code, ERR_NOT_FOUND);
}

STORY(policies, a_new_controller_continues_the_walk_and_a_checkpoint_has_it, story_new(3, 2)) {
    enum { COUNT = 40 }; /* two slices, because one pattern reaches the match limit */
    char name[64];
    for (int i = 0; i < COUNT; i++) {
        snprintf(name, sizeof name, "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-%d", i);
        create(s, name, 1, 3);
    }
    struct command slow = change_of("slow", "^(a+)+$", 1, 1), all = change_of("all", "", 0, 2);
    fixture_apply(s->m, &slow, NULL);
    fixture_apply(s->m, &all, NULL);
    struct command outdated = {.type = COMMAND_POLICIES_MATCHED, .matched = {.version = 1, .first = 1}};
    cr_expect_eq(fixture_apply(s->m, &outdated, NULL).code, ERR_STALE);
    cr_expect_eq(metadata_policy_scope(s->m, "")->walk.next, 1);
    for (int round = 0; round < 2; round++) {
        struct encoder first = {0}, second = {0};
        struct metadata_changes changes = {0};
        struct metadata *copy = metadata_new();
        metadata_encode(s->m, &first);
        struct decoder d = decoder_of(first.data, first.size);
        cr_assert(metadata_restore(copy, &d, &changes));
        metadata_encode(copy, &second);
        cr_expect(first.size == second.size && memcmp(first.data, second.data, first.size) == 0);
        cr_expect_eq(metadata_policy_scope(copy, "")->walk.next, round ? 0 : 1);
        cr_expect_eq(limit_of(copy, name), round ? 2 : 0);
        encoder_free(&first);
        encoder_free(&second);
        metadata_free(copy);
        lead_metadata(s);
        world_run(s->world, MS(200));
    }
}

STORY(policies, a_large_slice_waits_for_the_shards_but_not_for_ever, story_new(3, 1)) {
    enum { PLAIN = 130, COSTLY = 40 }; /* two slices, because the costly names reach the match limit */
    char last[64];
    for (int i = 0; i < PLAIN + COSTLY; i++) {
        snprintf(last, sizeof last, "%s-%d", i < PLAIN ? "q" : "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", i);
        create(s, last, 1, 3);
    }
    struct command slow = change_of("slow", "^(a+)+$", 1, 9);
    fixture_apply(s->m, &slow, NULL);
    for (unsigned limit = 1; limit <= 2; limit++) {
        struct command all = change_of("all", "", 0, limit);
        fixture_apply(s->m, &all, NULL);
        lead_metadata(s);
        world_run(s->world, MS(200));
        control_shards_have_read(s->control, control_slice_applied_at(s->control) - 1);
        world_run(s->world, MS(200));
        cr_expect(limit_of(s->m, "q-0") == limit && limit_of(s->m, last) != limit);
        bool shards_reply = limit == 1;
        if (shards_reply)
            control_shards_have_read(s->control, control_slice_applied_at(s->control));
        world_run(s->world, shards_reply ? MS(200) : MS(1000));
        cr_expect_eq(limit_of(s->m, last), limit);
    }
}

STORY(policies, a_change_leaves_other_hosts_alone, story_new(3, 1)) {
    create(s, "vh.a.q", 1, 3);
    struct command c = change_of("p", "", 0, 1);
    strcpy(c.policy.item.vhost, "a");
    fixture_apply(s->m, &c, NULL);
    struct policy_walk unfinished = metadata_policy_scope(s->m, "vh.a.")->walk;
    strcpy(c.policy.item.vhost, "b");
    fixture_apply(s->m, &c, NULL);
    const struct policy_scope *a = metadata_policy_scope(s->m, "vh.a."),
                              *b = metadata_policy_scope(s->m, "vh.b.");
    cr_expect(a->count == 1 && a->walk.next && a->walk.version == unfinished.version);
    cr_expect(b->count == 1 && !b->walk.next);
    struct placing p = fixture_placing(3, (unsigned[]){1, 2, 3});
    cr_expect_eq(fixture_create(s->m, "vh.c.q", NULL, &p, 1).code, ERR_OK, "its choice is not outdated");
}

Test(policies, a_walk_outlasts_the_rise_of_the_level) {
    struct metadata *m = metadata_new();
    struct placing p = fixture_placing(3, (unsigned[]){1, 2, 3});
    struct command change = change_of("p", "", 0, 1);
    struct command rise = {.type = COMMAND_LEVEL, .level = STORED_TYPED_POLICIES};
    fixture_form_at(m, 3, 1, STORED_DECLARATIONS);
    fixture_create(m, "q", NULL, &p, 1);
    fixture_apply(m, &change, NULL);
    cr_expect_eq(fixture_create(m, "vh.c.q", NULL, &p, 1).code, ERR_STALE, "as in release 0.3");
    struct command slice = {.type = COMMAND_POLICIES_MATCHED,
                            .matched = {.version = metadata_index(m), .first = 1}};
    fixture_apply(m, &rise, NULL);
    cr_expect_eq(fixture_apply(m, &slice, NULL).code, ERR_STALE, "its numbers count all hosts");
    cr_expect_eq(metadata_policy_scope(m, "q")->walk.next, 1);
    metadata_free(m);
}

STORY(policies, an_update_between_two_policies_keeps_the_history, story_new(3, 1)) {
    struct mailbox_settings stream = native().own;
    struct placing p = fixture_placing(3, (unsigned[]){1, 2, 3});
    struct encoder keys = {0};
    struct command change;
    stream.stream = stream.no_default = true;
    stream.retain_bytes = 10;
    cr_assert_eq(fixture_create(s->m, "log", &stream, &p, 1).code, ERR_OK);
    lead_metadata(s); /* so that the control knows the partition */
    arguments_add_integer(&keys, POLICY_KEY_SIZE, 1000);
    for (int priority = 0; priority < 2; priority++) {
        change = change_of(priority ? "first" : "second", "", priority, 0);
        change.policy.item.fields = 0;
        policy_define(&change.policy.item, POLICY_TO_STREAMS, arguments_in(&keys));
        run(s, change);
    }
    stream.ack_timeout = QUEUE_ACK_TIMEOUT_US; /* as in force, because the control does not see this update */
    struct command update = {
        .type = COMMAND_MAILBOX_UPDATE,
        .mailbox_update = {.name = "log", .fields = SETTINGS_ACK_TIMEOUT, .settings = stream}};
    change.policy.removed = true;
    cr_assert_eq(fixture_apply(s->m, &change, NULL).code, ERR_OK);
    cr_assert_eq(fixture_apply(s->m, &update, NULL).code, ERR_OK);
    cr_expect_eq(metadata_mailbox_named(s->m, "log")->settings.retain_bytes, 1000);
    strcpy(change.policy.item.name, "second");
    run(s, change);
    cr_expect_eq(metadata_mailbox_named(s->m, "log")->settings.retain_bytes, 10);
    encoder_free(&keys);
}
