// SPDX-License-Identifier: Apache-2.0
/*
 * The credentials file:
 *
 *   # a comment
 *   cluster demo
 *   servers 10.0.0.1,10.0.0.2     optional; used if the program names no servers
 *   user web
 *   secret mrs1_...               or: password TEXT
 *   -----BEGIN CERTIFICATE-----   the authorities to trust; without any, those of the system
 *
 * The amqp and admin processes write a client's password as `forward HEX`. Only such a one is ever sent.
 * They add `clients remote` for clients on other machines.
 * Line ends, a byte order mark, and spaces around words do not matter.
 */
#ifndef MAILROOM_MODEL_CREDENTIALS_FILE_H
#define MAILROOM_MODEL_CREDENTIALS_FILE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

enum { CREDENTIALS_BYTES_MAX = 256 * 1024 };

struct credentials_file {
    const char *cluster;
    const char *servers, *user, *secret, *password, *authorities; /* NULL: missing */
    bool forwards;                                                /* the password is from a line `forward` */
    bool for_remote;
    char *memory; /* holds these texts */
    size_t size;
};

/* After an error, *out is empty. ERR_INVALID names the line. */
enum err credentials_file_parse(const void *bytes, size_t size, struct credentials_file *out,
                                struct err_detail *detail);
/* The same from a file or pipe. Also ERR_IO, and ERR_DENIED if others can read it. */
enum err credentials_file_read(const char *path, struct credentials_file *out, struct err_detail *detail);
void credentials_file_free(struct credentials_file *f);
/* A path under which this process can read the file repeatedly: `path`, or for a pipe that of a copy in
 * memory. Any thread. */
const char *credentials_file_lasting(const char *path);

#endif
