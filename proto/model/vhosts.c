// SPDX-License-Identifier: Apache-2.0
#include "model/vhosts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "base/xalloc.h"

const struct vhost_limit_row vhost_limits[VHOST_LIMITS] = {
    [VHOST_CONNECTIONS] = {"max-connections", "connections"},
    [VHOST_QUEUES] = {"max-queues", "queues"},
    [VHOST_BINDINGS] = {"max-bindings", "bindings"},
    [VHOST_MESSAGES] = {"max-messages", "messages"},
    [VHOST_BYTES] = {"max-bytes", "bytes"},
};

const char *const vhost_queue_types[VHOST_TYPES] = {"", "classic", "quorum"};

/* ---- one record ---- */

static void prefix_unescaped(const char *name, char out[ROUTE_PREFIX_BYTES]) {
    snprintf(out, ROUTE_PREFIX_BYTES, "vh.%.*s.", ROUTE_PREFIX_BYTES - (int)sizeof "vh..", name);
}

struct vhost vhost_named(const char *name) {
    struct vhost v = {.name = name[0] ? name : "/", .description = "", .tags = ""};
    if (route_vhost_is_shortened(name))
        prefix_unescaped(name, v.prefix);
    else
        route_prefix(name, v.prefix);
    for (int i = 0; i < VHOST_LIMITS; i++)
        v.limits[i] = VHOST_UNLIMITED;
    return v;
}

static size_t text_bytes(const struct vhost *v) {
    return strlen(v->name) + strlen(v->description) + strlen(v->tags) + 3;
}

struct vhost *vhost_copy(const struct vhost *v) {
    struct vhost *copy = xmalloc(sizeof *copy + text_bytes(v));
    const char **texts[] = {&copy->name, &copy->description, &copy->tags};
    char *at = (char *)(copy + 1);
    *copy = *v;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        size_t size = strlen(*texts[i]) + 1;
        *texts[i] = memcpy(at, *texts[i], size);
        at += size;
    }
    return copy;
}

static bool is_text(const char *text) {
    size_t size = strlen(text);
    return size <= VHOST_TEXT_BYTES_MAX && utf8_part(text, size) == size;
}

enum err vhost_check(const struct vhost *v, struct err_detail *detail) {
    if (strlen(v->name) >= ROUTE_NAME_BYTES)
        return err_set(detail, ERR_INVALID, "the name of a virtual host has at most %d bytes",
                       ROUTE_NAME_BYTES - 1);
    if (!is_text(v->description) || !is_text(v->tags))
        return err_set(detail, ERR_INVALID, "%s of a virtual host: expected at most %d bytes of UTF-8",
                       is_text(v->tags) ? "description" : "tags", VHOST_TEXT_BYTES_MAX);
    if (v->default_queue_type >= VHOST_TYPES)
        return err_set(detail, ERR_INVALID, "wrong default_queue_type, expected classic or quorum");
    for (int i = 0; i < VHOST_LIMITS; i++)
        if (v->limits[i] > INT64_MAX && v->limits[i] != VHOST_UNLIMITED)
            return err_set(detail, ERR_INVALID, "%s is too large", vhost_limits[i].name);
    return ERR_OK;
}

uint32_t vhost_differences(const struct vhost *a, const struct vhost *b) {
    uint32_t fields = 0;
    if (strcmp(a->description, b->description) != 0)
        fields |= VHOST_SET_DESCRIPTION;
    if (strcmp(a->tags, b->tags) != 0)
        fields |= VHOST_SET_TAGS;
    if (a->default_queue_type != b->default_queue_type)
        fields |= VHOST_SET_QUEUE_TYPE;
    for (int i = 0; i < VHOST_LIMITS; i++)
        if (a->limits[i] != b->limits[i])
            fields |= (uint32_t)VHOST_SET_LIMIT << i;
    return fields;
}

uint32_t vhost_fields(const struct vhost *v) {
    struct vhost plain = vhost_named("/");
    return vhost_differences(v, &plain);
}

void vhost_merge(struct vhost *v, const struct vhost *from, uint32_t fields) {
    if (fields & VHOST_SET_DESCRIPTION)
        v->description = from->description;
    if (fields & VHOST_SET_TAGS)
        v->tags = from->tags;
    if (fields & VHOST_SET_QUEUE_TYPE)
        v->default_queue_type = from->default_queue_type;
    for (int i = 0; i < VHOST_LIMITS; i++)
        if (fields & (uint32_t)VHOST_SET_LIMIT << i)
            v->limits[i] = from->limits[i];
}

bool vhost_contains(const char *prefix, const char *stored_name) {
    size_t size = route_prefix_size(stored_name);
    return strncmp(prefix, stored_name, size) == 0 && !prefix[size];
}

void vhost_encode(const struct vhost *v, struct encoder *e) {
    encode_string(e, v->prefix);
    encode_string(e, v->name);
    encode_string(e, v->description);
    encode_string(e, v->tags);
    encode_u8(e, (uint8_t)v->default_queue_type);
    encode_varint(e, v->made);
    encode_u8(e, v->deleting);
    encode_u8(e, VHOST_LIMITS);
    for (int i = 0; i < VHOST_LIMITS; i++)
        encode_varint(e, v->limits[i] == VHOST_UNLIMITED ? 0 : v->limits[i] + 1);
}

struct vhost *vhost_decode(struct decoder *d) {
    char name[ROUTE_NAME_BYTES], description[VHOST_TEXT_BYTES_MAX + 1], tags[VHOST_TEXT_BYTES_MAX + 1];
    struct vhost v = vhost_named("/");
    decode_string(d, v.prefix, sizeof v.prefix);
    decode_string(d, name, sizeof name);
    decode_string(d, description, sizeof description);
    decode_string(d, tags, sizeof tags);
    v.name = name;
    v.description = description;
    v.tags = tags;
    v.default_queue_type = decode_u8(d);
    v.made = decode_varint(d);
    v.deleting = decode_u8(d) != 0;
    for (int i = 0, count = decode_u8(d); i < count; i++) {
        uint64_t value = decode_varint(d);
        if (value && i < VHOST_LIMITS) /* a client may meet the limits of a later release */
            v.limits[i] = value - 1;
    }
    bool valid = !d->failed && vhost_contains(v.prefix, v.prefix) && vhost_check(&v, NULL) == ERR_OK;
    return valid ? vhost_copy(&v) : NULL;
}

/* ---- the table ---- */

static struct vhost *vhost_at(const struct avl_node *node) {
    return node ? AVL_ITEM(node, struct vhost, node) : NULL;
}

static int by_prefix(const void *prefix, const struct avl_node *node) {
    return strcmp(prefix, AVL_ITEM(node, struct vhost, node)->prefix);
}

const struct vhost *vhosts_find(const struct vhosts *all, const char *stored_name) {
    char prefix[ROUTE_PREFIX_BYTES] = "";
    memcpy(prefix, stored_name, route_prefix_size(stored_name));
    return vhost_at(avl_find(all->by_prefix.root, by_prefix, prefix));
}

/* A program that uses the library may have chosen a prefix that no name is escaped to. */
const struct vhost *vhosts_named(const struct vhosts *all, const char *name) {
    struct vhost wanted = vhost_named(name);
    const struct vhost *v = vhosts_find(all, wanted.prefix);
    if (v)
        return v;
    prefix_unescaped(name, wanted.prefix);
    v = vhosts_find(all, wanted.prefix);
    return v && strcmp(v->name, name) == 0 ? v : NULL;
}

const struct vhost *vhosts_from(const struct vhosts *all, const char *prefix) {
    return vhost_at(avl_from(all->by_prefix.root, by_prefix, prefix));
}

const struct vhost *vhost_next(const struct vhost *v) {
    return vhost_at(avl_next(&v->node));
}

enum err vhosts_check_room(const struct vhosts *all, const struct vhost *v, struct err_detail *detail) {
    const struct vhost *old = vhosts_find(all, v->prefix);
    size_t bytes = all->bytes + text_bytes(v) - (old ? text_bytes(old) : 0);
    bool too_many = !old && all->count >= VHOSTS_MAX,
         too_large = bytes > all->bytes && bytes > VHOSTS_BYTES_MAX;
    if (too_many || too_large)
        return err_set(detail, ERR_FULL,
                       "too many virtual hosts: a cluster has at most %d, with %d MiB of text", VHOSTS_MAX,
                       VHOSTS_BYTES_MAX >> 20);
    return ERR_OK;
}

void vhosts_put(struct vhosts *all, const struct vhost *v) {
    struct vhost *copy = vhost_copy(v);
    vhosts_remove(all, copy->prefix);
    avl_insert(&all->by_prefix, &copy->node, avl_from(all->by_prefix.root, by_prefix, copy->prefix));
    all->count++;
    all->bytes += text_bytes(copy);
    all->version++;
}

void vhosts_remove(struct vhosts *all, const char *prefix) {
    struct vhost *v = vhost_at(avl_find(all->by_prefix.root, by_prefix, prefix));
    if (!v)
        return;
    avl_remove(&all->by_prefix, &v->node);
    all->count--;
    all->bytes -= text_bytes(v);
    all->version++;
    free(v);
}

void vhosts_encode(const struct vhosts *all, struct encoder *e) {
    encode_varint(e, all->count);
    VHOSTS_EACH(all, v) {
        vhost_encode(v, e);
    }
    encode_varint(e, all->version);
}

bool vhosts_decode(struct decoder *d, struct vhosts *out) {
    for (uint64_t count = decode_varint(d); count; count--) {
        struct vhost *v = vhost_decode(d);
        if (!v)
            return false;
        vhosts_put(out, v);
        free(v);
    }
    out->version = decode_varint(d);
    return !d->failed;
}

static void release(struct avl_node *node) {
    free(vhost_at(node));
}

void vhosts_free(struct vhosts *all) {
    avl_clear(&all->by_prefix, release);
    *all = (struct vhosts){0};
}

/* ---- hosts that do not exist ---- */

#define TEXT_ABSENT "virtual host '"

void vhost_absence(const char *stored_name, char out[NAME_BYTES_MAX + 1]) {
    snprintf(out, NAME_BYTES_MAX + 1, "%.*s" VHOST_ABSENCE, (int)route_prefix_size(stored_name), stored_name);
}

void vhost_say_absent(const char *stored_name, char text[ERR_DETAIL_BYTES]) {
    char name[ROUTE_NAME_BYTES];
    route_vhost(stored_name, name);
    snprintf(text, ERR_DETAIL_BYTES, TEXT_ABSENT "%.80s' not found, so '%.120s' does not exist", name,
             stored_name);
}

bool vhost_is_said_absent(int code, const char *text) {
    return code == ERR_NOT_FOUND && strncmp(text, TEXT_ABSENT, strlen(TEXT_ABSENT)) == 0;
}
