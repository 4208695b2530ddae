// SPDX-License-Identifier: Apache-2.0
#include "client/json/vhost.h"

#include <stdio.h>
#include <string.h>

const char *const vhost_type_words[VHOST_TYPES + 1] = {"none", "classic", "quorum"};

/* Moves *at to the next tag, and returns its size without spaces at its end; 0: there is none. */
static size_t tag_next(const char **at) {
    *at += strspn(*at, ", ");
    size_t size = strcspn(*at, ",");
    while (size && (*at)[size - 1] == ' ')
        size--;
    return size;
}

json_t *json_vhost_tags(const char *tags) {
    json_t *list = json_array();
    for (size_t size = tag_next(&tags); size; tags += size, size = tag_next(&tags))
        json_array_append_new(list, json_text(tags, size));
    return list;
}

static bool tags_append(const char *tags, char out[VHOST_TEXT_BYTES_MAX + 1]) {
    if (!tags)
        return false;
    for (size_t size = tag_next(&tags); size; tags += size, size = tag_next(&tags)) {
        size_t used = strlen(out), room = VHOST_TEXT_BYTES_MAX + 1 - used;
        if ((size_t)snprintf(out + used, room, "%s%.*s", used ? "," : "", (int)size, tags) >= room)
            return false;
    }
    return true;
}

bool vhost_tags_read(const json_t *tags, char out[VHOST_TEXT_BYTES_MAX + 1]) {
    out[0] = 0;
    for (size_t i = 0; i < json_array_size(tags); i++)
        if (!tags_append(json_string_value(json_array_get(tags, i)), out))
            return false;
    return json_is_array(tags) || json_is_null(tags) || tags_append(json_string_value(tags), out);
}

bool vhost_limit_parse(enum vhost_limit limit, const char *text, int64_t *out) {
    uint64_t number;
    *out = MR_VHOST_UNLIMITED;
    if (text[0] == '-')
        return number_parse(text + 1, &number) && number;
    if (choice_equal(text, "none"))
        return true;
    if (!(limit == VHOST_BYTES ? size_parse : number_parse)(text, &number) || number > INT64_MAX)
        return false;
    *out = (int64_t)number;
    return true;
}

const char *vhost_limit_expected(enum vhost_limit limit) {
    return limit == VHOST_BYTES ? "none, or " SIZE_EXPECTED : "a number, or none";
}

json_t *json_vhost_record(const mr_vhost *v) {
    json_t *limits = json_object(), *usage = json_object();
    for (int i = 0; i < VHOST_LIMITS; i++) {
        json_object_set_new(limits, vhost_limits[i].counts,
                            v->limits[i] < 0 ? json_null() : json_integer(v->limits[i]));
        json_object_set_new(usage, vhost_limits[i].counts, json_integer((json_int_t)v->usage[i]));
    }
    return json_pack("{s:o, s:s, s:o, s:o, s:s?, s:b, s:o, s:o}", "name", json_name(v->name), "prefix",
                     v->prefix, "description", json_name(v->description), "tags", json_vhost_tags(v->tags),
                     "default_queue_type", v->default_queue_type[0] ? v->default_queue_type : NULL,
                     "deleting", v->deleting, "limits", limits, "usage", usage);
}
