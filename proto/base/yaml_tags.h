// SPDX-License-Identifier: Apache-2.0
/*
 * libyaml leaves tags to its caller. One that is ignored changes the meaning of a file: `pattern: !orders`
 * has an empty value. So a reader refuses each tag that it does not act on, unless the tag says what the
 * value is anyway.
 */
#ifndef MAILROOM_BASE_YAML_TAGS_H
#define MAILROOM_BASE_YAML_TAGS_H

#include <yaml.h>

#include "base/units.h"

#define TEXT_YAML_TAG "the YAML tag '%.80s' is not supported here; put a value that starts with ! in quotes"

static inline bool yaml_means_null(const char *text) {
    return choice_parse(text, (const char *const[]){"", "~", "null", NULL}) >= 0;
}

/* NULL: the event has none. */
static inline const char *yaml_tag_of(const yaml_event_t *e) {
    switch (e->type) {
    case YAML_SCALAR_EVENT:
        return (const char *)e->data.scalar.tag;
    case YAML_SEQUENCE_START_EVENT:
        return (const char *)e->data.sequence_start.tag;
    case YAML_MAPPING_START_EVENT:
        return (const char *)e->data.mapping_start.tag;
    default:
        return NULL;
    }
}

static inline bool yaml_tag_is(const yaml_event_t *e, const char *tag) {
    return yaml_tag_of(e) && strcmp(yaml_tag_of(e), tag) == 0;
}

/* The event has no tag, or a standard one that agrees with its value. */
static inline bool yaml_tag_agrees(const yaml_event_t *e) {
    if (!yaml_tag_of(e))
        return true;
    if (e->type != YAML_SCALAR_EVENT)
        return yaml_tag_is(e, e->type == YAML_MAPPING_START_EVENT ? YAML_MAP_TAG : YAML_SEQ_TAG);
    const char *text = (const char *)e->data.scalar.value, *digits = text + (*text == '-');
    bool flag;
    char *end;
    if (e->data.scalar.style == YAML_PLAIN_SCALAR_STYLE && yaml_means_null(text))
        return yaml_tag_is(e, YAML_NULL_TAG);
    if (yaml_tag_is(e, YAML_BOOL_TAG))
        return flag_parse(text, &flag);
    if (yaml_tag_is(e, YAML_INT_TAG))
        return *digits && !digits[strspn(digits, "0123456789")];
    if (!yaml_tag_is(e, YAML_FLOAT_TAG))
        return yaml_tag_is(e, YAML_STR_TAG);
    (void)strtod(text, &end);
    return end != text && !*end;
}

#endif
