// SPDX-License-Identifier: Apache-2.0
#include "model/credentials_file.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/marked_text.h"
#include "base/xalloc.h"
#include "model/login.h"

enum { PIPES_MAX = 64 };

/* ---- the text ---- */

/* Copy it with LF as line end. False: it has a NUL. */
static bool copy_lines(const char *from, size_t size, char *to) {
    for (const char *at = from; *at; at++)
        if (at[0] != '\r' || at[1] != '\n')
            *to++ = (char)(*at == '\r' ? '\n' : *at);
    return strlen(from) == size;
}

static char *trim(char *text) {
    text += strspn(text, " \t");
    for (size_t n = strlen(text); n && strchr(" \t", text[n - 1]);)
        text[--n] = 0;
    return text;
}

static char *without_spaces(char *text) {
    char *to = text;
    for (const char *at = text; *at; at++)
        if (*at != ' ' && *at != '\t')
            *to++ = *at;
    *to = 0;
    return text;
}

static bool unhex(char *text) {
    size_t size;
    if (sodium_hex2bin((uint8_t *)text, strlen(text), text, strlen(text), NULL, &size, NULL) != 0)
        return false;
    text[size] = 0;
    return true;
}

static bool read_line(char *line, struct credentials_file *out) {
    const char *word = strsep(&line, " \t");
    if (!line)
        return false;
    char *value = trim(line);
    if (strcasecmp(word, "cluster") == 0 && name_valid(value))
        out->cluster = value;
    else if (strcasecmp(word, "servers") == 0)
        out->servers = strchr(value, ',') ? without_spaces(value) : value;
    else if (strcasecmp(word, "user") == 0 && user_name_valid(value))
        out->user = value;
    else if (strcasecmp(word, "secret") == 0)
        out->secret = value;
    else if (strcasecmp(word, "password") == 0)
        out->password = value;
    else if (strcmp(word, "clients") == 0 && strcmp(value, "remote") == 0)
        out->for_remote = true;
    else if (strcmp(word, "forward") == 0 && unhex(value))
        out->password = value;
    else
        return false;
    out->forwards = out->password == value ? strcmp(word, "forward") == 0 : out->forwards;
    return true;
}

/* Everything from the first certificate on is copied to `pem`. Bundles have notes between certificates, so
 * there an unknown line is no error. */
static enum err read_lines(char *text, char *pem, struct credentials_file *out, struct err_detail *detail) {
    struct credentials_file late = {0};
    for (unsigned number = 1; text; number++) {
        char *line = trim(strsep(&text, "\n"));
        if (!*line || *line == '#')
            continue;
        if (!out->authorities && strncmp(line, "-----BEGIN", 10) == 0)
            out->authorities = pem;
        if (!out->authorities && !read_line(line, out))
            return err_set(detail, ERR_INVALID,
                           "line %u is not valid, expected 'cluster NAME', 'servers HOST,...', 'user NAME', "
                           "'secret mrs1_...', 'password TEXT' or a certificate",
                           number);
        if (out->authorities) {
            char *end = stpcpy(stpcpy(pem, line), "\n");
            pem = read_line(line, &late) ? pem : end;
            *pem = 0;
        }
    }
    if (!out->secret && !out->password) /* appended to the file */
        out->password = late.password;
    if (!out->cluster)
        return err_set(detail, ERR_INVALID, "no line 'cluster NAME'");
    if (out->secret && out->password)
        return err_set(detail, ERR_INVALID, "a line 'secret' and a line 'password', expected one of them");
    if (!out->user && (out->secret || out->password))
        return err_set(detail, ERR_INVALID, "a line '%s' but no line 'user NAME'",
                       out->secret ? "secret" : "password");
    return ERR_OK;
}

enum err credentials_file_parse(const void *bytes, size_t size, struct credentials_file *out,
                                struct err_detail *detail) {
    char *text = marked_text_decode(bytes, &size, NULL);
    size_t half = size + 2;
    *out = (struct credentials_file){.memory = xcalloc(2, half), .size = 2 * half};
    enum err e = text && copy_lines(text, size, out->memory)
                     ? read_lines(out->memory, out->memory + half, out, detail)
                     : err_set(detail, ERR_INVALID, "expected text in UTF-8");
    credentials_file_free(&(struct credentials_file){.memory = text, .size = size});
    if (e)
        credentials_file_free(out);
    return e;
}

void credentials_file_free(struct credentials_file *f) {
    if (f->memory)
        explicit_bzero(f->memory, f->size);
    free(f->memory);
    *f = (struct credentials_file){0};
}

/* ---- files and pipes ---- */

/* Reads again if a signal interrupts the call. */
static ssize_t read_retrying(int fd, void *buffer, size_t size) {
    ssize_t n;
    do
        n = read(fd, buffer, size);
    while (n < 0 && errno == EINTR);
    return n;
}

/* Only `memory` and `size` are set: to the bytes, one more than allowed at most. Returns errno, or 0. */
static int read_bytes(const char *path, struct credentials_file *raw, struct stat *st) {
    *raw = (struct credentials_file){.memory = xmalloc(CREDENTIALS_BYTES_MAX + 1)};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    ssize_t n = fstat(fd, st);
    while (n >= 0 && (S_ISREG(st->st_mode) || S_ISFIFO(st->st_mode)) &&
           (n = read_retrying(fd, raw->memory + raw->size, CREDENTIALS_BYTES_MAX + 1 - raw->size)) > 0)
        raw->size += (size_t)n;
    int cause = n < 0 ? errno : 0;
    close(fd);
    return cause;
}

/* -1: it has failed. */
static int copy_pipe(const char *path) {
    struct credentials_file raw;
    struct stat st;
    int fd = read_bytes(path, &raw, &st) ? -1 : memfd_create("mailroom-credentials", MFD_CLOEXEC);
    if (fd >= 0 && (fchmod(fd, 0600) != 0 || write(fd, raw.memory, raw.size) != (ssize_t)raw.size)) {
        close(fd);
        fd = -1;
    }
    credentials_file_free(&raw);
    return fd;
}

const char *credentials_file_lasting(const char *path) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct {
        dev_t device;
        ino_t inode;
        char path[32];
    } copies[PIPES_MAX];
    struct stat st;
    size_t i = 0;
    if (stat(path, &st) != 0 || !S_ISFIFO(st.st_mode))
        return path;
    pthread_mutex_lock(&lock);
    while (i < PIPES_MAX && copies[i].path[0] &&
           (copies[i].device != st.st_dev || copies[i].inode != st.st_ino))
        i++;
    int fd = i < PIPES_MAX && !copies[i].path[0] ? copy_pipe(path) : -1;
    if (fd >= 0) {
        copies[i].device = st.st_dev;
        copies[i].inode = st.st_ino;
        snprintf(copies[i].path, sizeof copies[i].path, "/proc/self/fd/%d", fd);
    }
    const char *lasting = i < PIPES_MAX && copies[i].path[0] ? copies[i].path : path;
    pthread_mutex_unlock(&lock);
    return lasting;
}

enum err credentials_file_read(const char *path, struct credentials_file *out, struct err_detail *detail) {
    struct credentials_file raw;
    struct err_detail why;
    struct stat st = {0};
    enum err e = ERR_OK;
    int cause = read_bytes(credentials_file_lasting(path), &raw, &st);
    *out = (struct credentials_file){0};
    if (cause)
        e = err_set(detail, ERR_IO, "credentials %.150s: %s", path, strerror(cause));
    else if (!S_ISREG(st.st_mode) || raw.size > CREDENTIALS_BYTES_MAX)
        e = err_set(detail, ERR_INVALID, "credentials %.150s: expected a file of at most %d bytes", path,
                    CREDENTIALS_BYTES_MAX);
    else if (st.st_mode & LOGIN_FORBIDDEN_MODE)
        e = err_set(detail, ERR_DENIED, "others can read the credentials: run 'chmod 600 %.150s'", path);
    else if (credentials_file_parse(raw.memory, raw.size, out, &why) != ERR_OK)
        e = err_set(detail, ERR_INVALID, "credentials %.90s: %.150s", path, why.text);
    credentials_file_free(&raw);
    return e;
}
