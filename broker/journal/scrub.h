// SPDX-License-Identifier: Apache-2.0
/*
 * Finds damage before a reader does. A *look* checks that the segments' files are still in the folder. A
 * *tour* slowly reads all proven bytes. Both only mark segments; reclaiming then renews them, and what it
 * cannot read becomes a hole.
 *
 * The disk is used by one job at a time, on a thread of its own or through journal_options.execute.
 */
#ifndef MAILROOM_JOURNAL_SCRUB_H
#define MAILROOM_JOURNAL_SCRUB_H

#include "base/units.h"
#include "journal/journal.h"

enum {
    SCRUB_LOOK_US = 3000000,
    SCRUB_AGAIN_US = 1000000,      /* after a look or a read that has found something wrong */
    SCRUB_FIRST_TOUR_US = 60000000 /* after the start, unless the rest is shorter */
};

struct scrub_pace {
    uint64_t rate; /* bytes a second; 0: no tours */
    usec_t rest;   /* between two tours */
};

/* Call this at least twice a second, and journal_flush afterwards. One call reads from one segment at most.
 * `wall` is the time since 1970, which carries the age of the last tour over a restart. */
void journal_scrub(struct journal *j, struct scrub_pace pace, usec_t now, usec_t wall);
/* The folder no longer contains this journal. Until it does again, flushes wait; open files can still be
 * read. */
bool journal_folder_gone(const struct journal *j);
/* After any reader's failed read, a *probe* reads at places all over the journal, and is repeated until one
 * of them answers. Returns how many probes in a row have had no answer. */
uint64_t journal_failed_probes(const struct journal *j);

struct scrub_statistics {
    uint64_t tours; /* complete ones */
    uint64_t read_bytes;
    uint64_t files_found, files_renewed;
};
struct scrub_statistics journal_scrub_statistics(const struct journal *j);

#endif
