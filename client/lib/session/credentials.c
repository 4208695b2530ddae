// SPDX-License-Identifier: Apache-2.0
/*
 * The credentials of a client: model/credentials_file.h. A server's certificate must be signed by one of the
 * file's authorities, and be that of a gateway of the cluster, or name no node and be for the host name.
 * Without authorities in the file, those that the system trusts count, and only the host name.
 *
 * Stretching a password and reading the system's authorities take too long for a turn. Each gets a thread,
 * which holds a reference to the client.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/session/session_private.h"
#include "model/credentials_file.h"

#define SYSTEM_FRESH_USEC (1 * USEC_S) /* the system's authorities are not read more often */

static void wipe_free(void *secret, size_t size) {
    if (secret)
        explicit_bzero(secret, size);
    free(secret);
}

/* With the lock. `run` drops the reference. Returns 0 or an errno value. */
static int background(mr_client *c, void *(*run)(void *), void *arg) {
    pthread_t thread;
    int rc = thread_spawn(run, arg, &thread);
    if (rc == 0) {
        client_keep(c);
        pthread_detach(thread);
    }
    return rc;
}

/* --- passwords ---------------------------------------------------------------- */

/* An unchanged password need not be stretched again. text NULL: there is none. */
static void set_password(struct credentials *k, const char *text) {
    if (k->password && (!text || strcmp(k->password->text, text) != 0)) {
        wipe_free(k->password, sizeof *k->password);
        k->password = NULL;
    }
    if (text && !k->password) {
        k->password = xcalloc(1, sizeof *k->password);
        snprintf(k->password->text, sizeof k->password->text, "%s", text);
    }
}

struct stretch {
    mr_client *client;
    struct password password;
    uint8_t salt[PASSWORD_SALT_BYTES];
};

static void *stretch_run(void *arg) {
    struct stretch *s = arg;
    mr_client *c = s->client;
    struct credentials *k = &c->sessions->credentials;
    bool stretched = password_stretch(&s->password, s->salt);
    client_lock(c);
    if (k->password && strcmp(k->password->text, s->password.text) == 0)
        *k->password = s->password;
    k->stretching = false;
    k->stretch_failed = !stretched;
    client_wake(c, 0);
    client_unlock(c);
    wipe_free(s, sizeof *s);
    client_drop(c);
    return NULL;
}

int credentials_stretch(mr_client *c, const uint8_t salt[PASSWORD_SALT_BYTES], mr_error *error) {
    struct credentials *k = &c->sessions->credentials;
    if (k->password->stretched && memcmp(k->password->salt, salt, PASSWORD_SALT_BYTES) == 0) {
        k->secret = k->password->secret;
        return MR_OK;
    }
    if (k->stretching)
        return MR_EBUSY;
    if (k->stretch_failed) {
        k->stretch_failed = false;
        return error_set(error, MR_ENOMEMORY, "a password needs 64 MiB of memory");
    }
    struct stretch *s = xmalloc(sizeof *s);
    s->client = c;
    s->password = *k->password;
    memcpy(s->salt, salt, sizeof s->salt);
    int rc = background(c, stretch_run, s);
    if (rc != 0) {
        wipe_free(s, sizeof *s);
        return error_set(error, MR_EIO, TEXT_NO_THREAD, strerror(rc));
    }
    k->stretching = true;
    return MR_EBUSY;
}

/* --- authorities ---------------------------------------------------------------- */

static void *system_read(void *arg) {
    mr_client *c = arg;
    struct credentials *k = &c->sessions->credentials;
    struct err_detail ignored;
    struct tls_keys *keys = tls_keys_new(&(struct tls_texts){0}, &ignored);
    client_lock(c);
    if (keys) {
        tls_keys_drop(k->system_keys);
        k->system_keys = keys;
    }
    k->reading_system = false;
    pthread_cond_broadcast(&c->changed);
    client_unlock(c);
    client_drop(c);
    return NULL;
}

/* A connection uses the system's authorities as they were read last, and has them read for the next one. */
static struct tls_keys *keys_for(mr_client *c, const char *authorities, struct err_detail *detail) {
    struct credentials *k = &c->sessions->credentials;
    if (authorities)
        return tls_keys_new(&(struct tls_texts){.authorities = authorities}, detail);
    if (!k->system_keys) {
        k->system_keys = tls_keys_new(&(struct tls_texts){0}, detail);
        k->system_read_at = clock_now();
    } else if (!k->reading_system && clock_now() - k->system_read_at > SYSTEM_FRESH_USEC) {
        k->reading_system = background(c, system_read, c) == 0;
        k->system_read_at = clock_now();
    }
    return k->system_keys ? tls_keys_keep(k->system_keys) : NULL;
}

/* --- the file or text ----------------------------------------------------------- */

/* NULL, or what is wrong. */
static const char *read_login(const struct credentials *k, struct credentials_file *f,
                              struct login_secret *secret) {
    if (!f->user)
        return NULL;
    if (f->secret)
        return login_secret_parse(f->secret, secret)
                   ? NULL
                   : "the secret is not valid, expected mrs1_ and 43 characters";
    if (!f->password)
        f->password = k->environment_password;
    if (!f->password)
        return "a line 'user' but no line 'secret mrs1_...' or 'password TEXT', and no $MAILROOM_PASSWORD";
    bool fits = f->password[0] && strlen(f->password) <= PASSWORD_BYTES_MAX; /* imported ones may be short */
    return fits && !login_secret_parse(f->password, secret) ? NULL : password_fault(f->password);
}

/* Frees *f. `source` names it in errors. */
static int take(mr_client *c, struct credentials_file *f, const char *source, char **servers,
                mr_error *error) {
    struct credentials *k = &c->sessions->credentials;
    struct err_detail detail;
    struct login_secret secret = {0};
    const char *wrong = read_login(k, f, &secret);
    struct tls_keys *keys = wrong ? NULL : keys_for(c, f->authorities, &detail);
    if (keys) {
        tls_keys_drop(k->security.keys);
        k->security.keys = keys;
        k->security.peers = &k->peer;
        name_copy(k->cluster, f->cluster);
        k->peer = (struct tls_expect){
            .cluster = k->cluster, .role = "gateway", .host = k->host, .either = f->authorities};
        name_copy(k->user, f->user ? f->user : "");
        set_password(k, f->password);
        k->forwards = f->forwards;
        k->for_remote = f->for_remote;
        if (!f->password)
            k->secret = secret;
        if (servers && f->servers)
            *servers = xstrdup(f->servers);
    }
    login_secret_wipe(&secret);
    credentials_file_free(f);
    return keys ? MR_OK
                : error_set(error, MR_EINVALID, "credentials %.100s: %.150s", source,
                            wrong ? wrong : detail.text);
}

static int take_file(mr_client *c, const char *path, char **servers, mr_error *error) {
    struct credentials_file f;
    struct err_detail detail;
    if (credentials_file_read(path, &f, &detail) != ERR_OK)
        return error_from(error, &detail);
    return take(c, &f, path, servers, error);
}

static int take_text(mr_client *c, const char *text, char **servers, mr_error *error) {
    struct credentials_file f;
    struct err_detail detail;
    size_t size = strnlen(text, CREDENTIALS_BYTES_MAX + 1);
    if (size > CREDENTIALS_BYTES_MAX)
        return error_set(error, MR_EINVALID, "credentials text: expected at most %d bytes",
                         CREDENTIALS_BYTES_MAX);
    if (credentials_file_parse(text, size, &f, &detail) != ERR_OK)
        return error_set(error, MR_EINVALID, "credentials text: %.200s", detail.text);
    return take(c, &f, "text", servers, error);
}

int credentials_open(mr_client *c, const char *path, const char *text, char **servers, mr_error *error) {
    struct credentials *k = &c->sessions->credentials;
    if (text && path && *path)
        return error_set(error, MR_EINVALID, "credentials and credentials_text are set, expected one of them");
    if (!path)
        path = getenv("MAILROOM_CREDENTIALS");
    if (!text && (!path || !*path))
        return MR_OK;
    const char *password = getenv("MAILROOM_PASSWORD");
    k->environment_password = password ? xstrdup(password) : NULL;
    if (text)
        return take_text(c, text, servers, error);
    int code = take_file(c, path, servers, error);
    const char *lasting = code == MR_OK ? credentials_file_lasting(path) : path;
    if (lasting != path) /* the copy of a pipe: /proc/self/fd/N */
        fork_closes_file((int)strtol(strrchr(lasting, '/') + 1, NULL, 10));
    k->path = path_absolute(lasting);
    return code;
}

void credentials_reload(mr_client *c) {
    struct credentials *k = &c->sessions->credentials;
    mr_error cause, detail;
    bool was_unusable = k->is_unusable;
    k->is_unusable = k->path && take_file(c, k->path, NULL, &cause) != MR_OK;
    if (!k->is_unusable || was_unusable)
        return;
    error_set(&detail, cause.code, "going on with the last good credentials: %s", cause.text);
    notice_push(c, MR_NOTICE_CREDENTIALS_KEPT, &detail);
}

void credentials_end(mr_client *c) {
    usec_t deadline = clock_now() + CLIENT_GRACE_USEC;
    while (c->sessions->credentials.reading_system && steady_wait(&c->changed, &c->lock, deadline)) {
    }
}

void credentials_free(struct credentials *k) {
    set_password(k, NULL);
    user_free(&k->told);
    login_secret_wipe(&k->secret);
    wipe_free(k->environment_password, k->environment_password ? strlen(k->environment_password) : 0);
    tls_keys_drop(k->security.keys);
    tls_keys_drop(k->system_keys);
    free(k->path);
}

bool session_sign_change(const mr_client *c, const struct encoder *change, uint8_t key[USER_KEY_BYTES],
                         uint8_t signature[LOGIN_SIGNATURE_BYTES]) {
    const struct credentials *k = &c->sessions->credentials;
    if (!k->user[0])
        return false;
    login_public(&k->secret, key);
    login_sign_change(&k->secret, k->cluster, change->data, change->size, signature);
    return true;
}
