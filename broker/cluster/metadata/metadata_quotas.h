// SPDX-License-Identifier: Apache-2.0
/* The quotas of users' rules: they bound the number of matching mailboxes, and the sum of their byte caps. */
#ifndef MAILROOM_CLUSTER_METADATA_QUOTAS_H
#define MAILROOM_CLUSTER_METADATA_QUOTAS_H

#include "cluster/metadata/metadata_apply.h"

/* False: the command is refused. old: NULL for a new mailbox. */
bool within_quotas(struct apply *a, const char *name, const struct declaration *d,
                   const struct mailbox_settings *in_force, const struct metadata_mailbox *old);
/* Whether a mailbox with this name would count against a rule's quota, or against max-queues. */
bool quota_counts(const struct metadata *m, const char *name);
/* The temporary mailbox in memory that a creation deletes, so that the new one needs no room in any quota.
 * NULL: the creation names none that all quotas count as they will count the new one. */
const struct metadata_mailbox *quota_predecessor(const struct metadata *m, const struct command *create);
/* The cap for a new mailbox of direct reply-to; 0: no quota asks for one. */
uint64_t quota_for_replies(const struct metadata *m, const char *name);

/* Lets a command that changes many mailboxes add up each quota once. Starts as 0; free `items`. */
struct quota_sums {
    struct quota_use *items;
    size_t count, capacity;
};

/* Before policies give this cap to a mailbox without one of its own. False: a quota has no room for that. */
bool quotas_follow_policy(const struct metadata *m, struct quota_sums *sums, const struct metadata_mailbox *b,
                          uint64_t max_bytes);

#endif
