// SPDX-License-Identifier: Apache-2.0
/*
 * The credentials of a client: base/credentials_file.h. A server's certificate must be signed by one of the
 * file's authorities, and be that of a gateway of the cluster, or name no node and be for the host name.
 * Without authorities in the file, those that the system trusts count, and only the host name.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/credentials_file.h"
#include "base/password.h"
#include "base/xalloc.h"
#include "client/lib/client.h"

/* NULL, or what is wrong. */
static const char *read_login(struct credentials_file *f, struct login_secret *secret) {
    if (!f->user)
        return NULL;
    if (f->secret)
        return login_secret_parse(f->secret, secret)
                   ? NULL
                   : "the secret is not valid, expected mrs1_ and 43 characters";
    if (!f->password)
        f->password = getenv("MAILROOM_PASSWORD");
    return f->password
               ? password_fault(f->password)
               : "a line 'user' but no line 'secret mrs1_...' or 'password TEXT', and no $MAILROOM_PASSWORD";
}

/* An unchanged password need not be stretched again. text NULL: there is none. */
static void set_password(struct credentials *c, const char *text) {
    if (c->password && (!text || strcmp(c->password->text, text) != 0)) {
        explicit_bzero(c->password, sizeof *c->password);
        free(c->password);
        c->password = NULL;
    }
    if (text && !c->password) {
        c->password = xcalloc(1, sizeof *c->password);
        snprintf(c->password->text, sizeof c->password->text, "%s", text);
    }
}

int credentials_load(struct credentials *c, char **servers, mr_error *error) {
    struct credentials_file f;
    struct err_detail detail;
    struct login_secret secret = {0};
    if (credentials_file_read(c->path, &f, &detail) != ERR_OK)
        return error_from(error, &detail);
    const char *wrong = read_login(&f, &secret);
    struct tls_keys *keys =
        wrong ? NULL : tls_keys_new(&(struct tls_texts){.authorities = f.authorities}, &detail);
    if (keys) {
        tls_keys_drop(c->security.keys);
        c->security.keys = keys;
        c->security.peers = &c->peer;
        name_copy(c->cluster, f.cluster);
        c->peer = (struct tls_expect){.cluster = c->cluster, .role = "gateway", .either = f.authorities};
        c->by_host = true;
        name_copy(c->user, f.user ? f.user : "");
        set_password(c, f.password);
        if (!f.password)
            c->secret = secret;
        if (servers && f.servers)
            *servers = xstrdup(f.servers);
    }
    login_secret_wipe(&secret);
    credentials_file_free(&f);
    return keys ? MR_OK
                : error_set(error, MR_EINVALID, "credentials %.100s: %.150s", c->path,
                            wrong ? wrong : detail.text);
}

void credentials_free(struct credentials *c) {
    set_password(c, NULL);
    login_secret_wipe(&c->secret);
    tls_keys_drop(c->security.keys);
    free(c->path);
}
