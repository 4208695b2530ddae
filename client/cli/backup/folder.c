// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/folder.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/xalloc.h"

#define DATA_PREFIX  "data-"    /* then the id */
#define ASIDE_PREFIX "earlier-" /* the same */

enum { ID_TEXT_BYTES = 2 * MR_BACKUP_ID_BYTES + 1, READ_BYTES = 65536, SYNC_THREADS = 31 };
enum { INDEX_BYTES_MAX = 64 << 20, INDEX_VALUES_MAX = 1250000 /* both suffice for 200,000 mailboxes */ };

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
    CHECK(snprintf(out, PATH_MAX, "%s/" DATA_PREFIX "%s/%s", path, text, name) < PATH_MAX); /* see lock */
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

/* NULL: it is no JSON, or larger than any index. */
static json_t *index_parse(FILE *file) {
    struct stat status;
    if (fstat(fileno(file), &status) != 0 || status.st_size > INDEX_BYTES_MAX)
        return NULL;
    char *text = xmalloc((size_t)status.st_size + 1);
    size_t size = fread(text, 1, (size_t)status.st_size, file);
    json_t *index = json_count(text, size) > INDEX_VALUES_MAX
                        ? NULL
                        : json_loadb(text, size, JSON_REJECT_DUPLICATES, NULL);
    free(text);
    return index;
}

/* NULL without an error: that folder has none. */
static json_t *index_read(struct folder *f, const char *folder, uint8_t id[MR_BACKUP_ID_BYTES]) {
    char path[PATH_MAX + sizeof FOLDER_INDEX];
    snprintf(path, sizeof path, "%s/" FOLDER_INDEX, folder);
    FILE *file = fopen(path, "re");
    if (!file) {
        if (errno != ENOENT)
            fail_at(f, path, errno);
        return NULL;
    }
    json_t *index = index_parse(file);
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

static const char *aside_path(const char *folder, const uint8_t *id, const char *rest, char out[PATH_MAX]) {
    char text[ID_TEXT_BYTES];
    snprintf(out, PATH_MAX, "%s/" ASIDE_PREFIX "%s%s", folder,
             sodium_bin2hex(text, sizeof text, id, MR_BACKUP_ID_BYTES), rest);
    return out;
}

/* The files of a backup follow its index, if that has been put aside. Definitions are written last, so
 * files that include them and have lost their index may be a whole backup, of any cluster. */
static void data_retire(const char *folder, const uint8_t *id, bool without_index) {
    char aside[PATH_MAX], from[PATH_MAX], to[PATH_MAX];
    bool may_be_whole = without_index && access(data_path(folder, id, FOLDER_DEFINITIONS, from), F_OK) == 0;
    if (may_be_whole)
        mkdir(aside_path(folder, id, "", aside), S_IRWXU);
    if (access(aside_path(folder, id, "", aside), F_OK) == 0)
        (void)rename(data_path(folder, id, "", from), data_path(aside, id, "", to));
    else if (!may_be_whole)
        data_remove(folder, id);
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
            data_retire(f->path, id, !kept);
    closedir(dir);
}

/* 0: not known, as in a backup without mailboxes by release 0.3. */
static uint64_t cluster_of(const json_t *index) {
    const char *text = json_string_value(json_object_get(index, "cluster"));
    return text ? strtoull(text, NULL, 16) : 0;
}

static json_int_t generation_of(const json_t *index) {
    return json_integer_value(json_object_get(index, "generation"));
}

/* The index that the new backup is to replace, as index_read. It is an error if it must stay. */
static json_t *previous_read(struct folder *f, uint8_t id[MR_BACKUP_ID_BYTES]) {
    json_t *index = index_read(f, f->path, id);
    bool has_no_origin = !cluster_of(index) && !json_object_size(json_object_get(index, "mailboxes"));
    bool is_own = f->cluster && cluster_of(index) == f->cluster;
    if (index && !has_no_origin && !is_own)
        folder_fail(
            f, MR_EEXISTS,
            "%.150s has the backup of another cluster: choose another folder, or move that backup away",
            f->path);
    else if (generation_of(index) > f->generation)
        folder_fail(f, MR_EEXISTS,
                    "%.150s has a backup of the site that was promoted since: choose another folder",
                    f->path);
    return index;
}

bool folder_create(struct folder *f) {
    uint8_t previous[MR_BACKUP_ID_BYTES];
    char path[PATH_MAX];
    if (mkdir(f->path, S_IRWXU) != 0 && errno != EEXIST)
        return fail_at(f, f->path, errno);
    json_t *index = lock(f, LOCK_EX) ? previous_read(f, previous) : NULL;
    if (!f->error.code)
        remove_others(f, index ? previous : NULL); /* of attempts that were killed */
    json_decref(index);
    if (f->error.code)
        return false;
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

struct syncing {
    struct folder *folder;
    DIR *dir;
    pthread_mutex_t lock; /* guards all */
    bool lacks_files;     /* the threads together had too many open files */
    bool is_repeated;     /* for that reason, by one thread */
};

static void *sync_entries(void *syncing) {
    struct syncing *s = syncing;
    char path[PATH_MAX];
    pthread_mutex_lock(&s->lock);
    for (const struct dirent *e; !s->folder->error.code && (e = readdir(s->dir));) {
        folder_path(s->folder, e->d_name, path);
        pthread_mutex_unlock(&s->lock);
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        int error = fd < 0 || (fsync(fd) != 0 && errno != EINVAL) ? errno : 0;
        if (fd >= 0)
            close(fd);
        pthread_mutex_lock(&s->lock);
        if ((error == EMFILE || error == ENFILE) && !s->is_repeated)
            s->lacks_files = true;
        else if (error)
            fail_at(s->folder, path, error);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

/* Its entries "." and ".." are synced too: they have the names of the files, and of their folder. Several
 * threads sync at once, so that their files share the disk's flushes. */
static bool data_sync(struct folder *f) {
    char path[PATH_MAX];
    pthread_t threads[SYNC_THREADS];
    size_t count = 0;
    struct syncing s = {f, opendir(folder_path(f, "", path)), PTHREAD_MUTEX_INITIALIZER};
    if (!s.dir)
        return fail_at(f, path, errno);
    while (count < SYNC_THREADS && pthread_create(&threads[count], NULL, sync_entries, &s) == 0)
        count++;
    sync_entries(&s);
    for (size_t i = 0; i < count; i++)
        pthread_join(threads[i], NULL);
    if (s.lacks_files) {
        s.is_repeated = true;
        rewinddir(s.dir);
        sync_entries(&s);
    }
    closedir(s.dir);
    return !f->error.code;
}

static bool write_index(struct folder *f, json_t *index) {
    FILE *file = folder_append(f, FOLDER_INDEX);
    return file && folder_finish(f, FOLDER_INDEX, file, json_write(file, json_incref(index)) ? 0 : errno) &&
           data_sync(f);
}

const json_t *folder_gaps(const json_t *index, const char *mailbox) {
    return json_object_get(json_object_get(json_object_get(index, "summary"), "unreadable"), mailbox);
}

static bool may_lack_moved(const json_t *index) {
    return json_is_true(json_object_get(json_object_get(index, "summary"), "may_lack_moved"));
}

static bool supersedes(const json_t *index, const json_t *previous) {
    const json_t *left_out = json_object_get(json_object_get(index, "summary"), "left_out");
    if (generation_of(index) != generation_of(previous)) /* the promotion may have lost messages */
        return false;
    if (may_lack_moved(index) && !may_lack_moved(previous))
        return false;
    for (size_t i = 0; i < json_array_size(left_out); i++) {
        const char *name = json_string_value(json_array_get(left_out, i));
        bool has_same_gaps = json_equal(folder_gaps(index, name), folder_gaps(previous, name));
        if (json_object_get(json_object_get(previous, "mailboxes"), name) && !has_same_gaps)
            return false;
    }
    return cluster_of(previous) != 0;
}

static void put_index_aside(struct folder *f, json_t *previous, const uint8_t *id) {
    char from[PATH_MAX], to[PATH_MAX];
    int error = mkdir(aside_path(f->path, id, "", f->aside), S_IRWXU) == 0 || errno == EEXIST ? 0 : errno;
    if (!error && write_index(f, previous))
        error =
            rename_durably(folder_path(f, FOLDER_INDEX, from), aside_path(f->path, id, "/" FOLDER_INDEX, to));
    if (error)
        fail_at(f, f->aside, error);
}

static bool index_reads_back(struct folder *f, const json_t *written) {
    char path[PATH_MAX];
    uint8_t id[MR_BACKUP_ID_BYTES];
    json_t *index = index_read(f, folder_path(f, "", path), id);
    bool same = json_equal(index, written);
    json_decref(index);
    return same || folder_fail(f, MR_EIO, "%.150s" FOLDER_INDEX " reads back changed", path);
}

bool folder_commit(struct folder *f, json_t *index) {
    char from[PATH_MAX], to[PATH_MAX], id[ID_TEXT_BYTES];
    json_object_set_new(index, "format", json_integer(FOLDER_FORMAT));
    json_object_set_new(index, "id", json_string(sodium_bin2hex(id, sizeof id, f->id, sizeof f->id)));
    uint8_t previous_id[MR_BACKUP_ID_BYTES];
    json_t *previous = previous_read(f, previous_id); /* again, for a file system without locks */
    if (previous && !f->error.code && !supersedes(index, previous))
        put_index_aside(f, previous, previous_id);
    json_decref(previous);
    if (f->error.code || !write_index(f, index) || !index_reads_back(f, index))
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
    json_t *index = lock(f, LOCK_SH) ? index_read(f, f->path, f->id) : NULL;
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

bool folder_check_index(struct folder *f, json_t *index) {
    json_t *all = json_object_get(index, "mailboxes"), *entry;
    json_t *total = json_object_get(json_object_get(index, "summary"), "messages");
    bool valid = json_is_object(all) && json_is_integer(total);
    uint64_t sum = 0;
    const char *name;
    json_object_foreach(all, name, entry) {
        valid &= name_valid(name);
        sum += (uint64_t)json_integer_value(json_object_get(entry, "messages"));
    }
    return (valid && sum == (uint64_t)json_integer_value(total)) ||
           folder_fail(f, MR_EINVALID, "%.150s/" FOLDER_INDEX " is damaged", f->path);
}
