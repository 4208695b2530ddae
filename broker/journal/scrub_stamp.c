// SPDX-License-Identifier: Apache-2.0
#include "journal/scrub_stamp.h"

#include <errno.h>

#include "base/crc.h"
#include "journal/format.h"

enum { WALL_AT = 8, CRC_AT = 16, STAMP_BYTES = 20 };

static const char stamp_name[] = "scrubbed";

static uint32_t crc_of(uint64_t identity, const uint8_t bytes[STAMP_BYTES]) {
    return crc32c(segment_seed(identity, 0), bytes, CRC_AT);
}

bool scrub_stamp_read(const struct store *s, uint64_t identity, struct scrub_stamp *out) {
    char path[STORE_PATH_BYTES_MAX];
    uint8_t bytes[STAMP_BYTES];
    struct disk *d = s->disk;
    struct disk_file *f;
    size_t got = 0;
    store_path(s, stamp_name, path);
    if (d->open(d, path, &f, &(uint64_t){0}) != 0)
        return false;
    int error = d->read(d, f, 0, bytes, sizeof bytes, &got);
    d->close(d, f);
    if (error || got < sizeof bytes || get_u32(bytes + CRC_AT) != crc_of(identity, bytes))
        return false;
    *out = (struct scrub_stamp){.start = get_u64(bytes), .wall = (usec_t)get_u64(bytes + WALL_AT)};
    return out->wall >= 0;
}

static int write_file(const struct store *s, const char *path, struct iovec content) {
    struct disk *d = s->disk;
    struct disk_file *f;
    int error = d->open(d, path, &f, &(uint64_t){0});
    if (error == ENOENT && !s->full)
        error = d->create(d, path, content.iov_len, &f);
    if (error)
        return error;
    error = d->write(d, f, 0, &content, 1);
    if (!error)
        error = d->sync(d, f);
    d->close(d, f);
    return error;
}

bool scrub_stamp_write(const struct store *s, uint64_t identity, struct scrub_stamp stamp) {
    char path[STORE_PATH_BYTES_MAX];
    uint8_t bytes[STAMP_BYTES];
    put_u64(bytes, stamp.start);
    put_u64(bytes + WALL_AT, (uint64_t)stamp.wall);
    put_u32(bytes + CRC_AT, crc_of(identity, bytes));
    store_path(s, stamp_name, path);
    int error = write_file(s, path, (struct iovec){bytes, sizeof bytes});
    if (error) /* the old stamp would overstate the age, and its block may be bad */
        s->disk->remove(s->disk, path);
    return !error;
}
