// SPDX-License-Identifier: Apache-2.0
#include "journal/trash.h"

#include <stdlib.h>
#include <utlist.h>

#include "base/xalloc.h"
#include "journal/store.h"

struct trash_file {
    struct trash_file *prev, *next;
    uint32_t number;
    uint64_t bytes;
};

void trash_add(struct store *s, uint32_t number, uint64_t bytes) {
    struct trash_file *f = xmalloc(sizeof *f);
    *f = (struct trash_file){.number = number, .bytes = bytes};
    DL_APPEND(s->trash.waiting, f);
    s->trash.bytes += bytes;
}

static void oldest_path(const struct store *s, char out[STORE_PATH_BYTES_MAX]) {
    char name[32];
    store_name(s->trash.waiting->number, name);
    store_path(s, name, out);
}

static void forget_oldest(struct trash *t) {
    struct trash_file *f = t->waiting;
    DL_DELETE(t->waiting, f);
    t->bytes -= f->bytes;
    free(f);
}

static void free_oldest(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    oldest_path(s, path);
    s->disk->remove(s->disk, path);
    forget_oldest(&s->trash);
}

struct disk_file *trash_reuse(struct store *s, uint64_t bytes, const char *path) {
    char from[STORE_PATH_BYTES_MAX];
    struct disk_file *file;
    uint64_t size;
    if (!s->trash.waiting || s->trash.waiting->bytes != bytes)
        return NULL;
    oldest_path(s, from);
    if (s->disk->open(s->disk, from, &file, &size) != 0)
        return NULL;
    if (size < bytes || store_writes_need_space(s, file) || s->disk->rename(s->disk, from, path) != 0) {
        s->disk->close(s->disk, file);
        return NULL;
    }
    forget_oldest(&s->trash);
    return file;
}

void trash_free_scratch(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    struct trash *t = &s->trash;
    if (t->shrinking)
        s->disk->close(s->disk, t->shrinking);
    store_path(s, STORE_SCRATCH_NAME, path);
    s->disk->remove(s->disk, path);
    t->bytes -= t->shrinking_bytes;
    t->shrinking = NULL;
    t->shrinking_bytes = 0;
}

bool trash_free_file(struct store *s) {
    if (trash_empty(&s->trash))
        return false;
    if (s->trash.shrinking)
        trash_free_scratch(s);
    else
        free_oldest(s);
    return true;
}

void trash_make_room(struct store *s, uint64_t bytes) {
    uint64_t before = s->trash.bytes;
    while (s->trash.waiting && before - s->trash.bytes < bytes)
        free_oldest(s);
}

/* The new name must be durable first, because a file with a segment's name is taken to be complete. */
static bool start_shrinking(struct store *s) {
    char path[STORE_PATH_BYTES_MAX];
    struct trash *t = &s->trash;
    uint64_t bytes = t->waiting->bytes;
    store_path(s, STORE_SCRATCH_NAME, path);
    if (bytes <= TRASH_STEP_BYTES || !(t->shrinking = trash_reuse(s, bytes, path)))
        return false;
    t->shrinking_bytes = bytes;
    t->bytes += bytes;
    return s->disk->sync_folder(s->disk, s->folder) == 0;
}

static bool shrink(struct store *s) {
    struct trash *t = &s->trash;
    if (t->shrinking_bytes <= TRASH_STEP_BYTES ||
        s->disk->shrink(s->disk, t->shrinking, t->shrinking_bytes - TRASH_STEP_BYTES) != 0)
        return false;
    t->shrinking_bytes -= TRASH_STEP_BYTES;
    t->bytes -= TRASH_STEP_BYTES;
    return true;
}

void trash_step(struct store *s) {
    bool started = s->trash.shrinking || (s->trash.waiting && start_shrinking(s));
    if (!started || !shrink(s))
        trash_free_file(s);
}

void trash_close(struct store *s) {
    if (s->trash.shrinking)
        s->disk->close(s->disk, s->trash.shrinking);
    while (s->trash.waiting)
        forget_oldest(&s->trash);
}
