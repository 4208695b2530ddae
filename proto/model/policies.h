// SPDX-License-Identifier: Apache-2.0
/*
 * Policies: settings for the mailboxes of a virtual host whose declared names match a pattern. This is their
 * table, and their effect on one mailbox. It never runs a pattern: cluster/control_policies.c does. Pure.
 */
#ifndef MAILROOM_MODEL_POLICIES_H
#define MAILROOM_MODEL_POLICIES_H

#include "model/declaration.h"
#include "model/queue_names.h"

enum {
    POLICIES_MAX = 4096,
    POLICIES_BYTES_MAX = 512 << 10, /* encoded, so that one frame holds them */
    POLICY_PATTERN_BYTES_MAX = 2048
};

/* MR_POLICY_* in mailroom.h */
enum { POLICY_OPERATOR = 1, POLICY_ONLY_CLASSIC = 2, POLICY_ONLY_QUORUM = 4, POLICY_FLAGS = 7 };

/* Virtual host, layer and name identify it. */
struct policy {
    char name[POLICY_NAME_BYTES_MAX + 1];
    char vhost[ROUTE_NAME_BYTES];
    char prefix[ROUTE_PREFIX_BYTES]; /* of vhost; not encoded */
    char pattern[POLICY_PATTERN_BYTES_MAX + 1];
    int64_t priority;
    uint32_t flags;
    uint32_t fields; /* enum settings_field: the settings that it has */
    struct mailbox_settings settings;
};

struct policies {
    struct policy *items; /* oldest first */
    size_t count, capacity;
};

static inline enum policy_layer policy_layer(const struct policy *p) {
    return p->flags & POLICY_OPERATOR ? POLICY_OF_OPERATOR : POLICY_ORDINARY;
}

/* ERR_INVALID. It does not check the pattern. */
enum err policy_check(const struct policy *p, struct err_detail *detail);
void policy_encode(const struct policy *p, struct encoder *e);
bool policy_decode(struct decoder *d, struct policy *out);
/* Whether it applies to this mailbox if its pattern matches. */
bool policy_aims_at(const struct policy *p, const char *mailbox, const struct mailbox_settings *s);

/* mailbox: any name in the virtual host, or its prefix. NULL: there is no such policy. */
const struct policy *policies_find(const struct policies *all, const char *mailbox, enum policy_layer layer,
                                   const char *name);
/* Adds it, or replaces the one of its name in place. ERR_INVALID, ERR_FULL. */
enum err policies_put(struct policies *all, const struct policy *p, struct err_detail *detail);
/* ERR_NOT_FOUND. */
enum err policies_remove(struct policies *all, const struct policy *p, struct err_detail *detail);
void policies_encode(const struct policies *all, struct encoder *e);
/* Appends to *out, which must be freed in any case. */
bool policies_decode(struct decoder *d, struct policies *out);
void policies_free(struct policies *all);

/* The settings in force for a mailbox with these policies (NULL: none of that layer). They are valid if
 * d->own is. Sets d->policies. docs/policies.md has the rules. */
void policies_settle(const struct policy *const policies[POLICY_LAYERS], const char *mailbox,
                     struct declaration *d, struct mailbox_settings *out);

#endif
