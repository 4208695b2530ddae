// SPDX-License-Identifier: Apache-2.0
/*
 * The leader's part of the dedup window: it decides what is a repeat, and when ids are forgotten.
 *
 * In a named window, a message is a repeat if its id is known. The default window catches only retries.
 * There, a message repeats the newest equal copy, unless the publisher can mean the next run of that copy:
 *
 *   - the copy was scheduled, and is due;
 *   - a purge has followed the copy;
 *   - the publisher has taken the copy as a worker, and the copy does not wait again.
 *
 * The leader does not remember who got which copy. A delivery has the log time of its messages, and the
 * worker sends that time with a message of the same id (Publish.taken). So the rule survives failovers and
 * reconnections. A job that runs twice names its own copy twice, so its second publish repeats the successor,
 * also one that is due and still waits.
 */
#ifndef MAILROOM_MAILBOX_DEDUP_H
#define MAILROOM_MAILBOX_DEDUP_H

#include "mailbox/ledger/ledger.h"

struct admitted;
struct dispatcher;

/* For the message at this position of the batch. hash: from message_id. */
bool ids_is_repeat(const struct dispatcher *d, const struct admitted *a, uint32_t position,
                   const struct batch_message *m, struct id_hash hash);
/* Call it before the first entry of a purge. takes_scheduled: scheduled messages are purged too. */
void ids_purge(struct dispatcher *d, bool takes_scheduled);
uint64_t ids_remembered(const struct dispatcher *d);
void ids_arm(struct dispatcher *d);
bool ids_must_shrink(const struct dispatcher *d);
void ids_turn(struct dispatcher *d);

#endif
