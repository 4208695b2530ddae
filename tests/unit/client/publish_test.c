// SPDX-License-Identifier: Apache-2.0
/* Publishing to a simulated gateway. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "fake.h"

struct outcomes {
    atomic_int ok, failed, code, duplicates;
    atomic_uint partitions; /* one bit for each */
};

static void on_outcome(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct outcomes *o = ctx;
    cr_assert((receipt == NULL) != (error == NULL));
    if (receipt) {
        atomic_fetch_or(&o->partitions, 1u << receipt->partition);
        atomic_fetch_add(&o->duplicates, receipt->duplicate);
        atomic_fetch_add(&o->ok, 1);
    } else {
        atomic_store(&o->code, error->code);
        atomic_fetch_add(&o->failed, 1);
    }
}

static void publish_numbered(mr_client *client, struct outcomes *o, int first, int count,
                             int64_t timeout_ms) {
    for (int i = first; i < first + count; i++) {
        char payload[32];
        mr_error error;
        snprintf(payload, sizeof payload, "%d", i);
        mr_publication p = text(payload);
        int code = mr_publish_async(client, "orders", &p, timeout_ms, 0, on_outcome, o, &error);
        cr_assert(code == MR_OK, "%s", error.text);
    }
}

/* The payloads must be consecutive numbers, in the order in which the gateway stored them. */
static void expect_in_order(struct fake *f, int count) {
    int next = 0;
    for (size_t i = 0; i < f->published_count; i++) {
        struct fake_publish *p = &f->published[i];
        if (!p->stored)
            continue;
        struct batch_cursor cursor = batch_messages(p->body->data, p->body->size);
        struct batch_message m;
        while (batch_next(&cursor, &m)) {
            char payload[32];
            snprintf(payload, sizeof payload, "%d", next++);
            cr_assert(m.payload.size == strlen(payload) &&
                          memcmp(m.payload.data, payload, m.payload.size) == 0,
                      "message %d is %.*s", next - 1, (int)m.payload.size, m.payload.data);
        }
    }
    cr_assert(next == count, "%d messages, expected %d", next, count);
}

static atomic_int found; /* -1: no result yet */

static void on_found(void *ctx, const mr_error *error) {
    atomic_store(&found, error ? error->code : MR_OK);
    fake_lock(ctx); /* wakes FAKE_WAIT */
    fake_unlock(ctx);
}

static void on_counted(void *ctx, const mr_error *error) {
    cr_assert(!error);
    atomic_fetch_add((atomic_int *)ctx, 1);
}

static int find(struct fake *f, mr_client *client, int64_t timeout_ms) {
    atomic_store(&found, -1);
    cr_assert(mr_mailbox_find_async(client, "orders", timeout_ms, on_found, f, NULL) == MR_OK);
    FAKE_WAIT(f, atomic_load(&found) >= 0);
    return atomic_load(&found);
}

enum { MAILBOXES_MAX = 16384 /* that a client remembers */ };

GATEWAY_STORY(publish, too_many_mailboxes_with_pending_messages_are_refused) {
    f->ignore_hello = true;
    mr_client *client = fake_client(f, 5000);
    mr_publication p = text("x");
    char name[16];
    int code = MR_OK, count = 0;
    for (; code == MR_OK && count <= MAILBOXES_MAX; count++) {
        snprintf(name, sizeof name, "m%d", count);
        code = mr_publish_async(client, name, &p, 5000, MR_NO_WAIT, NULL, NULL, NULL);
    }
    cr_expect(code == MR_ENOMEMORY && count == MAILBOXES_MAX + 1, "%d after %d", code, count);
    mr_client_close(client, 0, NULL);
}

/* Such as short-lived mailboxes for replies, which others delete. */
static void ignore_first_hello(struct fake *f, struct link *link, const Mr__Hello *hello) {
    f->on_hello = NULL;
}

STORY(publish, the_number_of_mailboxes_over_time_is_unlimited) {
    mr_publication p = text("x");
    mr_error error;
    atomic_int count = 0;
    for (int round = 1; round <= 2; round++) {
        cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
        for (int i = 0; i < MAILBOXES_MAX; i++) {
            char name[32];
            snprintf(name, sizeof name, "reply-%d-%d", round, i);
            int code = mr_mailbox_find_async(client, name, 10000, on_counted, &count, &error);
            cr_assert(code == MR_OK, "mailbox %d: %s", i, error.text);
        }
        FAKE_WAIT(f, atomic_load(&count) == round * MAILBOXES_MAX);
    }
    unsigned lookups = f->lookups;
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
    cr_expect(f->lookups == lookups + 1, "the client still remembers the oldest mailbox");
    cr_expect(f->stored == 3 && f->duplicates == 0,
              "the leader still remembers the client's earlier sequences");

    SCRIPT(f, f->on_hello = ignore_first_hello);
    fake_disconnect(f);
    FAKE_WAIT(f, !f->on_hello);
    static struct outcomes expired; /* without a callback, close would report it */
    int code = mr_publish_async(client, "new", &p, 10, MR_NO_WAIT, on_outcome, &expired, &error);
    cr_expect(code == MR_OK, "without a connection: %s", error.text);
}

GATEWAY_STORY(publish, a_mailbox_can_be_looked_up_without_waiting) {
    mr_client *client = fake_client(f, 5000);
    cr_expect_eq(find(f, client, 5000), MR_OK);
    cr_expect_eq(find(f, client, 5000), MR_OK, "the second look-up uses the result of the first");
    mr_client_close(client, 5000, NULL);
    f->missing = true;
    client = fake_client(f, 5000);
    cr_expect_eq(find(f, client, 5000), MR_ENOTFOUND);
    mr_client_close(client, 5000, NULL);
    f->ignore_hello = true;
    client = fake_client(f, 5000);
    cr_expect_eq(find(f, client, 50), MR_ETIMEOUT);
    mr_client_close(client, 0, NULL);
}

STORY(publish, a_synchronous_publish_returns_a_receipt) {
    mr_receipt r;
    mr_error error;
    mr_publication p = text("hello");
    for (uint64_t i = 0; i < 3; i++) {
        cr_assert(mr_publish(client, "orders", &p, MR_TIMEOUT_DEFAULT, &r, &error) == MR_OK, "%s",
                  error.text);
        cr_assert(r.partition == 0 && r.offset == i && !r.duplicate);
    }
    cr_assert(f->lookups == 1 && f->published_count == 3);
    cr_assert(f->published[0].head.after == 0 && f->published[0].head.sequence == 1);
    cr_assert(f->published[2].head.after == 2 && f->published[2].head.sequence == 3);
}

/* A batch queue with a key does not give up waiting for a slow partition, so only the sender's step can send
 * these. */
STORY(publish, small_batches_do_not_wait_for_receipts, f->ignore_publishes = true, f->partitions = 2,
      f->route = MR_ROUTE_KEY) {
    mr_publication p = text("x");
    p.key = "k";
    p.key_size = 1;
    for (size_t i = 1; i <= 4; i++) {
        cr_assert(mr_publish_async(client, "orders", &p, 60000, 0, NULL, NULL, NULL) == MR_OK);
        FAKE_WAIT(f, f->published_count == i);
    }
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f);
}

STORY(publish, messages_are_combined_while_batches_are_in_flight, f->ignore_publishes = true) {
    enum { IN_FLIGHT_MAX = 16 };
    struct outcomes o = {0};
    publish_numbered(client, &o, 0, 1, 30000);
    FAKE_WAIT(f, f->published_count == 1);
    publish_numbered(client, &o, 1, 500, 30000);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f); /* sends the unconfirmed batches again, then all other messages in one batch */
    cr_assert(mr_client_flush(client, 30000, NULL) == MR_OK);
    cr_assert(o.ok == 501 && o.failed == 0);
    cr_assert(f->published_count <= 2 * IN_FLIGHT_MAX + 1, "%zu batches", f->published_count);
    expect_in_order(f, 501);
}

STORY(publish, under_load_several_batches_are_in_flight, f->ignore_publishes = true) {
    struct outcomes o = {0};
    char *big = malloc(40 * 1024);
    memset(big, 'x', 40 * 1024);
    mr_publication p = {.struct_size = sizeof p, .payload = big, .payload_size = 40 * 1024};
    for (int i = 0; i < 20; i++)
        cr_assert(mr_publish_async(client, "orders", &p, 5000, 0, on_outcome, &o, NULL) == MR_OK);
    FAKE_WAIT(f, f->published_count >= 3); /* before the first receipt */
    cr_assert(f->published[1].head.after == f->published[0].head.sequence);
    cr_assert(f->published[2].head.after == f->published[1].head.sequence);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f);
    cr_assert(mr_client_flush(client, 5000, NULL) == MR_OK);
    cr_assert(o.ok == 20 && f->stored == 20);
    free(big);
}

STORY(publish, an_unconfirmed_batch_is_repeated_with_identical_bytes_after_a_disconnect,
      f->ignore_publishes = true) {
    struct outcomes o = {0};
    publish_numbered(client, &o, 0, 1, 10000);
    FAKE_WAIT(f, f->published_count == 1);
    fake_disconnect(f);
    FAKE_WAIT(f, f->published_count == 2);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f);
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    struct fake_publish *first = &f->published[0];
    for (int i = 1; i < 3; i++) {
        struct fake_publish *again = &f->published[i];
        cr_assert(again->session != first->session && again->request == first->request);
        cr_assert(again->partition == first->partition && again->body->size == first->body->size);
        cr_assert(memcmp(again->body->data, first->body->data, first->body->size) == 0);
    }
    cr_assert(f->lookups == 3, "%u look-ups, expected one for each session", f->lookups);
}

STORY(publish, a_message_is_stored_once_if_its_receipt_is_lost) {
    struct outcomes o = {0};
    publish_numbered(client, &o, 0, 1, 10000);
    cr_assert(mr_client_flush(client, 5000, NULL) == MR_OK);
    SCRIPT(f, f->ignore_publishes = true); /* the batch is stored, but its receipt is lost */
    publish_numbered(client, &o, 1, 1, 10000);
    FAKE_WAIT(f, f->published_count == 2);
    SCRIPT(f, f->last[0] = f->published[1].head.sequence, f->ignore_publishes = false);
    fake_disconnect(f);
    cr_assert(mr_client_flush(client, 5000, NULL) == MR_OK);
    cr_assert(o.ok == 2 && o.duplicates == 1 && f->duplicates == 1);
}

GATEWAY_STORY(publish, a_publish_is_retried_while_there_is_no_leader) {
    static const int codes[] = {MR_ENOTLEADER, MR_EUNAVAILABLE, MR_EBUSY, MR_EUNKNOWN, MR_ETIMEOUT};
    mr_client *client = fake_client(f, 10000);
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        SCRIPT(f, f->refuse_code = codes[i], f->refuse_times = 4);
        mr_error error;
        mr_publication p = text("again and again");
        cr_assert(mr_publish(client, "orders", &p, 10000, NULL, &error) == MR_OK, "%s", error.text);
    }
    cr_assert(f->stored == 5);
    mr_client_close(client, 5000, NULL);
}

STORY(publish, the_order_survives_refusals) {
    struct outcomes o = {0};
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    for (int round = 0; round < 20; round++) {
        SCRIPT(f, f->refuse_code = MR_ENOTLEADER,
               f->refuse_times = 2); /* so the batches after the refused ones are out of order */
        publish_numbered(client, &o, round * 400, 400, 10000);
    }
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    cr_assert(o.ok == 8000 && f->stored == 8000 && f->duplicates == 0);
}

STORY(publish, random_failures_lose_duplicate_and_reorder_no_message) {
    struct outcomes o = {0};
    struct rng rng = {20260131};
    int sent = 0;
    for (int round = 0; round < 150; round++) {
        int count = (int)rng_below(&rng, 300);
        publish_numbered(client, &o, sent, count, 30000);
        sent += count;
        fake_lock(f);
        switch (rng_below(&rng, 5)) {
        case 0:
            f->refuse_code = MR_ENOTLEADER;
            f->refuse_times = (int)rng_below(&rng, 6);
            break;
        case 1:
            f->lose_receipts = (int)rng_below(&rng, 4);
            break;
        case 2:
            f->ignore_publishes = true;
            break;
        default:
            break;
        }
        fake_unlock(f);
        if (rng_below(&rng, 3) > 0)
            continue;
        SCRIPT(f, f->ignore_publishes = false);
        fake_disconnect(f);
    }
    SCRIPT(f, f->ignore_publishes = false, f->lose_receipts = 0);
    fake_disconnect(f);
    mr_error error;
    cr_assert(mr_client_flush(client, 25000, &error) == MR_OK, "%s", error.text);
    cr_assert(o.ok == sent && o.failed == 0 && f->stored == (uint64_t)sent, "%d of %d, %llu stored", o.ok,
              sent, (unsigned long long)f->stored);
    expect_in_order(f, sent);
}

struct code_row {
    int code, expected;
};

Test(publish, permanent_errors_are_reported_at_once) {
    static const struct code_row rows[] = {{MR_EFULL, MR_EFULL},
                                           {MR_EDISKFULL, MR_EDISKFULL},
                                           {MR_ETOOLARGE, MR_ETOOLARGE},
                                           {MR_EQUARANTINED, MR_EQUARANTINED},
                                           {MR_EDENIED, MR_EDENIED},
                                           {MR_EINVALID, MR_EINVALID},
                                           {9999, 9999}};
    struct fake *f = fake_new();
    mr_client *client = fake_client(f, 10000);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        SCRIPT(f, f->refuse_code = rows[i].code, f->refuse_times = 1);
        mr_error error;
        mr_publication p = text("no");
        usec_t before = clock_now();
        int code = mr_publish(client, "orders", &p, 10000, NULL, &error);
        cr_assert(code == rows[i].expected && error.code == code, "%d for %d", code, rows[i].code);
        cr_assert(strcmp(error.text, "refused by the script") == 0);
        cr_assert(clock_now() - before < 5 * USEC_S);
        /* the next batch must not depend on the refused one */
        cr_assert(mr_publish(client, "orders", &p, 10000, NULL, &error) == MR_OK, "%s", error.text);
    }
    mr_client_close(client, 5000, NULL);
    fake_free(f);
}

/* While a batch is refused, others are in flight behind it, and their sequence is out of order then. */
STORY(publish, a_full_mailbox_refuses_all_messages_at_once, f->full = true) {
    enum { MESSAGES = 200 };
    static char large[300 * KIB]; /* a batch of its own */
    struct outcomes o = {0};
    mr_publication p = {.struct_size = sizeof p, .payload = large, .payload_size = sizeof large};
    usec_t before = clock_now();
    for (int i = 0; i < MESSAGES; i++)
        cr_assert_eq(mr_publish_async(client, "orders", &p, 60000, 0, on_outcome, &o, NULL), MR_OK);
    cr_assert_eq(mr_client_flush(client, 60000, NULL), MR_OK);
    cr_expect(o.failed == MESSAGES && o.code == MR_EFULL, "%d failed, code %d", o.failed, o.code);
#ifdef __SANITIZE_THREAD__ /* copying is slow; a pause of 100 ms for each batch would still take longer */
    cr_expect_lt(clock_now() - before, 15 * USEC_S);
#else
    cr_expect_lt(clock_now() - before, 5 * USEC_S);
#endif
    SCRIPT(f, f->full = false);
    publish_numbered(client, &o, 0, 1, 5000);
    cr_expect_eq(mr_client_flush(client, 5000, NULL), MR_OK);
    cr_expect_eq(o.ok, 1);
}

STORY(publish, a_message_that_was_never_sent_ends_with_a_timeout, f->ignore_hello = true) {
    mr_error error;
    mr_publication p = text("x");
    usec_t before = clock_now();
    cr_assert(mr_publish(client, "orders", &p, 300, NULL, &error) == MR_ETIMEOUT, "%s", error.text);
    cr_assert(error.advice == MR_RETRYABLE);
    cr_assert(clock_now() - before < 3 * USEC_S);
    SCRIPT(f, f->ignore_hello = false);
    cr_assert(mr_publish(client, "orders", &p, 10000, NULL, &error) == MR_OK, "%s", error.text);
    cr_assert(f->stored == 1, "a message that timed out must not be stored");
}

STORY(publish, an_unanswered_publish_has_an_unknown_result, f->ignore_publishes = true) {
    mr_error error;
    mr_publication p = text("x");
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    cr_assert(mr_publish(client, "orders", &p, 1000, NULL, &error) == MR_EUNKNOWN, "%s", error.text);
    cr_assert(error.advice == MR_MAYBE);
    SCRIPT(f, f->ignore_publishes = false); /* the gateway stored nothing: `last` is still 0 */
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
    struct fake_publish *next = &f->published[f->published_count - 1];
    cr_assert(next->head.sequence == 2 && next->head.after == 0,
              "`after` must not refer to the abandoned batch");
}

STORY(publish, batches_after_an_abandoned_one_are_stored, f->ignore_publishes = true) {
    struct outcomes o = {0};
    char *big = calloc(1, 200 * 1024);
    mr_publication p = {.struct_size = sizeof p, .payload = big, .payload_size = 200 * 1024};
    cr_assert(mr_client_wait(client, 5000, NULL) == MR_OK);
    cr_assert(mr_publish_async(client, "orders", &p, 1000, 0, on_outcome, &o, NULL) == MR_OK);
    cr_assert(mr_publish_async(client, "orders", &p, 10000, 0, on_outcome, &o, NULL) == MR_OK);
    FAKE_WAIT(f, f->published_count == 2);
    FAKE_WAIT(f, atomic_load(&o.failed) == 1);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f); /* sends only the second batch again; its `after` refers to the abandoned one */
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    cr_assert(o.ok == 1 && o.code == MR_EUNKNOWN && f->stored == 1);
    free(big);
}

STORY(publish, an_expired_producer_gets_a_new_id) {
    mr_error error;
    mr_publication p = text("x");
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK);
    SCRIPT(f, f->forget = 1, f->last[0] = 0);
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
    struct fake_publish *again = &f->published[f->published_count - 1];
    cr_assert(again->head.after == 0 && again->head.sequence == 2);
}

STORY(publish, unconfirmed_batches_stay_within_the_sessions_window, f->ignore_publishes = true,
      f->window = 150 * 1024) {
    struct outcomes o = {0};
    char *big = calloc(1, 60 * 1024);
    mr_publication p = {.struct_size = sizeof p, .payload = big, .payload_size = 60 * 1024};
    for (int i = 0; i < 12; i++)
        cr_assert(mr_publish_async(client, "orders", &p, 10000, 0, on_outcome, &o, NULL) == MR_OK);
    FAKE_WAIT(f, f->published_count >= 1);
    cr_assert(mr_client_flush(client, 300, NULL) == MR_ETIMEOUT);
    size_t bytes = 0;
    for (size_t i = 0; i < f->published_count; i++)
        bytes += f->published[i].body->size;
    cr_assert(bytes <= f->window, "%zu bytes without a receipt", bytes);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f);
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    cr_assert(o.ok == 12);
    free(big);
}

GATEWAY_STORY(publish, the_buffer_is_bounded) {
    SCRIPT(f, f->ignore_publishes = true);
    mr_client_options options = {
        .struct_size = sizeof options, .servers = f->address, .buffer_bytes = 100000};
    mr_client *client;
    mr_error error;
    cr_assert(mr_client_open(&options, &client, &error) == MR_OK);
    char block[10000] = "";
    mr_publication p = {.struct_size = sizeof p, .payload = block, .payload_size = sizeof block};
    int accepted = 0;
    while (accepted < 100 &&
           mr_publish_async(client, "orders", &p, 5000, MR_NO_WAIT, NULL, NULL, &error) == MR_OK)
        accepted++;
    cr_assert(accepted == 9 && error.code == MR_EBUSY, "%d messages accepted", accepted);
    cr_assert(mr_publish_async(client, "orders", &p, 200, 0, NULL, NULL, &error) == MR_ETIMEOUT);
    SCRIPT(f, f->ignore_publishes = false);
    fake_disconnect(f);
    cr_assert(mr_publish_async(client, "orders", &p, 5000, 0, NULL, NULL, &error) == MR_OK, "%s", error.text);
    mr_client_close(client, 5000, NULL);
}

STORY(publish, batches_are_split_to_the_announced_limit, f->message_max = 1000, f->ignore_hello = true) {
    /* the messages are combined before the limit is known */
    struct outcomes o = {0};
    char block[900] = "";
    mr_publication p = {.struct_size = sizeof p, .payload = block, .payload_size = 300};
    for (int i = 0; i < 40; i++)
        cr_assert(mr_publish_async(client, "orders", &p, 10000, 0, on_outcome, &o, NULL) == MR_OK);
    char large[2000] = "";
    p.payload = large;
    p.payload_size = sizeof large;
    cr_assert(mr_publish_async(client, "orders", &p, 10000, 0, on_outcome, &o, NULL) == MR_OK);
    SCRIPT(f, f->ignore_hello = false);
    fake_disconnect(f);
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    cr_assert(o.ok == 40 && o.failed == 1 && o.code == MR_ETOOLARGE);
    for (size_t i = 0; i < f->published_count; i++)
        cr_assert(f->published[i].body->size <= 1000);
    mr_error error;
    cr_assert(mr_publish(client, "orders", &p, 1000, NULL, &error) == MR_ETOOLARGE, "%s", error.text);
}

STORY(publish, a_missing_mailbox_is_reported, f->missing = true) {
    mr_error error;
    mr_publication p = text("x");
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_ENOTFOUND, "%s", error.text);
    SCRIPT(f, f->missing = false);
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK,
              "the next publish must look it up again: %s", error.text);
    cr_assert(mr_publish(client, "no such name", &p, 5000, NULL, &error) == MR_EINVALID);
}

STORY(publish, the_first_batch_to_a_recreated_mailbox_has_no_predecessor) {
    mr_error error;
    mr_publication p = text("x");
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK);
    SCRIPT(f, f->mailbox_id = 78, f->partitions = 3, f->last[0] = 0);
    fake_disconnect(f);
    FAKE_WAIT(f, f->sessions == 2);
    cr_assert(mr_publish(client, "orders", &p, 5000, NULL, &error) == MR_OK, "%s", error.text);
    struct fake_publish *last = &f->published[f->published_count - 1];
    cr_assert(last->partition < 3 && last->head.after == 0);
}

/* --- routes ----------------------------------------------------------------- */

STORY(route, round_robin_uses_the_partitions_in_turn, f->partitions = 4) {
    mr_publication p = text("x");
    for (int i = 0; i < 12; i++)
        cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK);
    for (int i = 0; i < 4; i++)
        cr_assert(f->offset[i] == 3, "partition %d has %llu", i, (unsigned long long)f->offset[i]);
}

STORY(route, a_key_always_has_the_same_partition, f->partitions = 8, f->route = MR_ROUTE_KEY) {
    struct outcomes o = {0};
    for (int i = 0; i < 400; i++) { /* the first messages are published before the route is known */
        char key[8];
        snprintf(key, sizeof key, "k%d", i % 20);
        mr_publication p = text("x");
        p.key = key;
        p.key_size = strlen(key);
        cr_assert(mr_publish_async(client, "orders", &p, 10000, 0, on_outcome, &o, NULL) == MR_OK);
    }
    cr_assert(mr_client_flush(client, 10000, NULL) == MR_OK);
    cr_assert(o.ok == 400 && f->stored == 400);
    for (size_t i = 0; i < f->published_count; i++) {
        struct batch_cursor cursor = batch_messages(f->published[i].body->data, f->published[i].body->size);
        struct batch_message m;
        while (batch_next(&cursor, &m))
            cr_assert(batch_key_hash(m.key.data, m.key.size) % 8 == f->published[i].partition);
    }
}

STORY(route, least_loaded_avoids_busy_partitions, f->partitions = 4, f->route = MR_ROUTE_LEAST_LOADED,
      f->loads_count = 4, f->loads[1] = f->loads[2] = 1000000) {
    mr_publication p = text("x");
    for (int i = 0; i < 60; i++)
        cr_assert(mr_publish(client, "orders", &p, 5000, NULL, NULL) == MR_OK);
    unsigned long long loaded = f->offset[1] + f->offset[2];
    cr_assert(loaded < 5, "%llu of 60 messages went to loaded partitions", loaded);
    cr_assert(f->offset[0] && f->offset[3]);
}

STORY(publish, messages_follow_a_mailbox_that_was_created_again) {
    struct outcomes o = {0};
    publish_numbered(client, &o, 0, 10, 30000);
    cr_assert_eq(mr_client_flush(client, 30000, NULL), MR_OK);
    fake_lock(f);
    f->mailbox_id++;
    f->last[0] = 0;
    fake_unlock(f);
    publish_numbered(client, &o, 10, 20000, 30000);
    cr_assert_eq(mr_client_flush(client, 30000, NULL), MR_OK);
    cr_assert_eq(o.failed, 0);
    expect_in_order(f, 20010);
}

STORY(publish, a_leader_without_memory_ends_the_publish_with_that_reason, f->refuse_code = ERR_NO_MEMORY,
      f->refuse_times = 10000) {
    mr_publication p = text("a");
    cr_assert_eq(mr_client_blocked(client), MR_OK);
    cr_assert_eq(mr_publish(client, "orders", &p, 30000, NULL, NULL), MR_ENOMEMORY);
    cr_assert_eq(mr_client_blocked(client), MR_ENOMEMORY);
    size_t attempts = f->published_count;
    cr_assert_eq(mr_publish(client, "orders", &p, 30000, NULL, NULL), MR_ENOMEMORY);
    cr_assert_eq(f->published_count, attempts + 1, "only the first one is retried");
}

STORY(publish, a_client_that_closes_frees_its_producer) {
    mr_client *brief = fake_client(f, 30000);
    mr_publication p = text("a");
    cr_assert_eq(mr_publish(brief, "orders", &p, 30000, NULL, NULL), MR_OK);
    mr_client_close(brief, 30000, NULL);
    FAKE_WAIT(f, f->ended_producers == 1);
}

STORY(publish, the_flag_2_of_older_programs_is_ignored) {
    struct outcomes o = {0};
    mr_publication p = text("1");
    p.priority = 3;
    for (unsigned flags = 0; flags <= 2; flags += 2) {
        mr_publish_async(client, "orders", &p, 30000, flags, on_outcome, &o, NULL);
        cr_assert_eq(mr_client_flush(client, 30000, NULL), MR_OK);
        SCRIPT(f, cr_assert_eq(f->published[f->published_count - 1].head.version, BATCH_VERSION_ATTRIBUTES));
    }
    cr_assert_eq(o.ok, 2);
}

static void on_offset(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    *(uint64_t *)ctx = receipt ? receipt->offset : UINT64_MAX;
}

STORY(publish, a_batch_is_sorted_by_priority_with_its_receipts, f->priorities = 2,
      f->ignore_hello = true) {
    uint64_t offsets[90];
    char payload[8];
    /* priority 2 is cut to 1, so two of each three go first, in their order */
    for (unsigned i = 0; i < 90; i++) {
        snprintf(payload, sizeof payload, "%u", i % 3 ? i - i / 3 - 1 : 60 + i / 3);
        mr_publication p = text(payload);
        p.priority = i % 3;
        mr_publish_async(client, "orders", &p, 30000, 0, on_offset, &offsets[i], NULL);
    }
    fake_lock(f);
    f->ignore_hello = false;
    fake_unlock(f);
    cr_assert_eq(mr_client_flush(client, 30000, NULL), MR_OK);
    expect_in_order(f, 90);
    for (unsigned i = 0; i < 90; i++)
        cr_assert_eq(offsets[i], i % 3 ? i - i / 3 - 1 : 60 + i / 3);
}
