// SPDX-License-Identifier: Apache-2.0
#include "model/password.h"

#include <assert.h>
#include <sodium.h>
#include <string.h>

#include "base/check.h"
#include "base/now.h"
#include "model/password_turns.h"

enum { PASSES = 3, HEX_AT = sizeof PASSWORD_LABEL, HEX_BYTES = 2 * PASSWORD_SALT_BYTES };

static_assert(PASSWORD_SALT_BYTES == crypto_pwhash_SALTBYTES, "salt of argon2id");
static_assert(PASSWORD_LABEL_BYTES == HEX_AT + HEX_BYTES + 1, "label");

const char *password_fault(const char *text) {
    size_t size = strlen(text), characters = 0;
    struct login_secret secret;
    for (const unsigned char *at = (const unsigned char *)text; *at; at++) {
        if (*at < ' ' || *at == 0x7f)
            return "the password contains a control character";
        characters += (*at & 0xc0) != 0x80;
    }
    if (characters < PASSWORD_CHARACTERS_MIN)
        return "the password is too short, expected at least 12 characters";
    if (size > PASSWORD_BYTES_MAX)
        return "the password is too long, expected at most 256 bytes";
    if (text[0] == ' ' || text[size - 1] == ' ')
        return "the password begins or ends with a space";
    return login_secret_parse(text, &secret) ? "the password has the form of a secret key" : NULL;
}

bool password_stretch(struct password *p, const uint8_t salt[PASSWORD_SALT_BYTES]) {
    if (p->stretched && memcmp(p->salt, salt, PASSWORD_SALT_BYTES) == 0)
        return true;
    CHECK(sodium_init() >= 0);
    memcpy(p->salt, salt, PASSWORD_SALT_BYTES);
    p->turn = password_turn_begin();
    int64_t began_ms = now_ms();
    p->stretched = crypto_pwhash(p->secret.seed, sizeof p->secret.seed, p->text, strlen(p->text), salt,
                                 PASSES, PASSWORD_MEMORY_BYTES, crypto_pwhash_ALG_ARGON2ID13) == 0;
    password_turn_end(p->turn, now_ms() - began_ms);
    return p->stretched;
}

bool password_create(struct password *p, char label[PASSWORD_LABEL_BYTES]) {
    uint8_t salt[PASSWORD_SALT_BYTES];
    CHECK(sodium_init() >= 0);
    randombytes_buf(salt, sizeof salt);
    memcpy(label, PASSWORD_LABEL ".", HEX_AT + 1);
    sodium_bin2hex(label + HEX_AT, HEX_BYTES + 1, salt, sizeof salt);
    return password_stretch(p, salt);
}

bool password_label_parse(const char *label, uint8_t *salt) {
    uint8_t read[PASSWORD_SALT_BYTES];
    size_t size = strlen(label);
    const char *end = size > HEX_AT + HEX_BYTES ? label + HEX_AT + HEX_BYTES : "";
    if (*end && strcmp(end, ".md5") != 0 && strcmp(end, ".sha256") != 0 && strcmp(end, ".sha512") != 0)
        return false;
    if (size < HEX_AT + HEX_BYTES || strncmp(label, PASSWORD_LABEL ".", HEX_AT) != 0 ||
        sodium_hex2bin(read, sizeof read, label + HEX_AT, HEX_BYTES, NULL, NULL, NULL) != 0)
        return false;
    if (salt)
        memcpy(salt, read, sizeof read);
    return true;
}

const char *password_label_method(const char *label) {
    return password_label_parse(label, NULL) && label[HEX_AT + HEX_BYTES] ? label + PASSWORD_LABEL_BYTES
                                                                          : NULL;
}

void password_salt(const struct users *users, const char *name, uint64_t seed,
                   uint8_t salt[PASSWORD_SALT_BYTES]) {
    uint8_t key[crypto_generichash_KEYBYTES] = "........mailroom salt";
    put_u64(key, seed);
    CHECK(crypto_generichash(salt, PASSWORD_SALT_BYTES, (const uint8_t *)name, strlen(name), key,
                             sizeof key) == 0);
    const struct user *u = users_find(users, name);
    for (uint32_t i = 0; u && i < u->keys_count; i++)
        password_label_parse(u->keys[i].label, salt);
}
