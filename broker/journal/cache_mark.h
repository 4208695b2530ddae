// SPDX-License-Identifier: Apache-2.0
/*
 * Tells whether the writes that an earlier process left unsynced are still there.
 *
 * Such writes live in the kernel's cache of the file system, and so does the cache mark: a bit on the
 * journal's folder that is never stored. The mark outlives any process and container. It ends with a reboot
 * or an unmount, and the journal removes it when a write or a sync fails. While no process has the folder
 * open, the kernel may also drop the mark to free memory. So a missing mark proves no loss.
 */
#ifndef MAILROOM_JOURNAL_CACHE_MARK_H
#define MAILROOM_JOURNAL_CACHE_MARK_H

#include "journal/journal.h"

enum cache_mark {
    CACHE_MARK_UNSUPPORTED, /* by the kernel, or because another user owns the folder */
    CACHE_MARK_MISSING,
    CACHE_MARK_SET
};

/* Call before the first flush. */
enum cache_mark journal_cache_mark(struct journal *j);
/* Call once the consequences of a missing mark are synced. Does nothing after a failure of the disk. */
void journal_set_cache_mark(struct journal *j);

#endif
