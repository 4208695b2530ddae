// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"

#define DATA_PREFIX "data-" /* then the id */

enum { ID_TEXT_BYTES = 2 * MR_BACKUP_ID_BYTES + 1, READ_BYTES = 65536 };

bool folder_fail(struct folder *f, int code, const char *format, ...) {
    va_list args;
    if (f->error.code)
        return false;
    f->error = (mr_error){.code = code, .advice = mr_error_advice(code)};
    va_start(args, format);
    vsnprintf(f->error.text, sizeof f->error.text, format, args);
    va_end(args);
    return false;
}

static bool fail_at(struct folder *f, const char *path, int error) {
    return folder_fail(f, MR_EIO, "%.200s: %s", path, strerror(error));
}

static const char *data_path(const char *path, const uint8_t *id, const char *name, char out[PATH_MAX]) {
    char text[ID_TEXT_BYTES];
    sodium_bin2hex(text, sizeof text, id, MR_BACKUP_ID_BYTES);
    snprintf(out, PATH_MAX, "%s/" DATA_PREFIX "%s/%s", path, text, name);
    return out;
}

const char *folder_path(const struct folder *f, const char *name, char out[PATH_MAX]) {
    return data_path(f->path, f->id, name, out);
}

/* The id keeps names apart on file systems that ignore case. */
const char *folder_messages_name(uint64_t mailbox_id, const char *mailbox, char out[FOLDER_NAME_BYTES]) {
    snprintf(out, FOLDER_NAME_BYTES, "%" PRIu64 "-%s.jsonl", mailbox_id, mailbox);
    return out;
}

static bool id_parse(const char *text, uint8_t id[MR_BACKUP_ID_BYTES]) {
    return text && strlen(text) == ID_TEXT_BYTES - 1 &&
           sodium_hex2bin(id, MR_BACKUP_ID_BYTES, text, ID_TEXT_BYTES - 1, NULL, NULL, NULL) == 0;
}

/* A file system without locks is used without one. */
static bool lock(struct folder *f, int kind) {
    if (strlen(f->path) > PATH_MAX - 2 * FOLDER_NAME_BYTES)
        return fail_at(f, f->path, ENAMETOOLONG);
    int fd = open(f->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return fail_at(f, f->path, errno);
    f->lock = fd;
    return flock(fd, kind | LOCK_NB) == 0 || errno != EWOULDBLOCK ||
           folder_fail(f, MR_EIO, "%.150s is in use by another backup or restore", f->path);
}

/* NULL without an error: there is none. */
static json_t *index_read(struct folder *f, uint8_t id[MR_BACKUP_ID_BYTES]) {
    char path[PATH_MAX];
    json_error_t error;
    snprintf(path, sizeof path, "%s/" FOLDER_INDEX, f->path);
    FILE *file = fopen(path, "re");
    if (!file) {
        if (errno != ENOENT)
            fail_at(f, path, errno);
        return NULL;
    }
    json_t *index = json_loadf(file, JSON_REJECT_DUPLICATES, &error);
    fclose(file);
    json_int_t format = json_integer_value(json_object_get(index, "format"));
    if (format == FOLDER_FORMAT && id_parse(json_string_value(json_object_get(index, "id")), id))
        return index;
    if (format > FOLDER_FORMAT)
        folder_fail(f, MR_EVERSION, "%.150s is from a later release of mailroom", path);
    else
        folder_fail(f, MR_EINVALID, "%.150s is damaged, or not the index of a backup", path);
    json_decref(index);
    return NULL;
}

static void data_remove(const char *folder, const uint8_t *id) {
    char path[PATH_MAX];
    data_path(folder, id, "", path);
    path[strlen(path) - 1] = 0; /* with its slash, a link would be followed */
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    if (!dir)
        return;
    for (const struct dirent *e; (e = readdir(dir));)
        unlinkat(fd, e->d_name, 0);
    closedir(dir);
    rmdir(path);
}

/* kept: NULL if none stays. */
static void remove_others(const struct folder *f, const uint8_t *kept) {
    uint8_t id[MR_BACKUP_ID_BYTES];
    DIR *dir = opendir(f->path);
    if (!dir)
        return;
    for (const struct dirent *e; (e = readdir(dir));)
        if (strncmp(e->d_name, DATA_PREFIX, strlen(DATA_PREFIX)) == 0 &&
            id_parse(e->d_name + strlen(DATA_PREFIX), id) && (!kept || memcmp(id, kept, sizeof id) != 0))
            data_remove(f->path, id);
    closedir(dir);
}

bool folder_create(struct folder *f) {
    uint8_t previous[MR_BACKUP_ID_BYTES];
    char path[PATH_MAX];
    if (mkdir(f->path, S_IRWXU) != 0 && errno != EEXIST)
        return fail_at(f, f->path, errno);
    json_t *index = lock(f, LOCK_EX) ? index_read(f, previous) : NULL;
    if (f->error.code)
        return false;
    remove_others(f, index ? previous : NULL); /* of attempts that were killed */
    json_decref(index);
    CHECK(sodium_init() >= 0);
    randombytes_buf(f->id, sizeof f->id);
    f->unfinished = mkdir(folder_path(f, "", path), S_IRWXU) == 0;
    return f->unfinished || fail_at(f, f->path, errno);
}

FILE *folder_append(struct folder *f, const char *name) {
    char path[PATH_MAX];
    int fd = open(folder_path(f, name, path), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        fail_at(f, path, errno);
    return fd < 0 ? NULL : fdopen(fd, "a");
}

bool folder_finish(struct folder *f, const char *name, FILE *file, int error) {
    char path[PATH_MAX];
    if (!error && (fflush(file) != 0 || ferror(file)))
        error = errno ? errno : EIO;
    if (fclose(file) != 0 && !error)
        error = errno;
    return !error || fail_at(f, folder_path(f, name, path), error);
}

bool folder_checksum(struct folder *f, const char *name, uint32_t *crc) {
    char path[PATH_MAX], bytes[READ_BYTES];
    FILE *file = fopen(folder_path(f, name, path), "re");
    if (!file)
        return fail_at(f, path, errno);
    *crc = 0;
    while (!feof(file) && !ferror(file))
        *crc = crc32c(*crc, bytes, fread(bytes, 1, sizeof bytes, file));
    bool good = !ferror(file) || fail_at(f, path, EIO);
    fclose(file);
    return good;
}

/* Its entries "." and ".." are synced too: they have the names of the files, and of their folder. */
static bool data_sync(struct folder *f) {
    char path[PATH_MAX];
    DIR *dir = opendir(folder_path(f, "", path));
    if (!dir)
        return fail_at(f, path, errno);
    for (const struct dirent *e; !f->error.code && (e = readdir(dir));) {
        int fd = openat(dirfd(dir), e->d_name, O_RDONLY | O_CLOEXEC);
        if (fd < 0 || (fsync(fd) != 0 && errno != EINVAL))
            fail_at(f, folder_path(f, e->d_name, path), errno);
        if (fd >= 0)
            close(fd);
    }
    closedir(dir);
    return !f->error.code;
}

bool folder_commit(struct folder *f, json_t *index) {
    char from[PATH_MAX], to[PATH_MAX], id[ID_TEXT_BYTES];
    json_object_set_new(index, "format", json_integer(FOLDER_FORMAT));
    json_object_set_new(index, "id", json_string(sodium_bin2hex(id, sizeof id, f->id, sizeof f->id)));
    FILE *file = folder_append(f, FOLDER_INDEX);
    if (!file || !folder_finish(f, FOLDER_INDEX, file, json_write(file, json_incref(index)) ? 0 : errno) ||
        !data_sync(f))
        return false;
    snprintf(to, sizeof to, "%s/" FOLDER_INDEX, f->path);
    f->unfinished = false; /* after an error, either index may be the one on the disk */
    int error = rename_durably(folder_path(f, FOLDER_INDEX, from), to);
    if (error)
        return fail_at(f, to, error);
    remove_others(f, f->id);
    return true;
}

json_t *folder_read(struct folder *f) {
    json_t *index = lock(f, LOCK_SH) ? index_read(f, f->id) : NULL;
    if (!index)
        folder_fail(f, MR_ENOTFOUND, "%.150s has no complete backup: " FOLDER_INDEX " is missing", f->path);
    return index;
}

void folder_close(struct folder *f) {
    if (f->unfinished)
        data_remove(f->path, f->id);
    if (f->lock)
        close(f->lock);
}
