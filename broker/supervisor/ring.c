// SPDX-License-Identifier: Apache-2.0
#include "supervisor/ring.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/storage_wait.h"

enum { RING_FILE_MODE = 0600 };

struct slot {
    uint32_t crc;  /* of the following fields and `size` bytes of data */
    uint32_t size; /* of data */
    uint64_t number;
    char data[RING_SLOT_BYTES_MAX - RING_HEAD_BYTES];
};

_Static_assert(offsetof(struct slot, data) == RING_HEAD_BYTES, "the head's size");

static uint32_t crc_of(const struct slot *s) {
    return crc32c(0, &s->size, RING_HEAD_BYTES - offsetof(struct slot, size) + s->size);
}

static bool read_slot(const struct ring *r, unsigned slot, struct slot *out) {
    WAITS_FOR_STORAGE;
    ssize_t n = pread(r->fd, out, r->slot_bytes, (off_t)slot * r->slot_bytes);
    return n >= RING_HEAD_BYTES && out->number && out->size <= (size_t)n - RING_HEAD_BYTES &&
           out->crc == crc_of(out);
}

/* How many of the `count` entries from slot `first` on have numbers from low to high. They come first,
 * because numbers rise. A damaged slot counts like the one before it. */
static unsigned run_length(const struct ring *r, unsigned first, unsigned count, uint64_t low,
                           uint64_t high) {
    struct slot s;
    unsigned begin = 0, end = count;
    while (begin < end) {
        unsigned middle = begin + (end - begin) / 2, i = middle;
        while (i < end && !read_slot(r, (first + i) % r->slots, &s))
            i++;
        if (i == end)
            end = middle;
        else if (s.number >= low && s.number <= high)
            begin = i + 1;
        else
            end = middle;
    }
    return begin;
}

bool ring_open(struct ring *r, const char *path, unsigned slots, unsigned slot_bytes, bool writes) {
    WAITS_FOR_STORAGE;
    struct stat st;
    struct slot s;
    unsigned i = 0;
    CHECK(slot_bytes <= RING_SLOT_BYTES_MAX);
    *r = (struct ring){.slots = slots, .slot_bytes = slot_bytes};
    r->fd = open(path, (writes ? O_RDWR | O_CREAT : O_RDONLY) | O_CLOEXEC, RING_FILE_MODE);
    if (r->fd < 0)
        return false;
    if (fstat(r->fd, &st) == 0)
        r->used = (unsigned)((st.st_size + slot_bytes - 1) / slot_bytes);
    if (r->used > slots)
        r->used = slots;
    while (i < r->used && !read_slot(r, i, &s))
        i++;
    if (i == r->used)
        return true;
    /* Continue after the highest number. */
    unsigned newest = i + run_length(r, i, r->used - i, s.number, UINT64_MAX) - 1;
    if (read_slot(r, newest, &s))
        r->last = s.number;
    r->next = (newest + 1) % r->slots;
    return true;
}

void ring_close(struct ring *r) {
    WAITS_FOR_STORAGE;
    if (r->fd >= 0)
        close(r->fd);
    r->fd = -1;
}

bool ring_add(struct ring *r, uint64_t least, const void *data, size_t size) {
    struct slot s = {.size = (uint32_t)size, .number = r->last + 1 > least ? r->last + 1 : least};
    CHECK(size <= r->slot_bytes - RING_HEAD_BYTES);
    memcpy(s.data, data, size);
    s.crc = crc_of(&s);
    ssize_t n = pwrite(r->fd, &s, RING_HEAD_BYTES + size, (off_t)r->next * r->slot_bytes);
    if (n != (ssize_t)(RING_HEAD_BYTES + size)) {
        errno = n < 0 ? errno : ENOSPC;
        return false;
    }
    r->last = s.number;
    if (r->used <= r->next)
        r->used = r->next + 1;
    r->next = (r->next + 1) % r->slots;
    return true;
}

uint64_t ring_read(const struct ring *r, unsigned i, void *out, size_t size) {
    struct slot s;
    unsigned oldest = r->used < r->slots ? 0 : r->next;
    memset(out, 0, size);
    if (!read_slot(r, (oldest + i) % r->slots, &s) || s.number > r->last)
        return 0;
    memcpy(out, s.data, s.size < size ? s.size : size);
    return s.number;
}

unsigned ring_find(const struct ring *r, uint64_t number) {
    return run_length(r, r->used < r->slots ? 0 : r->next, r->used, 0, number);
}
