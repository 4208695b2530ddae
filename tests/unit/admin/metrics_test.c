// SPDX-License-Identifier: Apache-2.0
#include "admin/metrics/metrics.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "base/counters.h"
#include "base/units.h"

/* A copy of this process's current counters. */
static void *segment_now(void *own) {
    void *copy = malloc(COUNTERS_SEGMENT_BYTES);
    memcpy(copy, own, COUNTERS_SEGMENT_BYTES);
    return copy;
}

Test(metrics, each_metric_is_described_once_with_a_line_for_each_process) {
    void *own = aligned_alloc(4096, COUNTERS_SEGMENT_BYTES);
    memset(own, 0, COUNTERS_SEGMENT_BYTES);
    counters_open(own, "shard");
    counters_add(COUNTER_sent_frames, 12);
    counters_set(COUNTER_disk_free_bytes, 3);
    void *first = segment_now(own);
    counters_add(COUNTER_sent_frames, 30);
    void *second = segment_now(own);
    struct metrics_process processes[] = {
        {"controller", 0}, {"shard", 0, .segment = first}, {"shard", 1, .segment = second}};
    struct text t = {0};
    metrics_counters(&t, processes, 3);
    const char *at = strstr(t.data, "# HELP mailroom_sent_frames_total ");
    cr_assert(at, "%s", t.data);
    cr_assert_null(strstr(at + 1, "# HELP mailroom_sent_frames_total "));
    cr_assert(strstr(at, "\n# TYPE mailroom_sent_frames_total counter\n"
                         "mailroom_sent_frames_total{role=\"shard\",index=\"0\"} 12\n"
                         "mailroom_sent_frames_total{role=\"shard\",index=\"1\"} 42\n"));
    cr_assert(strstr(t.data, "# TYPE mailroom_disk_free_bytes gauge\n"
                             "mailroom_disk_free_bytes{role=\"shard\",index=\"0\"} 3\n"));
    text_free(&t);
    free(first);
    free(second);
}

Test(metrics, the_buckets_of_a_histogram_add_up_to_its_count) {
    void *own = aligned_alloc(4096, COUNTERS_SEGMENT_BYTES);
    memset(own, 0, COUNTERS_SEGMENT_BYTES);
    counters_open(own, "gateway");
    counters_time(HISTOGRAM_receipt_seconds, 100, 1);
    counters_time(HISTOGRAM_receipt_seconds, 1000, 2);
    counters_time(HISTOGRAM_receipt_seconds, 200 * USEC_S, 1);
    struct text t = {0};
    metrics_counters(&t, &(struct metrics_process){"gateway", 0, .segment = own}, 1);
    const char *at = strstr(t.data, "# TYPE mailroom_receipt_seconds histogram\n");
    cr_assert(at, "%s", t.data);
    cr_assert(strstr(at, "_bucket{role=\"gateway\",index=\"0\",le=\"0.000064\"} 0\n"));
    cr_assert(strstr(at, "_bucket{role=\"gateway\",index=\"0\",le=\"0.000128\"} 1\n"));
    cr_assert(strstr(at, "_bucket{role=\"gateway\",index=\"0\",le=\"0.001024\"} 3\n"));
    cr_assert(strstr(at, "_bucket{role=\"gateway\",index=\"0\",le=\"+Inf\"} 4\n"
                         "mailroom_receipt_seconds_sum{role=\"gateway\",index=\"0\"} 200.002100\n"
                         "mailroom_receipt_seconds_count{role=\"gateway\",index=\"0\"} 4\n"));
    text_free(&t);
}

Test(metrics, the_states_of_processes_are_reported) {
    struct metrics_process processes[] = {{"gateway", 0, .ready = true, .version = "1.0"},
                                          {"shard", 0, .ready = true, .version = "1.0"},
                                          {"shard", 1, .restarts = 4, .version = "1.0"}};
    struct text t = {0};
    metrics_processes(&t, processes, 3);
    cr_assert(strstr(t.data, "mailroom_process_up{role=\"gateway\",index=\"0\"} 1\n"
                             "mailroom_process_up{role=\"shard\",index=\"0\"} 1\n"
                             "mailroom_process_up{role=\"shard\",index=\"1\"} 0\n"));
    cr_assert(strstr(t.data, "mailroom_process_restarts_total{role=\"shard\",index=\"1\"} 4\n"));
    text_free(&t);
}
