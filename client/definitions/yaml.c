// SPDX-License-Identifier: Apache-2.0
/*
 * YAML to a JSON tree and back. Text that is not UTF-8 has the tag !!binary.
 *
 * Single values are read as text, so that the key 1.10 stays what it is. Only in the mappings `arguments` and
 * `definition` of an entry are numbers and flags without quotes read as such.
 */
#include <sodium.h>
#include <yaml.h>

#include "base/base64.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "base/yaml_hint.h"
#include "base/yaml_tags.h"
#include "client/definitions/document.h"
#include "model/arguments.h"

enum { ENTRY_DEPTH = 3, DEPTH_MAX = 8 + ARGUMENTS_DEPTH_MAX, BASE64 = sodium_base64_VARIANT_ORIGINAL };

#define BINARY_TAG "tag:yaml.org,2002:binary"
#define MERGE_TAG  "tag:yaml.org,2002:merge"

/* ---- reading ---- */

struct reader {
    struct document *document;
    yaml_parser_t parser;
    yaml_event_t event;
    json_t *anchors; /* complete values only, so that there are no cycles */
    bool typed;      /* inside arguments */
    const char *key; /* the latest one */
};

static json_t *refuse(struct reader *r, size_t line, const char *why) {
    document_error(r->document, document_keep(r->document, json_object(), line + 1), "%s", why);
    return NULL;
}

static bool next_event(struct reader *r) {
    yaml_event_delete(&r->event);
    if (!r->document->errors_count && !yaml_parser_parse(&r->parser, &r->event)) {
        const yaml_parser_t *p = &r->parser;
        char why[DOCUMENT_TEXT_BYTES];
        size_t line = p->problem_mark.line;
        for (size_t i = 0; p->error == YAML_READER_ERROR && i < p->problem_offset; i++)
            line += p->input.string.start[i] == '\n';
        const char *hint =
            yaml_hint(p->input.string.start, (size_t)(p->input.string.end - p->input.string.start));
        if (p->error == YAML_READER_ERROR)
            hint = "; save the file as UTF-8";
        else if (p->error == YAML_SCANNER_ERROR && !hint[0])
            hint = "; indent with spaces, and put values with * or : in quotes";
        snprintf(why, sizeof why, "not valid YAML or JSON: %s%s", p->problem ? p->problem : "out of memory",
                 hint);
        refuse(r, line, why);
    }
    return !r->document->errors_count;
}

/* NULL: the value is text. */
static json_t *read_typed(const yaml_event_t *e) {
    const char *text = (const char *)e->data.scalar.value;
    bool flag = false;
    if (yaml_tag_is(e, YAML_FLOAT_TAG))
        return json_real(strtod(text, NULL));
    if (yaml_tag_is(e, YAML_BOOL_TAG) || choice_equal(text, "true") || choice_equal(text, "false"))
        return json_boolean(flag_parse(text, &flag) && flag);
    return strchr("-0123456789", text[0]) ? json_loads(text, JSON_DECODE_ANY, NULL) : NULL;
}

static json_t *read_scalar(struct reader *r, bool is_key) {
    const yaml_event_t *e = &r->event;
    const char *text = (const char *)e->data.scalar.value;
    size_t size = e->data.scalar.length;
    if (!yaml_tag_is(e, BINARY_TAG)) {
        bool is_text = is_key || e->data.scalar.quoted_implicit || yaml_tag_is(e, YAML_STR_TAG);
        if (!is_text && yaml_means_null(text))
            return json_null();
        json_t *typed = !is_text && r->typed ? read_typed(e) : NULL;
        if (!is_text && r->typed && !typed && yaml_tag_of(e))
            return refuse(r, e->start_mark.line,
                          "expected a finite number of 64 bits, without leading zeros");
        return typed ? typed : json_stringn_nocheck(text, size);
    }
    unsigned char *bytes = xmalloc(size + 1);
    bool valid = base64_decode(text, size, BASE64, " \r\n", bytes, size, &size);
    json_t *value = valid ? json_stringn_nocheck((char *)bytes, size)
                          : refuse(r, r->event.start_mark.line, "expected base64");
    free(bytes);
    return value;
}

static json_t *read_value(struct reader *r, int depth, bool is_key, size_t line);

/* In quotes, << is an ordinary key. */
static bool is_merge_key(const yaml_event_t *e) {
    return e->type == YAML_SCALAR_EVENT && strcmp((const char *)e->data.scalar.value, "<<") == 0 &&
           (e->data.scalar.plain_implicit || yaml_tag_is(e, MERGE_TAG));
}

static bool tag_is_known(const yaml_event_t *e, bool is_key) {
    if (yaml_tag_is(e, MERGE_TAG))
        return is_key && is_merge_key(e);
    bool makes_text = yaml_tag_is(e, BINARY_TAG) || yaml_tag_is(e, YAML_STR_TAG);
    return makes_text ? e->type == YAML_SCALAR_EVENT : yaml_tag_agrees(e);
}

static void read_mapping(struct reader *r, json_t *mapping, int depth) {
    const bool typed = r->typed;
    json_t *merged = NULL;
    while (next_event(r) && r->event.type != YAML_MAPPING_END_EVENT) {
        size_t line = r->event.start_mark.line;
        bool merges = is_merge_key(&r->event);
        json_t *key = read_value(r, depth, true, line);
        const char *name = document_scalar(r->document, key, "a key", "");
        if (!next_event(r))
            return;
        if (depth >= ENTRY_DEPTH && r->event.type == YAML_MAPPING_START_EVENT)
            r->typed |= choice_equal(name, "arguments") || choice_equal(name, "definition");
        r->key = name;
        json_t *value = read_value(r, depth, false, line);
        r->typed = typed;
        if (merges ? merged : json_object_get(mapping, name))
            document_error(r->document, key, "'%s' is given twice", name);
        if (merges)
            merged = json_is_array(value) ? value : document_keep(r->document, json_pack("[O]", value), 0);
        else
            json_object_set_nocheck(mapping, name, value);
    }
    for (size_t i = 0; i < json_array_size(merged); i++)
        if (json_object_update_missing(mapping, json_array_get(merged, i)) != 0)
            document_error(r->document, mapping,
                           "<<: expected a mapping to merge; for a key of this name, write '<<'");
}

/* The value that starts with the current event. */
static json_t *read_value(struct reader *r, int depth, bool is_key, size_t line) {
    const yaml_event_t *e = &r->event;
    if (depth > DEPTH_MAX)
        return refuse(r, line, "nested too deeply");
    if (!tag_is_known(e, is_key)) {
        char why[DOCUMENT_TEXT_BYTES];
        snprintf(why, sizeof why, TEXT_YAML_TAG, strcasestr(r->key, "password") ? "!..." : yaml_tag_of(e));
        return refuse(r, e->start_mark.line, why);
    }
    if (e->type == YAML_ALIAS_EVENT) {
        json_t *known = json_object_get(r->anchors, (const char *)e->data.alias.anchor);
        return known ? known : refuse(r, line, "unknown alias; put a value that starts with * in quotes");
    }
    bool scalar = e->type == YAML_SCALAR_EVENT, list = e->type == YAML_SEQUENCE_START_EVENT;
    json_t *anchor = json_string((const char *)(scalar ? e->data.scalar.anchor
                                                : list ? e->data.sequence_start.anchor
                                                       : e->data.mapping_start.anchor));
    json_t *value = document_keep(r->document,
                                  scalar ? read_scalar(r, is_key)
                                  : list ? json_array()
                                         : json_object(),
                                  line + 1);
    while (list && next_event(r) && e->type != YAML_SEQUENCE_END_EVENT)
        json_array_append(value, read_value(r, depth + 1, false, e->start_mark.line));
    if (!scalar && !list)
        read_mapping(r, value, depth + 1);
    json_object_set(r->anchors, json_string_value(anchor), value);
    json_decref(anchor);
    return value;
}

size_t yaml_count(const char *text, size_t size, size_t most) {
    yaml_parser_t parser;
    yaml_event_t e;
    size_t count = 0;
    int depth = 0;
    yaml_parser_initialize(&parser);
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, size);
    for (bool more = true; more && yaml_parser_parse(&parser, &e); yaml_event_delete(&e)) {
        bool opens = e.type == YAML_SEQUENCE_START_EVENT || e.type == YAML_MAPPING_START_EVENT;
        depth += opens - (e.type == YAML_SEQUENCE_END_EVENT || e.type == YAML_MAPPING_END_EVENT);
        count += opens || e.type == YAML_SCALAR_EVENT || e.type == YAML_ALIAS_EVENT;
        more = e.type != YAML_STREAM_END_EVENT && count <= most && depth <= DEPTH_MAX + 1;
    }
    yaml_parser_delete(&parser);
    return count;
}

json_t *yaml_read(struct document *d, const char *text, size_t size) {
    struct reader r = {.document = d, .anchors = json_object(), .key = ""};
    json_t *root = NULL;
    yaml_parser_initialize(&r.parser);
    yaml_parser_set_input_string(&r.parser, (const unsigned char *)text, size);
    while (next_event(&r) && r.event.type != YAML_STREAM_END_EVENT) {
        if (r.event.type != YAML_DOCUMENT_START_EVENT || !next_event(&r))
            continue;
        json_t *value = read_value(&r, 0, false, r.event.start_mark.line);
        if (root && value && !json_is_null(value))
            document_error(d, value, "a second document (---), expected one");
        root = json_is_null(value) ? root : value;
    }
    yaml_event_delete(&r.event);
    yaml_parser_delete(&r.parser);
    json_decref(r.anchors);
    return root;
}

/* ---- writing ---- */

/* Other readers would take it for a number, a date or a flag. */
static bool needs_quotes(const char *text) {
    bool flag;
    return yaml_means_null(text) || flag_parse(text, &flag) || !text[strspn(text, "0123456789+-._:eExoTZ<=")];
}

/* Only escapes keep every kind of line break as it is. */
static yaml_scalar_style_t style_of(const char *text, bool quoted) {
    if (strpbrk(text, "\r\n") || strstr(text, "\xc2\x85") || strstr(text, "\u2028") || strstr(text, "\u2029"))
        return YAML_DOUBLE_QUOTED_SCALAR_STYLE;
    return quoted ? YAML_SINGLE_QUOTED_SCALAR_STYLE : YAML_ANY_SCALAR_STYLE;
}

static int add_text(yaml_document_t *doc, const char *text, size_t size, bool quoted) {
    json_t *valid = json_stringn(text, size);
    size_t room = sodium_base64_encoded_len(size, BASE64);
    char *encoded =
        valid ? NULL : sodium_bin2base64(xmalloc(room), room, (const unsigned char *)text, size, BASE64);
    int node =
        valid ? yaml_document_add_scalar(doc, NULL, (yaml_char_t *)text, (int)size, style_of(text, quoted))
              : yaml_document_add_scalar(doc, (yaml_char_t *)BINARY_TAG, (yaml_char_t *)encoded, -1,
                                         YAML_ANY_SCALAR_STYLE);
    json_decref(valid);
    free(encoded);
    return node;
}

enum { FLOW_DEPTH = 6 }; /* deeper values go on one line, because indenting would multiply their size */

static int add_value(yaml_document_t *doc, json_t *value, int depth) {
    const char *key;
    json_t *item;
    char text[32] = "";
    bool flows = depth >= FLOW_DEPTH || json_is_string(json_array_get(value, 0));
    int node;
    if (json_is_object(value)) {
        node = yaml_document_add_mapping(doc, NULL, flows ? YAML_FLOW_MAPPING_STYLE : YAML_ANY_MAPPING_STYLE);
        json_object_foreach(value, key, item) {
            int name = add_text(doc, key, strlen(key), needs_quotes(key));
            yaml_document_append_mapping_pair(doc, node, name, add_value(doc, item, depth + 1));
        }
    } else if (json_is_array(value)) {
        node =
            yaml_document_add_sequence(doc, NULL, flows ? YAML_FLOW_SEQUENCE_STYLE : YAML_ANY_SEQUENCE_STYLE);
        for (size_t i = 0; i < json_array_size(value); i++)
            yaml_document_append_sequence_item(doc, node,
                                               add_value(doc, json_array_get(value, i), depth + 1));
    } else if (json_is_string(value)) {
        node = add_text(doc, json_string_value(value), json_string_length(value),
                        needs_quotes(json_string_value(value)));
    } else {
        node = add_text(doc, text, json_dumpb(value, text, sizeof text - 1, JSON_ENCODE_ANY), false);
    }
    return node;
}

bool yaml_write(FILE *to, json_t *root) {
    yaml_emitter_t emitter;
    yaml_document_t doc;
    yaml_document_initialize(&doc, NULL, NULL, NULL, 1, 1);
    add_value(&doc, root, 0);
    yaml_emitter_initialize(&emitter);
    yaml_emitter_set_output_file(&emitter, to);
    yaml_emitter_set_unicode(&emitter, 1);
    yaml_emitter_set_width(&emitter, -1);
    bool written = yaml_emitter_dump(&emitter, &doc) && yaml_emitter_close(&emitter); /* frees doc */
    yaml_emitter_delete(&emitter);
    return written;
}
