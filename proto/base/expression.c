// SPDX-License-Identifier: Apache-2.0
#include "base/expression.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/check.h"
#include "base/xalloc.h"

enum { STEPS_MAX = 50000, HEAP_KIB_MAX = 4096, KEPT_BYTES_MAX = 8 << 20, WHY_BYTES = 128 };

struct compiled {
    pcre2_code *code; /* NULL: not valid */
    size_t bytes;
    UT_hash_handle hh;
    char text[];
};

static struct {
    pthread_mutex_t lock;
    struct compiled *kept; /* oldest first */
    size_t bytes;
    pcre2_match_context *limits;
    pcre2_match_data *data;
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

static pcre2_code *compile(const char *text, int *error, PCRE2_SIZE *at) {
    return pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, 0, error, at, NULL);
}

bool expression_check(const char *text, char *why, size_t size) {
    char cause[WHY_BYTES] = "";
    int error;
    PCRE2_SIZE at;
    pcre2_code *code = compile(text, &error, &at);
    if (code) {
        pcre2_code_free(code);
        return true;
    }
    pcre2_get_error_message(error, (PCRE2_UCHAR *)cause, sizeof cause);
    snprintf(why, size, "%s at offset %zu", cause, at);
    return false;
}

static void forget_oldest(void) {
    struct compiled *c = all.kept;
    HASH_DELETE(hh, all.kept, c);
    all.bytes -= c->bytes;
    pcre2_code_free(c->code);
    free(c);
}

static const pcre2_code *code_of(const char *text) {
    struct compiled *c;
    size_t size = strlen(text);
    int error;
    PCRE2_SIZE at;
    HASH_FIND(hh, all.kept, text, size, c);
    if (c)
        return c->code;
    while (all.kept && all.bytes > KEPT_BYTES_MAX)
        forget_oldest();
    c = xcalloc(1, sizeof *c + size + 1);
    memcpy(c->text, text, size + 1);
    if ((c->code = compile(text, &error, &at)))
        pcre2_pattern_info(c->code, PCRE2_INFO_SIZE, &c->bytes);
    c->bytes += sizeof *c + size;
    all.bytes += c->bytes;
    HASH_ADD_KEYPTR(hh, all.kept, c->text, size, c);
    return c->code;
}

enum expression_result expression_match(const char *text, const char *subject) {
    pthread_mutex_lock(&all.lock);
    if (!all.limits) {
        all.limits = pcre2_match_context_create(NULL);
        all.data = pcre2_match_data_create(1, NULL);
        CHECK(all.limits && all.data);
        pcre2_set_match_limit(all.limits, STEPS_MAX);
        pcre2_set_heap_limit(all.limits, HEAP_KIB_MAX);
    }
    const pcre2_code *code = code_of(text);
    int result = code ? pcre2_match(code, (PCRE2_SPTR)subject, strlen(subject), 0, 0, all.data, all.limits)
                      : PCRE2_ERROR_NULL;
    pthread_mutex_unlock(&all.lock);
    return result >= 0                     ? EXPRESSION_YES
           : result == PCRE2_ERROR_NOMATCH ? EXPRESSION_NO
                                           : EXPRESSION_UNDECIDED;
}
