// SPDX-License-Identifier: Apache-2.0
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "client/definitions/guess.h"

enum { GUESS_WORD_BYTES_MAX = 64, GUESS_TYPOS_MAX = 2 };

/* The number of typing mistakes between a and b: extra, missing, wrong or swapped characters (optimal
 * string alignment distance). */
static unsigned typos(const char *a, const char *b) {
    enum { COLUMNS = GUESS_WORD_BYTES_MAX + 1 };
    unsigned rows[3][COLUMNS], *before = rows[0], *last = rows[1], *row = rows[2];
    size_t a_size = strlen(a), b_size = strlen(b);
    if (a_size > GUESS_WORD_BYTES_MAX || b_size > GUESS_WORD_BYTES_MAX)
        return UINT_MAX;
    for (unsigned j = 0; j <= b_size; j++)
        last[j] = j;
    for (unsigned i = 1; i <= a_size; i++) {
        row[0] = i;
        for (size_t j = 1; j <= b_size; j++) {
            row[j] = MIN(last[j - 1] + (a[i - 1] != b[j - 1]), MIN(last[j], row[j - 1]) + 1);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[j] = MIN(row[j], before[j - 2] + 1);
        }
        unsigned *free_row = before;
        before = last;
        last = row;
        row = free_row;
    }
    return last[b_size];
}

void guess_try(struct guess *g, const char *typed, const char *candidate, const char *meant) {
    unsigned n = typos(typed, candidate);
    char quoted[GUESS_WORD_BYTES_MAX + 3];
    /* with few letters, any word is similar to any other */
    if (n > GUESS_TYPOS_MAX || n > strlen(candidate) / 3 || (g->text[0] && n > g->typos))
        return;
    snprintf(quoted, sizeof quoted, "'%s'", meant);
    if (g->text[0] && n == g->typos && strstr(g->text, quoted))
        return;
    size_t kept = n == g->typos ? strlen(g->text) : 0;
    snprintf(g->text + kept, sizeof g->text - kept, "%s%s", kept ? " or " : "", quoted);
    g->typos = n;
}
