// SPDX-License-Identifier: Apache-2.0
#include "supervisor/shared_core.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "supervisor/supervisor_private.h"

enum { PROC_TEXT_BYTES = 256, NSEC_A_USEC = 1000 };

/* ---- affinity ---- */

/* Thread 0 is the supervisor. After an error, the set is empty. */
static cpu_set_t cores_of(pid_t thread) {
    cpu_set_t cores;
    if (sched_getaffinity(thread, sizeof cores, &cores) != 0)
        CPU_ZERO(&cores);
    return cores;
}

static bool has_cores(pid_t thread, const cpu_set_t *cores) {
    cpu_set_t own = cores_of(thread);
    return CPU_EQUAL(&own, cores);
}

/* For each core, since the boot. */
static void read_idle_ticks(unsigned ticks[CPU_SETSIZE]) {
    enum { USER, NICE, SYSTEM, IDLE, IOWAIT, FIELDS };
    char line[PROC_TEXT_BYTES];
    FILE *stat = fopen("/proc/stat", "re");
    if (!stat)
        return;
    while (fgets(line, sizeof line, stat) && strncmp(line, "cpu", strlen("cpu")) == 0) {
        char *at = line + strlen("cpu");
        if (*at == ' ') /* the sum of all cores */
            continue;
        uint64_t core = strtoull(at, &at, 10), fields[FIELDS];
        for (int i = 0; i < FIELDS; i++)
            fields[i] = strtoull(at, &at, 10);
        if (core < CPU_SETSIZE)
            ticks[core] = (unsigned)(fields[IDLE] + fields[IOWAIT]);
    }
    fclose(stat);
}

/* A loop that an operator has given other cores keeps them. */
static void pin_loops(struct supervisor *s) {
    struct shared_core *c = &s->shared_core;
    cpu_set_t allowed = cores_of(0);
    unsigned idle[CPU_SETSIZE] = {0};
    read_idle_ticks(idle);
    for (int i = 0; i < CPU_SETSIZE; i++)
        idle[i] = CPU_ISSET(i, &allowed) ? idle[i] - c->idle_ticks[i] : 0;
    int core = core_rule_choose(&c->rule, idle, CPU_SETSIZE);
    if (core < 0)
        return;
    CPU_SET(core, &c->core);
    for (struct measured_loop *l = c->loops; l < c->loops + c->count; l++) {
        bool is_free = supervisor_has_child(s, l->pid) && has_cores(l->pid, &allowed);
        l->pinned = is_free && sched_setaffinity(l->pid, sizeof c->core, &c->core) == 0;
    }
}

/* The kernel remembers the set that was asked for. With all cores in it, a thread follows a growing cpuset.
 */
static void release_thread(pid_t thread, const cpu_set_t *allowed) {
    cpu_set_t all;
    memset(&all, UINT8_MAX, sizeof all);
    sched_setaffinity(thread, sizeof all, &all);
    if (!has_cores(thread, allowed))
        sched_setaffinity(thread, sizeof *allowed, allowed);
}

/* Threads that a pinned loop has started have inherited its core. */
static void release_process(pid_t pid, const cpu_set_t *core, const cpu_set_t *allowed) {
    char path[PROC_TEXT_BYTES];
    if (has_cores(pid, core))
        release_thread(pid, allowed);
    snprintf(path, sizeof path, "/proc/%d/task", pid);
    DIR *threads = opendir(path);
    if (!threads)
        return;
    for (const struct dirent *e; (e = readdir(threads));) {
        pid_t thread = (pid_t)strtol(e->d_name, NULL, 10);
        if (thread && has_cores(thread, core))
            release_thread(thread, allowed);
    }
    closedir(threads);
}

static void release_loops(struct supervisor *s) {
    struct shared_core *c = &s->shared_core;
    cpu_set_t allowed = cores_of(0);
    for (struct measured_loop *l = c->loops; l < c->loops + c->count; l++) {
        if (l->pinned && supervisor_has_child(s, l->pid))
            release_process(l->pid, &c->core, &allowed);
        l->pinned = false;
    }
    CPU_ZERO(&c->core);
}

/* ---- measuring ---- */

/* Adds the loop's figures since the last call, unless its process has ended. */
static void measure(struct measured_loop *l, struct core_sample *sum) {
    char text[PROC_TEXT_BYTES] = "", *at = text;
    if (pread(l->schedstat, text, sizeof text - 1, 0) <= 0)
        return;
    struct core_sample before = l->total;
    l->total.ran = strtoll(at, &at, 10) / NSEC_A_USEC;
    l->total.waited = strtoll(at, &at, 10) / NSEC_A_USEC;
    l->total.runs = strtoull(at, &at, 10);
    sum->ran += l->total.ran - before.ran;
    sum->waited += l->total.waited - before.waited;
    sum->runs += l->total.runs - before.runs;
}

static bool passes_messages(const char *role) {
    return child_is_amqp(role) || strcmp(role, "gateway") == 0 || strcmp(role, "shard") == 0;
}

/* Without the kernel's figures, the node looks idle, and nothing is pinned. */
static void open_loops(struct supervisor *s) {
    struct shared_core *c = &s->shared_core;
    read_idle_ticks(c->idle_ticks);
    for (unsigned i = 0; i < s->o->children_count; i++) {
        char path[PROC_TEXT_BYTES];
        struct measured_loop l = {.pid = s->processes[i].pid};
        if (s->tree.children[i].state != CHILD_READY || !passes_messages(s->o->children[i].role))
            continue;
        snprintf(path, sizeof path, "/proc/%d/schedstat", l.pid);
        l.schedstat = open(path, O_RDONLY | O_CLOEXEC);
        if (l.schedstat < 0)
            continue;
        measure(&l, &(struct core_sample){0});
        c->loops[c->count++] = l;
    }
}

static void close_loops(struct shared_core *c) {
    while (c->count)
        close(c->loops[--c->count].schedstat);
}

/* ---- following the rule ---- */

static bool may_share(const struct supervisor *s) {
    return s->o->config->share_core && !s->upgrade.running && s->tree.phase == TREE_RUNNING;
}

static void follow_rule(struct supervisor *s, enum core_phase before) {
    struct shared_core *c = &s->shared_core;
    if (c->rule.phase == before)
        return;
    if (c->rule.phase == CORE_SHARING) {
        pin_loops(s);
        return;
    }
    release_loops(s);
    close_loops(c);
    if (c->rule.phase == CORE_WATCHING)
        open_loops(s);
    c->sampled_at = supervisor_now();
}

void shared_core_traffic(struct supervisor *s) {
    enum core_phase before = s->shared_core.rule.phase;
    if (may_share(s))
        core_rule_traffic(&s->shared_core.rule, supervisor_now());
    follow_rule(s, before);
}

usec_t shared_core_deadline(const struct shared_core *c) {
    return c->rule.phase == CORE_RESTING ? USEC_NEVER : c->sampled_at + CORE_SAMPLE_USEC;
}

void shared_core_turn(struct supervisor *s) {
    struct shared_core *c = &s->shared_core;
    enum core_phase before = c->rule.phase;
    usec_t now = supervisor_now();
    if (!may_share(s))
        c->rule = (struct core_rule){0};
    if (now >= shared_core_deadline(c)) {
        struct core_sample sum = {.length = now - c->sampled_at};
        for (unsigned i = 0; i < c->count; i++)
            measure(&c->loops[i], &sum);
        c->sampled_at = now;
        core_rule_sample(&c->rule, sum, now);
    }
    follow_rule(s, before);
}
