// SPDX-License-Identifier: Apache-2.0
#include "model/users.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/level.h"

static struct user_change change_of(uint64_t version, const char *name, const char *pattern) {
    struct user_change c = {.version = version};
    name_copy(c.user.name, name);
    c.user.keys = calloc(1, sizeof *c.user.keys);
    c.user.rules = calloc(1, sizeof *c.user.rules);
    if (pattern) {
        c.user.rules_count = 1;
        c.user.rules[0].rights = RIGHT_PUBLISH;
        name_copy(c.user.rules[0].pattern, pattern);
    }
    return c;
}

static enum err change(struct users *u, uint64_t version, const char *name, const char *pattern,
                       bool removed) {
    struct user_change c = change_of(version, name, pattern);
    c.removed = removed;
    enum err e = users_change(u, &c, NULL);
    user_free(&c.user);
    return e;
}

Test(users, patterns_match_names) {
    static const struct {
        const char *pattern, *name;
        bool matches;
    } cases[] = {
        {"orders", "orders", true},        {"orders", "orders2", false},
        {"orders", "order", false},        {"orders.*", "orders.eu", true},
        {"orders.*", "orders.", true},     {"orders.*", "orders", false},
        {"*", "anything", true},           {"*.eu", "a.b.eu", true},
        {"*.eu", "a.eu.b", false},         {"a*b*c", "aXbbYc", true},
        {"a*b*c", "aXcYb", false},         {"*ab", "aab", true},
        {"team1.*.log", "team1.x", false}, {"**", "x", true},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct user_change c = change_of(0, "u", cases[i].pattern);
        cr_expect_eq(user_has_rule(&c.user, RIGHT_PUBLISH, cases[i].name), cases[i].matches, "%s on %s",
                     cases[i].pattern, cases[i].name);
        cr_expect_not(user_has_rule(&c.user, RIGHT_CONSUME | RIGHT_MANAGE, cases[i].name));
        user_free(&c.user);
    }
}

Test(users, keys_expire) {
    struct user_change c = change_of(0, "u", NULL);
    uint8_t key[USER_KEY_BYTES] = {7}, other[USER_KEY_BYTES] = {8};
    memcpy(c.user.keys[0].key, key, sizeof key);
    c.user.keys_count = 1;
    cr_expect(user_has_key(&c.user, key, 100));
    cr_expect_not(user_has_key(&c.user, other, 100));
    c.user.keys[0].expires = 100;
    cr_expect(user_has_key(&c.user, key, 99));
    cr_expect_not(user_has_key(&c.user, key, 100));
    user_free(&c.user);
}

Test(users, a_change_is_applied_only_to_the_version_it_is_based_on) {
    struct users u = {0};
    cr_assert_eq(change(&u, 0, "web", "orders", false), ERR_OK);
    cr_assert_eq(change(&u, 0, "web", "*", false), ERR_STALE);
    cr_assert_eq(change(&u, 1, "api", "*", false), ERR_OK);
    cr_assert_eq(change(&u, 2, "web", "bills", false), ERR_OK);
    cr_assert_eq(u.count, 2);
    cr_assert_str_eq(u.items[0].name, "api");
    cr_assert(user_has_rule(users_find(&u, "web"), RIGHT_PUBLISH, "bills"));
    cr_assert_not(user_has_rule(users_find(&u, "web"), RIGHT_PUBLISH, "orders"));
    cr_assert_eq(change(&u, 3, "nobody", NULL, true), ERR_NOT_FOUND);
    cr_assert_eq(change(&u, 3, "api", NULL, true), ERR_OK);
    cr_assert_null(users_find(&u, "api"));
    cr_assert_eq(change(&u, 4, "a\nb", NULL, false), ERR_INVALID);
    cr_assert_eq(change(&u, 4, "b", "a/b", false), ERR_INVALID);
    cr_assert_eq(change(&u, 4, USER_NODE, "*", false), ERR_INVALID);
    cr_assert_eq(u.version, 4);
    users_free(&u);
}

Test(users, a_table_can_be_encoded_and_decoded) {
    struct users u = {0}, back = {0};
    char name[16];
    for (unsigned i = 0; i < 100; i++) {
        snprintf(name, sizeof name, "user-%02u", i * 37 % 100);
        cr_assert_eq(change(&u, i, name, "a.*", false), ERR_OK);
    }
    struct encoder e = {0}, again = {0};
    users_encode_at(&u, RELEASE_LEVEL, &e);
    for (size_t cut = 0; cut < e.size; cut += 13) {
        struct decoder d = decoder_of(e.data, cut);
        cr_assert_not(users_decode(&d, &back));
        cr_assert_eq(back.count, 0);
    }
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(users_decode(&d, &back));
    cr_assert_eq(back.version, 100);
    users_encode_at(&back, RELEASE_LEVEL, &again);
    cr_assert_eq(again.size, e.size);
    cr_assert_eq(memcmp(again.data, e.data, e.size), 0);
    encoder_free(&e);
    encoder_free(&again);
    users_free(&u);
    users_free(&back);
}

Test(users, the_size_of_the_table_is_limited) {
    struct users u = {0};
    struct user_change c;
    char name[16];
    enum err e = ERR_OK;
    for (unsigned i = 0; e == ERR_OK; i++) {
        snprintf(name, sizeof name, "%u", i);
        c = change_of(i, name, NULL);
        free(c.user.rules);
        c.user.rules = calloc(USER_RULES_MAX, sizeof *c.user.rules);
        for (c.user.rules_count = 0; c.user.rules_count < USER_RULES_MAX; c.user.rules_count++) {
            struct user_rule *r = &c.user.rules[c.user.rules_count];
            r->rights = RIGHT_CONSUME;
            memset(r->pattern, 'p', NAME_BYTES_MAX);
        }
        e = users_change(&u, &c, NULL);
        user_free(&c.user);
    }
    cr_assert_eq(e, ERR_FULL);
    struct encoder bytes = {0};
    users_encode_at(&u, RELEASE_LEVEL, &bytes);
    cr_assert_leq(bytes.size, USERS_BYTES_MAX);
    cr_assert_gt(bytes.size, USERS_BYTES_MAX / 100 * 98, "%zu bytes", bytes.size);
    encoder_free(&bytes);
    users_free(&u);
}

Test(users, a_change_passes_those_of_other_users_but_counts_once) {
    struct users u = {0};
    struct user_change c = change_of(0, "web", "orders");
    cr_assert_eq(change(&u, 0, "other", NULL, false), ERR_OK);
    cr_assert(users_rebase(&u, &c));
    cr_assert_eq(users_change(&u, &c, NULL), ERR_OK);
    cr_expect_not(users_rebase(&u, &c));
    cr_assert_eq(change(&u, 2, "web", NULL, true), ERR_OK);
    cr_expect_not(users_rebase(&u, &c));
    user_free(&c.user);
    users_free(&u);
}

Test(users, a_full_table_takes_changes_that_need_no_room) {
    struct users u = {0};
    char name[16], pattern[NAME_BYTES_MAX + 1] = "";
    memset(pattern, 'x', NAME_BYTES_MAX);
    do
        snprintf(name, sizeof name, "u%05u", (unsigned)u.count);
    while (change(&u, u.version, name, pattern, false) == ERR_OK);
    struct user_change c = change_of(u.version, "u00000", pattern);
    c.level = STORED_USER_LIMITS - 1;
    cr_expect_eq(users_change(&u, &c, NULL), ERR_FULL); /* as on a node of release 0.3 */
    c.level = STORED_USER_LIMITS;
    cr_expect_eq(users_change(&u, &c, NULL), ERR_OK);
    user_free(&c.user);
    users_free(&u);
}
