// SPDX-License-Identifier: Apache-2.0
/*
 * The environment's part in the configuration. It changes the YAML document before that is read, so its
 * values pass the same checks as the file's:
 *
 *   1. MAILROOMD_SECTION_KEY replaces the value of section.key;
 *   2. ${NAME}, ${NAME:-default} and $NAME in a value are expanded, and ~/ at the start of a path;
 *   3. a relative path in the file gets the file's folder in front;
 *   4. a text for a key that takes several values is split at commas and spaces.
 *
 * Nodes are held by index, because adding one moves the others.
 */
#include <ctype.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "config/config_private.h"

#define PREFIX          "MAILROOMD"
#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"
/* Where the file's relative paths begin. Children and later binaries inherit it, so a node keeps its folders
 * for as long as it runs. Not set: at the working directory. */
#define FOLDER_VARIABLE "_MAILROOMD_FOLDER"

enum { ROOT = 1, EXPANDED_BYTES_MAX = 1 << 16 };

/* ---- changing the document ---- */

static int placed(struct reader *r, int node, size_t line) {
    CHECK(node);
    node_at(r, node)->start_mark.line = line - 1;
    return node;
}

static int add_text(struct reader *r, const char *text, size_t line) {
    yaml_char_t *bytes = (yaml_char_t *)text;
    int node = yaml_document_add_scalar(&r->document, NULL, bytes, -1, YAML_DOUBLE_QUOTED_SCALAR_STYLE);
    if (!node) {
        config_refuse(r, line, "the value is not valid UTF-8");
        node = yaml_document_add_scalar(&r->document, NULL, bytes, 0, YAML_DOUBLE_QUOTED_SCALAR_STYLE);
    }
    return placed(r, node, line);
}

static int add_mapping(struct reader *r, size_t line) {
    return placed(r, yaml_document_add_mapping(&r->document, NULL, YAML_ANY_MAPPING_STYLE), line);
}

static void add_pair(struct reader *r, int mapping, const char *name, int value) {
    int key = add_text(r, name, line_of(node_at(r, value)));
    CHECK(yaml_document_append_mapping_pair(&r->document, mapping, key, value));
}

/* ---- variables in values ---- */

static bool is_ours(const char *entry) {
    return strncmp(entry, PREFIX "_", strlen(PREFIX "_")) == 0;
}

/* *text points behind a '$', and afterwards behind the reference. */
static bool expand_one(struct reader *r, size_t line, const char **text, FILE *out) {
    bool braces = **text == '{';
    const char *start = *text + braces, *end = start + strspn(start, NAME_CHARACTERS), *fallback = NULL;
    char name[CONFIG_VARIABLE_BYTES];
    snprintf(name, sizeof name, "%.*s", (int)(end - start), start);
    if (braces && strncmp(end, ":-", 2) == 0) {
        fallback = end + 2;
        end += strcspn(end, "}");
    }
    if (!name[0] || (braces && *end != '}')) {
        config_refuse(r, line, "'$%.40s' is not valid, expected ${NAME}, ${NAME:-default} or $$", *text);
        return false;
    }
    const char *value = getenv(name);
    size_t size = strlen(r->referenced);
    if (is_ours(name))
        snprintf(r->referenced + size, sizeof r->referenced - size, "%s=", name);
    *text = end + braces;
    if (value && value[0])
        return fputs(value, out) >= 0;
    if (fallback)
        return fprintf(out, "%.*s", (int)(end - fallback), fallback) >= 0;
    config_refuse(r, line, "the environment variable %s is not set", name);
    return false;
}

/* Aliases and variables can repeat a long text many times. False: the values are too long together. */
static bool count_bytes(struct reader *r, const yaml_node_t *node) {
    if (r->value_bytes > CONFIG_FILE_BYTES_MAX)
        return false;
    r->value_bytes += node->type == YAML_SCALAR_NODE ? node->data.scalar.length : 0;
    if (r->value_bytes > CONFIG_FILE_BYTES_MAX)
        REFUSE(r, node, "with aliases and variables, the values have more than %d bytes",
               CONFIG_FILE_BYTES_MAX);
    return r->value_bytes <= CONFIG_FILE_BYTES_MAX;
}

/* Returns the node with the expanded text. */
static int expand(struct reader *r, int node, bool path) {
    if (!count_bytes(r, node_at(r, node)))
        return node;
    const char *text = config_scalar(node_at(r, node)), *home = "HOME";
    size_t line = line_of(node_at(r, node)), size = 0;
    bool tilde = text && path && text[0] == '~', null = text && path && config_is_null(node_at(r, node));
    if (!text || (!tilde && !null && !strchr(text, '$')))
        return node;
    if (path && access(text, F_OK) == 0) { /* release 0.1.0 took every path literally */
        config_warn(r, line, "'%.80s' exists under exactly this name, so it is used as it is written", text);
        return node;
    }
    if (null || (tilde && text[1] != '/')) {
        config_refuse(r, line, "'%.80s' is not a valid path, expected one like /srv/mq or ~/mq", text);
        return node;
    }
    char *result = NULL;
    FILE *out = open_memstream(&result, &size);
    CHECK(out);
    bool fine = !tilde || expand_one(r, line, &home, out);
    for (text += tilde; fine && *text && ftell(out) < EXPANDED_BYTES_MAX;) {
        char c = *text++;
        if (c == '$' && *text != '$')
            fine = expand_one(r, line, &text, out);
        else
            fputc(c == '$' ? *text++ : c, out);
    }
    CHECK(fclose(out) == 0);
    if (fine && *text)
        config_refuse(r, line, "the value is longer than %d bytes", EXPANDED_BYTES_MAX);
    node = fine ? add_text(r, result, line) : node;
    count_bytes(r, node_at(r, node));
    free(result);
    return node;
}

/* The items of a list or mapping stay in place when nodes are added. */
static void expand_items(struct reader *r, int node) {
    const yaml_node_t n = *node_at(r, node);
    if (n.type == YAML_SEQUENCE_NODE) {
        yaml_node_item_t *first = n.data.sequence.items.start;
        for (yaml_node_item_t *i = first; i < n.data.sequence.items.top && i - first < CONFIG_NODES_MAX; i++)
            *i = expand(r, *i, false);
    } else if (n.type == YAML_MAPPING_NODE) {
        yaml_node_pair_t *first = n.data.mapping.pairs.start;
        for (yaml_node_pair_t *p = first; p < n.data.mapping.pairs.top && p - first < CONFIG_NODES_MAX; p++) {
            p->key = expand(r, p->key, false);
            p->value = expand(r, p->value, false);
        }
    }
}

/* "a:1, b:2" becomes a list and "n1=a:1, n2=b:2" a mapping; also in YAML's notation with brackets. */
static int split(struct reader *r, int node, bool named) {
    const char *text = config_scalar(node_at(r, node)), *between = named ? ", \t\r\n'\"={}" : ", \t\r\n'\"";
    size_t line = line_of(node_at(r, node));
    if (!text || (named && !strpbrk(text, "= {")))
        return node;
    char *copy = xstrdup(text), *last = copy + strlen(copy) - 1, *rest = NULL;
    if (copy[0] == '[' && *last == ']')
        copy[0] = *last = ' ';
    node = named ? add_mapping(r, line)
                 : placed(r, yaml_document_add_sequence(&r->document, NULL, YAML_ANY_SEQUENCE_STYLE), line);
    for (char *word = strtok_r(copy, between, &rest); word; word = strtok_r(NULL, between, &rest)) {
        if (!named) {
            CHECK(yaml_document_append_sequence_item(&r->document, node, add_text(r, word, line)));
            continue;
        }
        rest += strspn(rest, ":"); /* after a name in quotes */
        const char *address = strtok_r(NULL, between, &rest);
        if (word[strlen(word) - 1] == ':')
            word[strlen(word) - 1] = 0;
        add_pair(r, node, word, add_text(r, address ? address : "", line));
    }
    free(copy);
    return node;
}

/* ---- relative paths ---- */

static bool is_same_folder(const char *a, const char *b) {
    struct stat x, y;
    return stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino;
}

/* A pipe has no folder. Paths stay as short as they are written where they can, because sockets need that. */
static void choose_folder(const char *file) {
    const char *slash = strrchr(file, '/');
    char folder[PATH_MAX];
    snprintf(folder, sizeof folder, "%.*s", slash ? (int)(slash + 1 - file) : 0, file);
    bool is_pipe = is_same_folder(folder, "/dev") || is_same_folder(folder, "/dev/fd");
    if (!slash || is_pipe || is_same_folder(folder, "."))
        unsetenv(FOLDER_VARIABLE);
    else
        setenv(FOLDER_VARIABLE, folder, 1);
}

/* Returns the node with the path as it counts from the working directory. */
static int anchor(struct reader *r, int node, bool is_data) {
    const char *folder = getenv(FOLDER_VARIABLE), *path = config_scalar(node_at(r, node));
    char anchored[PATH_MAX], shards[PATH_MAX], here[PATH_MAX];
    if (!folder || !path || path[0] == '/')
        return node;
    snprintf(anchored, sizeof anchored, "%s%s", folder, path);
    snprintf(shards, sizeof shards, "%s/shards", path);
    bool looks = is_data && r->purpose != CONFIG_TO_CONTINUE && !is_same_folder(path, anchored);
    if (!looks || access(shards, F_OK) != 0 || !realpath(path, here))
        return add_text(r, anchored, line_of(node_at(r, node)));
    if (r->purpose == CONFIG_TO_START)
        REFUSE(r, node_at(r, node), "this means %.100s, but %.100s has a node's data; write an absolute path",
               anchored, here);
    unsetenv(FOLDER_VARIABLE); /* an order goes to the node that runs there */
    return node;
}

/* ---- keys from variables ---- */

/* The node for the variable's value, without spaces around it; 0: it is not set, or empty. */
static int from_variable(struct reader *r, const char *variable) {
    CHECK(r->variables_count < CONFIG_VARIABLES_MAX);
    snprintf(r->variables[r->variables_count], CONFIG_VARIABLE_BYTES, "%s", variable);
    size_t line = CONFIG_VARIABLE_LINE + r->variables_count++;
    const char *value = getenv(variable);
    char *copy = xstrdup(value ? value + strspn(value, " \t\r\n") : "");
    for (size_t size = strlen(copy); size && isspace((unsigned char)copy[size - 1]);)
        copy[--size] = 0;
    int node = copy[0] ? add_text(r, copy, line) : 0;
    free(copy);
    return node;
}

static int settle_value(struct reader *r, int node, const struct key *key, const char *variable) {
    int given = from_variable(r, variable);
    if (!given && !node)
        return 0;
    r->key = key->name;
    node = expand(r, given ? given : node, key->shape == SHAPE_PATH);
    if (key->shape == SHAPE_PATH && !given)
        node = anchor(r, node, key->section == SECTION_DATA);
    expand_items(r, node);
    if (key->shape == SHAPE_LIST || key->shape == SHAPE_NAMED)
        node = split(r, node, key->shape == SHAPE_NAMED);
    r->key = NULL;
    return node;
}

/* `log: warn` is short for `log: { level: warn }`, and MAILROOMD_LOG for MAILROOMD_LOG_LEVEL. */
static int lengthen(struct reader *r, int node, const struct key *key, const char *variable) {
    int value = from_variable(r, variable);
    bool is_short = node && config_scalar(node_at(r, node)) && !config_is_null(node_at(r, node));
    if (!value && !is_short)
        return node;
    value = value ? value : node;
    if (!node || node_at(r, node)->type != YAML_MAPPING_NODE)
        node = add_mapping(r, line_of(node_at(r, value)));
    yaml_node_pair_t *pair = config_pair(r, node_at(r, node), key->keys[0].name);
    if (pair)
        pair->value = value;
    else
        add_pair(r, node, key->keys[0].name, value);
    return node;
}

/* node 0: the file lacks the section. Returns its node, which is new if only variables fill it. */
// NOLINTNEXTLINE(misc-no-recursion): as deep as the tables of keys
static int settle_section(struct reader *r, int node, const struct key *keys, const char *prefix) {
    for (const struct key *key = keys; key->name; key++) {
        char variable[CONFIG_VARIABLE_BYTES];
        snprintf(variable, sizeof variable, "%.40s_%.20s", prefix, key->name);
        for (char *c = variable; *c; c++)
            *c = (char)toupper((unsigned char)*c);
        yaml_node_pair_t *pair = config_pair(r, node_at(r, node), key->name);
        int value = pair ? pair->value : 0;
        if (key->shape == SHAPE_SHORT)
            value = lengthen(r, value, key, variable);
        value =
            key->keys ? settle_section(r, value, key->keys, variable) : settle_value(r, value, key, variable);
        if (!value)
            continue;
        if (!node || config_is_null(node_at(r, node)))
            node = add_mapping(r, line_of(node_at(r, value)));
        if ((pair = config_pair(r, node_at(r, node), key->name)))
            pair->value = value;
        else if (node_at(r, node)->type == YAML_MAPPING_NODE)
            add_pair(r, node, key->name, value);
    }
    return node;
}

bool config_in_environment(void) {
    for (char **entry = environ; *entry; entry++)
        if (is_ours(*entry))
            return true;
    return false;
}

/* Empty variables, and those that Kubernetes and Docker's links set for a service named mailroomd. */
static bool is_harmless(const char *entry) {
    static const char *const forms[] = {"*=",        "*_SERVICE_*=*", "*_PORT=*://*", "*_PORT_[0-9]*=*",
                                        "*_NAME=/*", "*_ENV_*=*"};
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++)
        if (fnmatch(forms[i], entry, 0) == 0)
            return true;
    return false;
}

void config_apply_environment(struct reader *r, const struct key *keys) {
    if (r->purpose != CONFIG_TO_CONTINUE)
        choose_folder(r->file);
    settle_section(r, ROOT, keys, PREFIX);
    for (char **entry = environ; *entry && r->purpose == CONFIG_TO_START; entry++) {
        char name[CONFIG_VARIABLE_BYTES];
        size_t size = strcspn(*entry, "=");
        bool known = !is_ours(*entry) || is_harmless(*entry);
        known |= memmem(r->referenced, strlen(r->referenced), *entry, size + 1) != NULL;
        snprintf(name, sizeof name, "%.*s", (int)size, *entry);
        for (size_t i = 0; i < r->variables_count && !known; i++)
            known = strcmp(name, r->variables[i]) == 0;
        if (!known)
            config_refuse(r, 0, "the environment variable %s names no key; correct or remove it", name);
    }
}
