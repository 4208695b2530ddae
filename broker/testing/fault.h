// SPDX-License-Identifier: Apache-2.0
/*
 * Crashes a shard, to test the quarantine of partitions. Set MAILROOM_FAULT in a node's environment:
 *
 *   publish:NAME, settle:NAME   the leader of mailbox NAME aborts at each publish, or settlement
 *   message:NAME                each replica aborts at a publish, or at entries from its leader
 *   checkpoint:NAME             each replica aborts when the journal requests a checkpoint to free space
 *
 * With these, each replica stays in an entry that creates or deletes a subscription:
 *
 *   slow:NAME                   and shows progress
 *   hang:NAME                   and shows none
 *
 * If MAILROOM_FAULT_FILE is set, the fault lasts only while that file exists.
 *
 * MAILROOM_FAULT_STATE_BYTES replaces the size up to which a partition can be copied
 * (shard/core/partition/state_limit.h).
 *
 * These macros only have an effect in builds with tests.
 */
#ifndef MAILROOM_FAULT_H
#define MAILROOM_FAULT_H

#ifdef MAILROOM_FAULTS
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bulk.h"

static inline bool fault_is_on(const char *event, const char *mailbox) {
    const char *wanted = getenv("MAILROOM_FAULT");
    size_t size = strlen(event);
    if (!wanted || strncmp(wanted, event, size) != 0 || wanted[size] != ':' ||
        strcmp(wanted + size + 1, mailbox) != 0)
        return false;
    const char *file = getenv("MAILROOM_FAULT_FILE");
    return !file || stat(file, &(struct stat){0}) == 0;
}
#define FAULT(event, mailbox) (fault_is_on(event, mailbox) ? abort() : (void)0)

static inline void fault_delay(const char *mailbox) {
    bulk_begin();
    while (fault_is_on("slow", mailbox)) {
        bulk_report();
        poll(NULL, 0, 1);
    }
    while (fault_is_on("hang", mailbox))
        poll(NULL, 0, 1);
    bulk_end();
}
#define FAULT_DELAY(applies, mailbox) ((applies) ? fault_delay(mailbox) : (void)0)

static inline unsigned long long fault_state_bytes(unsigned long long usual) {
    const char *wanted = getenv("MAILROOM_FAULT_STATE_BYTES");
    unsigned long long bytes = wanted ? strtoull(wanted, NULL, 10) : 0;
    return bytes ? bytes : usual;
}
#define FAULT_STATE_BYTES(usual) fault_state_bytes(usual)
#else
#define FAULT_STATE_BYTES(usual)      (usual)
#define FAULT(event, mailbox)         ((void)0)
#define FAULT_DELAY(applies, mailbox) ((void)0)
#endif

#endif
