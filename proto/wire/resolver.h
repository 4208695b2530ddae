// SPDX-License-Identifier: Apache-2.0
/*
 * The addresses of one url, to be tried in rounds. nng would dial only the first address of a name, and
 * would look it up within the deadline of the dial.
 *
 * A round looks the name up again, on a thread and without a deadline. If the name server is slow or fails,
 * the round uses the last known addresses. glibc caches nothing, so the resolvers of a loop share the lookups
 * of a name, and their results. A url without a name is its own only address.
 *
 * Thread: the loop's.
 */
#ifndef MAILROOM_WIRE_RESOLVER_H
#define MAILROOM_WIRE_RESOLVER_H

#include "wire/loop.h"

struct resolver;

enum { RESOLVER_ADDRESSES_MAX = 16 };

#define RESOLVER_REUSE_USEC (1 * USEC_S)    /* a result, also a failure, is used for this long */
#define RESOLVER_FRESH_USEC (100 * USEC_MS) /* wait this long for a lookup if addresses are known */
#define RESOLVER_FIRST_USEC (3 * USEC_S)    /* and if none is; the lookup goes on for a later round */

/* `ready` is called when resolver_waits has become false. */
struct resolver *resolver_new(struct loop *loop, const char *url, void (*ready)(void *ctx), void *ctx);
/* NULL is allowed. Call loop_drain before the loop is freed. */
void resolver_free(struct resolver *r);

/* Begin a round. */
void resolver_rewind(struct resolver *r);
bool resolver_waits(const struct resolver *r);
/* Whether the round has an address left. */
bool resolver_has_next(const struct resolver *r);
/* The url of the round's next address, valid until the next call; NULL: none is left. */
const char *resolver_next(struct resolver *r);
/* The url that resolver_next returned last; "" before. */
const char *resolver_current(const struct resolver *r);
/* The current address works: later rounds begin with it. */
void resolver_prefer(struct resolver *r);
bool resolver_at_preferred(const struct resolver *r);
/* Why a round has no address at all. */
const char *resolver_trouble(const struct resolver *r);

#endif
