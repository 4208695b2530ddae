// SPDX-License-Identifier: Apache-2.0
/*
 * Finding and removing single messages, on the leader. The host reads the batches and compares their
 * messages. It collects the matches of a page, and removes them within the same turn.
 */
#ifndef MAILROOM_MAILBOX_REMOVAL_H
#define MAILROOM_MAILBOX_REMOVAL_H

#include "mailbox/mailbox.h"

/* The next batch: a stored one from this offset on, or a scheduled one from this log index on. Count 0: none.
 */
struct mailbox_peeked mailbox_search(const struct mailbox *m, bool scheduled, uint64_t from);
/* Whether the message with this offset, or the scheduled one with this number, has been removed. */
bool mailbox_hides(const struct mailbox *m, bool scheduled, uint64_t number);

struct match {
    uint64_t index; /* of its batch, if it is scheduled; otherwise 0 */
    struct due at;  /* as from message_due; for a stored message, its offset is the number */
};
bool mailbox_keeps(const struct mailbox *m, struct match match); /* it is scheduled, unsettled or retained */

/* Whether a redrive holds this stored message, and so may yet publish a copy. A new leader assumes so until
 * it knows the holders. */
bool mailbox_is_moving(const struct mailbox *m, uint64_t offset);

struct whereabouts {
    const char *subscription, *state;
    const char *client, *host; /* of its consumer, or NULL */
    uint32_t attempts;
};
/* Of a stored message in subscription i. False: there is no such subscription. */
bool mailbox_whereabouts(const struct mailbox *m, size_t i, uint64_t offset, struct whereabouts *out);

struct removed { /* as Removed in client.proto */
    uint64_t messages, running, dying, moving;
    bool is_partial; /* ask again for the rest, once the entries in flight are committed */
};
struct removal {
    const struct match *matches;
    size_t count;
    struct batch_string id; /* not empty: the dedup window is to forget it */
    bool dry_run;
    uint64_t moving; /* the matches for which mailbox_is_moving holds, also those that are removed already */
    bool cancels;    /* in place of mailbox_cancel */
};
/* The result holds once all proposals so far are committed. ERR_BUSY: it is not known yet what consumers
 * hold. */
enum err mailbox_remove(struct mailbox *m, const struct removal *in, struct removed *out, usec_t now,
                        struct mailbox_effects *fx);
/* The same for the scheduled messages with this id. ERR_BUSY: the index of their ids is not ready.
 * ERR_NO_MEMORY: that index does not fit, so the host has to search. */
enum err mailbox_cancel(struct mailbox *m, struct batch_string id, struct removed *out, usec_t now,
                        struct mailbox_effects *fx);

#endif
