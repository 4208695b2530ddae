// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/lateness.h"

#include "base/minmax.h"

enum {
    /* A path that becomes longer counts as late for at most two periods, which is less than SCORE_MIN. */
    TRIP_PERIOD_US = 2000000,
    SILENCE_SCORE = 3,
    SCORE_MIN = 8,
    PEER_FACTOR = 2
};

/* ---- one heartbeat ---- */

static void note_trip(struct lateness *l, usec_t trip, usec_t now) {
    if (!l->due_at || now - l->period_began >= TRIP_PERIOD_US) {
        l->trips[1] = l->due_at ? l->trips[0] : trip;
        l->trips[0] = trip;
        l->period_began = now;
    }
    l->trips[0] = MIN(l->trips[0], trip);
}

usec_t lateness_measure(struct lateness *l, usec_t sent_at, usec_t pause, usec_t now) {
    bool overtaken = l->due_at && sent_at < l->sent_at; /* on another link */
    if (overtaken)
        return 0;
    usec_t expected_at = l->due_at ? l->due_at + MIN(l->trips[0], l->trips[1]) : now;
    note_trip(l, now - sent_at, now);
    l->sent_at = sent_at;
    l->due_at = sent_at + pause;
    return MAX(now - expected_at, 0);
}

void lateness_restarted(struct lateness *l) {
    l->due_at = 0;
}

/* ---- seconds ---- */

static uint64_t aged(const struct lateness *l, uint64_t bits, usec_t now) {
    int64_t seconds = now / USEC_S - l->second;
    return seconds < 64 ? bits << seconds : 0;
}

static void advance(struct lateness *l, usec_t now) {
    l->late = aged(l, l->late, now);
    l->silent = aged(l, l->silent, now);
    l->second = now / USEC_S;
}

void lateness_note_late(struct lateness *l, usec_t now) {
    advance(l, now);
    l->late |= 1;
}

void lateness_note_silence(struct lateness *l, usec_t now) {
    advance(l, now);
    l->silent |= 1;
}

void lateness_excuse(struct lateness *l) {
    l->late = 0;
}

static uint32_t count_latest(uint64_t bits, unsigned seconds) {
    return (uint32_t)__builtin_popcountll(bits & ((UINT64_C(1) << seconds) - 1));
}

struct lateness_count lateness_count(const struct lateness *l, usec_t now) {
    return (struct lateness_count){
        .late_seconds = count_latest(aged(l, l->late & ~l->silent, now), LATENESS_LATE_WINDOW_S),
        .silences = count_latest(aged(l, l->silent, now), LATENESS_SILENCE_WINDOW_S)};
}

uint32_t lateness_score(struct lateness_count count) {
    return count.late_seconds + SILENCE_SCORE * count.silences;
}

bool lateness_stands_out(uint32_t highest, uint32_t second) {
    return highest >= SCORE_MIN + PEER_FACTOR * second;
}
