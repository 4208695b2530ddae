// SPDX-License-Identifier: Apache-2.0
/*
 * The evidence that a peer is sick: how often its heartbeats have come late. Lost packets, a queue on the
 * path and a starved sender all delay them.
 *
 * Each heartbeat announces the next one. That one is late by the time beyond the announcement and beyond the
 * shortest trip of the last few seconds. So distance is no lateness, and the clocks need not agree.
 *
 * Seconds are counted instead of heartbeats, so one pause counts once, however long it lasts.
 *
 * Pure; one thread. A zeroed struct knows nothing.
 */
#ifndef MAILROOM_CLUSTER_LATENESS_H
#define MAILROOM_CLUSTER_LATENESS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/units.h"

enum {
    LATENESS_LATE_WINDOW_S = 20,
    LATENESS_SILENCE_WINDOW_S = 60 /* A silence is rarer than a late heartbeat, and costs a failover. */
};

struct lateness {
    usec_t sent_at, due_at; /* the latest heartbeat and the next one, by the peer's clock; due_at 0: none */
    usec_t trips[2];        /* the shortest of this period and of the last one, plus the clocks' difference */
    usec_t period_began;
    int64_t second; /* of bit 0; each higher bit is a second earlier */
    uint64_t late, silent;
};

struct lateness_count {
    uint32_t late_seconds, silences;
};

/* A heartbeat has arrived, which announces the next one `pause` later. Returns by how much it is late. */
usec_t lateness_measure(struct lateness *l, usec_t sent_at, usec_t pause, usec_t now);
/* The peer has a new process, which has announced nothing. The evidence stays. */
void lateness_restarted(struct lateness *l);

void lateness_note_late(struct lateness *l, usec_t now);
void lateness_note_silence(struct lateness *l, usec_t now);
/* The late seconds have an innocent cause. Silences still count. */
void lateness_excuse(struct lateness *l);

struct lateness_count lateness_count(const struct lateness *l, usec_t now);
uint32_t lateness_score(struct lateness_count count);
/* Whether the highest score of all peers is clearly above the second highest. */
bool lateness_stands_out(uint32_t highest, uint32_t second);

#endif
