// SPDX-License-Identifier: Apache-2.0
/* Credentials files in the forms that editors give them, and passwords. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/rng.h"
#include "model/credentials_file.h"
#include "model/password.h"

#define BEGIN "-----BEGIN CERTIFICATE-----"
#define END   "-----END CERTIFICATE-----"

/* '_' stands for optional spaces. */
static const char layout[] = "_# note\n_cluster _demo_\n_\n_servers _a_,_b:1_\n_user _web_\n"
                             "_password _two  words #1_\n_" BEGIN "_\n_AAAA_\n_" END "_";

static void save(struct rng *rng, struct encoder *out) {
    static const char *const marks[] = {"", "\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"};
    static const char *const ends[] = {"\n", "\r\n", "\r"}, *const spaces[] = {"", " ", "\t", "   "};
    uint64_t form = rng_next(rng) % 4, end = rng_next(rng) % 3;
    encode_raw(out, marks[form], strlen(marks[form]));
    for (const char *at = layout; *at; at++) {
        const char same[] = {*at, 0};
        for (const char *c = *at == '\n' ? ends[end] : *at == '_' ? spaces[rng_next(rng) % 4] : same; *c; c++)
            encode_raw(out, (char[]){0, *c, 0} + (form != 3), form < 2 ? 1 : 2);
    }
}

Test(credentials, every_form_gives_the_same_result) {
    struct rng rng = {1};
    for (int i = 0; i < 1000; i++) {
        struct encoder saved = {0};
        struct credentials_file f;
        struct err_detail why = {0};
        save(&rng, &saved);
        cr_assert_eq(credentials_file_parse(saved.data, saved.size, &f, &why), ERR_OK, "%d: %s", i, why.text);
        cr_assert_str_eq(f.cluster, "demo");
        cr_assert_str_eq(f.servers, "a,b:1");
        cr_assert_str_eq(f.user, "web");
        cr_assert_str_eq(f.password, "two  words #1");
        cr_assert_str_eq(f.authorities, BEGIN "\nAAAA\n" END "\n");
        credentials_file_free(&f);
        encoder_free(&saved);
    }
}

Test(credentials, errors_name_their_cause) {
    static const char *const cases[][2] = {{"cluster a\r\n\r\nusr b\r\n", "line 3"},
                                           {"", "no line 'cluster"},
                                           {"cluster a\npassword b", "no line 'user"},
                                           {"cluster a\nuser b\nsecret c\npassword d", "one of them"},
                                           {"\xff\xfexyz", "UTF-8"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct credentials_file f;
        struct err_detail why = {0};
        cr_assert_eq(credentials_file_parse(cases[i][0], strlen(cases[i][0]), &f, &why), ERR_INVALID);
        cr_assert(strstr(why.text, cases[i][1]), "%s", why.text);
    }
}

Test(credentials, a_user_gets_its_salt_and_other_names_a_steady_one) {
    struct password made = {.text = "a long password"}, typed = made;
    struct user_key key = {0};
    struct users users = {.count = 1, .items = &(struct user){.name = "ann", .keys_count = 1, .keys = &key}};
    uint8_t salt[4][PASSWORD_SALT_BYTES];
    cr_assert(password_create(&made, key.label));
    password_salt(&users, "ann", 1, salt[0]);
    cr_assert(password_stretch(&typed, salt[0]));
    cr_assert_arr_eq(&typed.secret, &made.secret, sizeof made.secret);
    password_salt(&users, "bob", 1, salt[0]);
    password_salt(&users, "bob", 1, salt[1]);
    password_salt(&users, "bob", 2, salt[2]);
    password_salt(&users, "eve", 1, salt[3]);
    for (int i = 1; i < 4; i++)
        cr_assert_eq(memcmp(salt[0], salt[i], PASSWORD_SALT_BYTES) == 0, i == 1);
    cr_assert(password_stretch(&typed, salt[0]));
    cr_assert_arr_neq(&typed.secret, &made.secret, sizeof made.secret);
}
