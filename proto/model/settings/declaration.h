// SPDX-License-Identifier: Apache-2.0
/*
 * Where the settings of a mailbox come from. The metadata keep this beside the settings that are in force,
 * and pass it on to clients, always encoded. Most mailboxes need few bytes for it, or none. Pure.
 */
#ifndef MAILROOM_MODEL_DECLARATION_H
#define MAILROOM_MODEL_DECLARATION_H

#include "model/queue_arguments.h"
#include "model/settings/settings_request.h"

enum { DECLARATION_TEXT_BYTES_MAX = 1024, POLICY_NAME_BYTES_MAX = 255 };

/* The settings whose default an update can make a choice even in a record without names. */
enum {
    DECLARATION_CHOOSABLE = SETTINGS_OVERFLOW | SETTINGS_ACK_TIMEOUT | SETTINGS_REPLICAS |
                            LATE_ARGUMENT_FIELDS | SETTINGS_KEY_LIMIT
};

/* A mailbox has at most one policy of each layer. */
enum policy_layer { POLICY_ORDINARY, POLICY_OF_OPERATOR, POLICY_LAYERS };

struct declaration {
    struct mailbox_settings own; /* without policies */
    /* enum settings_field: an update has set them, perhaps to their default. Below STORED_UPDATED_FIELDS,
     * only DECLARATION_CHOOSABLE is recorded. */
    uint32_t chosen;
    /* `chosen` has all updates since the creation. Not stored for a mailbox that began with the defaults. */
    bool knows_updates;
    /* The rows (setting_bit) that the creation or an update has named. Use declaration_named, because the
     * record of a mailbox from an earlier level has no names. */
    uint64_t named;
    bool has_names;
    bool is_new; /* created from STORED_SAFE_DEFAULTS on: see take_safe_defaults in settings_in_force.c */
    bool typed;  /* the arguments are recorded */
    struct arguments arguments; /* declaration_decode does not check them */
    struct queue_choices said;  /* by the arguments */
    /* The arguments as release 0.3 has stored them: compact JSON. "": not known. */
    char text[DECLARATION_TEXT_BYTES_MAX + 1];
    struct {
        char name[POLICY_NAME_BYTES_MAX + 1]; /* "": none */
        uint32_t fields;                      /* the settings that it decides */
    } policies[POLICY_LAYERS];
    /* The policy cannot lengthen this stream's retention, as below STORED_STREAM_CAP_SETTING. Stored only
     * from that level on, for the streams whose retention the upgrade has kept. */
    bool lowest_counts;
    /* The queue was created from STORED_FORWARDING_SETTING on with reject-publish or reject-publish-dlx, so a
     * declaration with the other value differs. Earlier releases took the two for one. */
    bool has_exact_overflow;
    bool has_ignored;
    struct mailbox_settings ignored; /* of a later declaration that had no effect */
};

/* Both set `said` and `text`. The first points to the arguments; the second is for data of release 0.3. */
void declaration_set_arguments(struct declaration *d, struct arguments arguments);
void declaration_set_text(struct declaration *d, const char *text);
/* If not all arguments fit, the text has those that have an effect. */
void declaration_text(struct arguments arguments, char out[DECLARATION_TEXT_BYTES_MAX + 1]);
/* True: an earlier release has not recorded the arguments as data, and these take back none of its choices.
 */
bool declaration_is_completed_by(const struct declaration *d, struct arguments arguments);

/* The fields that an update has set. If the record is incomplete, that may be any that lacks its default. */
uint32_t declaration_updated(const struct declaration *d);

/* Returns the rows (setting_bit) that the mailbox names. Without a record of them, the values tell. */
uint64_t declaration_named(const struct declaration *d);
void declaration_set_named(struct declaration *d, uint64_t rows);
/* Returns the settings (enum settings_field) whose value is the mailbox's choice even if it is the default.
 */
uint32_t declaration_choices(const struct declaration *d);
/* Returns the rows that the request names with the mailbox's own value, and the mailbox does not name yet. */
uint64_t declaration_new_names(const struct declaration *d, const struct settings_request *r);

/* Leaves out the owner, which clients must not learn. */
void declaration_encode(const struct declaration *d, const struct mailbox_settings *in_force,
                        struct encoder *e);
/* *out points into the data. False: it is malformed, and *out is as for no bytes. */
bool declaration_decode(const void *data, size_t size, const struct mailbox_settings *in_force,
                        struct declaration *out);

#endif
