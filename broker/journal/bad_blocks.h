// SPDX-License-Identifier: Apache-2.0
/* Reads segments while the journal opens. A block that stays unreadable (patience.h) then reads as zeros. */
#ifndef MAILROOM_JOURNAL_BAD_BLOCKS_H
#define MAILROOM_JOURNAL_BAD_BLOCKS_H

#include "journal/journal.h"
#include "journal/store.h"

enum { BAD_BLOCKS_MAX = 32 }; /* with more, the storage counts as away */

struct bad_blocks {
    const struct journal_options *options;
    size_t count;
    struct bad_block {
        uint32_t segment;
        uint64_t offset;
    } blocks[BAD_BLOCKS_MAX];
};

/* Without s->bad_blocks, this is store_read. With it, ERR_IO also makes the store fail, so that nothing is
 * written. A bad block counts in *got even beyond the end of its file. */
enum err bad_blocks_read(struct store *s, uint32_t segment, uint64_t offset, void *data, size_t size,
                         size_t *got);
/* Whether a bad block was found in [from, to). */
bool bad_blocks_within(const struct store *s, uint32_t segment, uint64_t from, uint64_t to);
/* Call this before acting on what was read. ERR_IO: a read has failed, or a bad block can be read after all.
 */
enum err bad_blocks_confirm(struct store *s);

#endif
