// SPDX-License-Identifier: Apache-2.0
/*
 * The events of a node: the last EVENTS_MAX, in the file `events` of the data folder (ring.h).
 * log_event (base/log.h) creates them. Children send theirs to the supervisor, which writes the file.
 *
 * The number of an event is the time when it was added, in usec since 1970, or one more than the
 * previous number if the clock went back. So numbers rise even if a power failure has lost the last
 * events or the data folder is new.
 */
#ifndef MAILROOM_SUPERVISOR_EVENTS_H
#define MAILROOM_SUPERVISOR_EVENTS_H

#include "base/log.h"
#include "supervisor/ring.h"

enum { EVENTS_MAX = 10000, EVENTS_SLOT_BYTES = 512, EVENT_BYTES_MAX = EVENTS_SLOT_BYTES - RING_HEAD_BYTES };

/* The format on the channel and in the file: a head and the texts, each with its NUL. Add new texts at
 * the end. */
struct event_bytes {
    int64_t at; /* usec since 1970 */
    uint32_t level;
    uint32_t object; /* what the subject names, if the kind does not tell; 0: not recorded */
    char texts[EVENT_BYTES_MAX - 16];
};
_Static_assert(sizeof(struct event_bytes) == EVENT_BYTES_MAX, "an event fits its slot");

struct event {
    uint64_t number;
    int64_t at;
    const char *level, *process, *kind, *subject, *text; /* point into `bytes` */
    const char *object;                                  /* see mr_event */
    struct event_bytes bytes;
};

/* Returns the size. Texts that do not fit are cut. */
size_t event_pack(int64_t at, const char *process, const struct log_entry *e, struct event_bytes *out);

/* Open the file in this data folder. False: see errno. */
bool events_open(struct ring *r, const char *folder, bool writes);
/* bytes: from event_pack. False: see errno; the event is lost. */
bool events_add(struct ring *r, const struct event_bytes *bytes, size_t size);
/* The i-th event, as in ring_read. False: damaged. */
bool events_read(const struct ring *r, unsigned i, struct event *out);

#endif
