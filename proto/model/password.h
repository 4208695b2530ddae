// SPDX-License-Identifier: Apache-2.0
/*
 * A password is one more key of a user (login.h): the client stretches it with argon2id to the secret, so
 * the cluster stores only a public key. That key has the label "password.SALT", with the salt in hexadecimal.
 * A client asks for the salt before its HELLO. The cost is fixed, so a server cannot lower it.
 */
#ifndef MAILROOM_MODEL_PASSWORD_H
#define MAILROOM_MODEL_PASSWORD_H

#include "model/login.h"

#define PASSWORD_LABEL "password"

enum { PASSWORD_MEMORY_BYTES = 64 << 20 }; /* for stretching one password */

enum {
    PASSWORD_CHARACTERS_MIN = 12,
    PASSWORD_BYTES_MAX = 256,
    PASSWORD_SALT_BYTES = 16,
    PASSWORD_LABEL_BYTES = 42 /* with its NUL */
};

struct password {
    char text[PASSWORD_BYTES_MAX + 1]; /* "": none */
    bool stretched;                    /* `secret` is the result for `salt` */
    uint8_t salt[PASSWORD_SALT_BYTES];
    struct login_secret secret;
    uint64_t turn; /* in which it was stretched: password_turns.h */
};

/* NULL, or why a user should not choose this text as a password. Imported ones may be any that fit. */
const char *password_fault(const char *text);
/* Compute p->secret. Unless the result is known, this takes 64 MiB and a fraction of a second; the threads of
 * a process take turns. False: out of memory. */
bool password_stretch(struct password *p, const uint8_t salt[PASSWORD_SALT_BYTES]);
/* The same with a new salt; also writes the label for its key. */
bool password_create(struct password *p, char label[PASSWORD_LABEL_BYTES]);
/* False: it is not the label of a password. salt may be NULL. */
bool password_label_parse(const char *label, uint8_t *salt);
/* NULL, or the end of the label of an imported hash (password_hash.h). */
const char *password_label_method(const char *label);
/* The salt of a user's password. Other names get one that follows from `seed`, so that the answer does not
 * reveal which users exist. */
void password_salt(const struct users *users, const char *name, uint64_t seed,
                   uint8_t salt[PASSWORD_SALT_BYTES]);

#endif
