// SPDX-License-Identifier: Apache-2.0
/* The share of the machine that this process may use: by CPU affinity and by cgroups, version 1 or 2. */
#ifndef MAILROOM_CONFIG_MACHINE_H
#define MAILROOM_CONFIG_MACHINE_H

#include <stdint.h>

struct machine {
    unsigned cores;        /* at least 1; a quota is rounded up */
    uint64_t memory_bytes; /* the machine's, or a cgroup's limit if that is lower; UINT64_MAX: unknown */
};

/* `root` is put before /proc and /sys: "" except in tests. */
struct machine machine_share(const char *root);
/* The cores at the first call, which must come before the sandbox hides the cgroups. */
unsigned machine_cores_at_start(void);

#endif
