// SPDX-License-Identifier: Apache-2.0
/*
 * Puts together a large entry that arrives in parts. Each part counts as an empty append, except the one that
 * completes the entry. If a part is lost, the entry is missing like any other, and the leader sends it again.
 */
#include "base/shared.h"
#include "replica/core.h"

void parts_free(struct parts *parts) {
    body_drop(parts->body);
    *parts = (struct parts){0};
}

static bool is_next(const struct parts *parts, const struct replica_append *m) {
    if (!parts->body || parts->epoch != m->epoch || parts->index != m->entries[0].index)
        return false;
    return parts->body->size == m->whole_bytes && parts->filled == m->part_at;
}

/* Returns the whole body with a reference, or NULL if it is not complete. */
static struct body *add_part(struct parts *parts, const struct replica_append *m) {
    const struct body *part = m->entries[0].body;
    if (m->part_at == 0) {
        parts_free(parts);
        *parts =
            (struct parts){.epoch = m->epoch, .index = m->entries[0].index, .body = body_new(m->whole_bytes)};
    }
    if (!is_next(parts, m))
        return NULL;
    body_read(part, 0, part->size, parts->body->data + parts->filled);
    parts->filled += part->size;
    if (parts->filled < m->whole_bytes)
        return NULL;
    struct body *whole = parts->body;
    *parts = (struct parts){0};
    return whole;
}

bool replica_join_part(struct replica *r, struct replica_append *m) {
    if (!m->whole_bytes)
        return true;
    struct body *part = m->count == 1 ? m->entries[0].body : NULL;
    if (!part || m->whole_bytes > REPLICA_PARTS_BYTES_MAX || m->part_at + part->size > m->whole_bytes)
        return false;
    m->entries[0].body = m->epoch >= r->promise ? add_part(&r->parts, m) : NULL;
    m->count = m->entries[0].body != NULL;
    m->part_at = m->whole_bytes = 0;
    body_drop(part);
    return true;
}
