// SPDX-License-Identifier: Apache-2.0
/*
 * The positions of a reader (mailbox/consumers/readers.h) at its gateway. The first leader that answers turns
 * the start into a position. From then on, only a delivery that continues at the position moves it.
 */
#ifndef MAILROOM_GATEWAY_CORE_POSITIONS_H
#define MAILROOM_GATEWAY_CORE_POSITIONS_H

#include "gateway/core/consumers.h"

/* Makes the consumer a reader. Call it for each partition. */
void position_set_start(struct consumer *c, uint32_t partition, struct reader_start start);
/* A leader has answered Attach. False: with another position; attach again. */
bool position_started(struct consumer *c, uint32_t partition, uint64_t position, uint64_t epoch,
                      int64_t log_time);
/* A run has arrived. False: drop it. If it does not continue at the position, the reader attaches again. */
bool position_advance(struct consumers *t, struct consumer *c, uint32_t partition,
                      const struct unacked_range *run, uint64_t skipped, int64_t log_time);

#endif
