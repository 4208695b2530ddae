// SPDX-License-Identifier: Apache-2.0
/*
 * What a gateway reports about a consumer's workload, for least-loaded dispatch.
 *
 * Partitions that ask for credit at the same moment would all choose the same consumer. So the gateway works
 * out each partition's favourites, and the other partitions are told that these have their messages already.
 * The guess ends with the partition's delivery, or when the credit comes back.
 */
#ifndef MAILROOM_GATEWAY_CORE_FAVOURITES_H
#define MAILROOM_GATEWAY_CORE_FAVOURITES_H

#include "gateway/core/consumers.h"

/* Call it before consumers_ready or consumers_ready_any, with their arguments. */
void favourites_guess(struct consumers *t, struct group *group, uint32_t partition, uint64_t messages,
                      uint32_t message_bytes, usec_t now);
struct workload_report favourites_report(const struct part *p, usec_t now); /* for the leader of p */

#endif
