// SPDX-License-Identifier: Apache-2.0
/* "Did you mean ...?" */
#ifndef MAILROOM_DEFINITIONS_GUESS_H
#define MAILROOM_DEFINITIONS_GUESS_H

struct guess {      /* start with {0} */
    char text[256]; /* "'mailbox list' or 'subscription list'"; "": nothing similar */
    unsigned typos;
};

/* If `typed` is `candidate` with one or two typing mistakes, suggest `meant`. Only the closest
 * suggestions are kept. */
void guess_try(struct guess *g, const char *typed, const char *candidate, const char *meant);

#endif
