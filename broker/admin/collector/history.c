// SPDX-License-Identifier: Apache-2.0
#include "admin/collector/history.h"

#include <math.h>

void history_add(struct history *h, int64_t now_s, const double values[HISTORY_SERIES_COUNT]) {
    int64_t step = now_s / HISTORY_STEP_S;
    int64_t first = step - h->step < HISTORY_STEPS ? h->step + 1 : step - HISTORY_STEPS + 1;
    for (int64_t s = first; s <= step; s++)
        for (int i = 0; i < HISTORY_SERIES_COUNT; i++)
            h->values[s % HISTORY_STEPS][i] = h->step || s == step ? values[i] : NAN;
    h->step = step;
}

json_t *history_json(const struct history *h) {
#define HISTORY_NAME(name) #name,
    static const char *const names[] = {HISTORY_SERIES(HISTORY_NAME)};
#undef HISTORY_NAME
    int64_t first = h->step - HISTORY_STEPS + 1;
    json_t *series = json_object();
    for (int i = 0; i < HISTORY_SERIES_COUNT; i++) {
        json_t *values = json_array();
        for (int64_t s = first; s <= h->step; s++) {
            double v = h->step ? h->values[s % HISTORY_STEPS][i] : NAN;
            json_array_append_new(values, isnan(v) ? json_null() : json_real(v));
        }
        json_object_set_new(series, names[i], values);
    }
    return json_pack("{s:i, s:I, s:o}", "step_s", HISTORY_STEP_S, "from",
                     (json_int_t)(first * HISTORY_STEP_S), "series", series);
}
