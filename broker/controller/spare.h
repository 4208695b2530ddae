// SPDX-License-Identifier: Apache-2.0
/*
 * The spare copy of the metadata: the file `metadata.spare` in the data folder. A node keeps it while it is
 * the only voter, because then no other node could repair its journal.
 *
 * The file is a sequence of records: u32 size, u32 CRC-32C, and so many bytes: varint index, varint epoch,
 * body. The first body is a checkpoint (metadata_encode); the others are the commands applied since. Reading
 * ends at the first bad record. The file is not synced: after a power failure the journal is complete, and
 * the file is written anew.
 */
#ifndef MAILROOM_CONTROLLER_SPARE_H
#define MAILROOM_CONTROLLER_SPARE_H

#include "cluster/metadata/metadata.h"

/* Zeroed: the state of the file is not known. */
struct spare {
    bool open, removed;
    int fd;
    uint64_t room; /* bytes to append before the file is written anew */
};

/* Replaces the file. False: see errno; the old file stays. */
bool spare_write(struct spare *s, const char *data, const struct metadata *m, uint64_t epoch, bool sync);
/* Adds the command that `m` has just applied; NULL: only makes sure that the file is current. */
bool spare_add(struct spare *s, const char *data, const struct metadata *m, uint64_t epoch,
               const struct body *command);
void spare_remove(struct spare *s, const char *data);
void spare_close(struct spare *s);
/* NULL: there is no usable file. Free the result with metadata_free. *failed: a read has failed, and the
 * result has only what precedes that place. */
struct metadata *spare_read(const char *data, uint64_t *epoch, bool *failed);
struct metadata *spare_decode(const void *bytes, size_t size, uint64_t *epoch);
/* Make the bytes of a file durable, or new and removed names in the folder. False: see errno. */
bool spare_sync_file(const char *path);
bool spare_sync_folder(const char *data);

#endif
