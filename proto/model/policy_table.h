// SPDX-License-Identifier: Apache-2.0
/* The policies of a cluster, by age and by virtual host, and how far their changes have come. Pure. */
#ifndef MAILROOM_MODEL_POLICY_TABLE_H
#define MAILROOM_MODEL_POLICY_TABLE_H

#include "model/policies.h"

enum {
    POLICIES_MAX = 4096,
    POLICIES_BYTES_MAX = 2 << 20,        /* encoded, so that one frame holds them */
    POLICIES_SMALL_BYTES_MAX = 512 << 10 /* below STORED_TYPED_POLICIES */
};

#define POLICY_WALK_EXCHANGES UINT64_MAX

/* After a change, the mailboxes get their policies anew in the order of their ids; then the exchanges, by
 * name. */
struct policy_walk {
    uint64_t version; /* of the scope's policies; 0: there is none */
    uint64_t next;    /* mailboxes from this id on are still to do, or POLICY_WALK_EXCHANGES; 0: nothing is */
    bool with_exchanges;
    char exchange[NAME_BYTES_MAX + 1]; /* exchanges from this name on are still to do */
};

/* The policies among which a choice is made: those of one virtual host; below STORED_TYPED_POLICIES, all. */
struct policy_scope {
    char prefix[ROUTE_PREFIX_BYTES];
    struct policy **items; /* oldest first */
    size_t count, capacity;
    size_t alternates; /* items that give one */
    struct policy_walk walk;
};

struct policy_scopes {
    struct policy_scope **items; /* by prefix */
    size_t count, capacity;
};

/* Initially zeroed. */
struct policies {
    struct policy_scope all;
    struct policy_scopes hosts;   /* those with a policy or an unfinished walk */
    struct policy_scopes walking; /* the latter */
    size_t bytes;
};

/* stored_name: of any mailbox or exchange in the virtual host, or its prefix. The result may be empty, and is
 * valid until the next change. */
const struct policy_scope *policies_of_host(const struct policies *table, const char *stored_name);
/* NULL: there is no such policy. */
const struct policy *policies_find(const struct policies *table, const char *stored_name,
                                   enum policy_layer layer, const char *name);
/* Adds a copy, or replaces the policy of that name in place. ERR_INVALID, ERR_FULL. */
enum err policies_put(struct policies *table, const struct policy *p, struct err_detail *detail);
/* ERR_NOT_FOUND. */
enum err policies_remove(struct policies *table, const struct policy *p, struct err_detail *detail);
void policies_set_walk(struct policies *table, const char *prefix, const struct policy_walk *walk);

/* Their number, then the policies that this release level can express, without the settings in `hidden`. */
void policies_encode_at(const struct policy_scope *scope, unsigned level, uint32_t hidden, struct encoder *e);
/* Adds to *out, which must be freed in any case. */
bool policies_decode(struct decoder *d, struct policies *out);
void policies_encode_walks(const struct policies *table, struct encoder *e);
bool policies_decode_walks(struct decoder *d, struct policies *table);
void policies_free(struct policies *table);

#endif
