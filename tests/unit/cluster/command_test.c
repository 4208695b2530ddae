// SPDX-License-Identifier: Apache-2.0
/* A command has the highest release level of its parts. */
#include <criterion/criterion.h>

#include "cluster/command.h"

#define COMMAND(name, ...) (&(struct command){.type = COMMAND_##name, __VA_ARGS__})

static void expect_level(struct command *const *commands, uint32_t level) {
    for (size_t i = 0; commands[i]; i++) {
        cr_expect_eq(command_level(commands[i]), level, "command %zu", i);
        commands[i]->id = 7;
        cr_expect_eq(command_level(commands[i]), level, "command %zu with an id", i);
    }
}

Test(command, an_older_part_hides_no_newer_one) {
    struct command *commands[] = {
        COMMAND(MAILBOX_CREATE, .mailbox_create = {.settings.stream = true, .text = "{}"}),
        COMMAND(MAILBOX_CREATE, .policies_version = 3, .mailbox_create.settings.stream = true),
        COMMAND(MAILBOX_CREATE, .mailbox_create.typed = true),
        COMMAND(MAILBOX_CREATE, .mailbox_create = {.count = 1, .placing = &(struct placing){.standby = 1}}),
        COMMAND(MAILBOX_UPDATE, .mailbox_update.settings.keeps_unrouted = true),
        COMMAND(MAILBOX_IGNORED, .mailbox_update.settings.stream = true),
        COMMAND(POLICY, .policy.item.settings.stream = true),
        COMMAND(POLICY, .policy.item.typed = true),
        COMMAND(POLICIES_MATCHED, .matched.by_host = true),
        COMMAND(POLICIES_MATCHED, .matched = {.count = 1, .items = &(struct policy_match){.exchange = "x"}}),
        COMMAND(NODE_SET, .node.site = "west"),
        COMMAND(RECORDS, .records = {1, &(struct record_change){.record.standby = 1}}),
        COMMAND(RECORDS, .records = {1, &(struct record_change){.record.promoted_epoch = 1}}),
        COMMAND(EXCHANGE, .policies_version = 3),
        COMMAND(EXCHANGE, .exchange.declared.recorded = true),
        COMMAND(EXCHANGE, .exchange = {.alternate = "x", .alternate_by_policy = true}),
        COMMAND(USER, .user.user.has_limits = true),
        COMMAND(USER, .user.user.hash_check = 1),
        COMMAND(USER, .user.user.tag_names = (char[]){"own"}),
        COMMAND(SITE_SWITCH, .site.name = "west"),
        NULL};
    expect_level(commands, LEVEL_TENANTS);
}

Test(command, the_parts_of_release_0_3_need_no_later_one) {
    struct command *commands[] = {
        COMMAND(MAILBOX_CREATE, .policies_version = 3, .mailbox_create.text = "{}"),
        COMMAND(MAILBOX_IGNORED, .mailbox_update.settings.quorum = true),
        COMMAND(POLICY, .policy.item.settings.ttl = 1),
        COMMAND(POLICIES_MATCHED, .matched = {.count = 1, .items = &(struct policy_match){.mailbox = 1}}),
        COMMAND(USER, .user.user.name = "a@b"),
        NULL};
    expect_level(commands, LEVEL_SAFETY);
}

Test(command, a_creation_that_replaces_a_mailbox_needs_release_0_6) {
    struct command *commands[] = {COMMAND(MAILBOX_CREATE, .mailbox_create = {.replaces = "a", .typed = true}),
                                  NULL};
    expect_level(commands, LEVEL_RESTRAINT);
}
