// SPDX-License-Identifier: Apache-2.0
#include "client/json/tally.h"

#include <criterion/criterion.h>
#include <math.h>
#include <string.h>

#include "admin/collector/history.h"

#define SUBSCRIPTION(...)                                                                                    \
    .subscriptions_count = 1, .subscriptions = (const struct subscription_status *const[]) {                      \
        &(const struct subscription_status) {                                                                     \
            .name = "default", .wait = "", __VA_ARGS__                                                       \
        }                                                                                                    \
    }
#define STATS(...)                                                                                           \
    (struct status_list) {                                                                                             \
        .complete = 1, .count = 3, .mailboxes = (const struct mailbox_status *const[]) {                          \
            __VA_ARGS__                                                                                      \
        }                                                                                                    \
    }

static struct tally two_seconds_later(const struct status_list *now, const struct status_list *before) {
    struct tally_marks *marks = tally_mark(before);
    struct tally t = tally_of(now, marks, 2);
    free(marks);
    return t;
}

/* The names in the order of the reply, each with its rate of published messages if that is known. */
static const char *order(const struct status_list *now, const struct status_list *before, struct tally_query query) {
    static char text[256];
    struct tally t = two_seconds_later(now, before);
    query.limit = 3;
    json_t *reply = tally_text(&t, &query), *json = json_loads(json_string_value(reply), 0, NULL), *one;
    json_decref(reply);
    size_t i;
    text[0] = 0;
    json_array_foreach(json_object_get(json, "mailboxes"), i, one) {
        json_t *rate = json_object_get(one, "published_per_s");
        size_t n = strlen(text);
        snprintf(text + n, sizeof text - n, json_is_null(rate) ? "%s " : "%s %.0f ",
                 json_string_value(json_object_get(one, "name")), json_real_value(rate));
    }
    json_decref(json);
    tally_free(&t);
    return text;
}

static const mr_verdict fine = {"moving", MR_LEVEL_OK, 0, "", "", ""},
                        stuck = {"no-consumer", MR_LEVEL_ATTENTION, 1, "", "", ""};
static const struct mailbox_status a = {
    .name = "a", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .published = 30, .ready = 9),
    .verdict = &fine};
static const struct mailbox_status b = {
    .name = "b",
    .verdict = &stuck,
    .state = "ok",
    .reason = "",
    SUBSCRIPTION(.reason = "no-consumer", .published = 10, .ready = 2, .oldest_us = 5)};
static const struct mailbox_status c = {
    .name = "c", .state = "no-majority", .verdict = &stuck, .reason = "", SUBSCRIPTION(.reason = "", .published = 0)};

Test(tally, mailboxes_with_problems_come_first) {
    struct status_list now = STATS(&a, &b, &c);
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){0}), "b c a ");
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){.order = "asc"}), "a c b ");
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){.sort = "ready"}), "a b c ");
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){.sort = "oldest"}), "b a c ");
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){.sort = "name", .search = "B"}), "b ");
    cr_assert_str_eq(order(&now, NULL, (struct tally_query){.sort = "size"}), "");
}

Test(tally, a_rate_needs_two_reports_and_an_increased_counter) {
    const struct mailbox_status less = {
        .name = "a", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .published = 20)};
    const struct mailbox_status more = {
        .name = "b", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .published = 11)};
    const struct mailbox_status other = {
        .name = "d", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .published = 0)};
    struct status_list now = STATS(&a, &b, &c), before = STATS(&less, &more, &other);
    cr_assert_str_eq(order(&now, &before, (struct tally_query){.sort = "name"}), "a 5 b c ");
}

Test(tally, the_rate_of_deliveries_survives_a_change_of_the_leader) {
    const struct mailbox_status old = {
        .name = "a", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .delivered = 900, .acked = 900)};
    const struct mailbox_status moved = {
        .name = "a", .state = "ok", .reason = "", SUBSCRIPTION(.reason = "", .delivered = 30, .acked = 1000)};
    struct status_list now = STATS(&moved, &b, &c), before = STATS(&old, &b, &c);
    struct tally t = two_seconds_later(&now, &before);
    cr_assert_eq(t.mailboxes[0].delivered_per_s, 50);
    tally_free(&t);
}

Test(tally, a_partition_that_returns_is_no_traffic) {
    const struct mailbox_status whole = {
        .name = "a", .partitions = 3, SUBSCRIPTION(.published = 3000, .delivered = 600, .acked = 600)};
    const struct mailbox_status parts[] = {
        {.name = "a", .partitions = 3, .unanswered = 3},
        {.name = "a", .partitions = 3, .unanswered = 1, SUBSCRIPTION(.published = 2000, .acked = 400)},
        {.name = "a", .partitions = 3, .without_leader = 1, SUBSCRIPTION(.published = 2000, .acked = 400)},
        {.name = "a", .partitions = 2, SUBSCRIPTION(.published = 2000, .acked = 400)}};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        struct status_list now = STATS(&whole, &b, &c), before = STATS(&parts[i], &b, &c);
        struct tally t = two_seconds_later(&now, &before);
        const struct tally_mailbox *m = &t.mailboxes[0];
        cr_expect(isnan(m->published_per_s) && isnan(m->delivered_per_s) && isnan(m->acked_per_s), "%zu", i);
        cr_expect_eq(t.mailboxes[1].published_per_s, 0, "another mailbox keeps its rate");
        tally_free(&t);
    }
}

Test(tally, the_other_partitions_have_a_rate_while_one_stays_without_a_leader) {
    const struct mailbox_status old = {
        .name = "a", .partitions = 3, .without_leader = 1, SUBSCRIPTION(.published = 2000)};
    const struct mailbox_status later = {
        .name = "a", .partitions = 3, .without_leader = 1, SUBSCRIPTION(.published = 2010)};
    struct status_list now = STATS(&later, &b, &c), before = STATS(&old, &b, &c);
    struct tally t = two_seconds_later(&now, &before);
    cr_assert_eq(t.mailboxes[0].published_per_s, 5);
    tally_free(&t);
}

static void expect_stream_rates(struct traffic_status first, struct traffic_status second, double published,
                                double delivered) {
    const struct mailbox_status old = {.name = "a", .partitions = 1, SUBSCRIPTION(.delivered = 0), .traffic = first};
    const struct mailbox_status later = {
        .name = "a", .partitions = 1, .retained = 50, SUBSCRIPTION(.published = 40, .delivered = 2), .traffic = second};
    struct status_list now = STATS(&later, &b, &c), before = STATS(&old, &b, &c);
    struct tally t = two_seconds_later(&now, &before);
    cr_expect(isnan(published) ? isnan(t.mailboxes[0].published_per_s) : t.mailboxes[0].published_per_s == published);
    cr_expect_eq(t.mailboxes[0].delivered_per_s, delivered);
    tally_free(&t);
}

Test(tally, the_rates_of_a_stream_do_not_jump) {
    const struct traffic_status busy = {true, 9000, 7000}, empty = {true}, unknown = {false};
    expect_stream_rates(busy, (struct traffic_status){true, 9020, 7040}, 10, 21);
    expect_stream_rates(busy, (struct traffic_status){true, 9020, 6}, 10, 4); /* a failover */
    expect_stream_rates(busy, empty, NAN, 1);                                /* a promotion */
    expect_stream_rates(empty, (struct traffic_status){true, 9000}, 25, 1);   /* a restore */
    expect_stream_rates(unknown, busy, NAN, 1);                              /* an upgrade */
}

Test(history, a_value_is_valid_since_the_previous_report) {
    struct history h = {0};
    double one[HISTORY_SERIES_COUNT] = {1, 1, 1, 1}, two[HISTORY_SERIES_COUNT] = {2, 2, 2, NAN};
    history_add(&h, 100000, one);
    history_add(&h, 100010, two);
    json_t *json = history_json(&h), *series = json_object_get(json, "series");
    json_t *rates = json_object_get(series, "acked_per_s"), *ready = json_object_get(series, "ready");
    const int last = HISTORY_STEPS - 1;
    cr_assert_eq(json_array_size(rates), HISTORY_STEPS);
    cr_assert_eq(json_real_value(json_array_get(rates, last)), 2);
    cr_assert_eq(json_real_value(json_array_get(rates, last - 1)), 2);
    cr_assert_eq(json_real_value(json_array_get(rates, last - 2)), 1);
    cr_assert(json_is_null(json_array_get(rates, last - 3)));
    cr_assert(json_is_null(json_array_get(ready, last)));
    cr_assert_eq(json_integer_value(json_object_get(json, "from")), 100010 - last * HISTORY_STEP_S);
    json_decref(json);
}
