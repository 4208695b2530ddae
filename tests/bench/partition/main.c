// SPDX-License-Identifier: Apache-2.0
/*
 * Runs the rows of tests/bench/shapes, which explains the options. A shape is built once for each size, in a
 * process of its own. Each request then runs in a fork of that process.
 */
#include <fnmatch.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "base/minmax.h"
#include "coverage.h"
#include "memory.h"
#include "shapes.h"

enum {
    TURN_GOAL_US = 50000,
    GROWTH_GOAL = 15,
    NOISE_US = 2000, /* the small size counts as at least this much */
    TRIES = 3,       /* of a row that is over a goal, because a machine's speed varies */
    REQUESTS_MAX = 128,
    CHECK_MESSAGES = 100,
    ROW_SECONDS_MAX = 120
};

enum size { SMALL, LARGE, SIZES };

struct trial {
    struct cost cost;
    uint64_t concerned;
    bool has_run;
};

/* The best figures of a row's trials. */
struct result {
    struct trial large;
    double growth;
    bool is_due, has_failed;
};

static struct trial (*trials)[SIZES]; /* the latest ones, by request; shared with the children */
static struct result results[REQUESTS_MAX];
static const char *wanted_shape, *wanted_request;
static uint64_t messages = 1000000;
static bool only_checks;

static bool is_wanted(const char *name, const char *wanted) {
    return !wanted || fnmatch(wanted, name, FNM_EXTMATCH) == 0;
}

static bool is_over_goal(const struct result *r) {
    return !only_checks && (r->large.cost.longest_turn > TURN_GOAL_US || r->growth > GROWTH_GOAL);
}

/* True in the child. The parent returns when the child has ended. */
static bool enter_child(void) {
    fflush(NULL);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child)
        waitpid(child, NULL, 0);
    return child == 0;
}

static void run_request(const struct row *row, const struct request *request, struct trial *out) {
    if (!enter_child())
        return;
    setrlimit(RLIMIT_CPU, &(struct rlimit){ROW_SECONDS_MAX, ROW_SECONDS_MAX});
    if (!only_checks)
        memory_own_pages();
    host_measure_from_here();
    uint64_t concerned = request->run(row);
    host_finish();
    *out = (struct trial){host_cost(), concerned, true};
    _exit(0);
}

static void run_size(const struct shape *shape, enum size size) {
    if (!enter_child())
        return;
    unsigned part = size == LARGE ? 1 : 10;
    const struct row row = {shape, messages / part, part};
    shape_build(&row);
    for (size_t i = 0; requests[i].name; i++)
        if (results[i].is_due)
            run_request(&row, &requests[i], &trials[i][size]);
    _exit(0);
}

static void add_trial(struct result *r, const struct trial t[SIZES]) {
    double growth = (double)t[LARGE].cost.total / (double)MAX(t[SMALL].cost.total, NOISE_US);
    bool is_first = !r->large.has_run;
    r->has_failed = !t[LARGE].has_run || !(t[SMALL].has_run || only_checks);
    r->growth = is_first ? growth : MIN(r->growth, growth);
    if (is_first || t[LARGE].cost.longest_turn < r->large.cost.longest_turn)
        r->large = t[LARGE];
    r->is_due = !r->has_failed && is_over_goal(r);
}

/* Runs the rows that are due. False: none is due afterwards. */
static bool run_trials(const struct shape *shape) {
    bool any_is_due = false;
    memset(trials, 0, REQUESTS_MAX * sizeof *trials);
    if (!only_checks)
        run_size(shape, SMALL);
    run_size(shape, LARGE);
    for (size_t i = 0; requests[i].name; i++) {
        if (results[i].is_due)
            add_trial(&results[i], trials[i]);
        any_is_due |= results[i].is_due;
    }
    return any_is_due;
}

/* False: the row has failed, or is over a goal. */
static bool report(const char *shape, const char *request, const struct result *r) {
    const struct cost *cost = &r->large.cost;
    if (r->has_failed) {
        fprintf(stderr, "%-21s %-23s FAILED\n", shape, request);
        return false;
    }
    if (!only_checks)
        printf("%-21s %-23s %9" PRIu64 " %8.1f %9.1f %7.1f %13.1f%s\n", shape, request, r->large.concerned,
               (double)cost->longest_turn / USEC_MS, (double)cost->total / USEC_MS, r->growth,
               (double)cost->uncounted_bytes / MIB, is_over_goal(r) ? "  OVER" : "");
    return !is_over_goal(r);
}

/* Returns the number of rows that have failed, or are over a goal. */
static unsigned run_shape(const struct shape *shape, unsigned *rows) {
    unsigned bad = 0;
    for (size_t i = 0; requests[i].name; i++)
        results[i] = (struct result){.is_due = is_wanted(requests[i].name, wanted_request)};
    for (int tries = 0; tries < TRIES && run_trials(shape); tries++)
        continue;
    for (size_t i = 0; requests[i].name; i++) {
        if (!is_wanted(requests[i].name, wanted_request))
            continue;
        bad += !report(shape->name, requests[i].name, &results[i]);
        ++*rows;
    }
    return bad;
}

/* False: the options are wrong. */
static bool read_options(int argc, char **argv) {
    static const struct option options[] = {{"shape", required_argument, NULL, 's'},
                                            {"request", required_argument, NULL, 'r'},
                                            {"messages", required_argument, NULL, 'm'},
                                            {"check", no_argument, NULL, 'c'},
                                            {NULL}};
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (option == 's')
            wanted_shape = optarg;
        else if (option == 'r')
            wanted_request = optarg;
        else if (option == 'm')
            messages = strtoull(optarg, NULL, 10);
        else if (option == 'c')
            only_checks = true;
        else
            return false;
    }
    if (only_checks)
        messages = CHECK_MESSAGES;
    return optind == argc && messages >= CHECK_MESSAGES;
}

int main(int argc, char **argv) {
    unsigned rows = 0, bad = 0;
    if (!read_options(argc, argv)) {
        fprintf(stderr, "see tests/bench/shapes --help\n");
        return 2;
    }
    trials =
        mmap(NULL, REQUESTS_MAX * sizeof *trials, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(trials != MAP_FAILED);
    coverage_begin();
    if (!only_checks)
        printf("%-21s %-23s %9s %8s %9s %7s %13s\n", "shape", "request", "messages", "turn ms", "total ms",
               "growth", "uncounted MiB");
    for (const struct shape *shape = shapes; shape->name; shape++)
        if (is_wanted(shape->name, wanted_shape))
            bad += run_shape(shape, &rows);
    if (only_checks)
        return bad || !coverage_is_complete();
    printf("%u of %u rows have failed, or are over a goal\n", bad, rows);
    return bad || !rows;
}
