// SPDX-License-Identifier: Apache-2.0
#include "config/machine.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { CPU_SETS = 8 };                /* of 1,024 CPUs each */
#define UNLIMITED (UINT64_C(1) << 60) /* version 1 writes a number above this for "no limit" */

/* The number at this position in the file. 0: there is none, or it means "no limit". */
static uint64_t number_in(const char *folder, const char *name, unsigned position) {
    char path[PATH_MAX + 32], text[64] = "", *at = text;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *f = fopen(path, "re");
    if (!f)
        return 0;
    uint64_t number = fgets(text, sizeof text, f) ? strtoull(at, &at, 10) : 0;
    fclose(f);
    while (position--)
        number = strtoull(at, &at, 10);
    return number < UNLIMITED ? number : 0;
}

static void limit_cores(struct machine *m, uint64_t quota, uint64_t period) {
    if (quota && period && (quota + period - 1) / period < m->cores)
        m->cores = (unsigned)((quota + period - 1) / period);
}

static void limit_by_group(struct machine *m, const char *folder) {
    static const char *const files[] = {"memory.max", "memory.high", "memory.limit_in_bytes"};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        uint64_t bytes = number_in(folder, files[i], 0);
        if (bytes && bytes < m->memory_bytes)
            m->memory_bytes = bytes;
    }
    limit_cores(m, number_in(folder, "cpu.max", 0), number_in(folder, "cpu.max", 1));
    limit_cores(m, number_in(folder, "cpu.cfs_quota_us", 0), number_in(folder, "cpu.cfs_period_us", 0));
}

/* line: "number:controllers:path". The limits of all groups above count too. In a container, the top of the
 * tree may be the only one that is visible. */
static void limit_by_line(struct machine *m, const char *root, char *line) {
    char folder[PATH_MAX];
    strsep(&line, ":");
    const char *controllers = strsep(&line, ":");
    char *path = strsep(&line, "\n"), *slash = NULL;
    if (!path || (controllers[0] && !strstr(controllers, "cpu") && !strstr(controllers, "memory")))
        return;
    do {
        if (slash)
            *slash = 0;
        snprintf(folder, sizeof folder, "%s/sys/fs/cgroup/%s%s", root, controllers, path);
        limit_by_group(m, folder);
    } while ((slash = strrchr(path, '/')));
}

static uint64_t installed_memory(const char *root) {
    static const char label[] = "MemTotal:";
    char line[PATH_MAX];
    uint64_t kib = 0;
    snprintf(line, sizeof line, "%s/proc/meminfo", root);
    FILE *f = fopen(line, "re");
    while (f && !kib && fgets(line, sizeof line, f))
        if (strncmp(line, label, strlen(label)) == 0)
            kib = strtoull(line + strlen(label), NULL, 10);
    if (f)
        fclose(f);
    return kib ? kib * 1024 : UINT64_MAX;
}

struct machine machine_share(const char *root) {
    struct machine m = {.cores = 1, .memory_bytes = installed_memory(root)};
    cpu_set_t sets[CPU_SETS];
    char line[PATH_MAX];
    if (sched_getaffinity(0, sizeof sets, sets) == 0)
        m.cores = (unsigned)CPU_COUNT_S(sizeof sets, sets);
    snprintf(line, sizeof line, "%s/proc/self/cgroup", root);
    FILE *groups = fopen(line, "re");
    while (groups && fgets(line, sizeof line, groups))
        limit_by_line(&m, root, line);
    if (groups)
        fclose(groups);
    return m;
}

unsigned machine_cores_at_start(void) {
    static unsigned cores;
    if (!cores)
        cores = machine_share("").cores;
    return cores;
}
