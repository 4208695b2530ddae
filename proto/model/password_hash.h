// SPDX-License-Identifier: Apache-2.0
/*
 * Password hashes from RabbitMQ: MD5, SHA-256 or SHA-512 of a salt of 4 bytes and the password.
 *
 * Until its first login, such a user has a digest of that hash in place of a key, with the label
 * "password.SALT.METHOD". SALT begins with RabbitMQ's salt. Neither hash nor digest is enough to log in: the
 * amqp or admin process sends the password itself, beside the key that it has stretched from it (password.h).
 * That key then replaces the digest, and the label loses its METHOD. A session from before the import
 * brings its key back in the same way, with the former SALT.
 */
#ifndef MAILROOM_MODEL_PASSWORD_HASH_H
#define MAILROOM_MODEL_PASSWORD_HASH_H

#include "model/password.h"

enum { PASSWORD_HASH_BYTES_MAX = 64, PASSWORD_HASH_SALT_BYTES = 4 };

struct password_hash {
    const char *method; /* "md5", "sha256" or "sha512" */
    uint8_t salt[PASSWORD_HASH_SALT_BYTES];
    uint8_t bytes[PASSWORD_HASH_BYTES_MAX];
    size_t size;
};

/* As in RabbitMQ's definitions: salt and hash in base64. The length tells the method. False: malformed. */
bool password_hash_parse(const char *text, struct password_hash *out);
/* Store the hash in place of a user's key. The first bytes of salt are replaced. */
void password_hash_store(const struct password_hash *h, uint8_t salt[PASSWORD_SALT_BYTES],
                         struct user_key *out);

/* The user's digest; NULL: it has none. */
struct user_key *password_hash_of(const struct user *u);
/* Hashes a password for this digest. */
void password_hash_compute(const struct user_key *digest, const void *password, size_t size,
                           struct password_hash *out);
bool password_hash_fits(const struct user_key *digest, const uint8_t *hash, size_t size);
/* Prepares the digest of `hash` for its replacement by a key with this salt. The label gets the salt, and the
 * digest becomes the one that password_hash_is_known computes from that label. */
void password_hash_move(struct user_key *digest, const uint8_t *hash, size_t size,
                        const uint8_t salt[PASSWORD_SALT_BYTES]);
void password_hash_replace(struct user_key *digest, const uint8_t key[USER_KEY_BYTES]);
/* For user.hash_check: it shows later that `key` has replaced this digest, so that importing the same hash
 * again changes nothing. It is slow too (8 MiB, some milliseconds), to hinder guessing. 0: out of memory. */
uint64_t password_hash_check(const struct user_key *digest, const uint8_t key[USER_KEY_BYTES]);
/* True if the password of a user with this key and this hash_check is known to be that of the hash. */
bool password_hash_is_known(const struct password_hash *h, const struct user_key *key, uint64_t check);

/* Makes *key the key of the password. On entry, *key is the user's present key or digest, or is empty. An
 * unchanged password keeps its salt, and so the key that its sessions use. False: out of memory. */
bool password_set(struct password *p, struct user_key *key);

#endif
