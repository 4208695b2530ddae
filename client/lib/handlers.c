// SPDX-License-Identifier: Apache-2.0
/* The table of handlers: which modules get each frame and each event of a lower module. */
#include <stdlib.h>

#include "client/lib/admin/admin.h"
#include "client/lib/client.h"

#define FORWARD(function)                                                                                    \
    static void take_##function(void *client, struct link *link, const void *header, struct body *body) {    \
        function(client, header);                                                                            \
    }
FORWARD(on_mailbox_info)
FORWARD(on_loads)
FORWARD(on_receipts)
FORWARD(on_routes)
FORWARD(on_subscribed)
FORWARD(on_fetched)
FORWARD(on_settled)
FORWARD(on_consumer_end)

static void take_on_delivery(void *client, struct link *link, const void *header, struct body *body) {
    on_delivery(client, header, body);
}

static void on_vhost_ended(void *client, struct link *link, const void *header, struct body *body) {
    const Mr__VhostEnded *m = header;
    vhosts_ended(client, m->prefix);
    mailboxes_vhost_ended(client, m->prefix);
}

static void on_request_failed(mr_client *c, uint64_t request, int code, const char *text) {
    if (lookup_failed(c, request, code, text))
        return;
    if (subscribe_failed(c, request, code, text))
        return;
    settle_failed(c, request);
}

static void on_session_changed(mr_client *c) {
    publisher_lost(c);
    consumers_lost(c);
}

static void on_site_promoted(mr_client *c) {
    publisher_follow_promotion(c);
    consumers_follow_promotion(c);
}

static void fail_publishes(mr_client *c, int code, const char *text) {
    replies_fail_all(c, code, text);
    publish_fail_all(c, code, text);
}

static bool awaits_gateway(const mr_client *c) {
    return publisher_awaits_gateway(c) || consumers_await_gateway(c);
}

static void await_publishes(mr_client *c, usec_t deadline) {
    publisher_flush(c, deadline);
}

static void free_modules(mr_client *c) {
    replies_free(c);
    publisher_free(c);
    client_consuming_free(c);
    client_sessions_free(c);
    free(c->life);
}

const struct client_handlers library_handlers = {
    .timers = {[TIMER_OF_MAILBOX] = publisher_on_timer, [TIMER_OF_CONSUMER] = consumer_on_timer},
    .free = free_modules,
    .frames =
        {
            [FRAME_MAILBOX_INFO] = take_on_mailbox_info,
            [FRAME_LOADS] = take_on_loads,
            [FRAME_RECEIPTS] = take_on_receipts,
            [FRAME_ROUTES] = take_on_routes,
            [FRAME_SUBSCRIBED] = take_on_subscribed,
            [FRAME_DELIVERY] = take_on_delivery,
            [FRAME_FETCHED] = take_on_fetched,
            [FRAME_SETTLED] = take_on_settled,
            [FRAME_CONSUMER_END] = take_on_consumer_end,
            [FRAME_VHOST_ENDED] = on_vhost_ended,
        },
    .request_failed = on_request_failed,
    .session_changed = on_session_changed,
    .site_promoted = on_site_promoted,
    .fail_publishes = fail_publishes,
    .fail_consumers = consumers_abort,
    .awaits_gateway = awaits_gateway,
    .consumers_ended = consumers_ended,
    .request_reply_to = request_reply_to,
    .await_publishes = await_publishes,
    .replies_arrived = replies_take,
    .replies_lost = replies_lost,
    .replies_ended = replies_ended,
};
