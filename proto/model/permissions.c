// SPDX-License-Identifier: Apache-2.0
#include "model/permissions.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"

#define GENERATED "amq.gen."

static int by_prefix(const void *prefix, const void *item) {
    return strcmp(prefix, ((const struct user_permission *)item)->prefix);
}

const struct user_permission *permission_find(const struct user *u, const char *stored_name) {
    char prefix[ROUTE_PREFIX_BYTES] = "";
    if (!u->permissions_count)
        return NULL;
    memcpy(prefix, stored_name, route_prefix_size(stored_name));
    return bsearch(prefix, u->permissions, u->permissions_count, sizeof *u->permissions, by_prefix);
}

bool permission_is_for_all(const char *expression) {
    return strcmp(expression + (expression[0] == '^'), ".*") == 0;
}

enum expression_result permission_match(const struct user_permission *p, unsigned permits,
                                        const char *declared) {
    enum expression_result result = EXPRESSION_NO;
    char generated[PERMISSION_NAME_BYTES];
    if (declared && strncmp(declared, GENERATED, strlen(GENERATED)) == 0) { /* as RabbitMQ would name it */
        snprintf(generated, sizeof generated, "amq.gen-%s", declared + strlen(GENERATED));
        declared = generated;
    }
    for (int i = 0; p && i < PERMITS; i++) {
        const char *expression = p->expressions[i];
        if (!(permits >> i & 1) || !expression[0])
            continue;
        enum expression_result one = permission_is_for_all(expression) ? EXPRESSION_YES
                                     : declared                        ? matcher_ask(expression, declared)
                                                                       : EXPRESSION_NO;
        if (one == EXPRESSION_YES)
            return one;
        if (one != EXPRESSION_NO && result != EXPRESSION_PENDING)
            result = one;
    }
    return result;
}

static bool pattern_reaches(const char *pattern, const char *prefix) {
    size_t head = strcspn(pattern, "*"), size = strlen(prefix), own = route_prefix_size(pattern);
    if (!size)
        return !own || own > head;
    return (head > size || pattern[head]) && strncmp(pattern, prefix, MIN(head, size)) == 0;
}

bool permission_rules_reach(const struct user *u, unsigned rights, const char *prefix) {
    for (uint32_t i = 0; i < u->rules_count; i++)
        if (u->rules[i].rights & rights && pattern_reaches(u->rules[i].pattern, prefix))
            return true;
    return false;
}
