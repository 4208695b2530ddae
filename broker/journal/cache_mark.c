// SPDX-License-Identifier: Apache-2.0
#include "journal/cache_mark.h"

#include "journal/internal.h"

enum cache_mark journal_cache_mark(struct journal *j) {
    struct disk *disk = j->store.disk;
    bool is_set = false;
    if (disk->get_cache_mark(disk, j->store.lock, &is_set) != 0)
        return CACHE_MARK_UNSUPPORTED;
    if (disk->set_cache_mark(disk, j->store.lock, is_set) != 0) /* setting needs more rights than getting */
        return CACHE_MARK_UNSUPPORTED;
    return is_set ? CACHE_MARK_SET : CACHE_MARK_MISSING;
}

void journal_set_cache_mark(struct journal *j) {
    struct store *s = &j->store;
    pthread_mutex_lock(&s->mutex);
    if (!s->has_lost_writes)
        s->disk->set_cache_mark(s->disk, s->lock, true);
    pthread_mutex_unlock(&s->mutex);
}
