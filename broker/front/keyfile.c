// SPDX-License-Identifier: Apache-2.0
#include "front/keyfile.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "front/text.h"
#include "model/password.h"

bool keyfile_open(struct keyfile *f) {
    f->fd = memfd_create("mailroom-credentials", MFD_CLOEXEC);
    snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", f->fd);
    if (f->fd >= 0 && fchmod(f->fd, 0600) == 0)
        return true;
    keyfile_close(f);
    return false;
}

bool keyfile_write(struct keyfile *f, const char *cluster, const char *user, const char *secret,
                   const char *authorities) {
    struct text t = {0};
    text_add(&t, "cluster %s\n%s", cluster, f->for_remote ? "clients remote\n" : "");
    struct login_secret parsed;
    if (user && login_secret_parse(secret, &parsed)) {
        text_add(&t, "user %s\nsecret %s\n", user, secret);
    } else if (user) {
        char hex[2 * PASSWORD_BYTES_MAX + 1];
        text_add(&t, "user %s\nforward %s\n", user,
                 sodium_bin2hex(hex, sizeof hex, (const uint8_t *)secret, strnlen(secret, PASSWORD_BYTES_MAX)));
        explicit_bzero(hex, sizeof hex);
    }
    login_secret_wipe(&parsed);
    text_add_bytes(&t, authorities, strlen(authorities));
    bool written = lseek(f->fd, 0, SEEK_SET) == 0 && write(f->fd, t.data, t.size) == (ssize_t)t.size &&
                   ftruncate(f->fd, (off_t)t.size) == 0;
    explicit_bzero(t.data, t.size);
    text_free(&t);
    return written;
}

void keyfile_close(struct keyfile *f) {
    if (f->fd >= 0)
        close(f->fd);
    f->fd = -1;
}
