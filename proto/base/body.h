// SPDX-License-Identifier: Apache-2.0
/*
 * A body: immutable bytes with a reference count. A received body goes to the journal, to followers
 * and to consumers without being copied; each of them holds a reference.
 *
 * References can be added and dropped on any thread. The bytes are read-only as soon as there is a
 * second reference.
 */
#ifndef MAILROOM_BASE_BODY_H
#define MAILROOM_BASE_BODY_H

#include <stddef.h>
#include <stdint.h>

enum body_form { BODY_PLAIN, BODY_SHARED, BODY_JOINED }; /* see shared.h */

struct body {
    uint8_t *data;                  /* NULL in a joined body, which only a batch can be */
    size_t size;                    /* bytes */
    void (*release)(struct body *); /* called once, by the last body_drop */
    void *owner;                    /* for use by `release`; of a body_slice: its parent */
    int refs;                       /* changed atomically */
    enum body_form form;
};

/* A new body of `size` uninitialised bytes; the caller has the only reference. Never NULL: if memory
 * runs out, the process ends. */
struct body *body_new(size_t size);
/* The same with a copy of size bytes at data. */
struct body *body_copy(const void *data, size_t size);
/* A part of parent, which stays allocated as long as the part does. offset + size must be within parent.
 * The part is contiguous: a range that begins in the head of a joined body is copied. */
struct body *body_slice(struct body *parent, size_t offset, size_t size);

/* Add a reference; returns b. NULL is allowed. */
struct body *body_keep(struct body *b);
/* Drop a reference; the last one frees the body. NULL is allowed. */
void body_drop(struct body *b);

#endif
