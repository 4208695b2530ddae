// SPDX-License-Identifier: Apache-2.0
/* Decides whether to wait briefly for something that usually follows. After each futile wait, twice as many
 * occasions pass without a wait, so a load that does not fit the guess hardly pays for it. */
#ifndef MAILROOM_BASE_GAMBLE_H
#define MAILROOM_BASE_GAMBLE_H

#include <stdbool.h>
#include <stdint.h>

enum { GAMBLE_LOSSES_MAX = 8 };

struct gamble { /* all zero at first */
    uint16_t losses, skips;
};

/* Call it once for each occasion. */
static inline bool gamble_try(struct gamble *g) {
    if (!g->skips)
        return true;
    g->skips--;
    return false;
}

static inline void gamble_won(struct gamble *g) {
    if (g->losses)
        g->losses--;
}

static inline void gamble_lost(struct gamble *g) {
    g->skips = (uint16_t)((1u << g->losses) - 1);
    if (g->losses < GAMBLE_LOSSES_MAX)
        g->losses++;
}

#endif
