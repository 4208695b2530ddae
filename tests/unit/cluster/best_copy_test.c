// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/best_copy.h"

#include <criterion/criterion.h>

#define LOG(epoch, index, ...)                                                                               \
    { .answer = COPY_KNOWN, .last_epoch = (epoch), .last_index = (index), __VA_ARGS__ }

enum { FIRST, SECOND, NONE };

/* Epoch 3 has begun after entry 50. */
static struct copies pair_of(struct copy_facts *items) {
    return (struct copies){
        .record = {.epoch = 3, .last_index = 50}, .items = items, .replicas = 2, .count = 2};
}

Test(best_copy, advice_and_refusal_agree) {
    struct {
        const char *name;
        struct copy_facts items[2];
        int best, refused;
    } rows[] = {
        {"equal", {LOG(3, 90), LOG(3, 90)}, FIRST, NONE},
        {"damaged, but complete", {LOG(3, 90, .damaged = true), LOG(3, 90)}, SECOND, NONE},
        {"shorter", {LOG(3, 89), LOG(3, 90, .damaged = true)}, SECOND, FIRST},
        {"more holes", {LOG(3, 90, .holes = 2), LOG(3, 90, .holes = 1)}, SECOND, FIRST},
        {"longer, but mostly holes", {LOG(3, 90, .holes = 70), LOG(3, 80)}, SECOND, FIRST},
        {"without its checkpoint", {LOG(3, 90, .lost_to = 60), LOG(3, 80)}, SECOND, FIRST},
        {"longer, but replaced", {LOG(2, 99), LOG(3, 90, .holes = 5)}, SECOND, FIRST},
        {"erased", {LOG(0, 0), LOG(1, 1, .holes = 1)}, SECOND, FIRST},
        {"all erased", {LOG(0, 0), LOG(0, 0)}, NONE, NONE},
        {"erased, and one is down", {LOG(0, 0), {.answer = COPY_DOWN}}, NONE, NONE},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct copies all = pair_of(rows[i].items);
        const struct copy_facts *best = copies_best(&all);
        cr_expect_eq(best ? best - all.items : NONE, rows[i].best, "%s", rows[i].name);
        for (int k = FIRST; k <= SECOND; k++)
            cr_expect_eq(copies_better(&all, &all.items[k]) != NULL, k == rows[i].refused, "%s",
                         rows[i].name);
    }
}

Test(best_copy, a_silent_replica_may_have_everything) {
    struct copy_facts items[] = {LOG(3, 90), {.answer = COPY_SILENT}};
    struct copies all = pair_of(items);
    cr_expect_eq(copies_better(&all, &items[0]), &items[1]);
    cr_expect_eq(copies_supplier(&all, 91, 3), &items[1]);
}

Test(best_copy, a_learner_supplies_all_but_its_own_holes) {
    uint64_t holes[] = {5, 7, 85};
    struct copy_facts items[] = {LOG(3, 90, .first_holes = holes, .first_holes_count = 3),
                                 LOG(3, 80, .first_holes = holes, .first_holes_count = 1)};
    struct copies all = pair_of(items);
    all.replicas = 1;
    cr_expect_null(copies_supplier(&all, 5, 3));
    cr_expect_eq(copies_supplier(&all, 7, 3), &items[1]);
    cr_expect_null(copies_supplier(&all, 85, 3));
    items[1].answer = COPY_DOWN;
    cr_expect_null(copies_supplier(&all, 7, 3));
}

Test(best_copy, an_entry_of_a_replaced_leader_fills_no_hole) {
    uint64_t hole = 80;
    struct copy_facts items[] = {LOG(3, 90, .first_holes = &hole, .first_holes_count = 1), LOG(2, 80)};
    struct copies all = pair_of(items);
    cr_expect_null(copies_supplier(&all, hole, 3));
    cr_expect_eq(copies_supplier(&all, hole, 2), &items[1]);
    cr_expect_eq(copies_supplier(&all, hole, 0), &items[1]);
}
