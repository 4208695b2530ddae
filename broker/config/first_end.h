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
/* set: the one whose certificate and key `texts` has. */
struct first_end first_end_of(const char *set, const struct key_texts *texts);

#endif
