// SPDX-License-Identifier: Apache-2.0
/*
 * Crashes a shard, to test the quarantine of partitions. Set MAILROOM_FAULT in a node's environment:
 *
 *   publish:NAME, settle:NAME   the leader of mailbox NAME aborts at each publish, or settlement
 *   checkpoint:NAME             each replica aborts when the journal requests a checkpoint to free space
 *
 * FAULT() only has an effect in builds with tests.
 */
#ifndef MAILROOM_FAULT_H
#define MAILROOM_FAULT_H

#ifdef MAILROOM_FAULTS
#include <stdlib.h>
#include <string.h>

static inline void fault(const char *event, const char *mailbox) {
    const char *wanted = getenv("MAILROOM_FAULT");
    size_t size = strlen(event);
    if (wanted && strncmp(wanted, event, size) == 0 && wanted[size] == ':' &&
        strcmp(wanted + size + 1, mailbox) == 0)
        abort();
}
#define FAULT(event, mailbox) fault(event, mailbox)
#else
#define FAULT(event, mailbox) ((void)0)
#endif

#endif
