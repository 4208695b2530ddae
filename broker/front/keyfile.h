// SPDX-License-Identifier: Apache-2.0
/* A credentials file for the client library (client/lib/session/credentials.c) that exists only in memory. The
 * library reads it again for each connection. */
#ifndef MAILROOM_FRONT_KEYFILE_H
#define MAILROOM_FRONT_KEYFILE_H

#include <stdbool.h>

enum { KEYFILE_PATH_BYTES = 32 };

struct keyfile {
    int fd;
    bool for_remote; /* the login is that of clients on other machines */
    char path[KEYFILE_PATH_BYTES]; /* valid in this process, until keyfile_close */
};

/* False: no memory or descriptor is left, see errno. */
bool keyfile_open(struct keyfile *f);
/* Replace the contents. user NULL: no login. secret: or a password.
 * False: no memory is left, see errno. */
bool keyfile_write(struct keyfile *f, const char *cluster, const char *user, const char *secret,
                   const char *authorities);
void keyfile_close(struct keyfile *f);

#endif
