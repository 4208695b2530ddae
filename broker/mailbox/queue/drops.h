// SPDX-License-Identifier: Apache-2.0
/*
 * Drops: messages that end without an ack or a dead letter. When their entry is committed, the leader reports
 * their number and one sample with NOTICE_DROPPED. A message counts once for each subscription that drops it.
 *
 * The notice precedes the entry's DEAD_BATCHES, so the host can still begin to read the sample's batch.
 */
#ifndef MAILROOM_MAILBOX_DROPS_H
#define MAILROOM_MAILBOX_DROPS_H

#include "mailbox/mailbox.h"

enum drop_cause {
    DROPPED_EXHAUSTED,  /* the last attempt has failed, and there is no dead-letter target */
    DROPPED_UNROUTABLE, /* a dead letter matches no binding, or would circle */
    DROPPED_EMPTIED,    /* durability none: lost with a leader. Only the host knows of that */
    DROPPED_SHED,       /* by an aside in a shortage. Only the host tells that from an overflow */
    DROPPED_REJECTED,
    DROPPED_EXPIRED,
    DROPPED_OVERFLOW,
    DROPPED_PURGED,
    DROPPED_DELETED, /* with their subscription or mailbox */
    DROP_CAUSES
};

enum { DROP_NAME_BYTES = 64 };

struct drop_consumer { /* its names, cut */
    bool known;
    char client[DROP_NAME_BYTES], host[DROP_NAME_BYTES], user[DROP_NAME_BYTES];
};

struct drop_sample {
    bool known; /* false: the messages were scheduled, and had no offset */
    uint64_t offset;
    uint64_t index;    /* of its batch in the log; 0: the batch is gone */
    uint32_t position; /* in that batch */
    struct body *body; /* the batch, if the mailbox has it in memory */
    char subscription[NAME_BYTES_MAX + 1];
    struct drop_consumer consumer; /* the last one that held the message */
};

struct mailbox_drop {
    enum drop_cause cause;
    uint64_t messages;
    uint64_t exhausted; /* those of them that have used up their attempts */
    struct drop_sample sample;
};

/* Durability none: the messages that only this leader has. */
uint64_t mailbox_volatile_messages(const struct mailbox *m);
/* Durability none, at a leader: the last epoch that began without the subscription's earlier messages. */
uint64_t mailbox_began_epoch(const struct mailbox *m, const char *subscription);
/* At a leader: at least so many of the last offsets are ready in each subscription. */
uint64_t mailbox_waiting_tail(const struct mailbox *m);
/* The oldest unsettled message of a leader, or else the oldest retained one. The body has no reference. */
struct drop_sample mailbox_oldest_sample(const struct mailbox *m);

/* ---- for the files of this folder ---- */

struct dispatcher;
struct queue;
struct range;

/* Call these before the messages change their state. */
void drops_note_return(struct queue *q, const struct range *r);
void drops_note_dying(struct queue *q, const struct range *r);
/* The next SETTLE entry drops these messages. That entry has no room for the cause. */
void drops_note(struct queue *q, const struct range *r, enum drop_cause cause);

/* Before the ledger applies an entry. */
void drops_report(struct dispatcher *d, const struct entry *e);
void drop_free(struct mailbox_drop *drop); /* of an effect; may be NULL */
void drops_free(struct dispatcher *d);

#endif
