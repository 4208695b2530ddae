// SPDX-License-Identifier: Apache-2.0
/* Functions shared by the files that apply commands. */
#ifndef MAILROOM_CLUSTER_METADATA_APPLY_H
#define MAILROOM_CLUSTER_METADATA_APPLY_H

#include <stdio.h>

#include "base/text.h"
#include "cluster/metadata/metadata_private.h"

struct quota_sums;

struct apply {
    struct metadata *m;
    struct metadata_result *result;
    struct metadata_changes *changes;
};

__attribute__((format(printf, 3, 4))) static inline void refuse(struct apply *a, enum err code,
                                                                const char *format, ...) {
    a->result->code = code;
    TEXT_FORMAT(a->result->text, sizeof a->result->text, format);
}

/* ---- metadata_apply.c ---- */
void apply_command(struct apply *a, const struct command *c);
uint64_t operation_begins(const struct apply *a);
/* Gives the record its next version. Members that leave it have to delete their data. */
void apply_new_record(struct apply *a, struct metadata_partition *p, const struct replica_record *next);
void touch_mailbox(struct apply *a, const struct metadata_mailbox *b);
/* NULL: it does not exist, and the command is refused. */
struct mailbox_slot *mailbox_wanted(struct apply *a, const char *name);

/* ---- metadata_settings.c; false: the command is refused ---- */
bool mailbox_settings_valid(struct apply *a, const char *name, const struct mailbox_settings *s);
/* Checks a new mailbox's choice of policies, and the quotas of users. */
bool mailbox_admitted(struct apply *a, const struct command *create);
/* Gives a new mailbox its settings and its declaration. */
void mailbox_declare(struct apply *a, struct metadata_mailbox *b, const struct command *create);
/* Refuses other settings. Records the arguments, if an earlier release has not. */
void mailbox_declare_again(struct apply *a, struct metadata_mailbox *b, const struct command *create);
void mailbox_declaration(const struct metadata_mailbox *b, struct declaration *out);
/* Gives the mailbox this declaration and these settings in force. */
void mailbox_put(struct apply *a, struct metadata_mailbox *b, const struct declaration *d,
                 const struct mailbox_settings *next);
/* The policies that the declaration names. */
void policies_named(const struct metadata *m, const char *mailbox, const struct declaration *d,
                    const struct policy *out[POLICY_LAYERS]);
void stream_set_lowest_counts(struct apply *a, const struct metadata_mailbox *b, bool lowest_counts);
/* Takes that mark from the streams of a policy that was just set. The walk then changes their settings. */
void streams_follow_policy(struct apply *a, const struct policy *p);
void mailbox_take_policies(struct apply *a, struct metadata_mailbox *b, const struct policy_choice *choice,
                           struct quota_sums *sums);
void apply_mailbox_update(struct apply *a, const struct command *c);
void apply_mailbox_ignored(struct apply *a, const struct command *c);

/* ---- metadata_policies.c; name: of a mailbox or exchange ---- */
void policies_chosen(const struct metadata *m, const char *name, const struct policy_choice *choice,
                     const struct policy *out[POLICY_LAYERS]);
bool policies_choice_current(struct apply *a, const char *name, const struct command *create);
void exchange_take_policy(struct apply *a, const char *name, const struct policy_choice *choice);
void policies_begin_walk(struct metadata *m, const char *prefix, bool with_exchanges);
void apply_policy(struct apply *a, const struct command *c);
void apply_policies_matched(struct apply *a, const struct command *c);

/* ---- metadata_sites.c ---- */
/* Sets the site under which the node is recorded. A member keeps its site. */
void sites_place_node(struct apply *a, struct node_info *info);
/* The member is a shard at another site than the replicas. */
bool sites_may_copy(const struct metadata *m, const struct replica_set *replicas, member_t member);
/* If the replicas have moved to the site of the copy, one of the old replicas becomes the copy. */
void sites_keep_copy(const struct metadata *m, const struct metadata_partition *p,
                     struct replica_record *next);
void apply_site_name(struct apply *a, const struct command *c);
void apply_site_switch(struct apply *a, const struct command *c);
void apply_site_switched(struct apply *a, const struct command *c);
void apply_copies(struct apply *a, const struct command *c);

/* ---- metadata_vhosts.c ---- */
/* Before each command. False: it is refused, or there is nothing more to do. */
bool vhosts_admit(struct apply *a, const struct command *c);
/* After each command that has succeeded: creates the hosts that it has used. */
void vhosts_note_use(struct apply *a, const struct command *c);
/* Gives a host a record if it has none. name NULL: only stored_name is known. */
void vhosts_mention(struct apply *a, const char *stored_name, const char *name);
bool vhost_is_marker(const char *exchange, bool internal); /* see VHOST_MARKER */
void apply_vhost_set(struct apply *a, const struct command *c);
void apply_vhost_delete(struct apply *a, const struct command *c);
void apply_vhost_sweep(struct apply *a, const struct command *c);

/* ---- migrations.c ---- */
void migrate_to_level(struct apply *a,
                      uint32_t level); /* a lower level than the current one changes nothing */

#endif
