// SPDX-License-Identifier: Apache-2.0
/*
 * The records of virtual hosts. The names of a host's mailboxes and exchanges begin with its prefix
 * (model/queue_names.h), and that prefix identifies its record. Pure.
 */
#ifndef MAILROOM_MODEL_VHOSTS_H
#define MAILROOM_MODEL_VHOSTS_H

#include "base/avl.h"
#include "model/queue_names.h"

enum {
    VHOSTS_MAX = 65536,
    VHOSTS_BYTES_MAX = 16 << 20, /* of all names, descriptions and tags */
    VHOST_TEXT_BYTES_MAX = 4096  /* of a description, and of all tags of a host */
};

/* In data and backups of release 0.3, an internal exchange of this name stands for an empty host. */
#define VHOST_MARKER    "mailroom.vhost"
#define VHOST_UNLIMITED UINT64_MAX /* a limit of 0 allows nothing */
/* A client's table of exchanges has this one for as long as its virtual host does not exist. */
#define VHOST_ABSENCE            "amq.absent"
#define TEXT_NO_VHOST            "virtual host '%.200s' not found"
#define TEXT_DEFAULT_VHOST_STAYS "the virtual host '/' cannot be deleted"

/* Records contain the limits in this order: only append. MR_VHOST_* in mailroom.h. */
enum vhost_limit {
    VHOST_CONNECTIONS,
    VHOST_QUEUES,
    VHOST_BINDINGS,
    VHOST_MESSAGES,
    VHOST_BYTES,
    VHOST_LIMITS
};

struct vhost_limit_row {
    const char *name;   /* "max-queues": in options, in files and in RabbitMQ */
    const char *counts; /* "queues" */
};
extern const struct vhost_limit_row vhost_limits[VHOST_LIMITS];

enum vhost_queue_type { VHOST_TYPE_NONE, VHOST_TYPE_CLASSIC, VHOST_TYPE_QUORUM, VHOST_TYPES };
extern const char *const vhost_queue_types[VHOST_TYPES]; /* "", "classic", "quorum" */

/* The parts of a record that a change gives. */
enum {
    VHOST_SET_DESCRIPTION = 1,
    VHOST_SET_TAGS = 2,
    VHOST_SET_QUEUE_TYPE = 4,
    VHOST_SET_LIMIT = 256, /* shifted left by enum vhost_limit */
    VHOST_SET_ALL = 7 | ((VHOST_SET_LIMIT << VHOST_LIMITS) - VHOST_SET_LIMIT)
};

struct vhost {
    char prefix[ROUTE_PREFIX_BYTES];
    const char *name;
    const char *description;
    const char *tags; /* separated by commas */
    enum vhost_queue_type default_queue_type;
    uint64_t limits[VHOST_LIMITS];
    uint64_t made; /* index of the entry that created it, or that began its deletion */
    bool deleting; /* its contents are being removed, and it takes nothing new */
    struct avl_node node;
};

/* A host without limits, which points to `name`. It also takes a name that route_vhost has shortened. */
struct vhost vhost_named(const char *name);
/* One allocation that includes the texts. */
struct vhost *vhost_copy(const struct vhost *v);
/* ERR_INVALID. */
enum err vhost_check(const struct vhost *v, struct err_detail *detail);
/* The parts that differ; the parts that differ from those of a new host. */
uint32_t vhost_differences(const struct vhost *a, const struct vhost *b);
uint32_t vhost_fields(const struct vhost *v);
/* *v then points to the texts of `from`. */
void vhost_merge(struct vhost *v, const struct vhost *from, uint32_t fields);
/* Whether a mailbox or exchange with this stored name is in the host with this prefix. */
bool vhost_contains(const char *prefix, const char *stored_name);
void vhost_encode(const struct vhost *v, struct encoder *e);
/* As vhost_copy. NULL: malformed. */
struct vhost *vhost_decode(struct decoder *d);

/* ---- the table; initially zeroed. A record stays at its address until it is replaced or removed ---- */

struct vhosts {
    uint64_t version; /* rises with each change */
    size_t count, bytes;
    struct avl by_prefix;
};

/* stored_name: of any mailbox or exchange in the host, or its prefix. NULL: there is no record. */
const struct vhost *vhosts_find(const struct vhosts *all, const char *stored_name);
const struct vhost *vhosts_named(const struct vhosts *all, const char *name);
/* The first record whose prefix is not below this one. */
const struct vhost *vhosts_from(const struct vhosts *all, const char *prefix);
const struct vhost *vhost_next(const struct vhost *v);
#define VHOSTS_EACH(all, v) for (const struct vhost *v = vhosts_from(all, ""); v; v = vhost_next(v))

/* ERR_FULL: with this record, the table would grow beyond its limits. */
enum err vhosts_check_room(const struct vhosts *all, const struct vhost *v, struct err_detail *detail);
/* Adds a copy, which replaces the record with that prefix. */
void vhosts_put(struct vhosts *all, const struct vhost *v);
void vhosts_remove(struct vhosts *all, const char *prefix);
void vhosts_encode(const struct vhosts *all, struct encoder *e);
/* Adds to *out, which must be freed in any case. */
bool vhosts_decode(struct decoder *d, struct vhosts *out);
void vhosts_free(struct vhosts *all);

/* The stored name of VHOST_ABSENCE in the host of this stored name. */
void vhost_absence(const char *stored_name, char out[NAME_BYTES_MAX + 1]);
/* The text of ERR_NOT_FOUND for a publish into a host that does not exist, and the test for that text. */
void vhost_say_absent(const char *stored_name, char text[ERR_DETAIL_BYTES]);
bool vhost_is_said_absent(int code, const char *text);

#endif
