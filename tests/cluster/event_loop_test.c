// SPDX-License-Identifier: Apache-2.0
/* A server that runs the client's loop itself and never waits, with a real node. */
#include <poll.h>
#include <string.h>

#include "cluster_story.h"
#include "shell.h"

#define WAIT                  MR_TIMEOUT_NEVER
#define MESSAGE(...)          (&(mr_publication){sizeof(mr_publication), __VA_ARGS__})
#define GIVES(expected, call) cr_assert((call) == (expected), "%s: %s", mr_error_name(error.code), error.text)
/* The call is accepted, and its callback gets that code. */
#define ENDS(expected, call)                                                                                 \
    do {                                                                                                     \
        GIVES(MR_OK, call);                                                                                  \
        GIVES(expected, await());                                                                            \
    } while (0)

static mr_error error;
static int fd;
static bool ended;

static void on_done(void *ctx, const mr_error *failure) {
    error = failure ? *failure : (mr_error){0};
    ended = true;
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
    on_done(NULL, failure);
}

static void on_opened(void *out, mr_consumer *k, const mr_error *failure) {
    *(mr_consumer **)out = k;
    on_done(NULL, failure);
}

static void on_owned(void *out, mr_temporary *temporary, const mr_error *failure) {
    *(mr_temporary **)out = temporary;
    on_done(NULL, failure);
}

static void on_replied(void *out, mr_message *reply, const mr_error *failure) {
    *(mr_message **)out = reply;
    on_done(NULL, failure);
}

static int await(void) {
    for (int ms; ms = mr_client_turn(client), !ended;)
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ms);
    ended = false;
    return error.code;
}

static mr_message *next(mr_consumer *k) {
    mr_message *m;
    for (int ms; ms = mr_client_turn(client), mr_consumer_next(k, 0, &m, &error) == MR_ETIMEOUT;)
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ms);
    cr_assert(m, "%s", error.text);
    return m;
}

static mr_consumer *serve(const char *mailbox) {
    mr_consumer *k;
    GIVES(MR_OK, mr_client_borrow_loop(client, &fd, &error));
    ENDS(MR_OK, mr_mailbox_create_async(client, mailbox, NULL, WAIT, on_done, NULL, &error));
    ENDS(MR_OK, mr_consumer_open_async(client, mailbox, NULL, WAIT, on_opened, &k, &error));
    return k;
}

static void answer(mr_consumer *k, const mr_publication *reply, mr_published published) {
    mr_message *request = next(k);
    GIVES(MR_OK, mr_reply_async(client, request, reply, WAIT, 0, published, NULL, &error));
    mr_ack(request);
    mr_message_free(request);
}

static void ask(mr_consumer *k, const char *exchange, const char *name) {
    mr_message *reply;
    size_t size;
    GIVES(MR_OK, mr_request_async(client, exchange, name, MESSAGE("?", 1), WAIT, on_replied, &reply, &error));
    answer(k, MESSAGE("yes", 3), NULL);
    GIVES(MR_OK, await());
    cr_expect(memcmp(mr_message_payload(reply, &size), "yes", 3) == 0);
    mr_message_free(reply);
}

STORY_WITH_CLIENT(event_loop, a_server_sets_up_answers_and_drains, .nodes = 1) {
    mr_exchange_options exchange = {.struct_size = sizeof exchange, .name = "calls"};
    mr_binding_options binding = {
        .struct_size = sizeof binding, .exchange = "calls", .target = "q", .key = "k"};
    mr_temporary *mine, *twice;
    mr_consumer *k = serve("q");
    ENDS(MR_OK,
         mr_subscription_create_async(client, "q", "audit", MR_FROM_NEW, 0, WAIT, on_done, NULL, &error));
    ENDS(MR_ENOTFOUND, mr_binding_add_async(client, &binding, WAIT, on_done, NULL, &error));
    ENDS(MR_OK, mr_exchange_declare_async(client, &exchange, WAIT, on_done, NULL, &error));
    ENDS(MR_OK, mr_binding_add_async(client, &binding, WAIT, on_done, NULL, &error));
    ask(k, "calls", "k");
    ENDS(MR_OK, mr_binding_remove_async(client, &binding, WAIT, on_done, NULL, &error));
    ENDS(MR_OK, mr_temporary_open_async(client, "mine", NULL, WAIT, on_owned, &mine, &error));
    ENDS(MR_EEXISTS, mr_temporary_open_async(client, "mine", NULL, WAIT, on_owned, &twice, &error));
    cr_expect(strcmp(mr_temporary_name(mine), "mine") == 0 && !twice);
    GIVES(MR_EINVALID, mr_mailbox_create_async(client, "no name", NULL, WAIT, on_done, NULL, &error));
    GIVES(MR_OK, mr_publish_async(client, "mine", MESSAGE(""), WAIT, 0, NULL, NULL, &error));
    ENDS(MR_OK, mr_client_flush_async(client, WAIT, on_done, NULL, &error));
    ENDS(MR_OK, mr_client_drain_async(client, WAIT, on_done, NULL, &error));
    SHELL(c, 0, "mailroom subscription list q | grep audit && ! mailroom mailbox show mine");
}

static void request_for(const char *mailbox, const char *reply_to) {
    mr_header header = {"reply-to", reply_to, strlen(reply_to)};
    ENDS(MR_OK, mr_publish_async(client, mailbox, MESSAGE(.headers = &header, .headers_count = 1), WAIT, 0,
                                 on_published, NULL, &error));
}

STORY_WITH_CLIENT(event_loop, replies_leave_their_virtual_host_and_need_no_requester, .nodes = 1) {
    mr_consumer *k = serve("vh.shop.q");
    ask(k, NULL, "vh.shop.q");
    const char *gone[] = {"gone", "amq.gen.gone"};
    for (int i = 0; i < 2; i++) {
        request_for("vh.shop.q", gone[i]);
        answer(k, MESSAGE(""), on_published);
        GIVES(MR_OK, await());
    }
    SHELL(c, 0, "mailroom mailbox create vh.shop.small --max-messages 1 && mailroom publish vh.shop.small x");
    request_for("vh.shop.q", "small");
    answer(k, MESSAGE(""), NULL);
    ENDS(MR_EFULL, mr_client_drain_async(client, WAIT, on_done, NULL, &error));
    cr_expect(strstr(error.text, "1 message without a callback") && strstr(error.text, "small"), "%s",
              error.text);
}
