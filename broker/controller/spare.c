// SPDX-License-Identifier: Apache-2.0
#include "controller/spare.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/body.h"
#include "base/crc.h"
#include "base/storage_wait.h"
#include "base/xalloc.h"
#include "journal/disk.h"

enum { HEAD_BYTES = 8, ROOM_BYTES_MIN = 1 << 20 };

static const char *path_of(const char *data, const char *suffix, char out[PATH_MAX]) {
    snprintf(out, PATH_MAX, "%s/metadata.spare%s", data, suffix);
    return out;
}

bool spare_sync_folder(const char *data) {
    struct disk *disk = disk_posix();
    errno = disk->sync_folder(disk, data);
    return errno == 0;
}

bool spare_sync_file(const char *path) {
    struct disk *disk = disk_posix();
    struct disk_file *file;
    uint64_t size;
    int error = disk->open(disk, path, &file, &size);
    if (!error) {
        error = disk->sync(disk, file);
        disk->close(disk, file);
    }
    errno = error;
    return error == 0;
}

/* command NULL: the checkpoint. Returns the size; 0: failed. */
static size_t write_record(int fd, const struct metadata *m, uint64_t epoch, const struct body *command) {
    struct encoder e = {0};
    encode_u64(&e, 0);
    encode_varint(&e, metadata_index(m));
    encode_varint(&e, epoch);
    if (command)
        encode_raw(&e, command->data, command->size);
    else
        metadata_encode(m, &e);
    put_u32(e.data, (uint32_t)(e.size - HEAD_BYTES));
    put_u32(e.data + 4, crc32c(0, e.data + HEAD_BYTES, e.size - HEAD_BYTES));
    WAITS_FOR_STORAGE;
    errno = ENOSPC; /* the cause of a short write */
    size_t size = write(fd, e.data, e.size) == (ssize_t)e.size ? e.size : 0;
    encoder_free(&e);
    return size;
}

void spare_close(struct spare *s) {
    WAITS_FOR_STORAGE;
    if (s->open)
        close(s->fd);
    s->open = false;
}

static int create_file(const char *path) {
    WAITS_FOR_STORAGE;
    return open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
}

bool spare_write(struct spare *s, const char *data, const struct metadata *m, uint64_t epoch, bool sync) {
    char path[PATH_MAX], next[PATH_MAX];
    spare_close(s);
    int fd = create_file(path_of(data, ".new", next));
    if (fd < 0)
        return false;
    size_t size = write_record(fd, m, epoch, NULL);
    WAITS_FOR_STORAGE;
    if (!size || (sync && !spare_sync_file(next)) || rename(next, path_of(data, "", path)) != 0) {
        int cause = errno;
        close(fd);
        unlink(next);
        errno = cause;
        return false;
    }
    *s = (struct spare){.open = true, .fd = fd, .room = ROOM_BYTES_MIN + size};
    return !sync || spare_sync_folder(data);
}

bool spare_add(struct spare *s, const char *data, const struct metadata *m, uint64_t epoch,
               const struct body *command) {
    if (s->open && !command)
        return true;
    size_t size = s->open ? write_record(s->fd, m, epoch, command) : 0;
    if (!size || size > s->room)
        return spare_write(s, data, m, epoch, false);
    s->room -= size;
    return true;
}

void spare_remove(struct spare *s, const char *data) {
    WAITS_FOR_STORAGE;
    char path[PATH_MAX];
    spare_close(s);
    if (!s->removed)
        s->removed = unlink(path_of(data, "", path)) == 0 ? spare_sync_folder(data) : errno == ENOENT;
}

/* *known becomes false at a command that this release cannot read. */
static bool read_record(struct decoder *file, struct metadata *m, uint64_t *epoch, bool *known) {
    struct metadata_changes changes = {0};
    struct metadata_result result;
    uint32_t size = decode_u32(file), crc = decode_u32(file);
    const uint8_t *bytes = decode_raw(file, size);
    if (file->failed || crc32c(0, bytes, size) != crc)
        return false;
    struct decoder d = decoder_of(bytes, size);
    uint64_t index = decode_varint(&d), its_epoch = decode_varint(&d);
    if (d.failed || index <= metadata_index(m))
        return false;
    *epoch = its_epoch;
    if (metadata_index(m))
        *known = metadata_apply(m, index, bytes + d.position, decoder_left(&d), &result, &changes);
    else
        metadata_restore(m, &d, &changes);
    metadata_changes_free(&changes);
    return metadata_index(m) > 0;
}

struct metadata *spare_decode(const void *bytes, size_t size, uint64_t *epoch) {
    struct decoder file = decoder_of(bytes, size);
    struct metadata *m = metadata_new();
    bool known = true;
    while (known && read_record(&file, m, epoch, &known))
        continue;
    if (known && metadata_cluster_id(m))
        return m;
    metadata_free(m);
    return NULL;
}

struct metadata *spare_read(const char *data, uint64_t *epoch, bool *failed) {
    char path[PATH_MAX];
    struct disk *disk = disk_posix();
    struct disk_file *file;
    uint64_t size;
    size_t got = 0;
    int error = disk->open(disk, path_of(data, "", path), &file, &size);
    *failed = error && error != ENOENT;
    if (error)
        return NULL;
    uint8_t *bytes = xmalloc(size + 1);
    *failed = disk->read(disk, file, 0, bytes, size, &got) != 0;
    disk->close(disk, file);
    struct metadata *m = spare_decode(bytes, got, epoch);
    free(bytes);
    return m;
}
