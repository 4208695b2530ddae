// SPDX-License-Identifier: Apache-2.0
/* Which thread may wait while the program has borrowed a client's loop. */
#include <criterion/criterion.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>

#include "fake.h"

enum { WAIT = 20000, PENDING = -1 };

static const mr_publication job = {.struct_size = sizeof job, .payload = "job", .payload_size = 3};
static mr_error error;
static int fd;
static atomic_int result = PENDING, turned;

static void on_done(void *ctx, const mr_error *failure) {
    result = failure ? failure->code : MR_OK;
}

static void *turn_until_done(void *client) {
    for (int ms; ms = mr_client_turn(client), result == PENDING;) {
        turned = true;
        poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, ms);
    }
    return NULL;
}

#define REFUSED(call)                                                                                        \
    cr_expect((call) == MR_EUSAGE && strstr(error.text, "borrowed"), "%s: %s", #call, error.text)

STORY(borrow, calls_that_wait_are_refused_on_the_thread_of_the_loop) {
    mr_consumer *k, *other;
    mr_message *m, *next;
    mr_temporary *temporary;
    cr_assert(mr_consumer_open(client, "orders", NULL, WAIT, &k, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 1, .number = 1});
    cr_assert(mr_consumer_next(k, WAIT, &m, NULL) == MR_OK);
    cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
    REFUSED(mr_publish(client, "orders", &job, 1000, NULL, &error)); /* also before the first turn */
    mr_client_turn(client);
    REFUSED(mr_publish(client, "orders", &job, 1000, NULL, &error));
    REFUSED(mr_exchange_publish(client, "news", "k", &job, 1000, &error));
    REFUSED(mr_request(client, NULL, "orders", &job, 1000, &next, &error));
    REFUSED(mr_reply(client, m, &job, 1000, &error));
    REFUSED(mr_client_wait(client, 1000, &error));
    REFUSED(mr_client_flush(client, 1000, &error));
    REFUSED(mr_mailbox_create(client, "orders", NULL, 1000, &error));
    REFUSED(mr_temporary_open(client, NULL, NULL, 1000, &temporary, &error));
    REFUSED(mr_consumer_open(client, "orders", NULL, 1000, &other, &error));
    REFUSED(mr_consumer_next(k, 1000, &next, &error));
    REFUSED(mr_settle(m, MR_ACK, 0, 1000, &error));
    REFUSED(mr_consumer_flush(k, 1000, &error));
    REFUSED(mr_consumer_close(k, 1000, &error));
    cr_expect(mr_client_wait(client, 0, NULL) == MR_OK && mr_client_flush(client, 0, NULL) == MR_OK);
    cr_expect(mr_consumer_next(k, 0, &next, NULL) == MR_ETIMEOUT && mr_consumer_flush(k, 0, NULL) == MR_OK);
    mr_client_return_loop(client);
    cr_expect(mr_settle(m, MR_ACK, 0, WAIT, NULL) == MR_OK);
    mr_message_free(m);
}

GATEWAY_STORY(borrow, a_full_buffer_does_not_block_the_loop) {
    mr_client_options o = {.struct_size = sizeof o, .servers = f->address, .buffer_bytes = 1};
    mr_client *client;
    cr_assert(mr_client_open(&o, &client, NULL) == MR_OK);
    cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
    mr_client_turn(client);
    cr_expect(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_OK);
    cr_expect(mr_publish_async(client, "orders", &job, 1000, 0, NULL, NULL, NULL) == MR_EBUSY);
    cr_expect(mr_client_close(client, WAIT, NULL) == MR_OK);
}

STORY(borrow, the_borrower_may_wait_if_another_thread_makes_the_turns) {
    pthread_t thread;
    cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
    cr_assert(pthread_create(&thread, NULL, turn_until_done, client) == 0);
    FAKE_WAIT(f, turned);
    cr_expect(mr_publish(client, "orders", &job, WAIT, NULL, &error) == MR_OK, "%s", error.text);
    cr_assert(mr_client_flush_async(client, WAIT, on_done, NULL, NULL) == MR_OK);
    pthread_join(thread, NULL);
}

GATEWAY_STORY(borrow, draining_ends_at_its_deadline) {
    f->ignore_publishes = true;
    mr_client *client = fake_client(f, WAIT);
    cr_assert(mr_client_borrow_loop(client, &fd, NULL) == MR_OK);
    cr_assert(mr_publish_async(client, "orders", &job, 600000, 0, NULL, NULL, NULL) == MR_OK);
    cr_assert(mr_client_drain_async(client, 20, on_done, NULL, NULL) == MR_OK);
    cr_expect(mr_client_drain_async(client, 20, on_done, NULL, NULL) == MR_ECANCELLED);
    cr_expect(mr_publish_async(client, "orders", &job, WAIT, 0, NULL, NULL, NULL) == MR_ECANCELLED);
    turn_until_done(client);
    cr_expect(result == MR_EUNKNOWN && mr_client_close(client, 0, NULL) == MR_EUNKNOWN);
}

static atomic_int job_state; /* 1: running; 2: may end */

static void consume_slowly(void *f, mr_consumer *k, mr_message *m) {
    job_state = 1;
    FAKE_WAIT((struct fake *)f, job_state == 2);
    mr_ack(m);
    mr_message_free(m);
}

GATEWAY_STORY(borrow, draining_waits_for_a_worker) {
    mr_client *client = fake_client(f, WAIT);
    mr_consumer_options o = {.struct_size = sizeof o, .consume = consume_slowly, .ctx = f};
    mr_consumer *k;
    cr_assert(mr_consumer_open(client, "orders", &o, WAIT, &k, NULL) == MR_OK);
    fake_deliver(f, &(struct fake_delivery){.count = 1, .number = 1});
    FAKE_WAIT(f, job_state == 1);
    cr_assert(mr_client_drain_async(client, WAIT, on_done, NULL, NULL) == MR_OK);
    job_state = 2;
    FAKE_WAIT(f, result != PENDING);
    cr_expect(result == MR_OK && f->settles_count == 1 && f->unsubscribes == 1);
    cr_expect(mr_client_close(client, 0, NULL) == MR_OK);
}
