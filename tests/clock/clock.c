// SPDX-License-Identifier: Apache-2.0
/*
 * Preloaded into a node: its wall clock is the machine's plus the seconds in the file that CLOCK_FILE names.
 * A test may rewrite the file at any time (tests/support/clocks.py). The file is mapped before the sandbox
 * closes.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *ahead;

__attribute__((constructor)) static void map_file(void) {
    const char *path = getenv("CLOCK_FILE");
    int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (fd < 0 || (ahead = mmap(NULL, sizeof *ahead, PROT_READ, MAP_SHARED, fd, 0)) == MAP_FAILED)
        abort();
    close(fd);
}

__attribute__((visibility("default"))) int clock_gettime(clockid_t id, struct timespec *t) {
    int result = (int)syscall(SYS_clock_gettime, id, t);
    if (ahead && result == 0 && id == CLOCK_REALTIME)
        t->tv_sec += *ahead;
    return result;
}

__attribute__((visibility("default"))) time_t time(time_t *out) {
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    if (out)
        *out = t.tv_sec;
    return t.tv_sec;
}
