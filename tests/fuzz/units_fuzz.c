// SPDX-License-Identifier: Apache-2.0
/* The parsers of sizes, durations, times and settings: an accepted value is written and read back. */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/units.h"
#include "fuzz.h"
#include "model/settings/setting_words.h"

static void check_option(const struct setting *row, const char *text) {
    struct mailbox_settings s = {0}, again = {0};
    char written[OPTION_TEXT_BYTES];
    if (option_named(row->option) != row || !option_parse(row, text, &s))
        return;
    option_format(row, &s, written);
    CHECK(option_parse(row, written, &again) && settings_equal(&s, &again));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char *text = strndup((const char *)data, size), written[32];
    usec_t span, span_again;
    uint64_t bytes, bytes_again;
    if (duration_parse(text, &span))
        CHECK(duration_parse(duration_format(span, written), &span_again) && span_again == span);
    if (size_parse(text, &bytes))
        CHECK(size_parse(size_format(bytes, written), &bytes_again) && bytes_again == bytes);
    if (instant_parse(text, &span))
        CHECK(span >= 0);
    SETTINGS_FOREACH(row) {
        check_option(row, text);
    }
    free(text);
    return 0;
}

void fuzz_seeds(void) {
    static const char *const texts[] = {"1h 30.5min",
                                        "1.5 GiB",
                                        "1_000",
                                        "1s..5m",
                                        "1h,1GiB",
                                        "expired,overflow",
                                        "2026-01-31T12:00:00.5+01:00"};
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        fuzz_seed(texts[i], strlen(texts[i]));
}
