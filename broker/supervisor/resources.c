// SPDX-License-Identifier: Apache-2.0
#include "supervisor/resources.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/minmax.h"
#include "model/password.h"
#include "supervisor/control.h"
#include "supervisor/process_block.h"

#define PUBLISH_US (100 * USEC_MS)

enum { PATH_BYTES = 32, TEXT_BYTES = 1024, DECIMAL = 10, NSEC_PER_USEC = 1000 };
enum { STATM_RESIDENT = 1, STATM_SHARED = 2 };

static const char *const files[RESOURCES] = {"statm", "statm", NULL, "fd", "status"};
static void *own;
static int own_files[RESOURCES];

/* The folder "fd" of another process cannot be listed, but has a size. */
static int open_file(int pid, enum resource_figure figure) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/proc/%d/%s", pid, files[figure]);
    return open(path, O_CLOEXEC | (figure == RESOURCE_DESCRIPTORS ? O_PATH : O_RDONLY));
}

/* The number after so many spaces; 0 if there is none. */
static uint64_t number_at(const char *text, int spaces) {
    while (text && spaces--)
        text = strchr(text + (*text != 0), ' ');
    return text ? strtoull(text, NULL, DECIMAL) : 0;
}

static uint64_t read_figure(int fd, const void *segment, enum resource_figure figure) {
    char text[TEXT_BYTES] = "";
    struct stat folder;
    if (figure == RESOURCE_DESCRIPTORS)
        return fstat(fd, &folder) == 0 ? (uint64_t)folder.st_size : 0;
    bool checked_before = figure == RESOURCE_OWN_BYTES && counters_read(segment, COUNTER_login_checks);
    if (pread(fd, text, sizeof text - 1, 0) <= 0)
        return 0;
    if (figure == RESOURCE_DESCRIPTOR_SLOTS) {
        const char *line = strstr(text, "FDSize:");
        return line ? number_at(line + strlen("FDSize:"), 0) : 0;
    }
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t bytes = number_at(text, STATM_RESIDENT) * page;
    if (figure == RESOURCE_RESIDENT_BYTES)
        return bytes;
    bytes -= number_at(text, STATM_SHARED) * page;
    bool checks_password = checked_before || counters_read(segment, COUNTER_login_checks);
    return checks_password ? bytes - MIN(bytes, (uint64_t)PASSWORD_MEMORY_BYTES) : bytes;
}

void resources_open(void *own_segment) {
    own = own_segment;
    for (int i = 0; i < RESOURCES; i++) {
        if (!files[i])
            continue;
        int fd = open_file(getpid(), i); /* it may have the number of an inherited descriptor */
        own_files[i] = fcntl(fd, F_DUPFD_CLOEXEC, CONTROL_FDS_END);
        close(fd);
    }
}

void resources_publish(usec_t now) {
    static usec_t due;
    if (!own || now < __atomic_load_n(&due, __ATOMIC_RELAXED))
        return;
    __atomic_store_n(&due, now + PUBLISH_US, __ATOMIC_RELAXED);
    for (int i = 0; i < RESOURCES; i++)
        if (files[i])
            __atomic_store_n(&process_block_of(own)->resources[i], read_figure(own_files[i], own, i),
                             __ATOMIC_RELAXED);
}

/* The clock of a process can be read although /proc hides the process. */
static uint64_t cpu_us(int pid) {
    clockid_t clock;
    struct timespec used;
    if (!pid || clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
        return 0;
    return (uint64_t)used.tv_sec * USEC_S + (uint64_t)used.tv_nsec / NSEC_PER_USEC;
}

uint64_t resources_of(const void *segment, int pid, enum resource_figure figure) {
    if (figure == RESOURCE_CPU_US)
        return cpu_us(pid);
    int fd = open_file(pid, figure);
    if (fd < 0 && (!segment || !pid))
        return 0;
    if (fd < 0)
        return __atomic_load_n(&process_block_of((void *)segment)->resources[figure], __ATOMIC_RELAXED);
    uint64_t value = read_figure(fd, segment, figure);
    close(fd);
    return value;
}
