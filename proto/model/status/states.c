// SPDX-License-Identifier: Apache-2.0
#include "model/status/states.h"

static const struct state_row rows[] = {[STATE_UNKNOWN] = {"", STATE_KIND_PLAIN, "", ""},
#define X(name, word, kind, label, summary, advice)                                                          \
    [STATE_##name] = {word, STATE_KIND_##kind, summary, advice},
                                        STATES(X)
#undef X
};

const struct state_row *state_row(enum state state) {
    return &rows[state];
}

enum state state_parse(const char *word) {
    enum state state = STATE_NONE;
    while (state < STATE_UNKNOWN && !state_is(word, state))
        state++;
    return state;
}

const char *state_worse(const char *a, const char *b) {
    if (strcmp(a, b) == 0)
        return a;
    return state_parse(b) > state_parse(a) ? b : a;
}
