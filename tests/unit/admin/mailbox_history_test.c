// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/mailbox_history.h"

#include <criterion/criterion.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

static struct mailbox_history history;

static void add(int64_t step, const char *name, uint64_t ready) {
    struct tally_mailbox m = {
        .stats = &(struct mailbox_status){.name = name}, .ready = ready, .acked_per_s = NAN};
    mailbox_history_add(&history, (1000 + step) * HISTORY_STEP_S,
                        name ? &(struct tally){.count = 1, .mailboxes = &m} : NULL);
}

/* The last digit of each value from the first known one on; "-" if it is unknown. */
static const char *ready_of(const char *name) {
    static char text[HISTORY_STEPS + 1];
    json_t *json = mailbox_history_json(&history, name), *value;
    size_t i;
    json_array_foreach(json_object_get(json_object_get(json, "series"), "ready"), i, value) text[i] =
        json_is_null(value) ? '-' : "0123456789"[(int)json_real_value(value) % 10];
    json_decref(json);
    return text + strspn(text, "-");
}

Test(mailbox_history, follows_changes_gaps_and_the_clock) {
    add(0, "a", 1);
    add(1, "a", 1);
    add(3, "a", 2);
    add(4, NULL, 0);
    add(5, "a", 3);
    add(5, "a", 4);
    cr_assert_str_eq(ready_of("a"), "1122-4");
    add(2, "a", 5);
    cr_assert_str_eq(ready_of("a"), "115");
    add(3, "b", 6);
    cr_assert_str_eq(ready_of("a"), "1155");
    mailbox_history_forget(&history, "a");
    cr_assert_str_eq(ready_of("a"), "");
    cr_assert_str_eq(ready_of("b"), "6");
}

Test(mailbox_history, covers_its_whole_time) {
    for (int step = 0; step < 3 * HISTORY_STEPS; step++)
        add(step, "a", step < 2 * HISTORY_STEPS + 5 ? 7 : (uint64_t)step);
    cr_assert_eq(strlen(ready_of("a")), HISTORY_STEPS);
    cr_assert_eq(strncmp(ready_of("a"), "77777567", 8), 0, "%s", ready_of("a"));
}

Test(mailbox_history, many_busy_mailboxes_keep_a_shorter_time) {
    enum { COUNT = MAILBOX_HISTORY_POINTS / 20 };
    static char names[COUNT][8];
    static struct mailbox_status stats[COUNT];
    static struct tally_mailbox all[COUNT];
    for (int step = 0; step < 25; step++) {
        for (int i = 0; i < COUNT; i++) {
            snprintf(names[i], sizeof names[i], "%d", i);
            stats[i].name = names[i];
            all[i] = (struct tally_mailbox){.stats = &stats[i], .ready = (uint64_t)step};
        }
        mailbox_history_add(&history, (1000 + step) * HISTORY_STEP_S,
                            &(struct tally){.count = COUNT, .mailboxes = all});
    }
    cr_assert_str_eq(ready_of("17"), "56789012345678901234");
}

Test(mailbox_history, listing_only_changes_gives_the_same_charts) {
    static struct mailbox_history of_all;
    struct tally_mailbox m = {.stats = &(struct mailbox_status){.name = "a"}};
    unsigned seed = 1;
    for (int64_t step = 0; step < 4 * HISTORY_STEPS; step += 1 + rand_r(&seed) % 2) {
        bool changes = step == 0 || (step < 2 * HISTORY_STEPS && rand_r(&seed) % 4 == 0);
        m.published_per_s = changes ? rand_r(&seed) % 3 : 0;
        m.ready += changes;
        int64_t now_s = (1000 + step) * HISTORY_STEP_S;
        mailbox_history_add(&history, now_s, &(struct tally){.count = changes, .mailboxes = &m});
        mailbox_history_add(&of_all, now_s, &(struct tally){.count = 1, .mailboxes = &m});
        json_t *got = mailbox_history_json(&history, "a"), *expected = mailbox_history_json(&of_all, "a");
        cr_assert(json_equal(got, expected));
        json_decref(got);
        json_decref(expected);
    }
    cr_assert_eq(history.busy + history.due.count, 0, "a mailbox at rest needs no visits");
}
