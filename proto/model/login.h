// SPDX-License-Identifier: Apache-2.0
/*
 * Keys of users: Ed25519. A user proves his identity with a signature; the cluster only knows public
 * keys. As text, a secret starts with "mrs1_", so that scanners can find leaked ones, and a public key
 * with "mrp1_".
 */
#ifndef MAILROOM_MODEL_LOGIN_H
#define MAILROOM_MODEL_LOGIN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "model/users.h"

enum { LOGIN_TEXT_BYTES = 49 /* with its NUL */, LOGIN_SIGNATURE_BYTES = 64, LOGIN_BINDING_BYTES = 32 };

/* Of a file with a secret. Its group may read it, as in the secret volumes of containers. */
enum { LOGIN_FORBIDDEN_MODE = 037 };

struct login_secret {
    uint8_t seed[32];
};

void login_secret_create(struct login_secret *out);
/* Derive a secret from `text`: anybody who knows the text can compute it. */
void login_secret_derive(const char *text, struct login_secret *out);
void login_secret_wipe(struct login_secret *secret);
bool login_secret_parse(const char *text, struct login_secret *out);
void login_secret_text(const struct login_secret *secret, char out[LOGIN_TEXT_BYTES]);
void login_public(const struct login_secret *secret, uint8_t key[USER_KEY_BYTES]);
bool login_key_parse(const char *text, uint8_t key[USER_KEY_BYTES]);
void login_key_text(const uint8_t key[USER_KEY_BYTES], char out[LOGIN_TEXT_BYTES]);

/* On a local socket, the gateway's random challenge stands for the connection. No challenge gives the
 * binding of a TLS connection, so a gateway cannot pass the login on to another node. */
void login_challenge(uint8_t out[LOGIN_BINDING_BYTES]);
void login_local_binding(const uint8_t challenge[LOGIN_BINDING_BYTES], uint8_t out[LOGIN_BINDING_BYTES]);

/* A login is valid on one connection only: `binding` is tls_binding() or login_local_binding(). */
void login_sign(const struct login_secret *secret, const uint8_t binding[LOGIN_BINDING_BYTES],
                const char *user, uint8_t signature[LOGIN_SIGNATURE_BYTES]);
bool login_verify(const uint8_t key[USER_KEY_BYTES], const uint8_t binding[LOGIN_BINDING_BYTES],
                  const char *user, const uint8_t *signature, size_t signature_size);

/* Changes of users are signed by their author. `change` is an encoded user_change. The signature is
 * valid in one cluster, and only once because the change contains a version. */
void login_sign_change(const struct login_secret *secret, const char *cluster, const void *change,
                       size_t size, uint8_t signature[LOGIN_SIGNATURE_BYTES]);
bool login_verify_change(const uint8_t key[USER_KEY_BYTES], const char *cluster, const void *change,
                         size_t size, const uint8_t *signature, size_t signature_size);

/*
 * The file `administrators` in a node's tls.folder lists users that may do everything on this node,
 * regardless of the cluster's users. One per line; comments start with '#':
 *
 *   NAME mrp1_...
 *
 * True: the user is in it with that key.
 */
bool login_administrator(const char *administrators, const char *user, const uint8_t key[USER_KEY_BYTES]);

#endif
