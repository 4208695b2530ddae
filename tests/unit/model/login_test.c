// SPDX-License-Identifier: Apache-2.0
#include "model/login.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

Test(login, secrets_and_keys_can_be_written_and_read) {
    struct login_secret secret, back;
    char text[LOGIN_TEXT_BYTES], key_text[LOGIN_TEXT_BYTES];
    uint8_t key[USER_KEY_BYTES], key_back[USER_KEY_BYTES];
    login_secret_create(&secret);
    login_secret_text(&secret, text);
    cr_assert_eq(strncmp(text, "mrs1_", 5), 0);
    cr_assert(login_secret_parse(text, &back));
    cr_assert_eq(memcmp(&secret, &back, sizeof secret), 0);
    login_public(&secret, key);
    login_key_text(key, key_text);
    cr_assert(login_key_parse(key_text, key_back));
    cr_assert_eq(memcmp(key, key_back, sizeof key), 0);
    cr_assert_not(login_secret_parse(key_text, &back), "a public key must not be accepted as a secret");
    text[strlen(text) - 1] = 0;
    cr_assert_not(login_secret_parse(text, &back));
    cr_assert_not(login_secret_parse("", &back));
}

Test(login, a_signature_is_valid_for_one_user_and_one_connection) {
    struct login_secret secret, other;
    uint8_t key[USER_KEY_BYTES], other_key[USER_KEY_BYTES], signature[LOGIN_SIGNATURE_BYTES];
    uint8_t here[LOGIN_BINDING_BYTES] = {1}, there[LOGIN_BINDING_BYTES] = {2};
    login_secret_create(&secret);
    login_secret_create(&other);
    login_public(&secret, key);
    login_public(&other, other_key);
    login_sign(&secret, here, "web", signature);
    cr_assert(login_verify(key, here, "web", signature, sizeof signature));
    cr_assert_not(login_verify(key, there, "web", signature, sizeof signature),
                  "a replay on another connection");
    cr_assert_not(login_verify(key, here, "admin", signature, sizeof signature));
    cr_assert_not(login_verify(other_key, here, "web", signature, sizeof signature));
    cr_assert_not(login_verify(key, here, "web", signature, sizeof signature - 1));
    signature[10] ^= 1;
    cr_assert_not(login_verify(key, here, "web", signature, sizeof signature));
}

Test(login, a_signed_change_is_valid_for_one_cluster) {
    struct login_secret secret;
    uint8_t key[USER_KEY_BYTES], signature[LOGIN_SIGNATURE_BYTES];
    login_secret_derive("a text", &secret);
    login_public(&secret, key);
    login_sign_change(&secret, "shop", "change", 6, signature);
    cr_assert(login_verify_change(key, "shop", "change", 6, signature, sizeof signature));
    cr_assert_not(login_verify_change(key, "demo", "change", 6, signature, sizeof signature));
    cr_assert_not(login_verify_change(key, "shop", "changE", 6, signature, sizeof signature));
}

Test(login, administrators_are_found_by_name_and_key) {
    struct login_secret secret;
    uint8_t key[USER_KEY_BYTES], other[USER_KEY_BYTES] = {0};
    char text[LOGIN_TEXT_BYTES], file[256];
    login_secret_create(&secret);
    login_public(&secret, key);
    login_key_text(key, text);
    snprintf(file, sizeof file, "# a comment\n\nann mrp1_x\nadmin %s\n", text);
    cr_assert(login_administrator(file, "admin", key));
    cr_assert_not(login_administrator(file, "ann", key));
    cr_assert_not(login_administrator(file, "", key));
    cr_assert_not(login_administrator(file, "admin", other));
    cr_assert_not(login_administrator("", "admin", key));
    snprintf(file, sizeof file, "admin %s", text);
    cr_assert(login_administrator(file, "admin", key), "the last line needs no line break");
}
