// SPDX-License-Identifier: Apache-2.0
/* A rewind gives a subscription its settled messages again, as far as they are retained. For the leader. */
#ifndef MAILROOM_MAILBOX_REWIND_H
#define MAILROOM_MAILBOX_REWIND_H

#include "mailbox/mailbox.h"

struct rewind { /* as SubscriptionRewind in client.proto */
    const char *subscription;
    enum subscription_from from;
    uint64_t value, id;
    bool dry_run;
};
struct rewound { /* as Rewound there */
    uint64_t messages, ended;
    int64_t starts; /* log time */
    bool incomplete;
};
/* The result holds once mailbox_purging has ended and all proposals are committed. ERR_NOT_FOUND; ERR_BUSY.
 */
enum err mailbox_rewind(struct mailbox *m, const struct rewind *in, struct rewound *out, usec_t now,
                        struct mailbox_effects *fx);

#endif
