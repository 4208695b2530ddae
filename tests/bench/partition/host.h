// SPDX-License-Identifier: Apache-2.0
/*
 * One real shard core with one partition, in this process. Its disk is in memory, and its clock jumps over
 * idle time. The host measures the processor time of each turn; the disk's work and that of the callers do
 * not count.
 */
#ifndef MAILROOM_BENCH_HOST_H
#define MAILROOM_BENCH_HOST_H

#include "shard/core/core.h"

enum { SELF = 1, PARTITION = 7 };
enum sender { GATEWAY, CONTROLLER, SENDERS };

struct cost {
    usec_t longest_turn, total;
    int64_t uncounted_bytes; /* the most memory in use that the shard's accounts lacked */
};

/* Called after a turn, for each frame that the shard has sent. */
typedef void host_receiver(uint16_t type, const void *message);

/* The shard gets 1/part of a node's default memory and segment. With the whole of these, only a large size
 * would read from its disk, merge batches and reclaim segments, and so seem to grow faster. */
void host_open(host_receiver *receiver, unsigned part);
struct shard *host_shard(void);
usec_t host_wall(void);

/* The frame arrives in the next turn. The host takes the body, which may be NULL. */
void host_send(enum sender from, uint16_t type, const ProtobufCMessage *message, struct body *body);
#define TELL(from, type, name, ...) host_send(from, FRAME_##type, &NEW(name, __VA_ARGS__)->base, NULL)
/* In the next turn, the gateway's connection ends, and a new one opens. */
void host_lose_gateway(void);
void host_ask_for_checkpoint(void);

void host_turn(void);
/* Runs turns until the shard has had nothing to do for a moment. */
void host_finish(void);
/* Lets this much time pass at once, and then finishes. */
void host_wait(usec_t duration);

void host_measure_from_here(void);
struct cost host_cost(void);

#endif
