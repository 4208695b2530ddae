// SPDX-License-Identifier: Apache-2.0
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/counters.h"
#include "base/now.h"
#include "base/storage_wait.h"
#include "base/xalloc.h"
#include "journal/disk.h"

enum { PIECES_MAX = 512, DIRECT_ALIGN_BYTES = 4096 };
enum { AHEAD_BYTES = 256 << 10, AHEAD_PAGE_BYTES = 4096, SMALL_APPEND_BYTES_MAX = 32 << 10 };

struct disk_file {
    int fd;
    /* for posix_write_ahead */
    uint64_t reserved;    /* the size at the creation; 0: write no zeros */
    uint64_t data_end;    /* no write has gone further */
    uint64_t checked_end; /* data_end at the previous call */
    uint64_t zeros_end;
};

struct disk_lock {
    int fd;
};

static int posix_sync_folder(struct disk *d, const char *folder) {
    WAITS_FOR_STORAGE;
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int error = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return error;
}

static int posix_make_folder(struct disk *d, const char *folder) {
    WAITS_FOR_STORAGE;
    char parent[PATH_MAX];
    if (mkdir(folder, 0700) != 0)
        return errno == EEXIST ? 0 : errno;
    /* the folder's name in its parent must be durable too */
    if (snprintf(parent, sizeof parent, "%s", folder) >= (int)sizeof parent)
        return ENAMETOOLONG;
    size_t n = strlen(parent);
    while (n > 1 && parent[n - 1] == '/')
        parent[--n] = '\0';
    char *slash = strrchr(parent, '/');
    if (!slash)
        return posix_sync_folder(d, ".");
    slash[slash == parent ? 1 : 0] = '\0';
    return posix_sync_folder(d, parent);
}

static int posix_lock(struct disk *d, const char *folder, struct disk_lock **out) {
    WAITS_FOR_STORAGE;
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        int error = errno;
        close(fd);
        return error;
    }
    *out = xmalloc(sizeof **out);
    (*out)->fd = fd;
    return 0;
}

static void posix_unlock(struct disk *d, struct disk_lock *lock) {
    WAITS_FOR_STORAGE;
    close(lock->fd);
    free(lock);
}

/* The cache mark is the folder's write hint. Linux keeps a hint in the cached inode, on any file system, and
 * never stores it. Files do not inherit it, and the value NONE asks the device for nothing. */
static int posix_get_cache_mark(struct disk *d, struct disk_lock *lock, bool *is_set) {
    uint64_t hint = 0;
    if (fcntl(lock->fd, F_GET_RW_HINT, &hint) != 0)
        return errno;
    *is_set = hint == RWH_WRITE_LIFE_NONE;
    return 0;
}

static int posix_set_cache_mark(struct disk *d, struct disk_lock *lock, bool is_set) {
    WAITS_FOR_STORAGE; /* older kernels take the folder's lock */
    uint64_t hint = is_set ? RWH_WRITE_LIFE_NONE : 0;
    return fcntl(lock->fd, F_SET_RW_HINT, &hint) == 0 ? 0 : errno;
}

static int posix_list(struct disk *d, const char *folder, disk_each each, void *ctx) {
    WAITS_FOR_STORAGE;
    DIR *dir = opendir(folder);
    if (!dir)
        return errno;
    int error = 0;
    for (;;) {
        errno = 0;
        struct dirent *e = readdir(dir);
        if (!e) {
            error = errno;
            break;
        }
        struct stat st;
        error = fstatat(dirfd(dir), e->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 ? 0 : errno;
        if (error && error != ENOENT) /* a shorter list would look like a lost file */
            break;
        if (!error && S_ISREG(st.st_mode))
            each(ctx, e->d_name, (uint64_t)st.st_size);
    }
    closedir(dir);
    return error;
}

static struct disk_file *file_new(int fd) {
    struct disk_file *f = xmalloc(sizeof *f);
    *f = (struct disk_file){.fd = fd};
    return f;
}

static int posix_write(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *given,
                       size_t count) {
    WAITS_FOR_STORAGE;
    struct iovec pieces[PIECES_MAX];
    uint64_t end = offset;
    for (size_t i = 0; i < count; i++)
        end += given[i].iov_len;
    f->data_end = MAX(f->data_end, end);
    while (count > 0) {
        size_t n = count < PIECES_MAX ? count : PIECES_MAX;
        memcpy(pieces, given, n * sizeof *pieces);
        size_t at = 0;
        while (at < n) {
            ssize_t wrote = pwritev(f->fd, pieces + at, (int)(n - at), (off_t)offset);
            if (wrote < 0 && errno == EINTR)
                continue;
            if (wrote < 0)
                return errno;
            offset += (uint64_t)wrote;
            size_t left = (size_t)wrote;
            while (at < n && left >= pieces[at].iov_len)
                left -= pieces[at++].iov_len;
            if (at < n) {
                pieces[at].iov_base = (char *)pieces[at].iov_base + left;
                pieces[at].iov_len -= left;
            }
        }
        given += n;
        count -= n;
    }
    return 0;
}

/* The first sync of a reserved block must also store that the block is in use, and takes about twice as long. So
 * when small appends reach such a block, zeros follow them, and one sync pays for many. */
static void posix_write_ahead(struct disk *d, struct disk_file *f) {
    WAITS_FOR_STORAGE;
    static const char zeros[AHEAD_PAGE_BYTES];
    bool is_small = f->data_end - f->checked_end <= SMALL_APPEND_BYTES_MAX;
    f->checked_end = f->data_end;
    if (!is_small || f->data_end <= f->zeros_end)
        return;
    uint64_t end = MIN(f->data_end + AHEAD_BYTES, f->reserved);
    f->zeros_end = roundup(f->data_end, sizeof zeros);
    /* One call for each page, or the cache would make large pages, whose syncs take longer. */
    while (f->zeros_end + sizeof zeros <= end && pwrite(f->fd, zeros, sizeof zeros, (off_t)f->zeros_end) > 0)
        f->zeros_end += sizeof zeros;
}

/* Other file systems copy on write, or are not known to gain. */
static bool gains_by_zeros(int fd) {
    struct statfs s;
    return fstatfs(fd, &s) == 0 && (s.f_type == EXT4_SUPER_MAGIC || s.f_type == XFS_SUPER_MAGIC);
}

static bool is_copied_on_write(int fd, int *flags) {
    struct statfs s;
    bool is_btrfs = fstatfs(fd, &s) == 0 && s.f_type == BTRFS_SUPER_MAGIC;
    return is_btrfs && ioctl(fd, FS_IOC_GETFLAGS, flags) == 0 && !(*flags & FS_NOCOW_FL);
}

/* btrfs puts a block that is written again elsewhere, and frees the old one only with its whole extent. Each
 * flush continues the last block of the previous one, so a file could take twice its size. The flag can be set
 * only while the file is empty. */
static void prefer_writes_in_place(int fd) {
    int flags = 0;
    if (is_copied_on_write(fd, &flags))
        ioctl(fd, FS_IOC_SETFLAGS, &(int){flags | FS_NOCOW_FL});
}

static int posix_create(struct disk *d, const char *path, uint64_t bytes, struct disk_file **out) {
    WAITS_FOR_STORAGE;
    int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    prefer_writes_in_place(fd);
    int error = posix_fallocate(fd, 0, (off_t)bytes);
    if (!error && fsync(fd) != 0)
        error = errno;
    if (error) {
        close(fd);
        unlink(path);
        return error;
    }
    *out = file_new(fd);
    (*out)->reserved = gains_by_zeros(fd) ? bytes : 0;
    return 0;
}

static int posix_open(struct disk *d, const char *path, struct disk_file **out, uint64_t *bytes) {
    WAITS_FOR_STORAGE;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return errno;
    struct stat st;
    if (fstat(fd, &st) != 0) {
        int error = errno;
        close(fd);
        return error;
    }
    *bytes = (uint64_t)st.st_size;
    *out = file_new(fd);
    return 0;
}

static void posix_close(struct disk *d, struct disk_file *f) {
    WAITS_FOR_STORAGE;
    close(f->fd);
    free(f);
}

static int posix_read(struct disk *d, struct disk_file *f, uint64_t offset, void *data, size_t size,
                      size_t *got) {
    WAITS_FOR_STORAGE;
    *got = 0;
    while (*got < size) {
        ssize_t n = pread(f->fd, (char *)data + *got, size - *got, (off_t)(offset + *got));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return errno;
        if (n == 0)
            return 0;
        *got += (size_t)n;
    }
    return 0;
}

/* The kernel limits how much one request reads ahead, so each piece gets its own. Errors are left to the read;
 * so is the waiting on a file system without RWF_NOWAIT. */
static bool posix_prefetch(struct disk *d, struct disk_file *f, uint64_t offset, size_t size) {
    WAITS_FOR_STORAGE;
    char piece[64 << 10];
    bool cached = true;
    for (uint64_t end = offset + size; offset < end;) {
        struct iovec v = {piece, end - offset < sizeof piece ? (size_t)(end - offset) : sizeof piece};
        ssize_t n = preadv2(f->fd, &v, 1, (off_t)offset, RWF_NOWAIT);
        if (n == 0 || (n < 0 && errno != EAGAIN))
            break;
        if (n < 0) {
            posix_fadvise(f->fd, (off_t)offset, (off_t)v.iov_len, POSIX_FADV_WILLNEED);
            cached = false;
        }
        offset += n < 0 ? v.iov_len : (size_t)n;
    }
    return cached;
}

static int posix_read_device(struct disk *d, const char *path, uint64_t offset, void *data, size_t size,
                             size_t *got) {
    int fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0)
        return errno;
    size_t skip = offset % DIRECT_ALIGN_BYTES, whole = roundup(skip + size, DIRECT_ALIGN_BYTES), have = 0;
    char *memory = xmalloc(whole + DIRECT_ALIGN_BYTES);
    char *blocks = memory + DIRECT_ALIGN_BYTES - (uintptr_t)memory % DIRECT_ALIGN_BYTES;
    ssize_t n = 1;
    while (n > 0 && have < skip + size) {
        n = pread(fd, blocks + have, whole - have, (off_t)(offset - skip + have));
        have += n > 0 ? (size_t)n : 0;
    }
    int error = n < 0 ? errno : 0;
    *got = have > skip ? MIN(have - skip, size) : 0;
    memcpy(data, blocks + skip, *got);
    free(memory);
    close(fd);
    return error;
}

static uint64_t id_of(const struct stat *st) {
    return (uint64_t)st->st_dev << 40 ^ st->st_ino;
}

static uint64_t posix_file_id(struct disk *d, struct disk_file *f) {
    WAITS_FOR_STORAGE;
    struct stat st;
    return fstat(f->fd, &st) == 0 ? id_of(&st) : 0;
}

static int posix_stat(struct disk *d, const char *path, struct disk_stat *out) {
    struct stat st;
    if (stat(path, &st) != 0)
        return errno;
    uint64_t changed = (uint64_t)st.st_ctim.tv_sec << 30 | (uint64_t)st.st_ctim.tv_nsec;
    *out = (struct disk_stat){.bytes = (uint64_t)st.st_size, .id = id_of(&st), .changed = changed};
    return 0;
}

static int posix_sync(struct disk *d, struct disk_file *f) {
    WAITS_FOR_STORAGE;
    int64_t began = monotonic_us();
    int error = fdatasync(f->fd) == 0 ? 0 : errno;
    counters_time(HISTOGRAM_journal_sync_seconds, monotonic_us() - began, 1);
    return error;
}

static int posix_rename(struct disk *d, const char *from, const char *to) {
    WAITS_FOR_STORAGE;
    return rename(from, to) == 0 ? 0 : errno;
}

static int posix_remove(struct disk *d, const char *path) {
    WAITS_FOR_STORAGE;
    return unlink(path) == 0 ? 0 : errno;
}

static int posix_resize(struct disk *d, struct disk_file *f, uint64_t bytes) {
    WAITS_FOR_STORAGE;
    f->reserved = 0;
    return ftruncate(f->fd, (off_t)bytes) == 0 ? 0 : errno;
}

static int posix_shrink(struct disk *d, struct disk_file *f, uint64_t bytes) {
    WAITS_FOR_STORAGE;
    struct stat st;
    if (fstat(f->fd, &st) == 0 && st.st_nlink > 1)
        return EMLINK;
    return posix_resize(d, f, bytes);
}

/* A truncation to the present size needs no free space, and a second name of the file loses nothing by it. */
static bool posix_trim(struct disk *d, const char *path) {
    WAITS_FOR_STORAGE;
    enum { OVERHEAD_BYTES = 16 << 10 }; /* the rest of the last block, and the file's list of extents */
    struct stat st;
    struct disk_file *f = NULL;
    uint64_t bytes = 0;
    bool has_surplus = stat(path, &st) == 0 && st.st_blocks * S_BLKSIZE > st.st_size + OVERHEAD_BYTES;
    if (!has_surplus || posix_open(d, path, &f, &bytes) != 0)
        return false;
    int error = posix_resize(d, f, bytes);
    posix_close(d, f);
    return !error;
}

static int posix_punch_hole(struct disk *d, struct disk_file *f, uint64_t offset, uint64_t bytes) {
    WAITS_FOR_STORAGE;
    int mode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
    f->reserved = 0;
    return fallocate(f->fd, mode, (off_t)offset, (off_t)bytes) == 0 ? 0 : errno;
}

static bool posix_writes_need_space(struct disk *d, struct disk_file *f) {
    WAITS_FOR_STORAGE;
    struct stat st;
    bool has_holes = fstat(f->fd, &st) == 0 && st.st_blocks * S_BLKSIZE < st.st_size;
    return has_holes || is_copied_on_write(f->fd, &(int){0});
}

static int posix_space(struct disk *d, const char *folder, uint64_t *free_bytes, uint64_t *total) {
    WAITS_FOR_STORAGE;
    struct statvfs s;
    if (statvfs(folder, &s) != 0)
        return errno;
    enum { SPARE_FILES = 8 };
    bool no_inodes = s.f_files && s.f_favail < SPARE_FILES; /* the last ones are for acks */
    *free_bytes = no_inodes ? 0 : (uint64_t)s.f_bavail * s.f_frsize;
    *total = (uint64_t)s.f_blocks * s.f_frsize;
    return 0;
}

static bool posix_space_is_prompt(struct disk *d, const char *folder) {
    WAITS_FOR_STORAGE;
    struct statfs s;
    return statfs(folder, &s) == 0 && (s.f_type == EXT4_SUPER_MAGIC || s.f_type == TMPFS_MAGIC);
}

struct disk *disk_posix(void) {
    static struct disk disk = {.make_folder = posix_make_folder,
                               .lock = posix_lock,
                               .unlock = posix_unlock,
                               .get_cache_mark = posix_get_cache_mark,
                               .set_cache_mark = posix_set_cache_mark,
                               .list = posix_list,
                               .create = posix_create,
                               .open = posix_open,
                               .close = posix_close,
                               .read = posix_read,
                               .write = posix_write,
                               .sync = posix_sync,
                               .sync_folder = posix_sync_folder,
                               .rename = posix_rename,
                               .remove = posix_remove,
                               .space = posix_space,
                               .space_is_prompt = posix_space_is_prompt,
                               .shrink = posix_shrink,
                               .resize = posix_resize,
                               .trim = posix_trim,
                               .write_ahead = posix_write_ahead,
                               .punch_hole = posix_punch_hole,
                               .writes_need_space = posix_writes_need_space,
                               .read_device = posix_read_device,
                               .file_id = posix_file_id,
                               .stat = posix_stat,
                               .prefetch = posix_prefetch};
    return &disk;
}
