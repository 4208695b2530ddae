// SPDX-License-Identifier: Apache-2.0
#include "supervisor/keys.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/marked_text.h"
#include "base/xalloc.h"
#include "model/login.h"
#include "supervisor/child.h"

enum { KEYS_PATH_BYTES = CONFIG_PATH_BYTES_MAX + 32 };

/* The members of struct key_texts, in their order. */
enum keys_text {
    KEYS_AUTHORITIES,
    KEYS_CERTIFICATE,
    KEYS_KEY,
    KEYS_CLIENTS_CERTIFICATE,
    KEYS_CLIENTS_KEY,
    KEYS_ADMINISTRATORS,
    KEYS_NODE_SECRET,
    KEYS_OF_CLUSTER,
    KEYS_OF_GATEWAY,
    KEYS_OF_ADMIN,
    KEYS_TEXTS
};
_Static_assert(KEYS_TEXTS == sizeof(struct key_texts) / sizeof(const char *), "all members");

const char *const keys_sets[KEYS_SETS] = {"cluster", "gateway", "admin", "admin"};
static const struct keys no_keys = {{-1, -1, -1, -1}};

/* --- the supervisor's side -------------------------------------------------- */

enum err keys_read_error(int number) {
    static const int passing[] = {EIO, ESTALE, ENOTCONN, ETIMEDOUT, EHOSTDOWN, ENOMEM, ENFILE};
    for (size_t i = 0; i < sizeof passing / sizeof *passing; i++)
        if (number == passing[i])
            return ERR_IO;
    return ERR_INVALID;
}

/* *text is malloc'ed; *size is without the NUL. */
static enum err read_file(const char *path, bool secret, char **text, size_t *size,
                          struct err_detail *detail) {
    struct stat st;
    enum err e = ERR_OK;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return err_set(detail, keys_read_error(errno), "tls: %.150s: %s%s", path, strerror(errno),
                       errno == ENOENT ? " ('mailroom certificate renew' writes all files)" : "");
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        e = err_set(detail, ERR_INVALID, "%.200s is not a file", path);
    else if (secret && (st.st_mode & LOGIN_FORBIDDEN_MODE))
        e = err_set(detail, ERR_INVALID, "others can read the key %.90s: run 'chmod 600 %.90s'", path, path);
    else if (secret && st.st_size == 0)
        e = err_set(detail, ERR_INVALID, "the key %.200s is empty", path);
    else if (st.st_size > KEYS_FILE_BYTES_MAX)
        e = err_set(detail, ERR_INVALID, "%.150s has %lld bytes, expected at most %d", path,
                    (long long)st.st_size, KEYS_FILE_BYTES_MAX);
    *size = e ? 0 : (size_t)st.st_size;
    char *raw = xcalloc(*size + 1, 1);
    ssize_t got = e ? 0 : read(fd, raw, *size);
    if (got < 0)
        e = err_set(detail, keys_read_error(errno), "tls: %.150s cannot be read: %s", path, strerror(errno));
    else if (got != (ssize_t)*size)
        e = err_set(detail, ERR_INVALID, "tls: %.200s cannot be read", path);
    *text = marked_text_decode(raw, size, NULL);
    if (!e && (!*text || strlen(*text) != *size))
        e = err_set(detail, ERR_INVALID, "tls: %.200s is not a text file in UTF-8", path);
    explicit_bzero(raw, got > 0 ? (size_t)got : 0);
    free(raw);
    close(fd);
    return e;
}

/* A .crt may also hold its private key, which the processes of other roles must not get. */
static void keep_only_certificates(char *text) {
    static const char begin[] = "-----BEGIN CERTIFICATE-----", end[] = "-----END CERTIFICATE-----";
    char *kept = text;
    for (const char *at = text, *stop; (at = strstr(at, begin)) && (stop = strstr(at, end));) {
        size_t size = (size_t)(stop - at) + strlen(end);
        size += at[size] == '\r' || at[size] == '\n';
        memmove(kept, at, size);
        kept += size;
        at += size;
    }
    *kept = 0;
}

/* Append the file's text and a NUL to the memfd, or the login secret derived from a key. An empty path
 * gives an empty text. */
static enum err add_file(int to, const char *path, enum keys_text which, struct err_detail *detail) {
    char *text = NULL, login[LOGIN_TEXT_BYTES] = "";
    size_t size = 0;
    bool secret = which == KEYS_KEY || which == KEYS_CLIENTS_KEY || which == KEYS_NODE_SECRET;
    enum err e = path[0] ? read_file(path, secret, &text, &size, detail) : ERR_OK;
    if (!e && which >= KEYS_OF_CLUSTER)
        keep_only_certificates(text);
    const char *added = text ? text : "";
    if (!e && text && which == KEYS_NODE_SECRET) {
        struct login_secret derived;
        login_secret_derive(text, &derived);
        login_secret_text(&derived, login);
        login_secret_wipe(&derived);
        added = login;
    }
    if (!e && write(to, added, strlen(added) + 1) != (ssize_t)strlen(added) + 1)
        e = err_set(detail, ERR_IO, "cannot store keys in memory: %s", strerror(errno));
    explicit_bzero(login, sizeof login);
    if (text)
        explicit_bzero(text, size);
    free(text);
    return e;
}

static enum err read_set(const struct config *c, enum keys_set set, int *out, struct err_detail *detail) {
    const char *name = keys_sets[set];
    char paths[KEYS_TEXTS][KEYS_PATH_BYTES] = {0};
    snprintf(paths[KEYS_AUTHORITIES], KEYS_PATH_BYTES, "%s/ca.crt", c->tls_folder);
    snprintf(paths[KEYS_CERTIFICATE], KEYS_PATH_BYTES, "%s/%s.crt", c->tls_folder, name);
    snprintf(paths[KEYS_KEY], KEYS_PATH_BYTES, "%s/%s.key", c->tls_folder, name);
    snprintf(paths[KEYS_CLIENTS_CERTIFICATE], KEYS_PATH_BYTES, "%s", c->tls_certificate);
    snprintf(paths[KEYS_OF_CLUSTER], KEYS_PATH_BYTES, "%s/cluster.crt", c->tls_folder);
    snprintf(paths[KEYS_OF_GATEWAY], KEYS_PATH_BYTES, "%s/gateway.crt", c->tls_folder);
    snprintf(paths[KEYS_OF_ADMIN], KEYS_PATH_BYTES, "%s/admin.crt", c->tls_folder);
    if (set != KEYS_CLUSTER)
        snprintf(paths[KEYS_CLIENTS_KEY], KEYS_PATH_BYTES, "%s", c->tls_key);
    if (set == KEYS_ADMIN)
        snprintf(paths[KEYS_NODE_SECRET], KEYS_PATH_BYTES, "%s/gateway.key", c->tls_folder);
    else if (set != KEYS_AMQP)
        snprintf(paths[KEYS_ADMINISTRATORS], KEYS_PATH_BYTES, "%s/administrators", c->tls_folder);
    *out = memfd_create("mailroom-keys", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (*out < 0)
        return err_set(detail, ERR_IO, "cannot store keys in memory: %s", strerror(errno));
    enum err e = ERR_OK;
    for (int i = 0; i < KEYS_TEXTS && !e; i++)
        e = add_file(*out, paths[i], i, detail);
    if (!e && fcntl(*out, F_ADD_SEALS, F_SEAL_WRITE | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0)
        e = err_set(detail, ERR_IO, "cannot seal keys in memory: %s", strerror(errno));
    return e;
}

static uint64_t stamp_file(uint64_t stamp, const char *path) {
    struct stat st = {0};
    if (path[0] && stat(path, &st) != 0)
        st.st_size = -1;
    const int64_t parts[] = {(int64_t)st.st_ino, st.st_size, st.st_ctim.tv_sec, st.st_ctim.tv_nsec};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++)
        stamp = (stamp ^ stamp >> 32 ^ (uint64_t)parts[i]) * 0x9e3779b97f4a7c15u;
    return stamp;
}

static uint64_t stamp_clients(const struct config *config) {
    return stamp_file(stamp_file(0, config->tls_certificate), config->tls_key);
}

uint64_t keys_stamp(const struct config *config) {
    static const char *const names[] = {"ca.crt",      "cluster.crt", "cluster.key", "gateway.crt",
                                        "gateway.key", "admin.crt",   "admin.key",   "administrators"};
    char path[KEYS_PATH_BYTES];
    uint64_t stamp = stamp_clients(config);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        snprintf(path, sizeof path, "%s/%s", config->tls_folder, names[i]);
        stamp = stamp_file(stamp, path);
    }
    return stamp;
}

enum err keys_read(const struct config *config, struct keys *out, struct err_detail *detail) {
    *out = no_keys;
    if (!config->tls_folder[0])
        return ERR_OK;
    enum err e = ERR_OK;
    out->stamp = keys_stamp(config);
    out->clients_stamp = stamp_clients(config);
    for (int i = 0; i < KEYS_SETS && !e; i++)
        e = read_set(config, i, &out->sets[i], detail);
    if (e)
        keys_close(out);
    return e;
}

void keys_close(struct keys *keys) {
    for (int i = 0; i < KEYS_SETS; i++)
        if (keys->sets[i] >= 0)
            close(keys->sets[i]);
    *keys = no_keys;
}

int keys_of(const struct keys *keys, const char *role) {
    if (!keys)
        return -1;
    if (child_is_amqp(role))
        return keys->sets[KEYS_AMQP];
    for (int i = 0; i < KEYS_SETS; i++)
        if (strcmp(role, keys_sets[i]) == 0)
            return keys->sets[i];
    return keys->sets[KEYS_CLUSTER];
}

/* --- the child's side --------------------------------------------------------- */

bool keys_texts(int fd, struct key_texts *out, char **memory) {
    struct stat st;
    const char **texts[KEYS_TEXTS] = {&out->authorities,         &out->certificate, &out->key,
                                      &out->clients_certificate, &out->clients_key, &out->administrators,
                                      &out->node_secret,         &out->of_cluster,  &out->of_gateway,
                                      &out->of_admin};
    if (fstat(fd, &st) != 0 || st.st_size > KEYS_TEXTS * (KEYS_FILE_BYTES_MAX + 1))
        return false;
    size_t size = (size_t)st.st_size, at = 0;
    *memory = xcalloc(size + 1, 1);
    bool read = pread(fd, *memory, size, 0) == (ssize_t)size;
    *out = (struct key_texts){0};
    for (int i = 0; i < KEYS_TEXTS && read; i++) {
        *texts[i] = *memory + at;
        at += strlen(*memory + at) + 1;
        read = at <= size;
    }
    if (!read)
        free(*memory);
    return read;
}
