// SPDX-License-Identifier: Apache-2.0
/*
 * Where the settings of a mailbox come from. The metadata keep this beside the settings that are in force,
 * and pass it on to clients, always encoded. Most mailboxes need few bytes for it, or none. Pure.
 */
#ifndef MAILROOM_MODEL_DECLARATION_H
#define MAILROOM_MODEL_DECLARATION_H

#include "model/settings.h"

enum { DECLARATION_ARGUMENTS_BYTES_MAX = 1024, POLICY_NAME_BYTES_MAX = 255 };

/* A mailbox has at most one policy of each layer. */
enum policy_layer { POLICY_ORDINARY, POLICY_OF_OPERATOR, POLICY_LAYERS };

struct declaration {
    struct mailbox_settings own; /* without policies */
    uint32_t chosen;             /* enum settings_field: an update has set them, perhaps to their default */
    char arguments[DECLARATION_ARGUMENTS_BYTES_MAX + 1]; /* a compact JSON object; "": not known */
    struct {
        char name[POLICY_NAME_BYTES_MAX + 1]; /* "": none */
        uint32_t fields;                      /* the settings that it decides */
    } policies[POLICY_LAYERS];
    bool has_ignored;
    struct mailbox_settings ignored; /* of a later declaration that had no effect */
};

/* Leaves out the owner, which clients must not learn. */
void declaration_encode(const struct declaration *d, const struct mailbox_settings *in_force,
                        struct encoder *e);
/* False: it is malformed, and *out is as for no bytes. */
bool declaration_decode(const void *data, size_t size, const struct mailbox_settings *in_force,
                        struct declaration *out);

#endif
