// SPDX-License-Identifier: Apache-2.0
/*
 * Crashes a shard, to test the quarantine of partitions. Set MAILROOM_FAULT in a node's environment:
 *
 *   publish:NAME, settle:NAME   the leader of mailbox NAME aborts at each publish, or settlement
 *   message:NAME                each replica aborts at a publish, or at entries from its leader
 *   checkpoint:NAME             each replica aborts when the journal requests a checkpoint to free space
 *
 * If MAILROOM_FAULT_FILE is set, the fault lasts only while that file exists.
 *
 * FAULT() only has an effect in builds with tests.
 */
#ifndef MAILROOM_FAULT_H
#define MAILROOM_FAULT_H

#ifdef MAILROOM_FAULTS
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

static inline void fault(const char *event, const char *mailbox) {
    const char *wanted = getenv("MAILROOM_FAULT");
    size_t size = strlen(event);
    if (!wanted || strncmp(wanted, event, size) != 0 || wanted[size] != ':' ||
        strcmp(wanted + size + 1, mailbox) != 0)
        return;
    const char *file = getenv("MAILROOM_FAULT_FILE");
    if (!file || stat(file, &(struct stat){0}) == 0)
        abort();
}
#define FAULT(event, mailbox) fault(event, mailbox)
#else
#define FAULT(event, mailbox) ((void)0)
#endif

#endif
