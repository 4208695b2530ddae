// SPDX-License-Identifier: Apache-2.0
#include "base/matcher.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <criterion/criterion.h>
#include <pcre2.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TEXT_BYTES = 2048, PATTERNS = 3000, NAMES = 6 };

/* The options and limits of release 0.3.0. Stored policies and permissions depend on its results. */
static enum expression_result as_released(const char *text, const char *subject) {
    int error;
    PCRE2_SIZE at;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, 0, &error, &at, NULL);
    pcre2_match_context *limits = pcre2_match_context_create(NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    pcre2_set_match_limit(limits, 50000);
    pcre2_set_heap_limit(limits, 4096);
    int result =
        code ? pcre2_match(code, (PCRE2_SPTR)subject, strlen(subject), 0, 0, data, limits) : PCRE2_ERROR_NULL;
    pcre2_match_data_free(data);
    pcre2_match_context_free(limits);
    pcre2_code_free(code);
    return result >= 0                     ? EXPRESSION_YES
           : result == PCRE2_ERROR_NOMATCH ? EXPRESSION_NO
                                           : EXPRESSION_UNDECIDED;
}

static enum expression_result awaited(const char *text, const char *subject) {
    enum expression_result result;
    while ((result = matcher_ask(text, subject)) == EXPRESSION_PENDING)
        sched_yield();
    return result;
}

static unsigned seed;

static unsigned below(size_t limit) {
    return (unsigned)rand_r(&seed) % (unsigned)limit;
}

static void add(char *text, const char *more) {
    snprintf(text + strlen(text), TEXT_BYTES - strlen(text), "%s", more);
}

#define ANY(list) (list)[below(sizeof(list) / sizeof *(list))]

static void add_pattern(char *text, int depth) {
    static const char *const atoms[] = {"a",      "b",    "_",   ".",    "\\.", "\\w",
                                        "[a-z_]", "[^.]", "dlq", "\\pL", "\\X"};
    static const char *const counts[] = {"", "", "+", "+", "*", "?", "+?", "*+", "{2,5}"};
    static const char *const groups[] = {"(", "(", "(", "(?:", "(?>", "(?=", "(?!", "(?i:", "(?(?=a)"};
    static const char *const others[] = {"^",     "$",         "$",       "|",   "|",    "\\b", "(?<!a)",
                                         "(?C1)", "(*COMMIT)", "(*SKIP)", "\\1", "(?1)", "\\K"};
    for (unsigned items = 1 + below(4); items > 0; items--) {
        if (depth > 0 && below(3) == 0) {
            add(text, ANY(groups));
            add_pattern(text, depth - 1);
            add(text, ")");
        } else {
            add(text, ANY(atoms));
        }
        add(text, ANY(counts));
        if (below(5) == 0)
            add(text, ANY(others));
    }
}

Test(matcher, every_pattern_gives_the_result_of_release_0_3) {
    static const char *const starts[] = {
        "", "", "", "", "^", "^", "^a", "^b?", "^b\\E*", "(*UTF)", "(*LIMIT_MATCH=40)"};
    static const char *const words[] = {"a",   "aaaaaaaa", "b", "_", ".",
                                        "dlq", "invoice_", "A", "-", "\xc3\xa9"};
    unsigned seen[EXPRESSION_PENDING] = {0};
    const char *chosen = getenv("SEED");
    seed = chosen ? (unsigned)strtoul(chosen, NULL, 10) : 1;
    matcher_start();
    for (int i = 0; i < PATTERNS; i++) {
        char text[TEXT_BYTES] = "", why[128];
        add(text, ANY(starts));
        add_pattern(text, 2);
        for (int k = 0; k < NAMES && expression_check(text, why, sizeof why); k++) {
            char name[TEXT_BYTES] = "";
            for (unsigned n = below(25); n > 0; n--)
                add(name, ANY(words));
            enum expression_result wanted = as_released(text, name);
            seen[wanted]++;
            if (expression_match(text, name) != wanted || awaited(text, name) != wanted ||
                awaited(text, name) != wanted)
                cr_assert_fail("%s on %s: expected %d", text, name, wanted);
        }
    }
    cr_assert(seen[EXPRESSION_NO] > 100 && seen[EXPRESSION_YES] > 100 && seen[EXPRESSION_UNDECIDED] > 100);
}

Test(matcher, a_slow_match_runs_on_another_thread) {
    static const char slow[] = "\\w+.*\\.(dlq|retry)$|v1$";
    char name[TEXT_BYTES] = "";
    memset(name, 'a', 240);
    add(name, ".v1");
    matcher_start();
    cr_assert_eq(matcher_ask(slow, name), EXPRESSION_PENDING);
    cr_assert_eq(matcher_ask(slow, "a.dlq"), EXPRESSION_YES);
    cr_assert_eq(awaited(slow, name), EXPRESSION_YES);
}
