// SPDX-License-Identifier: Apache-2.0
#include "model/permissions.h"

#include <criterion/criterion.h>
#include <string.h>

#include "base/level.h"
#include "model/password_hash.h"

static void permit(struct user *u, const char *vhost, const char *configure, const char *write,
                   const char *read) {
    user_permit(u, vhost, (const char *const[]){configure, write, read});
}

static bool permission_allows(const struct user_permission *p, unsigned permits, const char *declared) {
    return permission_match(p, permits, declared) == EXPRESSION_YES;
}

Test(permissions, each_virtual_host_has_its_own_three_expressions) {
    struct user u = {.name = "app@corp"};
    permit(&u, "shop", "", "x", "x");
    permit(&u, "/", "^$", "^(a|b@c)$", "log");
    permit(&u, "shop", "^amq\\.gen-", "", ".*");
    cr_assert_eq(u.permissions_count, 2);
    const struct user_permission *usual = permission_find(&u, "jobs"),
                                 *shop = permission_find(&u, "vh.shop.jobs");
    cr_expect_null(permission_find(&u, "vh.other.jobs"));
    cr_expect(permission_allows(usual, PERMIT_WRITE, "b@c"));
    cr_expect_not(permission_allows(usual, PERMIT_CONFIGURE | PERMIT_READ, "b@c"));
    cr_expect(permission_allows(usual, PERMIT_READ, "syslogs"));
    cr_expect_not(permission_allows(shop, PERMIT_WRITE, "x"));
    cr_expect(permission_allows(shop, PERMIT_CONFIGURE, "amq.gen.0123"));
    cr_expect(permission_allows(shop, PERMIT_READ, NULL));
    cr_expect_not(permission_allows(usual, PERMITS_ALL, NULL));
    user_free(&u);
}

Test(permissions, an_undecided_match_allows_nothing) {
    struct user u = {.name = "u"};
    char name[64] = "";
    memset(name, 'a', sizeof name - 2);
    name[sizeof name - 2] = '!';
    permit(&u, "/", "^(?!(a+)+$)", "(", "");
    cr_expect(permission_allows(u.permissions, PERMIT_CONFIGURE, "aa!"));
    cr_expect_not(permission_allows(u.permissions, PERMITS_ALL, name));
    user_free(&u);
}

Test(permissions, rules_reach_virtual_hosts) {
    static const struct {
        const char *pattern;
        bool usual, shop;
    } cases[] = {{"*", true, true},      {"/*", true, false},          {"jobs", true, false},
                 {"*.jobs", true, true}, {"vh.shop.*", false, true},   {"vh.shop.a", false, true},
                 {"vh.sh*", true, true}, {"vh.shops.*", false, false}, {"vh.shop", true, false}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct user_rule rule = {RIGHT_PUBLISH};
        const struct user u = {.rules = &rule, .rules_count = 1};
        name_copy(rule.pattern, cases[i].pattern);
        cr_expect_eq(permission_rules_reach(&u, RIGHTS_ALL, ""), cases[i].usual, "%s", rule.pattern);
        cr_expect_eq(permission_rules_reach(&u, RIGHTS_ALL, "vh.shop."), cases[i].shop, "%s", rule.pattern);
    }
}

Test(permissions, they_are_stored_with_their_user_and_are_no_rules) {
    struct user_change c = {.user = {.name = "root", .admin = true, .tags = USER_IMPORTED}}, read;
    struct users table = {0};
    struct encoder e = {0};
    permit(&c.user, "shop", "a", "b", "c");
    user_change_encode(&c, &e);
    cr_assert(user_change_decode(e.data, e.size, &read));
    cr_expect_not(user_has_rule(&read.user, RIGHTS_ALL, "jobs"));
    cr_assert_eq(users_change(&table, &read, NULL), ERR_OK);
    name_copy(read.user.name, "app@corp");
    read.version++;
    cr_assert_eq(users_change(&table, &read, NULL), ERR_OK);
    cr_expect_str_eq(table.items[0].permissions[0].expressions[2], "c");
    user_free(&c.user);
    user_free(&read.user);
    users_free(&table);
    encoder_free(&e);
}

/* The hashes are of "test12" with the salt 908dc60a, computed with Python's hashlib. */
Test(permissions, an_imported_hash_fits_only_its_password) {
    static const char *const hashes[] = {
        "kI3GChNpte2FApYFXScl+0dIluk=", "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
        "kI3GChuNuIYf8lRbCCxZjgjKwsY19ns6+uFO0zcXRBGA/XGJPYD8OWMy7EB8TaOmAzjP2azv84GbINYwX2cDWb4DHnc="};
    struct password_hash stored, typed;
    for (size_t i = 0; i < sizeof hashes / sizeof *hashes; i++) {
        uint8_t salt[PASSWORD_SALT_BYTES] = {0};
        struct user_key key;
        const struct user u = {.keys = &key, .keys_count = 1};
        cr_assert(password_hash_parse(hashes[i], &stored));
        password_hash_store(&stored, salt, &key);
        password_hash_compute(password_hash_of(&u), "test12", 6, &typed);
        cr_expect(password_hash_fits(&key, typed.bytes, typed.size));
        password_hash_compute(&key, "test1", 5, &typed);
        cr_expect_not(password_hash_fits(&key, typed.bytes, typed.size));
        password_hash_replace(&key, typed.bytes);
        cr_expect(!password_hash_of(&u) && password_label_parse(key.label, NULL));
    }
    cr_expect_not(password_hash_parse("eA==", &stored));
}
