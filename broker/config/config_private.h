// SPDX-License-Identifier: Apache-2.0
/* Shared by config.c, which reads the keys one by one, and config_rules.c, which checks them together. */
#ifndef MAILROOM_BASE_CONFIG_PRIVATE_H
#define MAILROOM_BASE_CONFIG_PRIVATE_H

#include <yaml.h>

#include "config/config.h"

/* Keys of the root mapping that rules between keys depend on. */
enum section {
    SECTION_NODE = 1,
    SECTION_DATA = 2,
    SECTION_RUN = 4,
    SECTION_LISTEN = 8,
    SECTION_SHARDS = 16,
    SECTION_CLUSTER = 32,
    SECTION_FAILURE = 64,
    SECTION_LIMITS = 128,
    SECTION_INSECURE = 256,
    SECTION_ADVERTISE = 512,
    SECTION_TLS = 1024
};

enum {
    CONFIG_VARIABLES_MAX = 80, /* at least the number of keys */
    CONFIG_VARIABLE_BYTES = 128,
    CONFIG_VARIABLE_LINE = 2 * CONFIG_FILE_BYTES_MAX /* a value from variables[i] has this line + i */
};

struct reader {
    yaml_document_t document;
    const char *file;
    enum config_purpose purpose;
    struct config_errors *errors;
    struct config *out;
    const char *key; /* the key whose value is being read, for errors; NULL: the file as a whole */
    char shown[84];  /* a value in quotes, for errors */
    unsigned wrong;  /* sections with an error; rules for them are not checked */
    char variables[CONFIG_VARIABLES_MAX][CONFIG_VARIABLE_BYTES];
    size_t variables_count;
    char referenced[CONFIG_WARNINGS_BYTES_MAX]; /* "NAME=" for each MAILROOMD_... that a value refers to */
    size_t value_bytes; /* of the values so far, with aliases and variables replaced */
};

enum shape {
    SHAPE_TEXT,
    SHAPE_PATH,
    SHAPE_LIST,
    SHAPE_NAMED, /* a mapping from names to texts */
    SHAPE_SHORT  /* a section; a text stands for its first key */
};

struct key {
    const char *name;
    enum err (*read)(struct reader *r, const yaml_node_t *value, void *field);
    size_t offset; /* of the field in struct config */
    enum section section;
    enum shape shape;
    const struct key *keys; /* of a section, instead of `read` */
};

/* NULL for index 0. */
static inline yaml_node_t *node_at(struct reader *r, int index) {
    return yaml_document_get_node(&r->document, index);
}

static inline size_t line_of(const yaml_node_t *node) {
    return node->start_mark.line + 1;
}

/* Record an error and return ERR_INVALID. */
enum err config_refuse(struct reader *r, size_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define REFUSE(r, node, ...) config_refuse((r), line_of(node), __VA_ARGS__)

/* line 0: it concerns no place. */
void config_warn(struct reader *r, size_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The text of a scalar; NULL if it is not a scalar, is empty or contains a NUL. */
const char *config_scalar(const yaml_node_t *node);
/* Nothing, `~` or `null`, without quotes. */
bool config_is_null(const yaml_node_t *node);
/* The first `name` in mapping, or NULL. */
yaml_node_pair_t *config_pair(struct reader *r, const yaml_node_t *mapping, const char *name);
/* Its value; NULL also if that is null. */
const yaml_node_t *config_find(struct reader *r, const yaml_node_t *mapping, const char *name);

/* The root must be a mapping. */
void config_apply_environment(struct reader *r, const struct key *keys);

/* Also fills in values that depend on other keys. */
enum err config_check_rules(struct reader *r);

#endif
