// SPDX-License-Identifier: Apache-2.0
/*
 * The rules by which the logs of earlier releases are replayed. A command must have the effect that it had
 * when it was committed, so each rule asks for the level that the metadata have at that entry. These rules
 * stay for ever. migrations.c changes the metadata when their level rises.
 */
#ifndef MAILROOM_CLUSTER_PAST_H
#define MAILROOM_CLUSTER_PAST_H

#include "cluster/metadata/metadata.h"
#include "model/past.h"

/* The release levels (base/level.h) from which the metadata have these parts. */
enum {
    STORED_OPERATION_IDS = 2,
    STORED_USERS = 3,
    STORED_REUSED_NODE_ENTRIES = 3,
    STORED_MAILBOX_LIFETIMES = 4,
    STORED_DEAD_LETTER_CYCLES = 4,
    STORED_DECLARATIONS = 5,
    STORED_VHOST_RECORDS = 6,
    STORED_TYPED_ARGUMENTS = 6,
    STORED_SITES = 6,
    STORED_DISPATCH_ARGUMENT = 7,
    STORED_UPDATED_FIELDS = 8,
    STORED_RELEASED_CRASHES = 8,
    STORED_LINGERING = 11,
    STORED_OWNER_RUNS = 9
};

#define PAST_RULE(predicate, level)                                                                          \
    static inline bool predicate(const struct metadata *m) {                                                 \
        return metadata_level(m) >= (level);                                                                 \
    }

PAST_RULE(past_has_operation_ids, STORED_OPERATION_IDS)
PAST_RULE(past_reuses_node_entries, STORED_REUSED_NODE_ENTRIES)
PAST_RULE(past_allows_dead_letter_cycles, STORED_DEAD_LETTER_CYCLES)
PAST_RULE(past_has_user_age, STORED_USER_AGE)
PAST_RULE(past_has_declarations, STORED_DECLARATIONS) /* and policies */
PAST_RULE(past_has_vhost_records, STORED_VHOST_RECORDS)
PAST_RULE(past_has_typed_arguments, STORED_TYPED_ARGUMENTS)
PAST_RULE(past_has_typed_policies, STORED_TYPED_POLICIES) /* each host has its own walk */
PAST_RULE(past_quotas_count_caps, STORED_TYPED_POLICIES)  /* of policies, and of mailboxes for replies */
PAST_RULE(past_has_sites, STORED_SITES)
PAST_RULE(past_policies_lengthen_streams, STORED_STREAM_CAP_SETTING)
PAST_RULE(past_keeps_dispatch_argument, STORED_DISPATCH_ARGUMENT)
PAST_RULE(past_forwards_refused, STORED_FORWARDING_SETTING)
PAST_RULE(past_marks_all_updates, STORED_UPDATED_FIELDS)
PAST_RULE(past_release_renumbers_crashes, STORED_RELEASED_CRASHES)
PAST_RULE(past_has_owner_runs, STORED_OWNER_RUNS)
PAST_RULE(past_has_safe_defaults, STORED_SAFE_DEFAULTS)
PAST_RULE(past_asides_follow, STORED_FOLLOWING_ASIDES)

#endif
