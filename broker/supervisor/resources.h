// SPDX-License-Identifier: Apache-2.0
/*
 * The memory, processor time and descriptors of the node's processes. A /proc with hidepid hides sandboxed
 * processes from each other, so each one also publishes its own figures in its process block.
 */
#ifndef MAILROOM_SUPERVISOR_RESOURCES_H
#define MAILROOM_SUPERVISOR_RESOURCES_H

#include <stdint.h>

#include "base/units.h"

/* Indexes of process_block.resources, which two releases use. */
enum resource_figure {
    RESOURCE_OWN_BYTES, /* resident, without shared mapped files and one password check */
    RESOURCE_RESIDENT_BYTES,
    RESOURCE_CPU_US,           /* not published */
    RESOURCE_DESCRIPTORS,      /* 0 before Linux 6.2 */
    RESOURCE_DESCRIPTOR_SLOTS, /* an upper bound of the descriptors */
    RESOURCES
};

/* For a child, before it enters its sandbox. */
void resources_open(void *own_segment);
/* Publishes at most every 100 ms. Any thread may call it. now: by CLOCK_BOOTTIME. */
void resources_publish(usec_t now);
/* The present figure if /proc shows the process, else the published one. segment may be NULL. */
uint64_t resources_of(const void *segment, int pid, enum resource_figure figure);

#endif
