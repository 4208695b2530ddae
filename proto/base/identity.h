// SPDX-License-Identifier: Apache-2.0
/*
 * The owner of a certificate: a URI in it names cluster, node and role.
 *
 *   mailroom://demo/node/n1/cluster
 *
 * The role "cluster" is for a node's controller and shards, "gateway" for its gateway, "admin"
 * for its admin process.
 */
#ifndef MAILROOM_BASE_IDENTITY_H
#define MAILROOM_BASE_IDENTITY_H

#include <stdbool.h>
#include <stddef.h>

#include "base/name.h"

enum {
    IDENTITY_ROLE_BYTES_MAX = 15,
    IDENTITY_URI_BYTES = 2 * NAME_BYTES_MAX + IDENTITY_ROLE_BYTES_MAX + 32 /* with its NUL */
};

struct identity {
    char cluster[NAME_BYTES_MAX + 1];
    char node[NAME_BYTES_MAX + 1];
    char role[IDENTITY_ROLE_BYTES_MAX + 1];
};

/* False: `uri` (size bytes, any content) is not such a URI; *out is empty. */
bool identity_parse(const void *uri, size_t size, struct identity *out);
/* Returns out. */
const char *identity_format(const struct identity *who, char out[IDENTITY_URI_BYTES]);

#endif
