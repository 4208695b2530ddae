// SPDX-License-Identifier: Apache-2.0
#include "client/lib/diagnose/holders.h"

#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "model/queue_names.h"

enum { HOLDERS_NAMED = 3 };

struct holding {
    const char *mailbox;
    uint64_t bytes;
    bool is_history; /* most of its messages are only retained, so consuming frees nothing */
};

static int by_vhost(const void *a, const void *b) {
    const struct holding *x = a, *y = b;
    int size = (int)route_prefix_size(x->mailbox), longer = size - (int)route_prefix_size(y->mailbox);
    return longer ? longer : memcmp(x->mailbox, y->mailbox, (size_t)size);
}

static int largest_first(const void *a, const void *b) {
    const struct holding *x = a, *y = b;
    if (x->bytes == y->bytes)
        return strcmp(x->mailbox, y->mailbox);
    return x->bytes > y->bytes ? -1 : 1;
}

/* The sum of the host that holds the most, with one of its mailboxes. */
static struct holding largest_vhost(struct holding *all, size_t count) {
    struct holding largest = {"", 0}, sum = largest;
    qsort(all, count, sizeof *all, by_vhost);
    for (size_t i = 0; i < count; i++) {
        if (by_vhost(&sum, &all[i]) != 0)
            sum = (struct holding){all[i].mailbox, 0};
        sum.bytes += all[i].bytes;
        if (sum.bytes > largest.bytes)
            largest = sum;
    }
    return largest;
}

static uint64_t bytes_of(const Mr__MailboxStats *m, enum shortage shortage) {
    bool in_memory = shortage == SHORT_OF_MEMORY || (shortage == SHORT_IN_VHOST && !m->disk_bytes &&
                                                     m->messages + m->scheduled + m->retained);
    return in_memory ? m->memory_bytes : m->disk_bytes;
}

const char *holders_text(struct info *info, const Mr__Response *stats, enum shortage shortage,
                         const char *mailbox) {
    static const char *const what[] = {
        [SHORT_OF_MEMORY] = " of memory", [SHORT_OF_DISK] = " on disk", [SHORT_IN_VHOST] = ""};
    struct holding *all = xcalloc(stats->n_stats + 1, sizeof *all), own = {mailbox, 0};
    char vhost[ROUTE_NAME_BYTES], size[32];
    size_t count = 0;
    for (size_t i = 0; i < stats->n_stats; i++) {
        struct holding one = {stats->stats[i]->name, bytes_of(stats->stats[i], shortage),
                              stats->stats[i]->retained > stats->stats[i]->messages};
        if (one.bytes && (shortage != SHORT_IN_VHOST || by_vhost(&one, &own) == 0))
            all[count++] = one;
    }
    struct holding largest = largest_vhost(all, count);
    route_vhost(largest.mailbox, vhost);
    const char *text = info_format(info, "virtual host '%s' holds %s%s; the largest mailboxes are", vhost,
                                   size_about(largest.bytes, size), what[shortage]);
    qsort(all, count, sizeof *all, largest_first);
    for (size_t i = 0; i < count && i < HOLDERS_NAMED; i++)
        text = info_format(info, "%s%s %s (%s%s)", text, i ? "," : "", all[i].mailbox,
                           size_about(all[i].bytes, size),
                           all[i].is_history ? ", retained: lower its --retain" : "");
    free(all);
    return count ? text : NULL;
}
