// SPDX-License-Identifier: Apache-2.0
/* The findings of mr_mailbox_explain() about single keys. They leave the verdict as it is, because such a key
 * holds up no other. */
#include <inttypes.h>

#include "base/minmax.h"
#include "base/now.h"
#include "client/lib/admin/admin.h"
#include "client/lib/diagnose/explain.h"

static struct sum place_of(const struct long_key *key) {
    return (struct sum){.name = key->subscription, .partition = key->partition, .partitions = 1};
}

static void explain_stalled(struct explain *x, const struct long_key *key) {
    char label[KEY_LABEL_BYTES], age[32], number[40];
    const struct sum where = place_of(key);
    const char *advice = "Find out why its jobs fail. Other keys are not held up";
    if (!x->mailbox->settings->max_deliveries)
        advice =
            fmt(x, "%s. With --max-deliveries, jobs that cannot succeed would free their places", advice);
    add_finding(x, FINDING_KEY_STALLED,
                fmt(x, "all places of %s have waited for retries for %s, and %s behind them",
                    long_key_label(key, label),
                    duration_about(MAX(wall_us() - key->stalled_since_us, 0), age),
                    messages_text(key->waiting, " wait", number)),
                advice, &where);
}

static void explain_lines(struct explain *x, const struct sum *s, const struct long_keys *all) {
    const struct mailbox_settings settings = internal_in_force(x->mailbox->declared);
    char lines[TEXT_BYTES] = "", label[KEY_LABEL_BYTES], number[40];
    for (const struct long_key *key = all->keys; key < all->keys + all->count; key++)
        if (strcmp(key->subscription, s->name) == 0)
            append(lines, "%s%" PRIu64 " with %s", lines[0] ? ", " : "", key->waiting,
                   long_key_label(key, label));
    if (!lines[0])
        return;
    uint32_t limit = settings_key_places(&settings);
    const char *runnable =
        limit ? fmt(x, ", %" PRIu64 " runnable under the key limit of %u", s->runnable, limit) : "";
    add_finding(
        x, "long-keys",
        fmt(x, "%s%s; the longest lines: %s", messages_text(s->ready, " wait", number), runnable, lines), "",
        s);
}

void explain_keys(struct explain *x) {
    struct long_keys all;
    long_keys_find(x->client, x->mailbox, KEYS_STALLED, &all);
    for (size_t i = 0; i < all.count; i++)
        explain_stalled(x, &all.keys[i]);
    long_keys_find(x->client, x->mailbox, KEYS_LONGEST, &all);
    for (size_t i = 0; i < x->sums_count; i++)
        explain_lines(x, &x->sums[i], &all);
}
