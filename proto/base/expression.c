// SPDX-License-Identifier: Apache-2.0
#include "base/expression.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <ctype.h>
#include <pcre2.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <uthash.h>

#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"

enum { STEPS_MAX = 50000, HEAP_KIB_MAX = 4096, KEPT_BYTES_MAX = 8 << 20, WHY_BYTES = 128 };

/* A try has far lower limits, so whatever it decides, the whole match decides in the same way. */
enum { TRY_DIVISOR = 4, TRY_ITEMS_PER_LOOK = 16 };

enum form { FORM_EXACT, FORM_TIMED /* with a callout before each item */, FORMS };

struct compiled {
    pcre2_code *code; /* NULL: not valid */
    size_t bytes;
    unsigned holders; /* the table, and matches that run */
    UT_hash_handle hh;
    char text[];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* never held during a match */
static struct table {
    struct compiled *kept; /* oldest first */
    size_t bytes;
} tables[FORMS];

static pcre2_code *compile(const char *text, enum form form, int *error, PCRE2_SIZE *at) {
    uint32_t options = form == FORM_TIMED ? PCRE2_AUTO_CALLOUT : 0;
    return pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, options, error, at, NULL);
}

bool expression_check(const char *text, char *why, size_t size) {
    char cause[WHY_BYTES] = "";
    int error;
    PCRE2_SIZE at;
    pcre2_code *code = compile(text, FORM_EXACT, &error, &at);
    if (code) {
        pcre2_code_free(code);
        return true;
    }
    pcre2_get_error_message(error, (PCRE2_UCHAR *)cause, sizeof cause);
    snprintf(why, size, "%s at offset %zu", cause, at);
    return false;
}

static void release(struct compiled *c) {
    if (--c->holders)
        return;
    pcre2_code_free(c->code);
    free(c);
}

static void forget_oldest(struct table *t) {
    struct compiled *c = t->kept;
    HASH_DELETE(hh, t->kept, c);
    t->bytes -= c->bytes;
    release(c);
}

static struct compiled *compiled_of(const char *text, enum form form) {
    struct table *t = &tables[form];
    struct compiled *c;
    size_t size = strlen(text);
    int error;
    PCRE2_SIZE at;
    HASH_FIND(hh, t->kept, text, size, c);
    if (c)
        return c;
    while (t->kept && t->bytes > KEPT_BYTES_MAX)
        forget_oldest(t);
    c = xcalloc(1, sizeof *c + size + 1);
    memcpy(c->text, text, size + 1);
    if ((c->code = compile(text, form, &error, &at)))
        pcre2_pattern_info(c->code, PCRE2_INFO_SIZE, &c->bytes);
    c->bytes += sizeof *c + size;
    c->holders = 1;
    t->bytes += c->bytes;
    HASH_ADD_KEYPTR(hh, t->kept, c->text, size, c);
    return c;
}

/* The time comes in two halves, so that one pause of the thread does not end a quick match. */
struct allowance {
    usec_t half, until;
    unsigned items, halves_begun;
};

static int on_item(pcre2_callout_block *block, void *ctx) {
    struct allowance *a = ctx;
    if (++a->items % TRY_ITEMS_PER_LOOK || monotonic_us() < a->until)
        return 0;
    a->until = monotonic_us() + a->half;
    return ++a->halves_begun > 2 ? PCRE2_ERROR_CALLOUT : 0;
}

/* allowance NULL: the whole match. */
static enum expression_result run(const char *text, const char *subject, struct allowance *allowance) {
    pcre2_match_context *limits = pcre2_match_context_create(NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    CHECK(limits && data);
    pcre2_set_match_limit(limits, allowance ? STEPS_MAX / TRY_DIVISOR : STEPS_MAX);
    pcre2_set_heap_limit(limits, allowance ? HEAP_KIB_MAX / TRY_DIVISOR : HEAP_KIB_MAX);
    pcre2_set_callout(limits, allowance ? on_item : NULL, allowance);
    pthread_mutex_lock(&lock);
    struct compiled *c = compiled_of(text, allowance ? FORM_TIMED : FORM_EXACT);
    c->holders++;
    pthread_mutex_unlock(&lock);
    int result = c->code ? pcre2_match(c->code, (PCRE2_SPTR)subject, strlen(subject), 0, 0, data, limits)
                         : PCRE2_ERROR_NULL;
    pthread_mutex_lock(&lock);
    release(c);
    pthread_mutex_unlock(&lock);
    pcre2_match_data_free(data);
    pcre2_match_context_free(limits);
    return result >= 0                     ? EXPRESSION_YES
           : result == PCRE2_ERROR_NOMATCH ? EXPRESSION_NO
           : allowance                     ? EXPRESSION_PENDING
                                           : EXPRESSION_UNDECIDED;
}

static bool is_literal(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
}

bool expression_begins_differently(const char *text, const char *subject) {
    if (*text++ != '^')
        return false;
    while (is_literal(*text) && *text == *subject) {
        text++;
        subject++;
    }
    if (!is_literal(*text++))
        return false;
    bool no_quantifier = !*text || is_literal(*text) || *text == '$' || text[*text == '\\'] == '.';
    return no_quantifier && !strchr(text, '|');
}

enum expression_result expression_match(const char *text, const char *subject) {
    return run(text, subject, NULL);
}

enum expression_result expression_try(const char *text, const char *subject, usec_t allowed) {
    /* Verbs such as (*COMMIT) and (*LIMIT_MATCH=n) make a result depend on how the pattern was optimised. */
    if (strstr(text, "(*"))
        return EXPRESSION_PENDING;
    return run(text, subject, &(struct allowance){.half = allowed / 2});
}

static bool is_ascii(const char *text) {
    while (*text && isascii(*text))
        text++;
    return !*text;
}

bool contains_in_any_case(const char *text, const char *wanted) {
    const uint32_t options = PCRE2_LITERAL | PCRE2_UTF | PCRE2_CASELESS;
    int error;
    PCRE2_SIZE at;
    if (strcasestr(text, wanted)) /* also finds bytes that are not UTF-8 */
        return true;
    if (is_ascii(wanted))
        return false;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)wanted, PCRE2_ZERO_TERMINATED, options, &error, &at, NULL);
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    CHECK(data);
    bool found = code && pcre2_match(code, (PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, 0, 0, data, NULL) >= 0;
    pcre2_match_data_free(data);
    pcre2_code_free(code);
    return found;
}
