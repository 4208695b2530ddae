// SPDX-License-Identifier: Apache-2.0
/* A command has the highest release level of its parts. */
#include <criterion/criterion.h>

#include "cluster/metadata/command.h"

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
        COMMAND(MAILBOX_UPDATE, .mailbox_update.settings.keeps_unrouted = true),
        COMMAND(MAILBOX_IGNORED, .mailbox_update.settings.stream = true),
        COMMAND(POLICY, .policy.item.settings.stream = true),
        NULL};
    expect_level(commands, STORED_STREAM_SETTINGS);
}
