// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/fitness.h"

enum { YES = CHOICE_FIRST, AVOID = CHOICE_AVOIDED, LAST = CHOICE_LAST, NO };

static const uint8_t table[][DUTIES] = {
#define X(name, ...) {__VA_ARGS__},
    MEMBER_CONDITIONS(X)
#undef X
};

struct fitness fitness_for(enum duty duty, conditions_t conditions) {
    struct fitness fitness = {.allowed = true, .choice = CHOICE_FIRST};
    for (unsigned row = 0; conditions; row++, conditions >>= 1) {
        unsigned cell = conditions & 1 ? table[row][duty] : YES;
        if (cell == NO)
            fitness.allowed = false;
        else if (cell > fitness.choice)
            fitness.choice = (enum fitness_choice)cell;
    }
    return fitness;
}
