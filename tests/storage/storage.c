// SPDX-License-Identifier: Apache-2.0
/*
 * Preloaded into a node: calls that concern its data folder, and lookups of host names, fail or stall as the
 * file in STORAGE_FILE says. A test may rewrite that file at any time (tests/support/faulty_storage.py). The
 * file is mapped before the sandbox closes.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXPORTED   __attribute__((visibility("default")))
#define NEXT(name) (__extension__(__typeof__(&(name))) dlsym(RTLD_NEXT, #name))

enum kind { READS, SYNCS, FILES, LOOKUPS, KINDS };
enum { WORK, FAIL, STALL, SLOW };
enum { SECTOR = 4096, SECTORS_MAX = 64, STALL_STEP_US = 20000, SLOW_US = 300000 };

static struct faults {
    _Atomic int64_t modes[KINDS], hits, sector_count;
    struct {
        int64_t inode, offset;
    } sectors[SECTORS_MAX];
    char folder[PATH_MAX];
} none, *faults = &none;

__attribute__((constructor)) static void map_file(void) {
    const char *path = getenv("STORAGE_FILE");
    int fd = path ? open(path, O_RDWR | O_CLOEXEC) : -1;
    faults = mmap(NULL, sizeof *faults, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (faults == MAP_FAILED)
        abort();
    close(fd);
}

static bool path_is_inside(const char *path) {
    return strncmp(path, faults->folder, strlen(faults->folder)) == 0;
}

static bool file_is_inside(int fd) {
    char link[32], path[PATH_MAX] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return readlinkat(AT_FDCWD, link, path, sizeof path - 1) > 0 && path_is_inside(path);
}

/* Returns when calls of this kind no longer stall. */
static bool fails(enum kind kind) {
    faults->hits++;
    while (faults->modes[kind] == STALL)
        usleep(STALL_STEP_US);
    if (faults->modes[kind] == SLOW)
        usleep(SLOW_US);
    errno = kind == FILES ? ENOENT : EIO;
    return faults->modes[kind] == FAIL;
}

static bool file_fails(enum kind kind, int fd) {
    return faults->modes[kind] != WORK && file_is_inside(fd) && fails(kind);
}

static bool path_fails(const char *path) {
    return faults->modes[FILES] != WORK && path_is_inside(path) && fails(FILES);
}

/* How many of these bytes lie before the first bad sector. */
static size_t readable(int fd, off64_t offset, size_t size) {
    struct stat st;
    if (!faults->sector_count || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode))
        return size;
    for (int64_t i = 0; i < faults->sector_count; i++) {
        int64_t ahead = faults->sectors[i].offset - offset;
        if (faults->sectors[i].inode == (int64_t)st.st_ino && ahead > -SECTOR && ahead < (int64_t)size)
            size = ahead > 0 ? (size_t)ahead : 0;
    }
    return size;
}

static ssize_t bad_sector(void) {
    faults->hits++;
    errno = EIO;
    return -1;
}

EXPORTED ssize_t pread64(int fd, void *data, size_t size, off64_t offset) {
    if (file_fails(READS, fd))
        return -1;
    size_t good = readable(fd, offset, size);
    return size && !good ? bad_sector() : syscall(SYS_pread64, fd, data, good, offset);
}

EXPORTED ssize_t read(int fd, void *data, size_t size) {
    if (file_fails(READS, fd))
        return -1;
    size_t good = faults->sector_count ? readable(fd, lseek(fd, 0, SEEK_CUR), size) : size;
    return size && !good ? bad_sector() : syscall(SYS_read, fd, data, good);
}

/* The broker only asks with this call whether bytes are cached. Faulty ones are not. */
EXPORTED ssize_t preadv64v2(int fd, const struct iovec *pieces, int count, off64_t offset, int flags) {
    if (faults->modes[READS] == WORK && readable(fd, offset, pieces->iov_len) == pieces->iov_len)
        return NEXT(preadv64v2)(fd, pieces, count, offset, flags);
    errno = EAGAIN;
    return -1;
}

EXPORTED int fsync(int fd) {
    return file_fails(SYNCS, fd) ? -1 : NEXT(fsync)(fd);
}

EXPORTED int fdatasync(int fd) {
    return file_fails(SYNCS, fd) ? -1 : NEXT(fdatasync)(fd);
}

EXPORTED int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    mode_t mode = flags & O_CREAT ? va_arg(rest, mode_t) : 0;
    va_end(rest);
    return path_fails(path) ? -1 : openat(AT_FDCWD, path, flags, mode);
}

EXPORTED FILE *fopen64(const char *path, const char *mode) {
    return path_fails(path) ? NULL : NEXT(fopen64)(path, mode);
}

EXPORTED DIR *opendir(const char *path) {
    return path_fails(path) ? NULL : NEXT(opendir)(path);
}

EXPORTED int stat64(const char *path, struct stat64 *st) {
    return path_fails(path) ? -1 : fstatat64(AT_FDCWD, path, st, 0);
}

EXPORTED int rename(const char *from, const char *to) {
    return path_fails(from) ? -1 : renameat(AT_FDCWD, from, AT_FDCWD, to);
}

EXPORTED int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints,
                         struct addrinfo **found) {
    bool is_name = host && host[strspn(host, "0123456789.:")];
    if (is_name && faults->modes[LOOKUPS] != WORK && fails(LOOKUPS))
        return EAI_NONAME;
    return NEXT(getaddrinfo)(host, service, hints, found);
}
