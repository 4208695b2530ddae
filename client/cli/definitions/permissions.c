// SPDX-License-Identifier: Apache-2.0
#include "client/cli/definitions/permissions.h"

#include <stdio.h>
#include <string.h>

enum { GROUPS_DEEP_MAX = 4 };

/* Until the end, the patterns still contain the anchors '^' and '$'. */
static bool read_alternatives(const char **at, int depth, struct permission *out);

/* Appends each pattern of `next` to each one of `all`. */
static bool append(struct permission *all, const struct permission *next) {
    struct permission joined = {0};
    if (all->count * next->count > PERMISSION_PATTERNS_MAX)
        return false;
    for (size_t i = 0; i < all->count; i++)
        for (size_t k = 0; k < next->count; k++)
            if (snprintf(joined.patterns[joined.count++], sizeof *joined.patterns, "%s%s", all->patterns[i],
                         next->patterns[k]) > NAME_BYTES_MAX)
                return false;
    *all = joined;
    return true;
}

static bool read_part(const char **at, int depth, struct permission *out) {
    const char *text = *at;
    if (*text == '(') {
        *at += strncmp(text, "(?:", 3) == 0 ? 3 : 1;
        return depth < GROUPS_DEEP_MAX && read_alternatives(at, depth + 1, out) && *(*at)++ == ')';
    }
    bool any = strncmp(text, ".*", 2) == 0;
    bool escaped = text[0] == '\\' && text[1] && strchr("._-", text[1]);
    *out = (struct permission){.count = 1};
    out->patterns[0][0] = (char)(any ? '*' : text[escaped]);
    *at += 1 + (any || escaped);
    return any || *text == '^' || *text == '$' || name_valid(out->patterns[0]);
}

static bool read_alternatives(const char **at, int depth, struct permission *out) {
    out->count = 0;
    for (;; ++*at) {
        struct permission sequence = {.count = 1}, part;
        while (**at && **at != '|' && **at != ')')
            if (!read_part(at, depth, &part) || !append(&sequence, &part))
                return false;
        if (out->count + sequence.count > PERMISSION_PATTERNS_MAX)
            return false;
        memcpy(out->patterns[out->count], sequence.patterns, sequence.count * sizeof *out->patterns);
        out->count += sequence.count;
        if (**at != '|')
            return true;
    }
}

/* Without an anchor, an expression matches anywhere in a name. */
static bool add_anchored(const char *text, const char *prefix, struct permission *out) {
    bool starts = *text == '^', ends = *text && text[strlen(text) - 1] == '$';
    int size = (int)strlen(text) - starts - ends;
    text += starts;
    if ((int)strcspn(text, "^$") < size)
        return false;
    if (!size && starts && ends)
        return true;
    bool before = !starts && size && text[0] != '*', after = !ends && size && text[size - 1] != '*';
    return snprintf(out->patterns[out->count++], sizeof *out->patterns, "%s%s%.*s%s", prefix,
                    before ? "*" : "", size, text, after || !size ? "*" : "") <= NAME_BYTES_MAX;
}

bool permission_read(const char *expression, const char *prefix, struct permission *out) {
    struct permission read;
    out->count = 0;
    if (!*expression) /* RabbitMQ reads it as "^$" */
        return true;
    if (strcmp(expression, ".+") == 0 || strcmp(expression, "^.+$") == 0) /* no name is empty */
        expression = ".*";
    if (!read_alternatives(&expression, 0, &read) || *expression)
        return false;
    for (size_t i = 0; i < read.count; i++)
        if (!add_anchored(read.patterns[i], prefix, out))
            return false;
    return true;
}
