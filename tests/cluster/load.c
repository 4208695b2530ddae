// SPDX-License-Identifier: Apache-2.0
#include "load.h"

#include <signal.h>
#include <stdio.h>

#include "shell.h"

static bool is_consumed(struct cluster *c) {
    return shell(c, "mailroom --json mailbox show load") == 0 &&
           output_has("partitions.0.subscriptions.0") && /* missing while the partition has no leader */
           output_number("partitions.0.subscriptions.0.acked") > 0;
}

struct load load_begin(struct cluster *c, const char *options) {
    struct load l = {.cluster = c};
    SHELL(c, 0,
          "mailroom mailbox show load > show.out 2>&1 || mailroom mailbox create load --partitions 4 %s",
          options);
    l.pid = shell_start(c,
                        "exec mailroom --timeout 30s bench both load --rate %d --count 10000000 --size 200 "
                        "--consumers 2 --verify > load.json 2> load.errors",
                        LOAD_RATE);
    UNTIL(c, is_consumed(c));
    return l;
}

int64_t load_end(struct load *l, const char *event) {
    kill(l->pid, SIGINT);
    return load_wait(l, event);
}

int64_t load_wait(struct load *l, const char *event) {
    int code = shell_wait(l->pid);
    SHELL(l->cluster, 0, "cat load.errors >&2; cat load.json");
    int64_t published = output_number("published"), delivered = output_number("delivered"),
            duplicates = output_number("duplicates");
    bool complete = output_number("failed") == 0 && output_number("lost") == 0 && delivered >= published;
    bool exact = code == 0 && duplicates == 0 && delivered == published;
    cr_assert(complete && (exact || l->may_repeat), "%s: exit %d: %s%s", event, code, shell_output(),
              shell_errors());
    int64_t stall = output_number("max_us") / 1000;
    fprintf(stderr, "%s: longest stall %lld ms, 99.9 %% below %lld ms, %lld messages, %lld twice\n", event,
            (long long)stall, (long long)output_number("p999_us") / 1000, (long long)published,
            (long long)duplicates);
    cr_assert_lt(stall, LOAD_STALL_MS_MAX, "%s: messages stalled for %lld ms", event, (long long)stall);
    return stall;
}
