// SPDX-License-Identifier: Apache-2.0
/* Patient messages: one client publishes for many connections. */
#include <criterion/criterion.h>

#include "base/counters.h"
#include "client/lib/proxy/proxy.h"
#include "fake.h"

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
}

static void publish(mr_client *client, const char *mailbox, size_t size) {
    static struct proxy_account account;
    static const char payload[MIB];
    mr_publication p = {.struct_size = sizeof p, .payload = payload, .payload_size = size};
    bool stalled;
    cr_assert(proxy_publish(client, &account, NULL, mailbox, &p, USEC_NEVER, on_published, NULL, &stalled,
                            NULL) == MR_OK);
}

/* Four such messages fill the window but for a few hundred bytes. */
GATEWAY_STORY(proxy, stuck_mailboxes_leave_room_for_a_small_message) {
    enum { LARGE = MIB - 512, SMALL = 4096 };
    f->ignore_publishes = true;
    f->window = 4 * MIB;
    mr_client *client = fake_client(f, 5000);
    for (int i = 0; i < 4; i++)
        publish(client, i % 2 ? "reply-stuck" : "reply-also-stuck", LARGE);
    FAKE_WAIT(f, f->published_count >= 3);
    publish(client, "orders", SMALL);
    FAKE_WAIT(f, f->published[f->published_count - 1].body->size < 2 * SMALL);
    mr_client_close(client, 0, NULL);
}

GATEWAY_STORY(proxy, turns_of_a_client_stay_out_of_the_metrics_of_its_process) {
    static const struct counters_histogram empty;
    mr_client *client = fake_client(f, 5000);
    publish(client, "orders", 1);
    cr_assert(mr_client_close(client, 5000, NULL) == MR_OK);
    cr_assert_arr_eq(&counters->histograms[HISTOGRAM_loop_turn_seconds], &empty, sizeof empty);
    cr_assert_arr_eq(&counters->histograms[HISTOGRAM_loop_late_seconds], &empty, sizeof empty);
}
