// SPDX-License-Identifier: Apache-2.0
/*
 * Real processes for supervisor_test, which behave well or badly depending on their role.
 *
 *     supervisor_helper FILE RESTARTS STRATEGY ROLE[/INDEX]...
 *
 * supervises the roles in this order, each with a rank of its own, with the configuration in FILE. Each role
 * prints its events to standard output, one in each line.
 */
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/counters.h"
#include "base/log.h"
#include "base/storage_wait.h"
#include "supervisor/child.h"
#include "supervisor/deaths.h"
#include "supervisor/node.h"
#include "supervisor/supervisor.h"

enum { PARTITION = 42 };

const char mailroom_release[] = "helper";

static struct child *self;

static void print(const char *format, ...) __attribute__((format(printf, 1, 2)));

static void print(const char *format, ...) {
    char line[1024];
    int n = snprintf(line, sizeof line, "%s/%u ", child_role(self), child_index(self));
    va_list args;
    va_start(args, format);
    n += vsnprintf(line + n, sizeof line - (size_t)n, format, args);
    va_end(args);
    line[n++] = '\n';
    if (write(STDOUT_FILENO, line, (size_t)n) != n)
        exit(3);
}

static void print_deaths(void) {
    static struct death deaths[DEATHS_MAX];
    size_t count = deaths_read(child_config(self)->data, deaths);
    for (size_t i = 0; i < count; i++) {
        const struct death *d = &deaths[i];
        print("death of %s/%u: signal %d, code %d, %s, partition %d, words '%s', in %.400s", d->role,
              d->index, d->signal, d->exit_code, d->cause, (int)d->partition, d->last_words, d->stack);
    }
}

static void on_event(const struct child_event *e) {
    const struct child_peer *p = &e->peer;
    if (e->kind == CHILD_EVENT_PEER_UP) {
        const void *segment = child_counters_of(self, p->role, p->index); /* in shared memory */
        bool turns = segment && counters_find(segment, "logged_errors") > 0;
        print("sees %s/%u up, instance %u at %s, turns %s", p->role, p->index, p->instance,
              strrchr(p->path, '/') + 1, turns ? "seen" : "unseen");
    } else if (e->kind == CHILD_EVENT_PEER_DOWN) {
        print("sees %s/%u down, instance %u", p->role, p->index, p->instance);
        print_deaths();
    }
}

/* The loop of a process that behaves well. */
static int serve(bool obey) {
    struct pollfd p = {.fd = child_fd(self), .events = POLLIN};
    struct child_event e;
    for (;;) {
        child_beat(self);
        counters_add(COUNTER_logged_errors, 1);
        poll(&p, 1, (int)(child_beat_interval(self) / USEC_MS));
        while (child_next(self, &e)) {
            if (e.kind == CHILD_EVENT_STOP)
                print("asked to stop");
            if (e.kind == CHILD_EVENT_STOP && obey)
                return 0;
            on_event(&e);
        }
    }
}

static int up_and_serve(bool obey) {
    counters_add(COUNTER_logged_errors, 1);
    print("ready pid %d instance %u node %s shards %u at %s", getpid(), child_instance(self),
          child_config(self)->node, child_config(self)->shards, strrchr(child_own_path(self), '/') + 1);
    child_ready(self);
    return serve(obey);
}

static int ready_main(void) {
    return up_and_serve(true);
}

static int stubborn_main(void) {
    return up_and_serve(false);
}

static int crash_main(void) {
    if (child_crashes(self, PARTITION) >= CHILD_CRASHES_QUARANTINE) {
        print("quarantines %d after %u", PARTITION, child_crashes(self, PARTITION));
        child_forgive(self, PARTITION);
        print_deaths();
        return up_and_serve(true);
    }
    child_ready(self);
    child_working_on(self, PARTITION);
    log_error("about to crash on %d", PARTITION);
    abort();
}

static int hang_main(void) {
    if (child_instance(self) > 1)
        return up_and_serve(true);
    print("ready and hangs");
    child_ready(self);
    for (;;)
        pause();
}

static void slow_file_call(usec_t length) {
    WAITS_FOR_STORAGE;
    poll(NULL, 0, (int)(length / USEC_MS));
}

/* A long wait for storage, then endless short ones, without a beat. */
static int storage_main(void) {
    if (child_instance(self) > 1)
        return up_and_serve(true);
    child_ready(self);
    slow_file_call(2 * child_config(self)->watchdog);
    print("has waited");
    for (;;)
        slow_file_call(USEC_MS);
}

/* Ready as soon as it can read a byte. */
static int slow_main(void) {
    char byte;
    print("waits");
    return read(STDIN_FILENO, &byte, 1) == 1 ? up_and_serve(true) : 4;
}

static int operator_main(void) {
    print("needs an operator");
    return CHILD_EXIT_OPERATOR;
}

static int fail_main(void) {
    return 1;
}

static const struct role {
    const char *name;
    int (*main)(void);
} roles[] = {{"ready", ready_main}, {"stubborn", stubborn_main}, {"crash", crash_main}, {"hang", hang_main},
             {"slow", slow_main},   {"operator", operator_main}, {"fail", fail_main},   {"storage", storage_main},
             {0}};

static int run_role(const char *name, unsigned index) {
    const struct role *r = roles;
    while (r->name && strcmp(r->name, name) != 0)
        r++;
    self = child_open(name, index);
    int code = r->name ? r->main() : 5;
    log_tick(true);
    return code;
}

static unsigned read_plan(char **arguments, struct child_spec *out) {
    unsigned n = 0;
    for (; arguments[n]; n++) {
        char *slash = strchr(arguments[n], '/');
        unsigned index = slash ? (unsigned)atoi(slash + 1) : 0;
        if (slash)
            *slash = 0;
        out[n] = (struct child_spec){arguments[n], index, n, RESTART_PERMANENT, 20 * USEC_S, 500 * USEC_MS};
    }
    return n;
}

int main(int count, char **arguments) {
    if (count == 5 && strcmp(arguments[1], "--role") == 0)
        return run_role(arguments[2], (unsigned)atoi(arguments[4]));
    struct child_spec children[TREE_CHILDREN_MAX];
    struct config c;
    struct config_errors errors;
    struct err_detail d = {0};
    char text[4096];
    int lock = -1;
    FILE *f = fopen(arguments[1], "re");
    size_t size = f ? fread(text, 1, sizeof text, f) : 0;
    if (f)
        fclose(f);
    if (config_parse(arguments[1], text, size, &c, &errors) || node_open(&c, &lock, &d)) {
        fprintf(stderr, "%s%s\n", errors.text, d.text);
        config_free(&c);
        return 2;
    }
    struct supervisor_options o = {.config = &c,
                                   .file = arguments[1],
                                   .text = text,
                                   .text_size = size,
                                   .children = children,
                                   .children_count = read_plan(arguments + 4, children),
                                   .strategy = (enum strategy)atoi(arguments[3]),
                                   .restarts_max = (unsigned)atoi(arguments[2]),
                                   .period = 60 * USEC_S,
                                   .lock = lock};
    int code = supervisor_run(&o);
    config_free(&c);
    return code;
}
