// SPDX-License-Identifier: Apache-2.0
/* A definitions file in memory: a JSON tree, whether the file was YAML or JSON.
 * docs/reference/definitions.md has the keys. */
#ifndef MAILROOM_DEFINITIONS_DOCUMENT_H
#define MAILROOM_DEFINITIONS_DOCUMENT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

enum { DOCUMENT_ERRORS_MAX = 20, DOCUMENT_TEXT_BYTES = 512, DOCUMENT_VALUES_MAX = 8000000 };

struct document { /* set `file`; the rest starts as 0 */
    const char *file;
    json_t *root;
    json_t *lines;                   /* of values, by their address */
    json_t *kept;                    /* values that the functions below have made */
    json_t *errors;                  /* the first ones, as text */
    size_t errors_count;             /* all */
    char place[DOCUMENT_TEXT_BYTES]; /* for errors: "mailbox orders" */
    /* A backup by release 0.7 or earlier: the limits of all policies count as pinned, and a new mailbox
     * without a route gets round-robin. */
    bool before_names;
    bool before_pins; /* a backup by release 0.3 or earlier: all dead-letter targets count as pinned */
};

/* False: see d->errors. Call document_free in both cases. */
bool document_parse(struct document *d, const char *text, size_t size);
/* In place of document_parse; takes ownership of the root. */
void document_adopt(struct document *d, json_t *root);
void document_free(struct document *d);
/* A value of the document is what was written. A number or flag may have become text. */
bool document_equals(struct document *d, json_t *read, json_t *written);
/* Add an error about a value (may be NULL). */
void document_error(struct document *d, const json_t *value, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void document_place(struct document *d, const char *kind, const char *name);
/* Add an error if the cluster would have more than `most` of something. */
void document_check_total(struct document *d, const char *what, size_t total, size_t most);

/* These take NULL and null as a missing value. For a wrong one, they add an error and treat it as missing.
 * The document owns the results. */

/* Keys are compared with choice_equal. */
json_t *document_get(json_t *object, const char *key);
/* Check that it is a mapping with no other keys than these, which end with NULL. */
void document_keys(struct document *d, json_t *object, const char *const *keys);
/* A single value as text. */
const char *document_scalar(struct document *d, json_t *value, const char *key, const char *missing);
const char *document_text(struct document *d, json_t *object, const char *key, const char *missing);
bool document_flag(struct document *d, json_t *object, const char *key, bool missing);
int64_t document_integer(struct document *d, json_t *object, const char *key, int64_t missing);
bool integer_parse(const char *text, int64_t *out); /* text may be NULL */
/* "KEY: 'VALUE' is not valid, expected ..." */
void document_invalid(struct document *d, json_t *object, const char *key, const char *expected);
/* A list; a single value counts as a list of one. */
json_t *document_list(struct document *d, json_t *object, const char *key);
/* A mapping from names. The file may also have a list of names, or of mappings with the key `name`. */
json_t *document_named(struct document *d, json_t *object, const char *key);

/* yaml.c, if the build has libyaml. */
json_t *yaml_read(struct document *d, const char *text, size_t size);
/* The number of its keys and values, without building them. It stops above `most`, or at an error. */
size_t yaml_count(const char *text, size_t size, size_t most);
bool yaml_write(FILE *to, json_t *root);
/* For yaml_read: the document takes the value and remembers its line. */
json_t *document_keep(struct document *d, json_t *value, size_t line);

#endif
