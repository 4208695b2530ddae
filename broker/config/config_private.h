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

struct reader {
    yaml_document_t document;
    const char *file;
    struct config_errors *errors;
    struct config *out;
    const char *key; /* the key whose value is being read, for errors; NULL: the file as a whole */
    char shown[84];  /* a value in quotes, for errors */
    unsigned wrong;  /* sections with an error; rules for them are not checked */
};

static inline size_t line_of(const yaml_node_t *node) {
    return node->start_mark.line + 1;
}

/* Record an error and return ERR_INVALID. */
enum err config_refuse(struct reader *r, size_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define REFUSE(r, node, ...) config_refuse((r), line_of(node), __VA_ARGS__)

/* The value of the first `name` in mapping, or NULL. */
const yaml_node_t *config_find(struct reader *r, const yaml_node_t *mapping, const char *name);

/* Also fills in values that depend on other keys. */
enum err config_check_rules(struct reader *r);

#endif
