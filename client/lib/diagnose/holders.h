// SPDX-License-Identifier: Apache-2.0
/* In a shortage: the virtual hosts and mailboxes that hold the most. */
#ifndef MAILROOM_LIB_HOLDERS_H
#define MAILROOM_LIB_HOLDERS_H

#include "client/lib/diagnose/diagnose.h"

enum shortage { SHORT_OF_MEMORY, SHORT_OF_DISK, SHORT_IN_VHOST /* that of `mailbox` */ };

/* A phrase in `info`, from the statistics of all mailboxes that the user may see. NULL: none holds anything.
 */
const char *holders_text(struct info *info, const Mr__Response *stats, enum shortage shortage,
                         const char *mailbox);

#endif
