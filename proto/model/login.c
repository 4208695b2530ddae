// SPDX-License-Identifier: Apache-2.0
#include "model/login.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/base64.h"
#include "base/check.h"
#include "base/xalloc.h"

#define SECRET_PREFIX "mrs1_"
#define KEY_PREFIX    "mrp1_"

enum { PREFIX_BYTES = sizeof SECRET_PREFIX - 1 };

static_assert(crypto_sign_SEEDBYTES == sizeof(struct login_secret), "Ed25519 seed");
static_assert(crypto_sign_PUBLICKEYBYTES == USER_KEY_BYTES, "Ed25519 public key");
static_assert(crypto_sign_BYTES == LOGIN_SIGNATURE_BYTES, "Ed25519 signature");
static_assert(LOGIN_TEXT_BYTES ==
                  PREFIX_BYTES +
                      sodium_base64_ENCODED_LEN(USER_KEY_BYTES, sodium_base64_VARIANT_URLSAFE_NO_PADDING),
              "texts of keys");

/* ---- keys and their texts ---- */

void login_secret_create(struct login_secret *out) {
    CHECK(sodium_init() >= 0);
    randombytes_buf(out->seed, sizeof out->seed);
}

void login_secret_derive(const char *text, struct login_secret *out) {
    static const unsigned char use[] = "mailroom login key";
    CHECK(crypto_generichash(out->seed, sizeof out->seed, (const unsigned char *)text, strlen(text), use,
                             sizeof use) == 0);
}

void login_secret_wipe(struct login_secret *secret) {
    sodium_memzero(secret, sizeof *secret);
}

static void to_text(const char *prefix, const uint8_t *bytes, char out[LOGIN_TEXT_BYTES]) {
    memcpy(out, prefix, PREFIX_BYTES);
    sodium_bin2base64(out + PREFIX_BYTES, LOGIN_TEXT_BYTES - PREFIX_BYTES, bytes, USER_KEY_BYTES,
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

static bool from_text(const char *prefix, const char *text, uint8_t *out) {
    size_t size;
    return strncmp(text, prefix, PREFIX_BYTES) == 0 &&
           base64_decode(text + PREFIX_BYTES, strlen(text + PREFIX_BYTES),
                         sodium_base64_VARIANT_URLSAFE_NO_PADDING, NULL, out, USER_KEY_BYTES, &size) &&
           size == USER_KEY_BYTES;
}

bool login_secret_parse(const char *text, struct login_secret *out) {
    return from_text(SECRET_PREFIX, text, out->seed);
}

void login_secret_text(const struct login_secret *secret, char out[LOGIN_TEXT_BYTES]) {
    to_text(SECRET_PREFIX, secret->seed, out);
}

bool login_key_parse(const char *text, uint8_t key[USER_KEY_BYTES]) {
    return from_text(KEY_PREFIX, text, key);
}

void login_key_text(const uint8_t key[USER_KEY_BYTES], char out[LOGIN_TEXT_BYTES]) {
    to_text(KEY_PREFIX, key, out);
}

void login_public(const struct login_secret *secret, uint8_t key[USER_KEY_BYTES]) {
    uint8_t both[crypto_sign_SECRETKEYBYTES];
    crypto_sign_seed_keypair(key, both, secret->seed);
    sodium_memzero(both, sizeof both);
}

/* ---- signatures ---- */

/* The signed text: the purpose, then the parts. */
struct signed_text {
    uint8_t *data;
    size_t size;
};

static struct signed_text signed_text(const char *purpose, const void *a, size_t a_size, const void *b,
                                      size_t b_size) {
    size_t head = strlen(purpose) + 1;
    struct signed_text t = {xmalloc(head + a_size + b_size), head + a_size + b_size};
    memcpy(t.data, purpose, head);
    memcpy(t.data + head, a, a_size);
    memcpy(t.data + head + a_size, b, b_size);
    return t;
}

static void sign(const struct login_secret *secret, struct signed_text t, uint8_t *signature) {
    uint8_t key[USER_KEY_BYTES], both[crypto_sign_SECRETKEYBYTES];
    crypto_sign_seed_keypair(key, both, secret->seed);
    crypto_sign_detached(signature, NULL, t.data, t.size, both);
    sodium_memzero(both, sizeof both);
    free(t.data);
}

static bool verify(const uint8_t *key, struct signed_text t, const uint8_t *signature,
                   size_t signature_size) {
    bool fine = signature_size == LOGIN_SIGNATURE_BYTES &&
                crypto_sign_verify_detached(signature, t.data, t.size, key) == 0;
    free(t.data);
    return fine;
}

static struct signed_text login_text(const uint8_t *binding, const char *user) {
    return signed_text("mailroom login 1", binding, LOGIN_BINDING_BYTES, user, strlen(user));
}

void login_challenge(uint8_t out[LOGIN_BINDING_BYTES]) {
    CHECK(getrandom(out, LOGIN_BINDING_BYTES, 0) == LOGIN_BINDING_BYTES);
}

void login_local_binding(const uint8_t challenge[LOGIN_BINDING_BYTES], uint8_t out[LOGIN_BINDING_BYTES]) {
    static const unsigned char use[] = "mailroom local login";
    CHECK(crypto_generichash(out, LOGIN_BINDING_BYTES, challenge, LOGIN_BINDING_BYTES, use, sizeof use) == 0);
}

void login_sign(const struct login_secret *secret, const uint8_t binding[LOGIN_BINDING_BYTES],
                const char *user, uint8_t signature[LOGIN_SIGNATURE_BYTES]) {
    sign(secret, login_text(binding, user), signature);
}

bool login_verify(const uint8_t key[USER_KEY_BYTES], const uint8_t binding[LOGIN_BINDING_BYTES],
                  const char *user, const uint8_t *signature, size_t signature_size) {
    return verify(key, login_text(binding, user), signature, signature_size);
}

/* The NUL after the cluster's name separates it from the change. */
static struct signed_text change_text(const char *cluster, const void *change, size_t size) {
    return signed_text("mailroom user 1", cluster, strlen(cluster) + 1, change, size);
}

void login_sign_change(const struct login_secret *secret, const char *cluster, const void *change,
                       size_t size, uint8_t signature[LOGIN_SIGNATURE_BYTES]) {
    sign(secret, change_text(cluster, change, size), signature);
}

bool login_verify_change(const uint8_t key[USER_KEY_BYTES], const char *cluster, const void *change,
                         size_t size, const uint8_t *signature, size_t signature_size) {
    return verify(key, change_text(cluster, change, size), signature, signature_size);
}

/* ---- administrators of a node ---- */

bool login_administrator(const char *administrators, const char *user, const uint8_t key[USER_KEY_BYTES]) {
    char text[LOGIN_TEXT_BYTES];
    size_t name = strlen(user);
    login_key_text(key, text);
    for (const char *line = administrators; line && *line; line += strcspn(line, "\r\n")) {
        line += strspn(line, " \t\r\n");
        if (strcspn(line, " \t\r\n") != name || strncmp(line, user, name) != 0)
            continue;
        const char *listed = line + name + strspn(line + name, " \t");
        if (strncmp(listed, text, strlen(text)) == 0 &&
            strchr("\r\n", listed[strlen(text) + strspn(listed + strlen(text), " \t")]))
            return true;
    }
    return false;
}
