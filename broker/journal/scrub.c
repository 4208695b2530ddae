// SPDX-License-Identifier: Apache-2.0
/* When to look and to read, and what follows from the results. Owner's thread. */
#include "journal/scrub.h"

#include <stdlib.h>

#include "base/counters.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/internal.h"
#include "journal/scrub_job.h"

enum {
    STEP_US = 500000, /* a step reads the bytes of this time */
    STEP_BYTES_MAX = 32 << 20,
    CLOCK_STEP_US = 60000000, /* a smaller step of the wall clock does not renew the stamp */
    STRIKES = 3               /* failures at one place, while the disk works otherwise */
};

struct scrub {
    struct scrub_job job;
    struct scrub_thread *thread;
    bool busy; /* the job belongs to its executor */
    usec_t look_at, step_at, probe_at, count_at, save_at;
    uint64_t failed_probes;
    usec_t toured_at;   /* the end of the last tour, or when the scrub was turned on; may precede the start */
    usec_t saved_wall;  /* toured_at as the stamp has it; 0: the stamp is outdated */
    uint32_t tour_last; /* the newest segment of this tour; 0: the scrub rests */
    uint32_t visited;   /* the tour goes on after this segment */
    struct scrub_cursor cursor;
    uint32_t struck; /* the offset of the last failure */
    unsigned strikes;
    struct scrub_statistics statistics;
};

bool journal_folder_gone(const struct journal *j) {
    return j->folder_gone;
}

static void report_file(struct journal *j, struct segment *g, const char *what) {
    if (segment_needs_renewal(g))
        return;
    j->scrub->statistics.files_found++;
    g->paused_until = 0;
    journal_say(j, LOG_ERROR, g->number,
                "the file %s; what it holds is written again, from this or another node", what);
}

/* ---- looks ---- */

static void note_folder(struct journal *j, bool gone) {
    if (gone && !j->folder_gone)
        journal_say(
            j, LOG_ERROR, 0,
            "the folder is gone or emptied, so nothing that belongs there is stored or confirmed. Put the "
            "folder back. Otherwise, make a backup before the node stops: its open files may be the only "
            "copy");
    if (!gone && j->folder_gone)
        journal_say(j, LOG_INFO, 0, "the folder is back");
    j->folder_gone = gone;
}

/* A file has to fail two looks in a row. */
static void note_file(struct journal *j, struct segment *g, enum scrub_verdict verdict) {
    bool is_confirmed = g->failed_look;
    g->failed_look = verdict != SCRUB_GOOD;
    if (verdict == SCRUB_GOOD) {
        g->nameless = false;
    } else if (is_confirmed) {
        report_file(j, g, verdict == SCRUB_MISSING ? "was deleted or replaced" : "was cut or overwritten");
        g->nameless = verdict == SCRUB_MISSING;
        g->bad |= verdict == SCRUB_WRONG;
    }
}

static void end_look(struct journal *j, const struct scrub_look *l, usec_t now) {
    bool in_doubt = false;
    if (l->folder != SCRUB_REFUSED)
        note_folder(j, l->folder == SCRUB_MISSING);
    for (size_t i = 0; i < l->count && !j->folder_gone; i++) {
        struct segment *g = segment_find(&j->state, l->files[i].number);
        if (!g || l->verdicts[i] == SCRUB_REFUSED)
            continue;
        note_file(j, g, l->verdicts[i]);
        in_doubt |= g->failed_look && !segment_needs_renewal(g);
    }
    if (in_doubt || j->folder_gone)
        j->scrub->look_at = now + SCRUB_AGAIN_US;
}

static void forget_look(struct scrub_look *l) {
    free(l->files);
    free(l->verdicts);
    *l = (struct scrub_look){0};
}

/* ---- tours ---- */

/* The first place is random, so that restarts leave out no part. */
static void begin_tour(struct journal *j, struct scrub *s) {
    s->tour_last = j->writer.proven.segment;
    s->visited = j->state.segments[(j->random >> 1) % j->state.segments_count]->number;
    for (size_t i = 0; i < j->state.segments_count; i++)
        j->state.segments[i]->scrubbed = false;
}

/* NULL: the tour is complete. */
static const struct segment *next_segment(const struct journal *j, const struct scrub *s) {
    const struct segment *first = NULL;
    for (size_t i = 0; i < j->state.segments_count; i++) {
        const struct segment *g = j->state.segments[i];
        if (g->number > s->tour_last || g->scrubbed || segment_needs_renewal(g))
            continue;
        if (g->number > s->visited)
            return g;
        first = first ? first : g;
    }
    return first;
}

static void move_on(struct journal *j, struct scrub *s, struct scrub_pace pace, usec_t now) {
    struct position proven = j->writer.proven;
    if (!s->tour_last)
        begin_tour(j, s);
    const struct segment *g = next_segment(j, s);
    if (g) {
        s->visited = g->number;
        s->strikes = 0;
        s->cursor = (struct scrub_cursor){.segment = g->number,
                                          .end = g->number == proven.segment ? proven.offset : g->end};
    } else {
        s->statistics.tours++;
        s->tour_last = 0;
        s->toured_at = now;
        s->saved_wall = 0;
        s->step_at = now + pace.rest;
    }
}

static void strike(struct journal *j, struct scrub *s, struct segment *g, enum scrub_verdict verdict) {
    s->strikes = s->struck == s->cursor.at ? s->strikes + 1 : 1;
    s->struck = s->cursor.at;
    if (s->strikes < STRIKES)
        return;
    report_file(j, g, verdict == SCRUB_WRONG ? "has wrong bytes" : "has bytes that cannot be read");
    g->bad = true;
}

static void end_step(struct journal *j, const struct scrub_step *step, struct scrub_pace pace, usec_t now) {
    struct scrub *s = j->scrub;
    struct segment *g = segment_find(&j->state, step->cursor.segment);
    bool has_failed = g && step->verdict != SCRUB_GOOD;
    s->statistics.read_bytes += step->read_bytes;
    s->cursor = step->cursor;
    s->step_at += (usec_t)(step->read_bytes * USEC_S / MAX(pace.rate, 1));
    if (has_failed)
        s->step_at = MAX(s->step_at, now + SCRUB_AGAIN_US);
    bool disk_works = step->disk_works && !s->failed_probes;
    if (has_failed && disk_works)
        strike(j, s, g, step->verdict);
    if (g)
        g->scrubbed = step->finished;
    bool is_put_off = has_failed && !disk_works; /* the tour comes back to this segment */
    if (!g || g->scrubbed || is_put_off || segment_needs_renewal(g))
        s->cursor.segment = 0;
}

static struct scrub_step next_step(struct journal *j, struct scrub_pace pace, usec_t now) {
    struct scrub *s = j->scrub;
    if (!pace.rate || now < s->step_at || j->folder_gone)
        return (struct scrub_step){0};
    s->step_at = MAX(s->step_at, now - STEP_US); /* lost time is not made up for */
    if (!s->cursor.segment)
        move_on(j, s, pace, now);
    uint64_t bytes = MIN((pace.rate - 1) / (USEC_S / STEP_US) + 1, STEP_BYTES_MAX);
    return (struct scrub_step){
        .bytes = s->cursor.segment ? bytes : 0, .newest = j->writer.proven.segment, .cursor = s->cursor};
}

/* ---- probes ---- */

uint64_t journal_failed_probes(const struct journal *j) {
    return j->scrub ? j->scrub->failed_probes : 0;
}

/* The blocks with proven bytes, except for the first: looks keep that one in the caches. */
static uint32_t blocks_to_probe(const struct journal *j, const struct segment *g) {
    struct position proven = j->writer.proven;
    uint32_t end = g->number == proven.segment ? proven.offset : g->end;
    return end && g->number <= proven.segment && !g->nameless ? (end - 1) / STORE_BLOCK_BYTES : 0;
}

/* Different blocks at even distances, the newest first. A few bad sectors could cover all of a small journal,
 * so its identity is read too. */
static struct scrub_probe spread_probe(const struct journal *j) {
    struct scrub_probe probe = {0};
    uint64_t total = 0, skip = 0;
    for (size_t i = 0; i < j->state.segments_count; i++)
        total += blocks_to_probe(j, j->state.segments[i]);
    if (total < SCRUB_PROBE_PLACES)
        probe.places[probe.count++] = (struct position){SCRUB_IDENTITY_FILE, 0};
    for (size_t i = j->state.segments_count; i-- > 0 && probe.count < SCRUB_PROBE_PLACES;) {
        const struct segment *g = j->state.segments[i];
        uint32_t blocks = blocks_to_probe(j, g);
        for (; skip < blocks && probe.count < SCRUB_PROBE_PLACES; skip += MAX(total / SCRUB_PROBE_PLACES, 1))
            probe.places[probe.count++] =
                (struct position){g->number, (uint32_t)(blocks - skip) * STORE_BLOCK_BYTES};
        skip -= MIN(skip, blocks);
    }
    return probe;
}

static struct scrub_probe next_probe(struct journal *j, struct scrub *s, usec_t now) {
    bool is_in_doubt = j->store.read_refused || s->failed_probes;
    if (!is_in_doubt || now < s->probe_at)
        return (struct scrub_probe){0};
    j->store.read_refused = false;
    s->probe_at = now + SCRUB_AGAIN_US;
    return spread_probe(j);
}

/* ---- the stamp, which only a journal with threads keeps ---- */

/* Only a stamp of the previous run counts. A run without one had no tours, or was of an earlier release. */
static usec_t inherited_age(struct journal *j, usec_t wall) {
    struct scrub_stamp stamp;
    if (!j->thread || !scrub_stamp_read(&j->store, j->writer.identity, &stamp))
        return 0;
    return stamp.start + 1 == j->writer.start && stamp.wall < wall ? wall - stamp.wall : 0;
}

static struct scrub_save next_save(struct journal *j, struct scrub_pace pace, usec_t now, usec_t wall) {
    const struct scrub *s = j->scrub;
    if (!j->thread || !pace.rate || now < s->save_at)
        return (struct scrub_save){0};
    struct scrub_stamp stamp = {.start = j->writer.start, .wall = wall - (now - s->toured_at)};
    return (struct scrub_save){.wanted = llabs(stamp.wall - s->saved_wall) > CLOCK_STEP_US, .stamp = stamp};
}

static void end_save(struct scrub *s, const struct scrub_save *save, usec_t now) {
    s->saved_wall = save->succeeded ? save->stamp.wall : 0;
    s->save_at = save->succeeded ? now : now + SCRUB_LOOK_US;
}

/* ---- metrics ---- */

struct scrub_statistics journal_scrub_statistics(const struct journal *j) {
    struct scrub_statistics out = j->scrub ? j->scrub->statistics : (struct scrub_statistics){0};
    out.files_renewed = j->files_renewed;
    return out;
}

/* No segment counts entries that were missing at the start. Each log that has some counts once. */
static uint64_t logs_with_missing_entries(struct journal *j) {
    uint64_t count = 0;
    for (struct partition *p = j->state.holes_found ? j->state.partitions : NULL; p; p = p->hh.next) {
        uint64_t index = p->holes.first && !p->pruning ? journal_hole_from(j, p->id, 1) : 0;
        count += index && !partition_slot(p, index, NULL)->segment;
    }
    return count;
}

static void set_counters(struct journal *j, struct scrub_pace pace, usec_t now) {
    const struct scrub *s = j->scrub;
    uint64_t holes = logs_with_missing_entries(j), files = 0;
    for (size_t i = 0; i < j->state.segments_count; i++) {
        holes += j->state.segments[i]->holes;
        files += segment_needs_renewal(j->state.segments[i]);
    }
    counters_set(COUNTER_scrub_age_seconds, pace.rate ? (uint64_t)(now - s->toured_at) : 0);
    counters_set(COUNTER_scrub_read_bytes, s->statistics.read_bytes);
    counters_set(COUNTER_damaged_files, files);
    counters_set(COUNTER_damaged_files_found, s->statistics.files_found);
    counters_set(COUNTER_damaged_files_repaired, j->files_renewed);
    counters_set(COUNTER_damaged_entries, holes);
    counters_set(COUNTER_damaged_entries_found, j->state.holes_found);
    counters_set(COUNTER_damaged_entries_repaired, j->statistics.holes_closed);
    counters_set(COUNTER_data_folder_gone, j->folder_gone);
}

/* ---- the job ---- */

static struct scrub *scrub_open(struct journal *j, struct scrub_pace pace, usec_t now, usec_t wall) {
    struct scrub *s = j->scrub = xcalloc(1, sizeof *s);
    s->job.identity = j->writer.identity;
    s->thread = j->thread ? scrub_thread_start(&s->job.job) : NULL;
    s->toured_at = now - inherited_age(j, wall);
    s->look_at = now + SCRUB_LOOK_US;
    s->step_at = now + MIN(pace.rest, SCRUB_FIRST_TOUR_US);
    return s;
}

void scrub_close(struct scrub *s) {
    if (!s)
        return;
    if (s->thread)
        scrub_thread_stop(s->thread);
    forget_look(&s->job.look);
    free(s);
}

static void end_job(struct journal *j, struct scrub_job *job, struct scrub_pace pace, usec_t now) {
    if (job->look.wanted)
        end_look(j, &job->look, now);
    if (job->probe.count)
        j->scrub->failed_probes = job->probe.failed ? j->scrub->failed_probes + 1 : 0;
    if (job->step.bytes)
        end_step(j, &job->step, pace, now);
    if (job->save.wanted)
        end_save(j->scrub, &job->save, now);
    forget_look(&job->look);
}

static void begin_job(struct journal *j, struct scrub *s, struct scrub_pace pace, usec_t now, usec_t wall) {
    s->job.look = (struct scrub_look){.wanted = now >= s->look_at, .newest = j->writer.proven.segment};
    s->job.step = next_step(j, pace, now);
    s->job.probe = next_probe(j, s, now);
    s->job.save = next_save(j, pace, now, wall);
    s->busy = s->job.look.wanted || s->job.step.bytes || s->job.probe.count || s->job.save.wanted;
    if (!s->busy)
        return;
    if (s->job.look.wanted)
        s->look_at = now + SCRUB_LOOK_US;
    s->job.job = (struct journal_job){.store = &j->store, .kind = JOB_SCRUB};
    s->job.done = false;
    if (s->thread)
        scrub_thread_wake(s->thread);
    else
        j->execute(j->executor, &s->job.job);
}

void journal_scrub(struct journal *j, struct scrub_pace pace, usec_t now, usec_t wall) {
    struct scrub *s = j->scrub ? j->scrub : scrub_open(j, pace, now, wall);
    bool has_result = s->busy && s->job.done;
    if (has_result)
        end_job(j, &s->job, pace, now);
    if (has_result || !s->busy)
        begin_job(j, s, pace, now, wall);
    if (now >= s->count_at) {
        s->count_at = now + STEP_US;
        set_counters(j, pace, now);
    }
}
