// SPDX-License-Identifier: Apache-2.0
/*
 * RabbitMQ's tag "monitoring" shows nodes and connections, but the mailboxes of no further virtual host. The
 * right `observe` means just that for an imported user, and for any user with this word among its tag names.
 * So the name only narrows a right. Pure.
 */
#ifndef MAILROOM_MODEL_MONITORING_TAG_H
#define MAILROOM_MODEL_MONITORING_TAG_H

#include <string.h>

#define MONITORING_TAG "monitoring"

/* names: separated by commas, or NULL. Returns NULL if the tag is not among them. */
static inline const char *monitoring_tag_find(const char *names) {
    for (const char *at = names; at && *at; at += strspn(at, ",")) {
        size_t size = strcspn(at, ",");
        if (size == strlen(MONITORING_TAG) && memcmp(at, MONITORING_TAG, size) == 0)
            return at;
        at += size;
    }
    return NULL;
}

static inline void monitoring_tag_remove(char *names) {
    for (const char *found; (found = monitoring_tag_find(names));) {
        char *at = names + (found - names), *rest = at + strlen(MONITORING_TAG);
        if (*rest)
            rest++;
        else if (at > names)
            at--;
        memmove(at, rest, strlen(rest) + 1);
    }
}

#endif
