// SPDX-License-Identifier: Apache-2.0
/*
 * Finds the descriptor of an nng stream by its addresses, because nng has no call that returns it. The loop
 * only waits on it: nng reads, writes and closes it.
 */
#ifndef MAILROOM_WIRE_DESCRIPTOR_H
#define MAILROOM_WIRE_DESCRIPTOR_H

#include <nng/nng.h>

struct loop;

/* The number that the next new descriptor will probably get. */
int descriptor_next(const struct loop *loop);
/* The search begins at `guess` and skips what the loop watches. -1: not found, or not for certain. */
int descriptor_find(const struct loop *loop, nng_stream *stream, int guess);

#endif
