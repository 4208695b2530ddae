// SPDX-License-Identifier: Apache-2.0
#include "base/identity.h"

#include <stdio.h>
#include <string.h>

/* Read a name that starts after `prefix` and extends to the next slash or the end of the text, which must be
 * `end`. False: something else is there, or the name is not valid. */
static bool read_part(const char **at, const char *prefix, char *out, size_t size, char end) {
    if (strncmp(*at, prefix, strlen(prefix)) != 0)
        return false;
    const char *name = *at + strlen(prefix);
    size_t n = strcspn(name, "/");
    if (n >= size || name[n] != end)
        return false;
    memcpy(out, name, n);
    out[n] = 0;
    *at = name + n + 1;
    return name_valid(out);
}

bool identity_parse(const void *uri, size_t size, struct identity *out) {
    char text[IDENTITY_URI_BYTES];
    const char *at = text;
    *out = (struct identity){0};
    if (size >= sizeof text || memchr(uri, 0, size))
        return false;
    memcpy(text, uri, size);
    text[size] = 0;
    if (read_part(&at, "mailroom://", out->cluster, sizeof out->cluster, '/') &&
        read_part(&at, "node/", out->node, sizeof out->node, '/') &&
        read_part(&at, "", out->role, sizeof out->role, 0))
        return true;
    *out = (struct identity){0};
    return false;
}

const char *identity_format(const struct identity *who, char out[IDENTITY_URI_BYTES]) {
    snprintf(out, IDENTITY_URI_BYTES, "mailroom://%s/node/%s/%s", who->cluster, who->node, who->role);
    return out;
}
