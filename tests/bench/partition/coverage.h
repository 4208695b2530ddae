// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the requests that no row sends. The list of requests comes from the product: each frame that a shard
 * takes from gateways and controllers, each field of the two frames that carry many kinds of request, each
 * kind of settlement, and each setting that can change.
 */
#ifndef MAILROOM_BENCH_COVERAGE_H
#define MAILROOM_BENCH_COVERAGE_H

#include "shard/core/core.h"

/* Call before the first fork: the notes of all children count. */
void coverage_begin(void);
void coverage_note_frame(uint16_t type, const ProtobufCMessage *message);
void coverage_note_settings(const struct mailbox_settings *before, const struct mailbox_settings *after);
/* Prints each request that was not sent. False: there is one. */
bool coverage_is_complete(void);

#endif
