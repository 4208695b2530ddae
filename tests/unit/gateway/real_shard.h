// SPDX-License-Identifier: Apache-2.0
/*
 * The broker's own shard (shard/core/) behind a listener in the test's loop. It has the only replica of each
 * partition, in a journal on a disk in memory. If it fails, another shard may get the disk and lead.
 */
#ifndef MAILROOM_TESTS_UNIT_GATEWAY_REAL_SHARD_H
#define MAILROOM_TESTS_UNIT_GATEWAY_REAL_SHARD_H

#include "mailbox/mailbox.h"
#include "mem_disk.h"
#include "wire/loop.h"

struct real_shard;

/* Listens, but leads no partition yet. */
struct real_shard *real_shard_new(struct loop *loop, uint64_t member, const char *url);
void real_shard_free(struct real_shard *s);
const char *real_shard_url(const struct real_shard *s);
bool real_shard_greeted(const struct real_shard *s); /* the gateway has connected */

/* Lead partitions 0 and 1 of the gateway's world in this epoch, with the data on the disk. */
void real_shard_lead(struct real_shard *s, struct mem_disk *disk, uint64_t epoch);
/* The process fails and restarts with an empty disk. Returns the previous disk; NULL: it had none. */
struct mem_disk *real_shard_die(struct real_shard *s);
/* Closes the link to the gateway and loses all frames in transit. The process continues. */
void real_shard_disconnect(struct real_shard *s);
/* Call this in each turn of the loop. */
void real_shard_turn(struct real_shard *s);
/* Orders the shard to drop partition 0, whose record names it as a learner. A late order follows from an
 * older record, any other from a newer one. True: it has obeyed. */
bool real_shard_drop(struct real_shard *s, bool is_late);
/* Sums over all partitions that it leads. */
struct subscription_stats real_shard_stats(const struct real_shard *s);

#endif
