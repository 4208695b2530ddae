// SPDX-License-Identifier: Apache-2.0
#include "front/keyfile.h"

#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/password.h"
#include "front/text.h"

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
    text_add(&t, "cluster %s\n", cluster);
    if (user)
        text_add(&t, "user %s\n%s %s\n", user, password_fault(secret) ? "secret" : "password", secret);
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
