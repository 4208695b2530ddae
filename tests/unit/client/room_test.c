// SPDX-License-Identifier: Apache-2.0
/* Publishers that were refused for lack of room: they do not flood the node, and go on when there is room. */
#include <criterion/criterion.h>
#include <limits.h>
#include <stdio.h>

#include "client/lib/proxy/proxy.h"
#include "client/lib/publish/publish_private.h"
#include "fake.h"

enum { LARGE = 64 * KIB, WINDOW = 4 * LARGE }; /* so a line has time for two large probes in a second */

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
}

static void publish(mr_client *client, const char *mailbox, size_t size, int key) {
    static struct proxy_account account;
    static const char payload[LARGE];
    mr_publication p = {.struct_size = sizeof p,
                        .payload = payload,
                        .payload_size = size,
                        .key = &key,
                        .key_size = sizeof key};
    bool stalled;
    cr_assert(proxy_publish(client, &account, NULL, mailbox, &p, USEC_NEVER, on_published, NULL, &stalled,
                            NULL) == MR_OK);
}

/* Without memory for any mailbox. */
static mr_client *client_of_full_node(struct fake *f) {
    f->window = WINDOW;
    f->answers_others = true;
    f->refuse_code = f->others_code = ERR_NO_MEMORY;
    f->refuse_times = INT_MAX;
    return fake_client(f, 5000);
}

static void publish_to_others(mr_client *client, int count) {
    for (int i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, "reply-%d", i);
        publish(client, name, LARGE, 0);
    }
}

static bool all_are_stalled(mr_client *client) {
    bool all = true;
    client_lock(client);
    for (const struct batch *b = client->publishing->batches; b; b = b->all_next)
        all &= batch_queue_stalled(b->mailbox, b->partition ? &b->partition->unsent : b->queue);
    client_unlock(client);
    return all;
}

static uint64_t others_refused(struct fake *f) {
    uint64_t count;
    SCRIPT(f, count = f->others_refused);
    return count;
}

/* At the pace of refused probes, the last mailbox would wait longer than FAKE_WAIT does. */
GATEWAY_STORY(room, all_stalled_mailboxes_go_on_together) {
    enum { MAILBOXES = 100 };
    mr_client *client = client_of_full_node(f);
    publish_to_others(client, MAILBOXES);
    FAKE_WAIT(f, all_are_stalled(client));
    SCRIPT(f, f->others_code = 0);
    FAKE_WAIT(f, f->others_receipted == MAILBOXES);
    cr_assert(mr_client_close(client, 5000, NULL) == MR_OK);
}

/* Returns how many probes of the other mailboxes were refused while "orders" had room and still waited. */
static uint64_t probes_ahead_of_orders(struct fake *f, mr_client *client) {
    uint64_t before;
    FAKE_WAIT(f, all_are_stalled(client));
    SCRIPT(f, f->refuse_times = 0, before = f->others_refused);
    FAKE_WAIT(f, f->stored == 1);
    return others_refused(f) - before;
}

GATEWAY_STORY(room, a_small_message_passes_large_ones_and_starts_no_flood) {
    mr_client *client = client_of_full_node(f);
    usec_t began = clock_now();
    publish_to_others(client, 100);
    FAKE_WAIT(f, all_are_stalled(client));
    uint64_t before = others_refused(f);
    publish(client, "orders", 100, 0);
    cr_assert_leq(probes_ahead_of_orders(f, client), 6);
    uint64_t at_receipt = others_refused(f);
    FAKE_WAIT(f, f->others_refused >= at_receipt + 3);
    uint64_t seconds = (uint64_t)((clock_now() - began) / USEC_S) + 1;
    cr_assert_leq(others_refused(f) - before, 2 * seconds + 1);
    mr_client_close(client, 0, NULL);
}

GATEWAY_STORY(room, a_full_mailbox_with_many_partitions_delays_no_other) {
    f->partitions = FAKE_PARTITIONS_MAX;
    f->route = MR_ROUTE_KEY;
    mr_client *client = client_of_full_node(f);
    for (int key = 0; key < 100; key++)
        publish(client, "reply-full", LARGE, key);
    FAKE_WAIT(f, all_are_stalled(client));
    publish(client, "orders", LARGE, 0);
    cr_assert_leq(probes_ahead_of_orders(f, client), 6);
    mr_client_close(client, 0, NULL);
}

GATEWAY_STORY(room, mailboxes_that_are_stalled_for_another_cause_delay_none) {
    mr_client *client = client_of_full_node(f);
    SCRIPT(f, f->others_code = ERR_DISK_FULL);
    publish_to_others(client, 100);
    FAKE_WAIT(f, all_are_stalled(client));
    publish(client, "orders", LARGE, 0);
    cr_assert_leq(probes_ahead_of_orders(f, client), 10);
    mr_client_close(client, 0, NULL);
}

Test(room, the_largest_message_at_a_limit_is_retried_within_two_seconds) {
    mr_client client = {.loop = loop_new(NULL)};
    struct mailbox mailbox = {.client = &client};
    struct batch batch = {.entries = &(struct entry){0},
                          .built.size = 16 * MIB,
                          .first_sent = loop_now(client.loop) - 60 * USEC_S};
    struct partition partition = {.mailbox = &mailbox, .sent = &batch, .at_limit = true};
    for (int i = 0; i < 100; i++) {
        usec_t pause = at_limit_pause(&partition);
        cr_assert(pause >= USEC_S && pause < 2 * USEC_S, "%lld", (long long)pause);
    }
    loop_free(client.loop);
}
