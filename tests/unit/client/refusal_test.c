// SPDX-License-Identifier: Apache-2.0
/* "Not stored" must hold for every attempt of a batch.
 */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <string.h>

#include "fake.h"

enum { TIMEOUT_MS = 30000 };

struct outcome {
    mr_error error;
    atomic_bool known;
};

static void on_outcome(void *ctx, const mr_receipt *receipt, const mr_error *error) {
    struct outcome *o = ctx;
    if (error)
        o->error = *error;
    o->known = true;
}

static void publish(mr_client *client, struct outcome *o) {
    mr_publication p = text("x");
    cr_assert_eq(mr_publish_async(client, "orders", &p, TIMEOUT_MS, 0, on_outcome, o, NULL), MR_OK);
}

static int wait_for_code(struct fake *f, const struct outcome *o) {
    FAKE_WAIT(f, o->known);
    return o->error.code;
}

STORY(refusal, a_batch_in_flight_is_not_sent_again_for_the_gap_of_a_later_one, f->ignore_publishes = true) {
    static const int gaps[] = {ERR_OUT_OF_ORDER, ERR_FORGOTTEN};
    for (size_t i = 0, at = 0; i < sizeof gaps / sizeof *gaps; i++, at += 3) {
        struct outcome first = {0}, second = {0};
        publish(client, &first);
        FAKE_WAIT(f, f->published_count == at + 1);
        publish(client, &second);
        FAKE_WAIT(f, f->published_count == at + 2);
        fake_refuse(f, at + 1, gaps[i]);
        FAKE_WAIT(f, f->published_count >= at + 3);
        cr_assert_eq(f->published[at + 2].request, f->published[at + 1].request,
                     "the first batch is in flight twice: one attempt can be refused, and the other stored");
        fake_refuse(f, at, ERR_DISK_FULL);
        fake_refuse(f, at + 2, ERR_OUT_OF_ORDER);
        cr_assert_eq(wait_for_code(f, &first), MR_EDISKFULL);
        cr_assert_eq(wait_for_code(f, &second), MR_EDISKFULL);
    }
}

STORY(refusal, an_attempt_in_a_lost_session_may_be_stored, f->ignore_publishes = true) {
    static const int codes[] = {ERR_FULL, ERR_DISK_FULL, ERR_QUARANTINED, ERR_DENIED};
    for (size_t i = 0, at = 0; i < sizeof codes / sizeof *codes; i++, at += 2) {
        struct outcome o = {0};
        publish(client, &o);
        FAKE_WAIT(f, f->published_count == at + 1);
        fake_disconnect(f);
        FAKE_WAIT(f, f->published_count == at + 2);
        fake_refuse(f, at + 1, codes[i]);
        cr_assert_eq(wait_for_code(f, &o), MR_EUNKNOWN, "for %d: %s", codes[i], o.error.text);
        cr_assert(strstr(o.error.text, "refused by the script"), "%s", o.error.text);
    }
}

STORY(refusal, only_an_unknown_outcome_leaves_a_doubt, f->full = true) {
    mr_publication p = text("x");
    SCRIPT(f, f->refuse_code = ERR_UNKNOWN, f->refuse_times = 1);
    cr_assert_eq(mr_publish(client, "orders", &p, TIMEOUT_MS, NULL, NULL), MR_EUNKNOWN);
    SCRIPT(f, f->refuse_code = ERR_BUSY, f->refuse_times = 1);
    cr_assert_eq(mr_publish(client, "orders", &p, TIMEOUT_MS, NULL, NULL), MR_EFULL);
}

STORY(refusal, a_batch_in_doubt_is_not_split, f->ignore_hello = f->ignore_publishes = true) {
    struct outcome together[2] = {0}, behind = {0};
    publish(client, &together[0]);
    publish(client, &together[1]);
    SCRIPT(f, f->ignore_hello = false);
    FAKE_WAIT(f, f->published_count == 1);
    cr_assert_eq(f->published[0].head.count, 2);
    publish(client, &behind);
    FAKE_WAIT(f, f->published_count == 2);
    SCRIPT(f, f->ignore_publishes = false, f->full = true);
    fake_disconnect(f);
    cr_assert_eq(wait_for_code(f, &together[0]), MR_EUNKNOWN);
    cr_assert_eq(wait_for_code(f, &together[1]), MR_EUNKNOWN);
    cr_assert_eq(wait_for_code(f, &behind), MR_EUNKNOWN);
}
