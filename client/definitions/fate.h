// SPDX-License-Identifier: Apache-2.0
/* Foresees what becomes of a mailbox's dead letters, without reading the messages. */
#ifndef MAILROOM_DEFINITIONS_FATE_H
#define MAILROOM_DEFINITIONS_FATE_H

#include "client/definitions/outlook.h"

enum fate {
    FATE_DROPPED,
    FATE_UNSURE, /* each message's own key or headers decide, or the user may not list the exchanges */
    FATE_KEPT    /* the dead letters arrive, or wait for their target */
};

/* targets: may be NULL; gets the mailboxes that the dead letters can reach. */
enum fate fate_of_dead_letters(struct outlook *o, const struct mailbox_settings *s, struct routes *targets);

#endif
