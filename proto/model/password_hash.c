// SPDX-License-Identifier: Apache-2.0
#include "model/password_hash.h"

#include <gnutls/crypto.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "base/base64.h"
#include "base/check.h"

static const struct method {
    const char *name;
    size_t size;
    gnutls_digest_algorithm_t algorithm;
} methods[] = {
    {"md5", 16, GNUTLS_DIG_MD5}, {"sha256", 32, GNUTLS_DIG_SHA256}, {"sha512", 64, GNUTLS_DIG_SHA512}};

enum { METHODS = sizeof methods / sizeof *methods };

bool password_hash_parse(const char *text, struct password_hash *out) {
    uint8_t all[PASSWORD_HASH_SALT_BYTES + PASSWORD_HASH_BYTES_MAX];
    size_t size;
    if (!base64_decode(text, strlen(text), sodium_base64_VARIANT_ORIGINAL, " \r\n", all, sizeof all, &size))
        return false;
    for (const struct method *m = methods; m < methods + METHODS; m++)
        if (size == PASSWORD_HASH_SALT_BYTES + m->size) {
            *out = (struct password_hash){.method = m->name, .size = m->size};
            memcpy(out->salt, all, sizeof out->salt);
            memcpy(out->bytes, all + sizeof out->salt, m->size);
            return true;
        }
    return false;
}

static void digest_of(const uint8_t *salt, const uint8_t *hash, size_t size, uint8_t out[USER_KEY_BYTES]) {
    CHECK(crypto_generichash(out, USER_KEY_BYTES, hash, size, salt, PASSWORD_SALT_BYTES) == 0);
}

void password_hash_store(const struct password_hash *h, uint8_t salt[PASSWORD_SALT_BYTES],
                         struct user_key *out) {
    char hex[2 * PASSWORD_SALT_BYTES + 1];
    memcpy(salt, h->salt, sizeof h->salt);
    *out = (struct user_key){0};
    snprintf(out->label, sizeof out->label, PASSWORD_LABEL ".%s.%s",
             sodium_bin2hex(hex, sizeof hex, salt, PASSWORD_SALT_BYTES), h->method);
    digest_of(salt, h->bytes, h->size, out->key);
}

/* NULL: the key is no digest. */
static const struct method *method_of(const struct user_key *k) {
    const char *name = password_label_method(k->label);
    for (const struct method *m = methods; name && m < methods + METHODS; m++)
        if (strcmp(name, m->name) == 0)
            return m;
    return NULL;
}

struct user_key *password_hash_of(const struct user *u) {
    for (uint32_t i = 0; u && i < u->keys_count; i++)
        if (method_of(&u->keys[i]))
            return &u->keys[i];
    return NULL;
}

void password_hash_compute(const struct user_key *digest, const void *password, size_t size,
                           struct password_hash *out) {
    const struct method *m = method_of(digest);
    uint8_t text[PASSWORD_SALT_BYTES + PASSWORD_BYTES_MAX];
    CHECK(m && size && size <= PASSWORD_BYTES_MAX && password_label_parse(digest->label, text));
    *out = (struct password_hash){.method = m->name};
    memcpy(text + PASSWORD_HASH_SALT_BYTES, password, size);
    if (gnutls_hash_fast(m->algorithm, text, PASSWORD_HASH_SALT_BYTES + size, out->bytes) == 0)
        out->size = m->size; /* in FIPS mode, there is no MD5 */
    sodium_memzero(text, sizeof text);
}

bool password_hash_fits(const struct user_key *digest, const uint8_t *hash, size_t size) {
    uint8_t salt[PASSWORD_SALT_BYTES], computed[USER_KEY_BYTES];
    if (!size || !password_label_parse(digest->label, salt))
        return false;
    digest_of(salt, hash, size, computed);
    return sodium_memcmp(computed, digest->key, sizeof computed) == 0;
}

void password_hash_move(struct user_key *digest, const uint8_t *hash, size_t size,
                        const uint8_t salt[PASSWORD_SALT_BYTES]) {
    enum { KEPT = PASSWORD_HASH_SALT_BYTES };
    uint8_t mixed[PASSWORD_SALT_BYTES];
    char hex[2 * PASSWORD_SALT_BYTES + 1];
    CHECK(password_label_parse(digest->label, mixed));
    memcpy(mixed + KEPT, salt + KEPT, sizeof mixed - KEPT);
    digest_of(mixed, hash, size, digest->key);
    sodium_bin2hex(hex, sizeof hex, salt, PASSWORD_SALT_BYTES);
    memcpy(digest->label + sizeof PASSWORD_LABEL, hex, sizeof hex - 1);
}

void password_hash_replace(struct user_key *digest, const uint8_t key[USER_KEY_BYTES]) {
    memcpy(digest->key, key, USER_KEY_BYTES);
    digest->label[PASSWORD_LABEL_BYTES - 1] = 0;
}

uint64_t password_hash_check(const struct user_key *digest, const uint8_t key[USER_KEY_BYTES]) {
    enum { PASSES = 1, MEMORY_BYTES = 8 << 20 };
    uint8_t out[crypto_pwhash_BYTES_MIN];
    if (sodium_init() < 0 || crypto_pwhash(out, sizeof out, (const char *)digest->key, USER_KEY_BYTES, key,
                                           PASSES, MEMORY_BYTES, crypto_pwhash_ALG_ARGON2ID13) != 0)
        return 0;
    return get_u64(out);
}

bool password_hash_is_known(const struct password_hash *h, const struct user_key *key, uint64_t check) {
    uint8_t salt[PASSWORD_SALT_BYTES];
    struct user_key digest;
    if (!password_label_parse(key->label, salt))
        return false;
    password_hash_store(h, salt, &digest);
    if (password_label_method(key->label))
        return memcmp(digest.key, key->key, sizeof digest.key) == 0;
    return check && check == password_hash_check(&digest, key->key);
}

/* The password must be stretched with the salt of the key. */
static bool is_password_of(const struct password *p, const struct user_key *key) {
    uint8_t public[USER_KEY_BYTES];
    struct password_hash hash;
    if (method_of(key)) {
        password_hash_compute(key, p->text, strlen(p->text), &hash);
        return password_hash_fits(key, hash.bytes, hash.size);
    }
    login_public(&p->secret, public);
    return memcmp(public, key->key, sizeof public) == 0;
}

bool password_set(struct password *p, struct user_key *key) {
    uint8_t salt[PASSWORD_SALT_BYTES];
    bool has_salt = password_label_parse(key->label, salt);
    if (has_salt && !password_stretch(p, salt))
        return false;
    if (has_salt && is_password_of(p, key))
        key->label[PASSWORD_LABEL_BYTES - 1] = 0;
    else if (!password_create(p, key->label))
        return false;
    login_public(&p->secret, key->key);
    return true;
}
