// SPDX-License-Identifier: Apache-2.0
/* Helpers for the programs of this folder: failing a test, and counting the process's resources. */
#ifndef MAILROOM_TESTS_HOST_PROCESS_H
#define MAILROOM_TESTS_HOST_PROCESS_H

#include <dirent.h>
#include <poll.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

enum { PATIENCE_MS = 60000 }; /* only a failing test waits this long */

#define REQUIRE(condition, ...)                                                                              \
    do {                                                                                                     \
        if (!(condition)) {                                                                                  \
            fprintf(stderr, "%s:%d: expected %s: ", __FILE__, __LINE__, #condition);                         \
            fprintf(stderr, __VA_ARGS__);                                                                    \
            fputc('\n', stderr);                                                                             \
            _exit(1);                                                                                        \
        }                                                                                                    \
    } while (0)

#define UNTIL(condition)                                                                                     \
    for (long long until = now_ms() + PATIENCE_MS; !(condition); poll(NULL, 0, 2))                           \
    REQUIRE(now_ms() < until, "waited in vain for %s", #condition)

static inline long long now_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (long long)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static inline int entries(const char *path) {
    DIR *folder = opendir(path);
    int count = 0;
    REQUIRE(folder, "%s", path);
    for (const struct dirent *entry; (entry = readdir(folder));)
        count += entry->d_name[0] != '.';
    closedir(folder);
    return count;
}

static inline int threads_now(void) {
    return entries("/proc/self/task");
}

static inline int descriptors_now(void) {
    return entries("/proc/self/fd") - 1;
}

#endif
