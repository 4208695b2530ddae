// SPDX-License-Identifier: Apache-2.0
/* Nodes and clusters that are too old for the library, and those that only resemble them. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "client/lib/proxy/proxy.h"
#include "fake.h"

enum { WAIT_MS = 30000, BRIEF_MS = 300, TRIES = 4 };

static mr_error error;

static void as_node_of_level_8(struct fake *f, struct link *link, const Mr__Hello *hello) {
    frame_send_failure(link, 0, ERR_VERSION,
                       "no common protocol version: the peer supports 9 to 10, this side 1 to 8");
}

static void as_node_of_level_12(struct fake *f, struct link *link, const Mr__Hello *hello) {
    frame_send_failure(link, 0, ERR_VERSION, "the peer supports 9 to 10, this side 11 to 12");
}

static int publish(mr_client *client, int64_t timeout_ms) {
    const mr_publication message = text("x");
    return mr_publish(client, "orders", &message, timeout_ms, NULL, &error);
}

static void expect_advice(int code, int expected, const char *cause) {
    cr_assert_eq(code, expected, "%s", error.text);
    cr_assert(strstr(error.text, cause) && strstr(error.text, TEXT_OLDEST_ADVICE), "%s", error.text);
}

static mr_client *client_of(const char *first, const char *second) {
    char servers[300];
    mr_client *client;
    snprintf(servers, sizeof servers, "%s,%s", first, second);
    const mr_client_options options = {.struct_size = sizeof options, .servers = servers};
    cr_assert_eq(mr_client_open(&options, &client, &error), MR_OK, "%s", error.text);
    return client;
}

static void tell_level(struct fake *f, void *unused) {
    SEND(f->link, addresses, .level = f->level);
}

STORY(version, an_old_node_is_refused_with_advice, f->on_hello = as_node_of_level_8) {
    expect_advice(publish(client, WAIT_MS), MR_EVERSION, "upgrade the cluster first");
    expect_advice(mr_client_wait(client, WAIT_MS, &error), MR_EVERSION, f->address);
}

STORY(version, a_later_node_is_not_called_old, f->on_hello = as_node_of_level_12) {
    cr_assert_eq(publish(client, WAIT_MS), MR_EVERSION, "%s", error.text);
    cr_assert(strstr(error.text, "11 to 12") && !strstr(error.text, "upgrade the cluster"), "%s", error.text);
}

STORY(version, an_unfinished_upgrade_is_refused_until_it_is_finished, f->level = LEVEL_OLDEST - 1) {
    expect_advice(publish(client, WAIT_MS), MR_EVERSION, "not finished");
    expect_advice(mr_mailbox_delete(client, "orders", WAIT_MS, &error), MR_EVERSION, "not finished");
    SCRIPT(f, cr_assert(!f->lookups && !f->requests));
    SCRIPT(f, f->level = LEVEL_OLDEST);
    FAKE_WAIT(f, f->welcomed_level == LEVEL_OLDEST);
    cr_assert_eq(publish(client, WAIT_MS), MR_OK, "%s", error.text);
}

STORY(version, a_node_that_does_not_know_the_level_yet_is_used, f->level = 0) {
    cr_assert_eq(publish(client, WAIT_MS), MR_OK, "%s", error.text);
    SCRIPT(f, f->level = LEVEL_OLDEST);
    fake_do(f, tell_level, NULL);
    cr_assert_eq(publish(client, WAIT_MS), MR_OK, "%s", error.text);
    SCRIPT(f, cr_assert_eq(f->sessions, 1));
}

STORY(version, an_old_level_that_is_told_later_is_refused_too, f->level = 0) {
    cr_assert_eq(mr_client_wait(client, WAIT_MS, &error), MR_OK);
    SCRIPT(f, f->level = LEVEL_OLDEST - 1);
    fake_do(f, tell_level, NULL);
    FAKE_WAIT(f, f->sessions > 1);
    expect_advice(publish(client, WAIT_MS), MR_EVERSION, "not finished");
}

GATEWAY_STORY(version, an_old_address_is_passed_over) {
    struct fake *old = fake_new();
    SCRIPT(old, old->on_hello = as_node_of_level_8);
    SCRIPT(f, f->ignore_hello = true);
    mr_client *client = client_of(old->address, f->address);
    FAKE_WAIT(old, old->sessions);
    SCRIPT(f, f->ignore_hello = false);
    cr_assert_eq(publish(client, WAIT_MS), MR_OK, "%s", error.text);
    mr_client_close(client, WAIT_MS, NULL);
    fake_free(old);
}

GATEWAY_STORY(version, a_client_whose_addresses_are_all_old_is_refused) {
    struct fake *old = fake_new();
    SCRIPT(old, old->on_hello = as_node_of_level_8);
    SCRIPT(f, f->level = LEVEL_OLDEST - 1);
    mr_client *client = client_of(old->address, f->address);
    expect_advice(publish(client, WAIT_MS), MR_EVERSION, "");
    mr_client_close(client, WAIT_MS, NULL);
    fake_free(old);
}

static void as_node_that_starts(struct fake *f, struct link *link, const Mr__Hello *hello) {
    frame_send_failure(link, 0, ERR_UNAVAILABLE, "catching up");
}

GATEWAY_STORY(version, a_timeout_beside_an_old_address_has_the_advice) {
    struct fake *old = fake_new();
    SCRIPT(old, old->on_hello = as_node_of_level_8);
    SCRIPT(f, f->on_hello = as_node_that_starts);
    mr_client *client = client_of(old->address, f->address);
    FAKE_WAIT(old, old->sessions >= 2);
    expect_advice(mr_mailbox_delete(client, "orders", BRIEF_MS, &error), MR_ETIMEOUT, old->address);
    expect_advice(mr_client_wait(client, BRIEF_MS, &error), MR_ETIMEOUT, old->address);
    mr_client_close(client, WAIT_MS, NULL);
    fake_free(old);
}

GATEWAY_STORY(version, a_process_of_a_node_waits_for_the_level) {
    SCRIPT(f, f->level = LEVEL_OLDEST - 1);
    proxy_set_token(1);
    mr_client *client = fake_client(f, WAIT_MS);
    const mr_publication message = text("x");
    cr_assert_eq(mr_publish_async(client, "orders", &message, WAIT_MS, 0, NULL, NULL, &error), MR_OK);
    FAKE_WAIT(f, f->sessions >= TRIES);
    SCRIPT(f, cr_assert_eq(f->lookups, 0));
    SCRIPT(f, f->level = LEVEL_OLDEST);
    FAKE_WAIT(f, f->stored == 1);
    cr_assert_eq(mr_client_close(client, WAIT_MS, &error), MR_OK, "%s", error.text);
}
