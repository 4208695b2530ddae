// SPDX-License-Identifier: Apache-2.0
/* Counters of all mailboxes, and their rates since an earlier call. */
#ifndef MAILROOM_JSON_TALLY_H
#define MAILROOM_JSON_TALLY_H

#include <jansson.h>
#include <stdbool.h>

#include "client/include/mailroom.h"
#include "model/status/status.h"

struct tally_mailbox {
    const struct mailbox_status *stats;
    double published_per_s, delivered_per_s, acked_per_s; /* NAN: unknown */
    double read_per_s; /* the readers' part of the last two */
    double reader_lag; /* NAN: unknown */
    uint64_t ready, unacked, consumers;
    int64_t oldest_us;
};

struct tally {
    size_t count;
    bool complete;
    struct tally_mailbox *mailboxes;
};

struct tally_sums {
    uint64_t published, delivered, acked, leased;
    uint64_t read;
    uint32_t partitions, without_leader, unanswered; /* the sums lack those of the last two kinds */
    bool of_partitions; /* the partitions have counted `published` and `read`; else the subscriptions `published` */
};

struct tally_marks {
    size_t count;
    struct tally_mark {
        char name[MR_NAME_BYTES_MAX + 1];
        struct tally_sums sums;
    } items[]; /* sorted by name */
};

struct tally_sums tally_sums_of(const struct mailbox_status *m);

/* The counters from which later rates start. They take a tenth of the memory of whole statistics. Free the result;
 * it is NULL if `stats` is. */
struct tally_marks *tally_mark(const struct status_list *stats);

/* before: NULL, or of statistics that are `seconds` older. `stats` must outlive the tally. */
struct tally tally_of(const struct status_list *stats, const struct tally_marks *before, double seconds);
void tally_free(struct tally *t);

/* Leave only the mailboxes of a virtual host; NULL: all. */
void tally_keep(struct tally *t, const char *vhost);

struct tally_query {
    const char *sort, *order, *search; /* NULL: not given */
    size_t limit;
};

/* Sort by a key of the HTTP API ("ready", ...; NULL: mailboxes with problems first). order: "asc",
 * "desc" or NULL for the key's default. False: unknown word, nothing changed. */
bool tally_sort(struct tally *t, const char *sort, const char *order);
/* {"total","attention","dead_letters","losses","complete","mailboxes":[...]} as a JSON string, because a tree of all rows would
 * take 8 KiB for each. NULL: unknown `sort` or `order`. Sorts the tally. */
json_t *tally_text(struct tally *t, const struct tally_query *query);

#endif
