// SPDX-License-Identifier: Apache-2.0
/* The asides (model/aside.h) in the metadata. */
#ifndef MAILROOM_CLUSTER_METADATA_ASIDES_H
#define MAILROOM_CLUSTER_METADATA_ASIDES_H

#include "cluster/metadata/metadata_apply.h"
#include "model/aside.h"

#define TEXT_ORPHANS_COUNT "; redrive or delete the asides of deleted mailboxes"

/* Returns NAME for the name NAME.aside. Returns NULL if NAME is missing, or is an aside itself. */
const struct metadata_mailbox *asides_source(const struct metadata *m, const char *name);
/* Returns the aside of this mailbox, which may be missing itself; or NULL. */
const struct metadata_mailbox *asides_find(const struct metadata *m, const char *mailbox);
/* Adds the derived settings of model/aside.h to the settings in force. */
void asides_derive(const struct metadata *m, const char *mailbox, const struct declaration *d,
                   struct mailbox_settings *in_force);
/* Returns a limit of the source for all its subscriptions, because each of them makes letters of its own. */
uint64_t asides_room_for(const struct metadata_mailbox *source, uint64_t limit);
/* Returns the size of a new aside that holds all that the source may still have. The source may be NULL. */
uint64_t asides_default_bytes(const struct metadata *m, const struct metadata_mailbox *source);
/* A creation makes an aside if it asks for one, or if NAME exists and claims the name. */
bool asides_is_created(const struct metadata *m, const struct command *create);
/* Sets the limits of a new aside, unless its creation names them. */
void asides_take_defaults(const struct metadata *m, const char *name, struct declaration *d);
/* Adapts the aside of this mailbox. Call this function after the mailbox was created or deleted, and after it
 * got other settings or a subscription. A default limit only grows. */
void asides_follow(struct apply *a, const char *mailbox);
/* Below STORED_FOLLOWING_ASIDES, after a mailbox was created or its max-bytes has changed. */
void asides_follow_limit(struct apply *a, const struct metadata_mailbox *source);
/* Call this function after a mailbox with this name was created or deleted. */
void asides_note_name(struct apply *a, const char *name);
/* The migration to STORED_SAFE_DEFAULTS, for a mailbox that has an asides_source. */
void asides_adopt(struct apply *a, struct mailbox_slot *slot);

#endif
