// SPDX-License-Identifier: Apache-2.0
/*
 * The limits of a virtual host on stored messages and bytes, without a round trip for a publish.
 *
 * The leader of a partition reports what the partition stores to all controllers. Each controller adds the
 * reports up, and sends the sums of limited hosts to the shards of its node (controller/core/nodes/stored.h).
 * A shard adds its own changes that a sum does not include yet, and refuses batches at the limit. So a host
 * overshoots only by a batch for each shard, and by what other shards have stored without this one's
 * knowledge. To keep that small, a shard reports as soon as a host has changed by a hundredth of its limit.
 *
 * The asides of a host do not count against its limits. Together they get as much again (shedding.h).
 */
#ifndef MAILROOM_SHARD_STORED_H
#define MAILROOM_SHARD_STORED_H

#include "mailbox/mailbox.h"
#include "wire/frames.h"

struct aside_orders;
struct hosted_partition;
struct shard;
struct shard_link;

struct partition_stored {
    uint64_t epoch; /* in which this shard leads the partition; 0: it does not */
    struct stored_amount amount;
    struct stored_amount unreported;      /* the change since the last report */
    struct limited_vhost *vhost;          /* whose `unreported` includes that change; may be NULL */
    struct hosted_partition *prev, *next; /* in shard_stored.changed; prev NULL: not in it */
    struct stored_amount limit_at_change; /* of its host, when that change began */
    bool is_inherited;                    /* that change may include letters which are not new */
};

struct shard_stored {
    struct limited_vhost *vhosts; /* by prefix */
    struct hosted_partition *changed;
    uint64_t reports; /* sent so far */
    usec_t report_at;
};

/* After each publish and pump, and when the partition is closed. */
void stored_count(struct hosted_partition *h);
/* Sends a report if one is due. True: another turn is needed for the rest. */
bool stored_turn(struct shard *s);
void stored_free(struct shard_stored *all);
void on_stored_sums(struct shard_link *l, struct hosted_partition *h, const void *message, struct body *body);

/* Whether the partition's virtual host has a max-bytes. */
bool stored_limits_bytes(const struct hosted_partition *h);
/* target: the name or address of a mailbox. */
bool stored_in_same_vhost(const struct hosted_partition *h, const char *target);
/* Why the limits or the share (shares.h) of the partition's virtual host leave no room for a batch with these
 * flags; code ERR_OK: there is room. */
struct mailbox_refusal stored_refusal(const struct hosted_partition *h, uint8_t batch_flags);
/* For the asides of the partition's virtual host; may be NULL. */
const struct aside_orders *stored_orders(const struct hosted_partition *h);
/* Differs whenever other virtual hosts are at their limits. */
uint64_t stored_full_digest(const struct shard *s);

#endif
