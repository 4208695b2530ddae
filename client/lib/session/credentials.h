// SPDX-License-Identifier: Apache-2.0
/* The credentials of a client. The client's lock guards them. */
#ifndef MAILROOM_CLIENT_CREDENTIALS_H
#define MAILROOM_CLIENT_CREDENTIALS_H

#include "client/include/mailroom.h"
#include "client/lib/session/connect.h"
#include "model/password.h"
#include "wire/link.h"
#include "wire/tls.h"

struct credentials {
    char *path;                    /* absolute; NULL: there is no file */
    struct link_security security; /* without keys: connect without TLS */
    struct tls_expect peer;
    char host[ADDRESS_BYTES_MAX]; /* that is being dialled */
    char cluster[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1]; /* "": no login */
    struct login_secret secret;
    /* of the local socket that is being tried */
    uint8_t local_binding[LOGIN_BINDING_BYTES];
    struct password *password;    /* NULL: none; `secret` is computed from it */
    char *environment_password;   /* $MAILROOM_PASSWORD when the client was opened, or NULL */
    struct tls_keys *system_keys; /* the system's authorities as they were read last; NULL: not needed yet */
    usec_t system_read_at;
    struct user told; /* by the gateway, without keys; its name is "" until then */
    bool told_stored; /* the node has reached no majority since its start */
    bool told_of_node;
    bool is_unusable;    /* the file, when it was read last */
    bool expelled;       /* a gateway has ended the session because of its login */
    bool doubted;        /* a gateway wants to check the password again, and none has admitted it since */
    bool for_remote;     /* sent as Hello.for_remote */
    bool forwards;       /* the password may be sent: model/password_hash.h */
    bool reading_system; /* a thread reads them again */
    bool stretching;     /* a thread stretches the password */
    bool stretch_failed; /* the last one had no memory; credentials_stretch has not reported it yet */
};

/* Take the credentials from the text or the file; without either, from $MAILROOM_CREDENTIALS. *servers is
 * malloc'ed if they name some. */
int credentials_open(mr_client *c, const char *path, const char *text, char **servers, mr_error *error);
/* Read the file again, because it may change while the client runs. After an error, nothing has changed, and
 * the program gets a notice. */
void credentials_reload(mr_client *c);
/* Compute `secret` from the password, without waiting.
 *   MR_EBUSY     a thread works on it, and wakes the client when it is done: call again then
 *   MR_ENOMEMORY, MR_EIO   there is no memory or thread for it */
int credentials_stretch(mr_client *c, const uint8_t salt[PASSWORD_SALT_BYTES], mr_error *error);
void credentials_free(struct credentials *k); /* wipes the secrets */

#endif
