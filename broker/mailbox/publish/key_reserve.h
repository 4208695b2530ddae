// SPDX-License-Identifier: Apache-2.0
/*
 * Under a key limit, the last tenth of max-messages and of max-bytes is a reserve for keys with short queues.
 *
 * A message enters the reserve if its key has no other message, or if the key's queue with that message is no
 * larger than the room that is left. So a flood stops at nine tenths, and each further flood takes at most
 * half of the rest. Messages without a key count as one key.
 *
 *   a key's queue has               the leader knows them from
 *   stored messages                 the key's state in the subscription that has the most
 *   messages that no scan has met   notes that this file takes from four fifths of a limit on
 *   scheduled messages              nowhere. So the whole schedule counts against each new scheduled message
 *
 * The reserve does not apply to drop-oldest, which refuses nothing; to restores, which pass all limits; or to
 * dead letters, because a refused one would hold up the letters of other keys in its source.
 */
#ifndef MAILROOM_MAILBOX_KEY_RESERVE_H
#define MAILROOM_MAILBOX_KEY_RESERVE_H

#include "mailbox/publish/layer.h"

/* True: each new message of this batch has to pass key_reserve_admit. */
bool key_reserve_concerns(const struct dispatcher *d, const struct batch_header *h);
/* `used`: the limits' sum before this message. `earlier`: the admitted messages of its batch. `bytes`: what
 * the message adds to the sum. ERR_FULL: its key's queue is too long. ERR_BUSY: a new leader cannot tell yet.
 */
enum err key_reserve_admit(struct dispatcher *d, const struct batch_message *m, bool is_scheduled,
                           struct amount used, uint32_t earlier, uint64_t bytes);
/* Forgets the messages that were not proposed, or that the scans have met. Call it around each publish. */
void key_reserve_review(struct dispatcher *d);
bool key_reserve_refuses(const struct dispatcher *d); /* the last refused message would be refused again */
size_t key_reserve_memory(const struct dispatcher *d);
void key_reserve_free(struct dispatcher *d);

#endif
