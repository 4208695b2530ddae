// SPDX-License-Identifier: Apache-2.0
/* Notices, counters, the result of closing, and the texts of timeouts. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <string.h>

#include "fake.h"

enum { WAIT = 30000, KINDS = MR_NOTICE_READER_OVERTAKEN + 1 };

static struct {
    atomic_int count;
    mr_error last;
} seen[KINDS];
static mr_error error;
static const mr_publication job = {.struct_size = sizeof job, .payload = "job", .payload_size = 3};

static void on_notice(void *ctx, int kind, const mr_error *detail) {
    fake_lock(ctx);
    seen[kind].last = *detail;
    seen[kind].count++;
    fake_unlock(ctx);
}

static mr_client *noticing(struct fake *f, const char *servers) {
    mr_client_options o = {.struct_size = sizeof o, .servers = servers, .notice = on_notice, .ctx = f};
    mr_client *client;
    cr_assert(mr_client_open(&o, &client, &error) == MR_OK, "%s", error.text);
    return client;
}

static mr_client_counters counted(mr_client *client) {
    mr_client_counters n = {.struct_size = sizeof n};
    cr_assert(mr_client_count(client, &n, NULL) == MR_OK);
    return n;
}

static mr_consumer *consumer_of(mr_client *client) {
    mr_consumer_options o = {.struct_size = sizeof o, .credit = 10};
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", &o, WAIT, &k, &error) == MR_OK, "%s", error.text);
    return k;
}

static mr_message *delivered(struct fake *f, mr_consumer *k, uint64_t offset) {
    mr_message *m;
    fake_deliver(f, &(struct fake_delivery){.first_offset = offset, .count = 1, .number = 1});
    cr_assert(mr_consumer_next(k, WAIT, &m, &error) == MR_OK, "%s", error.text);
    return m;
}

#define SAYS(detail, expected, words)                                                                        \
    cr_expect((detail).code == (expected) && strstr((detail).text, words), "%s: %s",                         \
              mr_error_name((detail).code), (detail).text)

GATEWAY_STORY(notices, connections_come_and_go) {
    mr_client *client = noticing(f, f->address);
    FAKE_WAIT(f, seen[MR_NOTICE_CONNECTED].count == 1);
    mr_client_counters n = counted(client);
    cr_expect(n.connected && n.server[0] && n.reconnects == 0);
    SAYS(seen[MR_NOTICE_CONNECTED].last, MR_OK, n.server);
    fake_disconnect(f);
    FAKE_WAIT(f, seen[MR_NOTICE_CONNECTED].count == 2);
    SAYS(seen[MR_NOTICE_DISCONNECTED].last, MR_ECLOSED, f->address);
    cr_expect(counted(client).reconnects == 1);
    cr_expect(mr_client_close(client, WAIT, NULL) == MR_OK);
    cr_expect(seen[MR_NOTICE_DISCONNECTED].count == 1, "closing is no news");
}

static void hang_up(struct fake *f, struct link *link, const Mr__Hello *hello) {
    link_close(link, ERR_CLOSED, "not today");
}

GATEWAY_STORY(notices, a_client_that_cannot_connect_says_so_once) {
    f->on_hello = hang_up;
    mr_client *client = noticing(f, f->address);
    FAKE_WAIT(f, f->sessions >= 3);
    cr_expect(!counted(client).connected && !counted(client).server[0]);
    mr_client_close(client, 0, NULL);
    cr_expect(seen[MR_NOTICE_DISCONNECTED].count == 1 && seen[MR_NOTICE_CONNECTED].count == 0);
    SAYS(seen[MR_NOTICE_DISCONNECTED].last, MR_ECLOSED, f->address);
}

static void refuse_login(struct fake *f, struct link *link, const Mr__Hello *hello) {
    frame_send_failure(link, 0, ERR_LOGIN, "wrong key");
}

GATEWAY_STORY(notices, a_refusal_follows_the_lost_connection) {
    mr_client *client = noticing(f, f->address);
    FAKE_WAIT(f, seen[MR_NOTICE_CONNECTED].count);
    SCRIPT(f, f->on_hello = refuse_login);
    fake_disconnect(f);
    FAKE_WAIT(f, seen[MR_NOTICE_DISCONNECTED].count == 2);
    SAYS(seen[MR_NOTICE_DISCONNECTED].last, MR_ELOGIN, "wrong key");
    mr_client_close(client, 0, NULL);
}

GATEWAY_STORY(notices, only_a_consumer_that_was_not_closed_has_ended) {
    mr_client *client = noticing(f, f->address);
    cr_assert(mr_consumer_close(consumer_of(client), WAIT, NULL) == MR_OK);
    consumer_of(client);
    fake_consumer_end(f, MR_ENOTFOUND, "it was deleted");
    FAKE_WAIT(f, seen[MR_NOTICE_CONSUMER_ENDED].count);
    SAYS(seen[MR_NOTICE_CONSUMER_ENDED].last, MR_ENOTFOUND,
         "'orders', subscription 'default': it was deleted");
    consumer_of(client);
    cr_expect(mr_client_close(client, WAIT, NULL) == MR_OK);
    cr_expect(seen[MR_NOTICE_CONSUMER_ENDED].count == 1);
}

GATEWAY_STORY(notices, a_late_ack_is_noticed_and_counted) {
    f->settle_result = MR_SETTLE_TOO_LATE;
    mr_client *client = noticing(f, f->address);
    mr_consumer *k = consumer_of(client);
    mr_message *m = delivered(f, k, 7);
    mr_ack(m);
    mr_message_free(m);
    cr_assert(mr_consumer_flush(k, WAIT, NULL) == MR_OK);
    SAYS(seen[MR_NOTICE_SETTLE_TOO_LATE].last, MR_ETOOLATE, "mailbox 'orders', message 0/7");
    cr_expect(counted(client).delivered == 1 && counted(client).too_late == 1);
    mr_client_close(client, WAIT, NULL);
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *failure) {
}

GATEWAY_STORY(notices, a_reader_hears_of_a_loss_that_leaves_it_at_its_position) {
    mr_consumer_options o = {
        .struct_size = sizeof o, .flags = MR_CONSUMER_READER, .from = MR_FROM_LAST, .credit = 10};
    mr_consumer *k;
    SCRIPT(f, f->offset[0] = 5);
    mr_client *client = noticing(f, f->address);
    cr_assert(mr_consumer_open(client, "orders", &o, WAIT, &k, &error) == MR_OK, "%s", error.text);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 5, .count = 1});
    fake_deliver(f, &(struct fake_delivery){.first_offset = 6, .count = 1, .overtaken = true});
    FAKE_WAIT(f, seen[MR_NOTICE_READER_OVERTAKEN].count > 0);
    cr_expect(mr_client_close(client, WAIT, NULL) == MR_OK);
    cr_expect(seen[MR_NOTICE_READER_OVERTAKEN].count == 1);
    SAYS(seen[MR_NOTICE_READER_OVERTAKEN].last, MR_ETOOLATE, "messages before offset 6 were lost");
}

GATEWAY_STORY(notices, close_reports_failures_that_had_no_callback) {
    mr_client *client = noticing(f, f->address);
    cr_assert(mr_publish(client, "orders", &job, WAIT, NULL, NULL) == MR_OK);
    cr_expect(counted(client).stored == 1);
    SCRIPT(f, f->full = true);
    for (int i = 0; i < 3; i++)
        cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, i ? NULL : on_published, NULL, NULL) ==
                  0);
    cr_expect(mr_client_flush(client, WAIT, NULL) == MR_EFULL);
    mr_client_counters n = counted(client);
    cr_expect(n.stored == 1 && n.failed == 3 && n.buffered_bytes == 0);
    cr_expect(seen[MR_NOTICE_PUBLISH_FAILED].count == 2);
    SAYS(seen[MR_NOTICE_PUBLISH_FAILED].last, MR_EFULL, "mailbox 'orders': ");
    mr_client_close(client, WAIT, &error);
    SAYS(error, MR_EFULL, "2 messages without a callback failed, first for mailbox 'orders'");
}

GATEWAY_STORY(notices, close_reports_a_timeout_of_zero) {
    mr_client *client = fake_client(f, WAIT);
    cr_assert(mr_publish_async(client, "orders", &job, 0, 0, NULL, NULL, NULL) == MR_OK);
    mr_client_close(client, WAIT, &error);
    SAYS(error, MR_ETIMEOUT, "1 message without a callback");
}

GATEWAY_STORY(notices, close_reports_messages_for_an_exchange) {
    f->ignore_hello = true;
    mr_client *client = fake_client(f, WAIT);
    cr_assert(mr_exchange_publish_async(client, "news", "k", &job, 1, 0, NULL, NULL, NULL) == MR_OK);
    mr_client_close(client, WAIT, &error);
    SAYS(error, MR_ETIMEOUT, "exchange 'news'");
}

GATEWAY_STORY(notices, close_reports_a_copy_that_an_exchange_has_made) {
    f->full = true;
    mr_client *client = fake_client(f, WAIT);
    cr_assert(mr_exchange_publish_async(client, "amq.default", "orders", &job, WAIT, 0, NULL, NULL, NULL) ==
              0);
    cr_assert(mr_client_flush(client, WAIT, NULL) == MR_EFULL);
    cr_expect(counted(client).failed == 1);
    mr_client_close(client, WAIT, &error);
    SAYS(error, MR_EFULL, "orders'");
}

STORY(notices, counters_fill_what_the_caller_has) {
    struct {
        mr_client_counters known;
        uint64_t later;
    } n;
    memset(&n, 0xff, sizeof n);
    n.known.struct_size = offsetof(mr_client_counters, stored);
    cr_expect(mr_client_count(client, &n.known, NULL) == MR_OK && n.known.stored == UINT64_MAX);
    n.known.struct_size = sizeof n;
    cr_expect(mr_client_count(client, &n.known, NULL) == MR_OK && n.known.stored == 0 && n.later == 0);
    n.known.struct_size = 0;
    cr_expect(mr_client_count(client, &n.known, NULL) == MR_EINVALID);
    cr_expect(mr_client_count(client, NULL, NULL) == MR_EINVALID);
}

#define UNREACHABLE(call)                                                                                    \
    cr_expect((call) != MR_OK && strstr(error.text, "no node is reachable: ") &&                             \
                  strstr(error.text, f->address),                                                            \
              "%s: %s", #call, error.text)

GATEWAY_STORY(notices, each_timeout_says_that_no_node_is_reachable) {
    mr_client *client = noticing(f, f->address);
    mr_consumer *k = consumer_of(client), *other;
    mr_message *m = delivered(f, k, 0), *next;
    mr_temporary *temporary;
    mr_exchange_options passive = {.struct_size = sizeof passive, .name = "news", .passive = 1};
    cr_expect(mr_consumer_next(k, 0, &next, &error) == MR_ETIMEOUT && !strstr(error.text, "reachable"));
    SCRIPT(f, f->on_hello = hang_up);
    fake_disconnect(f);
    FAKE_WAIT(f, seen[MR_NOTICE_DISCONNECTED].count);
    UNREACHABLE(mr_client_wait(client, 1, &error));
    UNREACHABLE(mr_consumer_next(k, 1, &next, &error));
    UNREACHABLE(mr_consumer_open(client, "orders", NULL, 1, &other, &error));
    UNREACHABLE(mr_publish(client, "orders", &job, 1, NULL, &error));
    UNREACHABLE(mr_exchange_publish(client, "news", "k", &job, 1, &error));
    UNREACHABLE(mr_exchange_declare(client, &passive, 1, &error));
    UNREACHABLE(mr_request(client, NULL, "orders", &job, 1, &next, &error));
    UNREACHABLE(mr_mailbox_create(client, "orders", NULL, 1, &error));
    UNREACHABLE(mr_temporary_open(client, NULL, NULL, 1, &temporary, &error));
    UNREACHABLE(mr_settle(m, MR_ACK, 0, 1, &error));
    UNREACHABLE(mr_consumer_flush(k, 1, &error));
    UNREACHABLE(mr_consumer_close(k, 1, &error));
    cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    UNREACHABLE(mr_client_flush(client, 1, &error));
    UNREACHABLE(mr_client_close(client, 1, &error));
    mr_message_free(m);
}

static void on_replied(void *ctx, mr_message *reply, const mr_error *failure) {
}

GATEWAY_STORY(notices, a_request_outlasts_the_first_attempt_to_create_its_mailbox) {
    f->request_code = MR_EUNKNOWN;
    f->request_times = 1;
    mr_client *client = fake_client(f, WAIT);
    cr_assert(mr_request_async(client, NULL, "orders", &job, MR_TIMEOUT_NEVER, on_replied, NULL, NULL) == 0);
    FAKE_WAIT(f, f->stored == 1);
    mr_client_close(client, 0, NULL);
}

static void end_owner_first(struct fake *f, struct link *link, const Mr__Request *m) {
    if (m->what_case == MR__REQUEST__WHAT_MAILBOX_DELETE)
        SEND(link, consumer_end, .consumer = f->consumer, .code = ERR_NOT_FOUND, .text = "deleted");
    SEND(link, response, .request = m->request);
}

GATEWAY_STORY(notices, only_a_temporary_mailbox_that_was_not_closed_has_ended) {
    f->on_request = end_owner_first;
    mr_client *client = noticing(f, f->address);
    mr_temporary *temporary;
    cr_assert(mr_temporary_open(client, "closed", NULL, WAIT, &temporary, NULL) == MR_OK);
    cr_assert(mr_temporary_close(temporary, WAIT, NULL) == MR_OK);
    cr_assert(mr_temporary_open(client, "lost", NULL, WAIT, &temporary, NULL) == MR_OK);
    cr_assert(mr_mailbox_delete(client, "lost", WAIT, NULL) == MR_OK);
    mr_client_close(client, WAIT, NULL);
    cr_expect(seen[MR_NOTICE_CONSUMER_ENDED].count == 1);
    SAYS(seen[MR_NOTICE_CONSUMER_ENDED].last, MR_ENOTFOUND, "temporary mailbox 'lost'");
}

static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;

/* It breaks the rule that callbacks do not block. */
static void block(void *ctx, int kind, const mr_error *detail) {
    seen[kind].count++;
    pthread_mutex_lock(&gate);
    pthread_mutex_unlock(&gate);
}

/* Its first notice returns when the test unlocks the gate. */
static mr_client *blocked_client(struct fake *f) {
    mr_client_options o = {.struct_size = sizeof o, .servers = f->address, .notice = block};
    mr_client *client;
    pthread_mutex_lock(&gate);
    cr_assert(mr_client_open(&o, &client, NULL) == MR_OK);
    FAKE_WAIT(f, seen[MR_NOTICE_CONNECTED].count);
    return client;
}

static void on_last(void *ended, const mr_error *failure) {
    *(atomic_bool *)ended = true;
}

GATEWAY_STORY(notices, none_begins_after_close) {
    mr_client *client = blocked_client(f);
    static atomic_bool ended;
    cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    cr_assert(mr_client_flush_async(client, WAIT, on_last, &ended, NULL) == MR_OK);
    cr_expect(mr_client_close(client, 0, NULL) == MR_EUNKNOWN);
    pthread_mutex_unlock(&gate);
    FAKE_WAIT(f, ended);
    cr_expect(seen[MR_NOTICE_PUBLISH_FAILED].count == 0);
}

GATEWAY_STORY(notices, a_notice_is_no_unanswered_request) {
    cr_expect(mr_client_close(blocked_client(f), 0, NULL) == MR_OK);
    pthread_mutex_unlock(&gate);
}

static void answer_if_deadline_is_near(struct fake *f, struct link *link, const Mr__Request *m) {
    SEND(link, response, .request = m->request, .code = m->deadline_us > 600 * USEC_S ? ERR_INVALID : ERR_OK);
}

GATEWAY_STORY(notices, a_timeout_may_be_endless) {
    f->on_request = answer_if_deadline_is_near;
    mr_client *client = fake_client(f, MR_TIMEOUT_NEVER);
    const int64_t timeouts[] = {MR_TIMEOUT_DEFAULT, MR_TIMEOUT_NEVER};
    for (int i = 0; i < 2; i++) {
        cr_expect(mr_client_wait(client, timeouts[i], &error) == MR_OK, "%s", error.text);
        cr_expect(mr_publish(client, "orders", &job, timeouts[i], NULL, &error) == MR_OK, "%s", error.text);
        cr_expect(mr_mailbox_create(client, "orders", NULL, timeouts[i], &error) == MR_OK, "%s", error.text);
    }
    cr_expect(mr_client_close(client, MR_TIMEOUT_NEVER, NULL) == MR_OK);
}
