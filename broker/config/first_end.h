// SPDX-License-Identifier: Apache-2.0
/* The earliest end on the paths of all certificates of a node. */
#ifndef MAILROOM_CONFIG_FIRST_END_H
#define MAILROOM_CONFIG_FIRST_END_H

#include <stdint.h>

#include "config/key_texts.h"

#define FIRST_END_CLIENTS_FILE "tls.clients.certificate"

struct first_end {
    int64_t until;    /* seconds since 1970 */
    const char *file; /* static: a name in tls.folder, or FIRST_END_CLIENTS_FILE */
};
/* The operator renews these two apart, so the earlier one must not hide the other. */
struct first_ends {
    struct first_end own;     /* of the files in tls.folder */
    struct first_end clients; /* of tls.clients; `until` is 0 without */
};
/* set: the one whose certificate and key `texts` has. */
struct first_ends first_ends_of(const char *set, const struct key_texts *texts);
struct first_end first_end_earlier(struct first_end a, struct first_end b);

#endif
