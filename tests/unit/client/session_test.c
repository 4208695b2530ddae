// SPDX-License-Identifier: Apache-2.0
/* Connecting, reconnecting and closing; requests; and gateways that send invalid frames. */
#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/level.h"
#include "fake.h"

static mr_client *client_of(const char *servers, int64_t timeout_ms) {
    mr_client_options o = {.struct_size = sizeof o, .servers = servers, .timeout_ms = timeout_ms};
    mr_client *client;
    mr_error error;
    cr_assert(mr_client_open(&o, &client, &error) == MR_OK, "%s", error.text);
    return client;
}

Test(session, invalid_options_are_reported) {
    static const char *const wrong[] = {
        "",        "http://host", "localhost:", "localhost:0", "localhost:70000",
        ":7400",   "a:7400,,b:1", "::1:7400",   "host:74x0",   "ipc://",
        "h:7400,", "[::1",        "[::1]7400"};
    for (size_t i = 1; i < sizeof wrong / sizeof *wrong; i++) {
        mr_client_options o = {.struct_size = sizeof o, .servers = wrong[i]};
        mr_client *client;
        mr_error error;
        cr_assert(mr_client_open(&o, &client, &error) == MR_EINVALID, "'%s' was accepted", wrong[i]);
        cr_assert(strstr(error.text, "HOST:PORT"), "%s", error.text);
        cr_assert(!client);
    }
}

GATEWAY_STORY(session, all_addresses_are_tried) {
    char servers[300];
    snprintf(servers, sizeof servers, "127.0.0.1:1,[::1]:1,%s", f->address);
    for (int i = 0; i < 3; i++) {
        mr_client *client = client_of(servers, 10000);
        mr_error error;
        cr_assert(mr_client_wait(client, 10000, &error) == MR_OK, "%s", error.text);
        mr_client_close(client, 1000, NULL);
    }
}

GATEWAY_STORY(session, host_names_are_resolved) {
    char servers[300];
    snprintf(servers, sizeof servers, "localhost:%s", strchr(f->address, ':') + 1);
    mr_client *client = client_of(servers, 10000);
    mr_error error;
    cr_assert(mr_client_wait(client, 10000, &error) == MR_OK, "%s", error.text);
    mr_client_close(client, 1000, NULL);
}

Test(session, the_client_learns_addresses_from_the_cluster) {
    struct fake *first = fake_new(), *second = fake_new();
    first->addresses[0] = second->address;
    first->addresses_count = 1;
    mr_client *client = client_of(first->address, 10000);
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    fake_free(first); /* its port is closed too */
    mr_publication p = text("x");
    mr_error error;
    cr_assert(mr_publish(client, "orders", &p, 10000, NULL, &error) == MR_OK, "%s", error.text);
    cr_assert(second->stored == 1);
    mr_client_close(client, 1000, NULL);
    fake_free(second);
}

STORY(session, after_goaway_the_client_opens_a_new_session_before_it_closes_the_old_one) {
    mr_publication p = text("x");
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", NULL, 5000, &k, NULL) == MR_OK);
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 2});
    mr_message *m;
    cr_assert(mr_consumer_next(k, 5000, &m, NULL) == MR_OK);
    fake_goaway(f);
    FAKE_WAIT(f, f->sessions == 2 && f->subscribes == 2 && !f->links[1]);
    cr_assert(f->held_count == 1 && f->held[0].count == 2);
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK);
    cr_assert(f->published[1].session == 2 && f->stored == 2);
    mr_message_free(m);
}

GATEWAY_STORY(session, the_client_returns_from_a_learned_address_when_its_own_is_sound) {
    struct fake *other = fake_new();
    mr_publication p = text("x");
    SCRIPT(f, f->addresses[0] = f->address, f->addresses[1] = other->address, f->addresses_count = 2);
    SCRIPT(other, other->addresses[other->addresses_count++] = other->address);
    mr_client *client = fake_client(f, 30000);
    cr_assert(mr_client_wait(client, 30000, NULL) == MR_OK);
    fake_goaway(f);
    FAKE_WAIT(f, f->sessions >= 3);
    cr_assert(mr_publish(client, "orders", &p, 30000, NULL, NULL) == MR_OK);
    FAKE_WAIT(other, other->stored == 1 && other->sessions == 1);
    SCRIPT(f, f->sound = true);
    FAKE_WAIT(other, !other->links[1]);
    cr_assert(mr_publish(client, "orders", &p, 30000, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, f->stored == 1);
    mr_client_close(client, 0, NULL);
    fake_free(other);
}

STORY(session, the_client_leaves_a_gateway_that_does_not_answer_hello, f->ignore_hello = true) {
    FAKE_WAIT(f, f->sessions == 2); /* after SESSION_HELLO_USEC */
    mr_error error;
    cr_assert(mr_client_wait(client, 0, &error) == MR_ETIMEOUT && strstr(error.text, "HELLO"), "%s",
              error.text);
}

GATEWAY_STORY(session, the_gateway_is_pinged_only_while_a_reply_is_pending) {
    mr_client *client = fake_client(f, 5000);
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    usleep(1200000); /* enough for two pings at the shorter interval */
    cr_assert(f->pings == 0, "%u pings of an idle client", f->pings);
    f->ignore_publishes = true;
    mr_publication p = text("x");
    cr_assert(mr_publish_async(client, "orders", &p, 5000, 0, NULL, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, f->pings >= 2);
    cr_assert(f->sessions == 1);
    mr_client_close(client, 0, NULL);
}

/* The connection stays open, but the gateway does not respond. */
STORY(session, a_frozen_gateway_is_left_while_a_reply_is_pending) {
    mr_publication p = text("x");
    mr_error error;
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK);
    f->frozen = 1;
    usec_t before = clock_now();
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
    cr_assert(clock_now() - before < 3 * USEC_S && f->sessions == 2);
}

STORY(session, a_consumer_leaves_a_frozen_gateway) {
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", NULL, 5000, &k, NULL) == MR_OK);
    f->frozen = 1;
    FAKE_WAIT(f, f->sessions == 2 && f->subscribes == 2);
}

/* --- closing ---------------------------------------------------------------- */

static atomic_int completed;

static void count(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    atomic_fetch_add(&completed, 1);
}

GATEWAY_STORY(session, closing_reports_a_result_for_each_message_and_does_not_hang) {
    f->ignore_publishes = true;
    mr_client *client = fake_client(f, 5000);
    mr_publication p = text("x");
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", NULL, 5000, &k, NULL) == MR_OK);
    for (int i = 0; i < 10; i++)
        cr_assert(mr_publish_async(client, "orders", &p, 60000, 0, count, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, f->published_count > 0);
    mr_error error;
    usec_t before = clock_now();
    cr_assert(mr_client_close(client, 200, &error) == MR_EUNKNOWN, "%s", error.text);
    cr_assert(clock_now() - before < 3 * USEC_S);
    cr_assert(completed == 10);
}

Test(session, closing_without_a_cluster_is_quick) {
    mr_client *client = client_of("127.0.0.1:1", 5000);
    usec_t before = clock_now();
    cr_assert(mr_client_close(client, 5000, NULL) == MR_OK);
    cr_assert(clock_now() - before < 3 * USEC_S);
}

static atomic_bool in_callback, unblock;

static void block(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    atomic_store(&in_callback, true);
    while (!atomic_load(&unblock)) /* callbacks must not block, but this one does */
        usleep(1000);
}

GATEWAY_STORY(session, closing_does_not_wait_for_a_callback_that_blocks) {
    mr_client *client = fake_client(f, 5000);
    mr_publication p = text("x");
    cr_assert(mr_publish_async(client, "orders", &p, 5000, 0, block, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, atomic_load(&in_callback));
    mr_error error;
    usec_t before = clock_now();
    cr_assert(mr_publish(client, "orders", &p, 100, NULL, &error) == MR_EUNKNOWN, "%s", error.text);
    cr_assert(mr_client_close(client, 100, &error) == MR_EUNKNOWN);
    cr_assert(clock_now() - before < 5 * USEC_S);
    atomic_store(&unblock, true);
}

static mr_client *own;
static atomic_int usage;

static void misuse(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    mr_publication p = text("y");
    bool refused = mr_publish(own, "orders", &p, 1000, NULL, NULL) == MR_EUSAGE &&
                   mr_client_flush(own, 1000, NULL) == MR_EUSAGE &&
                   mr_client_close(own, 1000, NULL) == MR_EUSAGE &&
                   mr_publish_async(own, "orders", &p, 5000, 0, NULL, NULL, NULL) == MR_OK;
    atomic_store(&usage, refused ? 1 : -1);
}

GATEWAY_STORY(session, blocking_calls_are_refused_in_callbacks) {
    own = fake_client(f, 5000);
    mr_publication p = text("x");
    cr_assert(mr_publish_async(own, "orders", &p, 5000, 0, misuse, NULL, NULL) == MR_OK);
    FAKE_WAIT(f, atomic_load(&usage));
    cr_assert(usage == 1);
    cr_assert(mr_client_close(own, 5000, NULL) == MR_OK);
    cr_assert(f->stored == 2);
}

static bool every_call_is_refused(mr_client *client, mr_consumer *consumer, mr_message *message) {
    mr_publication p = text("x");
    mr_client *other;
    mr_consumer *k;
    mr_message *m;
    return mr_publish(client, "orders", &p, 1000, NULL, NULL) == MR_EFORKED &&
           mr_publish_async(client, "orders", &p, 1000, 0, NULL, NULL, NULL) == MR_EFORKED &&
           mr_consumer_open(client, "orders", NULL, 1000, &k, NULL) == MR_EFORKED &&
           mr_consumer_next(consumer, 0, &m, NULL) == MR_EFORKED && mr_ack(message) == MR_EFORKED &&
           mr_client_open(NULL, &other, NULL) == MR_EFORKED &&
           mr_client_close(client, 1000, NULL) == MR_EFORKED;
}

static int exit_of(pid_t child) {
    int status;
    return waitpid(child, &status, 0) == child && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

STORY(session, a_forked_child_gets_an_error) {
    mr_consumer *k;
    mr_message *m;
    cr_assert(mr_consumer_open(client, "orders", NULL, 5000, &k, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.first_offset = 0, .count = 1});
    cr_assert(mr_consumer_next(k, 5000, &m, NULL) == MR_OK);
    pid_t child = fork();
    if (child == 0) {
        pid_t grandchild = fork();
        if (grandchild == 0)
            _exit(every_call_is_refused(client, k, m) ? 0 : 1);
        _exit(every_call_is_refused(client, k, m) && exit_of(grandchild) == 0 ? 0 : 1);
    }
    cr_assert(exit_of(child) == 0);
    mr_publication p = text("x");
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK,
              "the parent process can still publish");
    cr_assert(mr_ack(m) == MR_OK);
    mr_message_free(m);
}

Test(session, the_library_does_not_change_signal_handlers) {
    struct sigaction before, after;
    sigaction(SIGPIPE, NULL, &before);
    sigset_t mask_before, mask_after;
    pthread_sigmask(SIG_SETMASK, NULL, &mask_before);
    struct fake *f = fake_new();
    mr_client *client = fake_client(f, 5000);
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    sigaction(SIGPIPE, NULL, &after);
    pthread_sigmask(SIG_SETMASK, NULL, &mask_after);
    cr_assert(before.sa_handler == after.sa_handler);
    cr_assert(sigismember(&mask_before, SIGTERM) == sigismember(&mask_after, SIGTERM));
    mr_client_close(client, 5000, NULL);
    fake_free(f);
}

/* --- requests --------------------------------------------------------------- */

STORY(request, a_request_is_retried_while_there_is_no_controller) {
    mr_error error;
    f->request_code = MR_EUNAVAILABLE;
    f->request_times = 3;
    cr_assert(mr_mailbox_create(client, "orders", NULL, 5000, &error) == MR_OK, "%s", error.text);
    cr_assert(f->requests == 4);
    f->request_code = MR_EEXISTS;
    f->request_times = 1;
    cr_assert(mr_mailbox_create(client, "orders", NULL, 5000, &error) == MR_EEXISTS, "%s", error.text);
    const mr_mailbox_list *list;
    cr_assert(mr_mailboxes(client, 5000, &list, &error) == MR_OK && list->count == 0, "%s", error.text);
    mr_info_free(list);
}

STORY(request, a_response_can_have_several_frames) {
    mr_error error;
    const mr_stats *stats;
    cr_assert(mr_stats_get(client, NULL, 5000, &stats, &error) == MR_OK, "%s", error.text);
    cr_assert_eq(stats->count, 2);
    cr_assert_str_eq(stats->mailboxes[0]->name, "first");
    cr_assert_str_eq(stats->mailboxes[1]->name, "last");
    cr_assert(stats->complete);
    mr_info_free(stats);
}

/* Each mailbox and each partition has its own frame. */
static void respond_in_parts(struct fake *f, struct link *link, const Mr__Request *m) {
    static char *const names[] = {"c", "a", "b"};
    for (uint32_t i = 0; i < 3; i++) {
        Mr__Settings *settings = NEW(settings, .partitions = 3, .dead_letter = "dead");
        Mr__Response *r = NEW(response, .request = m->request, .more = i < 2);
        Mr__MailboxList *list =
            NEW(mailbox_list, .mailboxes = ONE(mailbox_brief, .name = names[i], .settings = settings),
                .n_mailboxes = 1);
        Mr__MailboxShow *show =
            NEW(mailbox_show, .name = "orders", .settings = settings,
                .partitions = ONE(partition_show, .partition = i, .state = "ok"), .n_partitions = 1);
        r->mailbox_list = m->what_case == MR__REQUEST__WHAT_MAILBOX_LIST ? list : NULL;
        r->mailbox_show = m->what_case == MR__REQUEST__WHAT_MAILBOX_SHOW ? show : NULL;
        frame_send_response(link, r, NULL, 0);
    }
}

STORY(request, lists_of_several_frames_are_joined, f->on_request = respond_in_parts) {
    mr_error error;
    const mr_mailbox_list *list;
    const mr_mailbox_info *info;
    cr_assert(mr_mailboxes(client, 5000, &list, &error) == MR_OK, "%s", error.text);
    cr_assert_eq(list->count, 3);
    cr_assert_str_eq(list->mailboxes[0]->name, "a");
    cr_assert_str_eq(list->mailboxes[2]->name, "c");
    mr_info_free(list);
    cr_assert(mr_mailbox_show(client, "orders", 5000, &info, &error) == MR_OK, "%s", error.text);
    cr_assert_str_eq(info->name, "orders");
    cr_assert_str_eq(info->settings->dead_letter, "dead");
    cr_assert_eq(info->partitions_count, 3);
    for (uint32_t i = 0; i < 3; i++)
        cr_assert_eq(info->partitions[i]->partition, i);
    mr_info_free(info);
}

STORY(request, an_unanswered_query_times_out_and_an_unanswered_change_is_unknown, f->ignore_requests = true) {
    mr_error error;
    const mr_mailbox_list *list;
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    cr_assert(mr_mailboxes(client, 500, &list, &error) == MR_ETIMEOUT, "%s", error.text);
    cr_assert(mr_mailbox_delete(client, "orders", 500, &error) == MR_EUNKNOWN, "%s", error.text);
}

struct request_thread {
    mr_client *client;
    int (*run)(mr_client *, const char *, int64_t, mr_error *);
    int code;
};

static void *request_main(void *arg) {
    struct request_thread *t = arg;
    t->code = t->run(t->client, "orders", 8000, NULL);
    return NULL;
}

/* Runs a request whose first reply is lost with the connection. */
static int lose_answer(struct fake *f, mr_client *client,
                       int (*run)(mr_client *, const char *, int64_t, mr_error *), int second_answer) {
    struct request_thread t = {client, run, -1};
    pthread_t thread;
    fake_lock(f);
    f->ignore_requests = true;
    unsigned before = f->requests;
    fake_unlock(f);
    pthread_create(&thread, NULL, request_main, &t);
    FAKE_WAIT(f, f->requests == before + 1);
    SCRIPT(f, f->ignore_requests = false, f->request_code = second_answer,
           f->request_times = second_answer ? 1 : 0);
    fake_disconnect(f);
    pthread_join(thread, NULL);
    return t.code;
}

STORY(request, a_request_with_a_lost_reply_is_repeated_only_if_that_is_harmless) {
    cr_assert(lose_answer(f, client, mr_mailbox_delete, MR_ENOTFOUND) == MR_OK,
              "the first request deleted the mailbox");
    cr_assert(lose_answer(f, client, mr_mailbox_purge, 0) == MR_EUNKNOWN,
              "a second purge could delete new messages");
}

/* --- gateways that send invalid frames ------------------------------------------- */

static void welcome_without_version(struct fake *f, struct link *link, const Mr__Hello *hello) {
    SEND(link, welcome, .version = 99, .frame_bytes_max = 1 << 20);
}

static void welcome_garbage(struct fake *f, struct link *link, const Mr__Hello *hello) {
    link_send_raw(link, FRAME_WELCOME, "\xff\xff\xff\xff\xff", 5, NULL, 0);
}

static void welcome_twice(struct fake *f, struct link *link, const Mr__Hello *hello) {
    Mr__Welcome m = MR__WELCOME__INIT;
    m.version = mailroom_level;
    m.frame_bytes_max = 1 << 20;
    frame_send_welcome(link, &m, NULL, 0);
    frame_send_welcome(link, &m, NULL, 0);
}

static void unknown_frame(struct fake *f, struct link *link, const Mr__Hello *hello) {
    link_send_raw(link, 9999, "", 0, NULL, 0);
}

static void shards_frame(struct fake *f, struct link *link, const Mr__Hello *hello) {
    SEND(link, appends);
}

static void early_receipts(struct fake *f, struct link *link, const Mr__Hello *hello) {
    SEND(link, receipts);
}

Test(hostile, the_client_reconnects_after_an_invalid_welcome) {
    static void (*const invalid[])(struct fake *, struct link *, const Mr__Hello *) = {
        welcome_without_version, welcome_garbage, welcome_twice, unknown_frame, shards_frame, early_receipts};
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        struct fake *f = fake_new();
        f->on_hello = invalid[i];
        mr_client *client = fake_client(f, 5000);
        FAKE_WAIT(f, f->sessions >= 3);
        SCRIPT(f, f->on_hello = NULL);
        mr_publication p = text("x");
        mr_error error;
        cr_assert(mr_publish(client, "orders", &p, 10000, NULL, &error) == MR_OK, "invalid frame %zu: %s", i,
                  error.text);
        cr_assert(mr_client_close(client, 5000, NULL) == MR_OK);
        fake_free(f);
    }
}

static void refuse_for_good(struct fake *f, struct link *link, const Mr__Hello *hello) {
    frame_send_failure(link, 0, ERR_VERSION, "version 1, expected 2 to 3");
}

STORY(hostile, a_refused_hello_is_reported_at_once, f->on_hello = refuse_for_good) {
    mr_publication p = text("x");
    mr_error error;
    usec_t before = clock_now();
    cr_assert(mr_publish(client, "orders", &p, 9000, NULL, &error) == MR_EVERSION, "%s", error.text);
    cr_assert(clock_now() - before < 5 * USEC_S && strstr(error.text, "expected 2 to 3"));
}

static void send_unexpected_answers(struct fake *f, void *arg) {
    Mr__Receipt r = MR__RECEIPT__INIT, *receipts[] = {&r, &r};
    r.request = 999999;
    Mr__Receipts m = MR__RECEIPTS__INIT;
    m.receipts = receipts;
    m.n_receipts = 2;
    m.refused = ONE(refused, .request = 1, .code = MR_EOUTOFORDER, .last = UINT64_MAX);
    m.n_refused = 1;
    frame_send_receipts(f->link, &m, NULL, 0);
    SEND(f->link, settled, .request = 12345);
    SEND(f->link, consumer_end, .consumer = 4711);
    uint64_t loads[3] = {1, 2, 3};
    SEND(f->link, loads, .mailbox_id = f->mailbox_id, .loads = loads, .n_loads = 3);
    SEND(f->link, response, .request = 31);
    frame_send_failure(f->link, 77777, ERR_FULL, "no such request");
    struct body *body = body_copy("junk", 4);
    SEND_WITH(body, f->link, delivery, .consumer = 4711, .count = 1);
    body_drop(body);
}

STORY(hostile, answers_without_a_request_are_ignored) {
    mr_publication p = text("x");
    mr_error error;
    for (int i = 0; i < 5; i++) {
        cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
        fake_do(f, send_unexpected_answers, NULL);
    }
    cr_assert(f->sessions == 1 && f->stored == 5);
}

STORY(hostile, an_impossible_number_of_partitions_is_refused, f->partitions = 4000000000u) {
    mr_publication p = text("x");
    mr_error error;
    /* the deadline can fall between a reconnect and the next wrong reply */
    int tries = 0;
    do
        cr_assert(mr_publish(client, "orders", &p, 3000, NULL, &error) == MR_ETIMEOUT, "%s", error.text);
    while (strstr(error.text, "no reply from the cluster") && ++tries < 5);
    cr_assert(strstr(error.text, "MAILBOX_INFO"), "%s", error.text);
}

/* --- bytes that are not even frames ----------------------------------------- */

struct raw_server {
    int fd;
    uint16_t port;
    const char *bytes;
    size_t size;
    atomic_int accepted;
    pthread_t thread;
};

static void *raw_main(void *arg) {
    struct raw_server *r = arg;
    for (;;) {
        int fd = accept(r->fd, NULL, NULL);
        if (fd < 0)
            return NULL;
        atomic_fetch_add(&r->accepted, 1);
        ssize_t n = send(fd, r->bytes, r->size, MSG_NOSIGNAL);
        (void)n;
        char sink[256];
        while (recv(fd, sink, sizeof sink, 0) > 0) {
        }
        close(fd);
    }
}

static void raw_start(struct raw_server *r) {
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof a;
    r->fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert(bind(r->fd, (struct sockaddr *)&a, size) == 0 && listen(r->fd, 16) == 0);
    getsockname(r->fd, (struct sockaddr *)&a, &size);
    r->port = ntohs(a.sin_port);
    pthread_create(&r->thread, NULL, raw_main, r);
}

Test(hostile, garbage_bytes_are_an_error_not_a_crash) {
    static const struct {
        const char *bytes;
        size_t size;
    } garbage[] = {
        {"HTTP/1.1 400 Bad Request\r\n\r\n", 28},
        {"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0", 16},
        {"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff", 16},
        {"\x08\0\0\0\x02\0\0\0\xff\xff\xff\x7f", 12},
    };
    for (size_t i = 0; i < sizeof garbage / sizeof *garbage; i++) {
        struct raw_server r = {.bytes = garbage[i].bytes, .size = garbage[i].size};
        raw_start(&r);
        char servers[32];
        snprintf(servers, sizeof servers, "127.0.0.1:%u", r.port);
        mr_client *client = client_of(servers, 5000);
        mr_publication p = text("x");
        mr_error error;
        cr_assert(mr_publish(client, "orders", &p, 1500, NULL, &error) == MR_ETIMEOUT, "%s", error.text);
        cr_assert(atomic_load(&r.accepted) >= 1);
        mr_client_close(client, 100, NULL);
        shutdown(r.fd, SHUT_RDWR);
        close(r.fd);
        pthread_join(r.thread, NULL);
    }
}

/* The error text names a required argument that is NULL or has no struct_size. */
#define REFUSED(call, name)                                                                                  \
    do {                                                                                                     \
        cr_expect_eq(call, MR_EINVALID, "%s", #call);                                                        \
        cr_expect(strstr(error.text, name), "%s: got '%s'", #call, error.text);                              \
    } while (0)

Test(session, missing_arguments_are_named) {
    mr_client *c = client_of("127.0.0.1:1", 50);
    mr_error error;
    mr_publication hello = text("hello"), unsized = {.payload = "x", .payload_size = 1};
    mr_publication hollow = {.struct_size = sizeof hollow, .payload_size = 1};
    mr_publication keyless = {.struct_size = sizeof keyless, .key_size = 1};
    mr_header header = {.name = "n", .value_size = 1};
    mr_publication headed = {.struct_size = sizeof headed, .headers = &header, .headers_count = 1};
    mr_client_options client_options = {.servers = "127.0.0.1:1"};
    mr_consumer_options consumer_options = {.credit = 1};
    mr_settings settings = {.partitions = 1};
    mr_consumer *k;
    mr_message *m;
    REFUSED(mr_client_open(NULL, NULL, &error), "client is NULL");
    REFUSED(mr_client_open(&client_options, &(mr_client *){NULL}, &error), "struct_size");
    REFUSED(mr_client_wait(NULL, 0, &error), "client is NULL");
    REFUSED(mr_client_flush(NULL, 0, &error), "client is NULL");
    REFUSED(mr_publish(NULL, "q", &hello, 0, NULL, &error), "client is NULL");
    REFUSED(mr_publish(c, NULL, &hello, 0, NULL, &error), "mailbox is NULL");
    REFUSED(mr_publish(c, "q", NULL, 0, NULL, &error), "message is NULL");
    REFUSED(mr_publish(c, "q", &unsized, 0, NULL, &error), "struct_size");
    REFUSED(mr_publish(c, "q", &hollow, 0, NULL, &error), "payload is NULL");
    REFUSED(mr_publish(c, "q", &keyless, 0, NULL, &error), "key is NULL");
    REFUSED(mr_publish(c, "q", &headed, 0, NULL, &error), "value is NULL");
    REFUSED(mr_publish_async(c, NULL, &hello, 0, 0, NULL, NULL, &error), "mailbox is NULL");
    REFUSED(mr_publish_async(c, "q", NULL, 0, 0, NULL, NULL, &error), "message is NULL");
    REFUSED(mr_consumer_open(c, NULL, NULL, 0, &k, &error), "mailbox");
    REFUSED(mr_consumer_open(c, "q", NULL, 0, NULL, &error), "consumer is NULL");
    REFUSED(mr_consumer_open(c, "q", &consumer_options, 0, &k, &error), "struct_size");
    REFUSED(mr_consumer_next(NULL, 0, &m, &error), "consumer is NULL");
    REFUSED(mr_consumer_next(NULL, 0, NULL, &error), "message is NULL");
    REFUSED(mr_consumer_flush(NULL, 0, &error), "consumer is NULL");
    REFUSED(mr_settle(NULL, MR_ACK, 0, 0, &error), "message is NULL");
    REFUSED(mr_settle_async(NULL, MR_ACK, 0, NULL, NULL, &error), "message is NULL");
    REFUSED(mr_mailbox_create(c, NULL, NULL, 0, &error), "mailbox");
    REFUSED(mr_mailbox_create(c, "q", &settings, 0, &error), "mr_settings_init");
    REFUSED(mr_mailbox_show(c, "q", 0, NULL, &error), "info is NULL");
    REFUSED(mr_mailboxes(c, 0, NULL, &error), "list is NULL");
    REFUSED(mr_cluster_status(c, 0, NULL, &error), "info is NULL");
    REFUSED(mr_stats_get(c, NULL, 0, NULL, &error), "stats is NULL");
    REFUSED(mr_node_deaths(c, "n1", 0, NULL, &error), "list is NULL");
    REFUSED(mr_node_events(c, "n1", 0, 1, 0, 0, NULL, &error), "list is NULL");
    REFUSED(mr_subscriptions(c, "q", 0, NULL, &error), "list is NULL");
    cr_expect_eq(mr_ack(NULL), MR_EINVALID);
    cr_expect_eq(mr_route_parse(NULL), -1);
    mr_client_close(c, 0, NULL);
}

/* --- the program's own event loop ------------------------------------------------- */

struct outcome {
    atomic_bool done;
    int code;
    pthread_t thread;
};

static void on_outcome(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct outcome *o = ctx;
    o->code = error ? error->code : MR_OK;
    o->thread = pthread_self();
    o->done = true;
}

static int publish_in_own_loop(mr_client *client, int fd, int64_t timeout_ms) {
    struct outcome o = {0};
    mr_publication m = text("one");
    cr_assert(mr_publish_async(client, "orders", &m, timeout_ms, 0, on_outcome, &o, NULL) == MR_OK);
    for (int ms; ms = mr_client_turn(client), !o.done;)
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ms);
    cr_assert(pthread_equal(o.thread, pthread_self()));
    return o.code;
}

STORY(session, a_program_can_borrow_the_loop_and_return_it) {
    mr_publication m = text("two");
    int fd, again;
    for (int i = 0; i < 20; i++) {
        cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
        cr_assert(mr_client_borrow_loop(client, &again, NULL) == MR_EUSAGE);
        cr_assert(publish_in_own_loop(client, fd, 30000) == MR_OK);
        mr_client_return_loop(client);
        cr_assert(mr_client_turn(client) == -1);
        if (i % 2)
            cr_assert(mr_publish(client, "orders", &m, 30000, NULL, NULL) == MR_OK);
    }
    FAKE_WAIT(f, f->stored == 30);
}

GATEWAY_STORY(session, deadlines_pass_in_a_borrowed_loop_and_closing_takes_it_back) {
    mr_client *client = fake_client(f, 30000);
    mr_publication m = text("two");
    int fd;
    cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
    cr_assert(publish_in_own_loop(client, fd, 30000) == MR_OK);
    SCRIPT(f, f->ignore_publishes = true);
    cr_assert(publish_in_own_loop(client, fd, 50) != MR_OK);
    SCRIPT(f, f->ignore_publishes = false);
    cr_assert(mr_publish_async(client, "orders", &m, 30000, 0, NULL, NULL, NULL) == MR_OK);
    cr_assert(mr_client_close(client, 30000, NULL) == MR_OK);
    FAKE_WAIT(f, f->stored == 2);
}
