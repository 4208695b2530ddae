// SPDX-License-Identifier: Apache-2.0
#include "admin/metrics/metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/xalloc.h"

enum {
    LE_FIRST = 64, /* microseconds; each further limit is twice as high */
    LE_LAST = 1 << 26
};

struct row {
    struct counters_sample sample;
    const struct metrics_process *process;
    size_t position; /* to keep the order of the segment */
};

void metrics_head(struct text *out, const char *name, const char *type, const char *help) {
    text_add(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void add_histogram(struct text *out, const struct row *r) {
    const struct counters_histogram *h = r->sample.histogram;
    const char *name = r->sample.name, *role = r->process->role;
    unsigned index = r->process->index;
    uint64_t seen = 0;
    size_t bucket = 0;
    for (uint64_t limit = LE_FIRST; limit <= LE_LAST; limit *= 2) {
        for (; bucket < COUNTERS_BUCKETS && bucket_end(bucket, COUNTERS_BUCKET_BITS) < limit; bucket++)
            seen += __atomic_load_n(&h->buckets[bucket], __ATOMIC_RELAXED);
        text_add(out, "mailroom_%s_bucket{role=\"%s\",index=\"%u\",le=\"%.6f\"} %" PRIu64 "\n", name, role,
                 index, (double)limit / 1e6, seen);
    }
    for (; bucket < COUNTERS_BUCKETS; bucket++)
        seen += __atomic_load_n(&h->buckets[bucket], __ATOMIC_RELAXED);
    text_add(out, "mailroom_%s_bucket{role=\"%s\",index=\"%u\",le=\"+Inf\"} %" PRIu64 "\n", name, role, index,
             seen);
    text_add(out, "mailroom_%s_sum{role=\"%s\",index=\"%u\"} %.6f\n", name, role, index,
             (double)__atomic_load_n(&h->sum, __ATOMIC_RELAXED) / 1e6);
    text_add(out, "mailroom_%s_count{role=\"%s\",index=\"%u\"} %" PRIu64 "\n", name, role, index, seen);
}

static void add_row(struct text *out, const struct row *r) {
    const struct counters_sample *s = &r->sample;
    size_t name = strlen(s->name), suffix = strlen("_seconds");
    bool is_time =
        name > suffix && strcmp(s->name + name - suffix, "_seconds") == 0 &&
        strcmp(s->name, "certificate_expires_seconds") != 0; /* every release stores it in seconds */
    if (s->type == COUNTER_TYPE_HISTOGRAM) {
        add_histogram(out, r);
        return;
    }
    text_add(out, "mailroom_%s%s{role=\"%s\",index=\"%u\"", s->name,
             s->type == COUNTER_TYPE_COUNTER ? "_total" : "", r->process->role, r->process->index);
    if (s->reason[0])
        text_add(out, ",reason=\"%s\"", s->reason);
    if (is_time) /* stored in microseconds, shown in seconds */
        text_add(out, "} %.6f\n", (double)s->value / 1e6);
    else
        text_add(out, "} %" PRIu64 "\n", s->value);
}

static int by_name(const void *a, const void *b) {
    const struct row *x = a, *y = b;
    int order = strcmp(x->sample.name, y->sample.name);
    if (!order)
        order = (x->process > y->process) - (x->process < y->process);
    return order ? order : (x->position > y->position) - (x->position < y->position);
}

void metrics_counters(struct text *out, const struct metrics_process *processes, size_t count) {
    static const char *const types[] = {[COUNTER_TYPE_COUNTER] = "counter",
                                        [COUNTER_TYPE_GAUGE] = "gauge",
                                        [COUNTER_TYPE_HISTOGRAM] = "histogram"};
    struct row *rows = NULL;
    size_t rows_count = 0, capacity = 0;
    for (size_t i = 0; i < count; i++) {
        struct row r = {.process = &processes[i]};
        while (r.process->segment &&
               counters_next(r.process->segment, COUNTERS_SEGMENT_BYTES, &r.position, &r.sample)) {
            xgrow(&rows, &capacity, rows_count + 1, sizeof *rows);
            rows[rows_count++] = r;
        }
    }
    qsort(rows, rows_count, sizeof *rows, by_name);
    for (size_t i = 0; i < rows_count; i++) {
        const struct counters_sample *s = &rows[i].sample;
        char name[COUNTERS_NAME_BYTES + 32];
        snprintf(name, sizeof name, "mailroom_%s%s", s->name,
                 s->type == COUNTER_TYPE_COUNTER ? "_total" : "");
        if (i == 0 || strcmp(s->name, rows[i - 1].sample.name) != 0)
            metrics_head(out, name, types[s->type], s->help);
        add_row(out, &rows[i]);
    }
    free(rows);
}

/* One line for each process. */
#define EACH(name, type, help, format, value)                                                                \
    metrics_head(out, name, type, help);                                                                     \
    for (size_t i = 0; i < count; i++) {                                                                     \
        const struct metrics_process *p = &processes[i];                                                     \
        text_add(out, name "{role=\"%s\",index=\"%u\"} " format "\n", p->role, p->index, value);             \
    }

void metrics_processes(struct text *out, const struct metrics_process *processes, size_t count) {
    EACH("mailroom_process_up", "gauge", "1 while the process is ready and responds", "%d", p->ready)
    EACH("mailroom_process_restarts_total", "counter", "restarts of the process by its supervisor", "%u",
         p->restarts)
    EACH("mailroom_process_start_time_seconds", "gauge", "when the process started, in seconds since 1970",
         "%.3f", p->started)
    EACH("mailroom_process_cpu_seconds_total", "counter", "processor time that the process has used", "%.2f",
         p->cpu_seconds)
    EACH("mailroom_process_resident_memory_bytes", "gauge", "memory of the process", "%" PRIu64,
         p->memory_bytes)
    metrics_head(out, "mailroom_build_info", "gauge", "the release that each process runs");
    for (size_t i = 0; i < count; i++)
        text_add(out, "mailroom_build_info{role=\"%s\",index=\"%u\",version=\"%s\"} 1\n", processes[i].role,
                 processes[i].index, processes[i].version);
}

static void add_certificate(struct text *out, struct first_end end) {
    if (end.until)
        text_add(out, "mailroom_certificate_end_time_seconds{file=\"%s\"} %" PRId64 "\n", end.file, end.until);
}

void metrics_certificates(struct text *out, const struct first_ends *ends) {
    metrics_head(out, "mailroom_certificate_end_time_seconds", "gauge",
                 "when the node's first certificate expires, and the one for its clients, in seconds since 1970");
    add_certificate(out, ends->own);
    add_certificate(out, ends->clients);
}
