// SPDX-License-Identifier: Apache-2.0
/* The asides (model/aside.h) in the metadata. */
#ifndef MAILROOM_CLUSTER_METADATA_ASIDES_H
#define MAILROOM_CLUSTER_METADATA_ASIDES_H

#include "cluster/metadata_apply.h"
#include "model/aside.h"

/* Returns NAME for the name NAME.aside. Returns NULL if NAME is missing, or is an aside itself. */
const struct metadata_mailbox *asides_source(const struct metadata *m, const char *name);
/* Returns the aside of this mailbox, which may be missing itself; or NULL. */
const struct metadata_mailbox *asides_find(const struct metadata *m, const char *mailbox);
/* Returns the setting aside_taken for this mailbox. */
bool asides_name_is_taken(const struct metadata *m, const char *mailbox, const struct mailbox_settings *s);
/* A creation makes an aside if it asks for one, or if NAME exists and keeps its failed messages. */
bool asides_is_created(const struct metadata *m, const struct command *create);
/* Sets the limits of a new aside, unless its creation names them. */
void asides_take_defaults(const struct metadata *m, const char *name, struct declaration *d);
/* Call this function after a mailbox was created, or its max-bytes has changed. A default limit only grows.
 */
void asides_follow_limit(struct apply *a, const struct metadata_mailbox *source);
/* Call this function after a mailbox with this name was created or deleted. */
void asides_note_name(struct apply *a, const char *name);
/* The migration to STORED_SAFE_DEFAULTS, for a mailbox that has an asides_source. */
void asides_adopt(struct apply *a, struct mailbox_slot *slot);

#endif
