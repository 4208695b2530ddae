// SPDX-License-Identifier: Apache-2.0
/* The work for one mailbox or consumer visits no other. The test cuts the library's lists of them, so a walk
 * would crash. */
#include <criterion/criterion.h>

#include "client/lib/consume/consume_state.h"
#include "client/lib/publish/publish_state.h"
#include "fake.h"

enum { PATIENCE_MS = 30000 };

static mr_consumer *open_consumer(mr_client *client) {
    mr_consumer *k;
    mr_consumer_options o = {.struct_size = sizeof o, .threads = 1};
    cr_assert(mr_consumer_open(client, "orders", &o, PATIENCE_MS, &k, NULL) == MR_OK);
    return k;
}

static void on_found(void *ctx, const mr_error *error) {
    struct fake *f = ctx;
    SCRIPT(f, f->requests += !error);
}

static void swap_links(mr_client *c, void *links[2]) {
    pthread_mutex_lock(&c->lock);
    void *before[] = {c->consuming->consumers->hh.next, c->publishing->mailboxes->hh.next};
    c->consuming->consumers->hh.next = links[0];
    c->publishing->mailboxes->hh.next = links[1];
    memcpy(links, before, sizeof before);
    pthread_mutex_unlock(&c->lock);
}

STORY(scale, turns_and_timers_visit_no_idle_consumer_or_mailbox, f->ack_timeout_us = 3 * USEC_S) {
    mr_publication one = text("one");
    mr_message *m;
    open_consumer(client);
    open_consumer(client);
    cr_assert(mr_mailbox_find_async(client, "reply-idle", PATIENCE_MS, on_found, f, NULL) == MR_OK);
    FAKE_WAIT(f, f->requests == 1);
    cr_assert(mr_publish(client, "orders", &one, PATIENCE_MS, NULL, NULL) == MR_OK);
    void *links[] = {(void *)8, (void *)8};
    swap_links(client, links);

    SCRIPT(f, f->refuse_code = MR_EBUSY, f->refuse_times = 3);
    cr_assert(mr_publish(client, "orders", &one, PATIENCE_MS, NULL, NULL) == MR_OK);
    mr_consumer *k = open_consumer(client);
    fake_deliver(f, &(struct fake_delivery){.count = 1});
    cr_assert(mr_consumer_next(k, PATIENCE_MS, &m, NULL) == MR_OK);
    FAKE_WAIT(f, f->settles_count > 0); /* a renewal */
    cr_assert(mr_settle(m, MR_ACK, 0, PATIENCE_MS, NULL) == MR_OK);
    mr_message_free(m);
    cr_assert(mr_consumer_close(k, PATIENCE_MS, NULL) == MR_OK);
    swap_links(client, links);
}
