// SPDX-License-Identifier: Apache-2.0
/* A flush waits for what was accepted before it, and for nothing else. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <string.h>

#include "fake.h"

enum { WAIT = 20000, PENDING = -1 };

static const mr_publication job = {.struct_size = sizeof job, .payload = "job", .payload_size = 3};
static atomic_bool stop;

static void on_done(void *result, const mr_error *error) {
    *(atomic_int *)result = error ? error->code : MR_OK;
}

static void on_published(void *ctx, const mr_receipt *receipt, const mr_error *error) {
}

/* Each of these messages waits for 50 ms, because nobody answers its batch. Then it fails. */
static void *keep_publishing(void *client) {
    while (!stop)
        mr_publish_async(client, "orders", &job, 50, MR_NO_WAIT, on_published, NULL, NULL);
    return NULL;
}

GATEWAY_STORY(flush, another_thread_does_not_delay_it) {
    f->ignore_publishes = true;
    mr_client *client = fake_client(f, WAIT);
    pthread_t thread;
    cr_assert(pthread_create(&thread, NULL, keep_publishing, client) == 0);
    FAKE_WAIT(f, f->published_count);
    cr_expect(mr_client_flush(client, WAIT, NULL) == MR_OK);
    stop = true;
    pthread_join(thread, NULL);
    mr_client_close(client, 0, NULL);
}

GATEWAY_STORY(flush, each_one_has_its_own_messages_and_deadline) {
    f->ignore_hello = true;
    mr_client *client = fake_client(f, WAIT);
    atomic_int empty = PENDING, first = PENDING, hasty = PENDING, last = PENDING;
    cr_assert(mr_client_flush_async(client, WAIT, on_done, &empty, NULL) == MR_OK);
    cr_assert(mr_publish_async(client, "orders", &job, 50, 0, NULL, NULL, NULL) == MR_OK);
    cr_assert(mr_client_flush_async(client, WAIT, on_done, &first, NULL) == MR_OK);
    cr_assert(mr_publish_async(client, "orders", &job, 600000, 0, NULL, NULL, NULL) == MR_OK);
    cr_assert(mr_client_flush_async(client, 1, on_done, &hasty, NULL) == MR_OK);
    cr_assert(mr_client_flush_async(client, MR_TIMEOUT_NEVER, on_done, &last, NULL) == MR_OK);
    cr_expect(mr_client_flush_async(client, WAIT, NULL, NULL, NULL) == MR_EINVALID);
    FAKE_WAIT(f, empty == MR_OK && first == MR_EUNAVAILABLE && hasty == MR_ETIMEOUT);
    cr_expect(last == PENDING);
    mr_client_close(client, 0, NULL);
    FAKE_WAIT(f, last != PENDING);
}

GATEWAY_STORY(flush, it_reports_each_failure_without_a_callback_once) {
    mr_client *client = fake_client(f, WAIT);
    mr_error error;
    SCRIPT(f, f->full = true);
    cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, on_published, NULL, NULL) == MR_OK);
    cr_expect(mr_client_flush(client, WAIT, NULL) == MR_OK, "its callback has seen that failure");
    for (int i = 0; i < 2; i++)
        cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    cr_expect(mr_client_flush(client, WAIT, &error) == MR_EFULL);
    cr_expect(strstr(error.text, "2 messages without a callback failed"), "%s", error.text);

    SCRIPT(f, f->full = false);
    cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    cr_expect(mr_client_flush(client, WAIT, NULL) == MR_OK);

    SCRIPT(f, f->missing = true);
    cr_assert(mr_publish_async(client, "other", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    cr_expect(mr_client_flush(client, WAIT, &error) == MR_ENOTFOUND);
    cr_expect(strstr(error.text, "1 message without a callback failed"), "%s", error.text);
    cr_expect(mr_client_close(client, WAIT, NULL) == MR_EFULL, "closing reports all of them");
}

GATEWAY_STORY(flush, all_that_wait_for_a_failed_message_report_it) {
    f->ignore_hello = true;
    mr_client *client = fake_client(f, WAIT);
    atomic_int results[] = {PENDING, PENDING};
    cr_assert(mr_publish_async(client, "orders", &job, 600000, 0, NULL, NULL, NULL) == MR_OK);
    for (size_t i = 0; i < 2; i++)
        cr_assert(mr_client_flush_async(client, WAIT, on_done, &results[i], NULL) == MR_OK);
    mr_client_close(client, 0, NULL);
    FAKE_WAIT(f, results[0] == MR_ECANCELLED && results[1] == MR_ECANCELLED);
}

/* With a borrowed loop, the client's thread mostly makes no turn between the flush and the close. */
GATEWAY_STORY(flush, a_flush_of_nothing_gets_its_callback_if_the_client_is_closed_at_once) {
    f->ignore_hello = true;
    for (int round = 0; round < 6; round++) {
        atomic_int result = PENDING;
        mr_client *client = fake_client(f, WAIT);
        cr_assert(mr_client_borrow_loop(client, &(int){0}, NULL) == MR_OK);
        cr_assert(mr_client_flush_async(client, WAIT, on_done, &result, NULL) == MR_OK);
        mr_client_close(client, round % 2 ? WAIT : 0, NULL);
        FAKE_WAIT(f, result == MR_OK);
    }
}

static atomic_int chained;

static void publish_next(void *client, const mr_receipt *receipt, const mr_error *error) {
    if (++chained < 100)
        cr_assert(mr_publish_async(client, "orders", &job, WAIT, 0, publish_next, client, NULL) == MR_OK);
}

STORY(flush, it_covers_what_the_callbacks_of_its_messages_publish) {
    publish_next(client, NULL, NULL);
    cr_assert(mr_client_flush(client, WAIT, NULL) == MR_OK);
    cr_expect(chained == 100);
}

static void *flush_consumer(void *k) {
    cr_expect(mr_consumer_flush(k, WAIT, NULL) == MR_OK);
    stop = true;
    return NULL;
}

/* Answers the oldest frame of settlements that has no answer. Each has one item. */
static void answer_settle(struct fake *f, void *answered) {
    uint8_t done = MR_SETTLE_DONE;
    SEND(f->link, settled, .request = f->settles[(*(size_t *)answered)++].request, .results = {1, &done});
}

GATEWAY_STORY(flush, later_settlements_do_not_delay_that_of_a_consumer) {
    f->ignore_settles = INT32_MAX;
    mr_client *client = fake_client(f, WAIT);
    mr_consumer *k;
    mr_message *m;
    pthread_t thread;
    size_t answered = 0;
    cr_assert(mr_consumer_open(client, "orders", NULL, WAIT, &k, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 1, .number = 1});
    cr_assert(mr_consumer_next(k, WAIT, &m, NULL) == MR_OK);
    cr_assert(mr_extend(m, 0) == MR_OK);
    FAKE_WAIT(f, f->settles_count == 1);
    cr_assert(pthread_create(&thread, NULL, flush_consumer, k) == 0);
    while (!stop && answered < FAKE_SEEN_MAX - 2) { /* the consumer is never idle */
        cr_assert(mr_extend(m, 0) == MR_OK);
        fake_do(f, answer_settle, &answered);
        FAKE_WAIT(f, f->settles_count > answered);
    }
    pthread_join(thread, NULL);
    mr_message_free(m);
    mr_client_close(client, 0, NULL);
}
