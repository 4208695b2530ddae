// SPDX-License-Identifier: Apache-2.0
/* How the table of exchanges is stored. Only for exchanges.c, topics.c, header_index.c and their tests. */
#ifndef MAILROOM_MODEL_EXCHANGE_TABLE_H
#define MAILROOM_MODEL_EXCHANGE_TABLE_H

#include "model/exchanges.h"

/* One allocation. `binding.mailbox` points into a record that the exchange's bindings to that target share.
 */
struct stored_binding {
    struct binding binding;
    struct stored_binding *prev, *next; /* of the same exchange, to the same target */
    struct avl_node node;
    char key[]; /* with its NUL, and then the headers and arguments */
};

/* Counts how often this thread has looked at an item of a table. Tests bound the work by it. */
extern _Thread_local uint64_t exchanges_visits;

static inline struct stored_binding *stored_binding_of(const struct avl_node *node) {
    exchanges_visits++;
    return AVL_ITEM(node, struct stored_binding, node);
}

/* With the allocator's header and alignment. */
static inline size_t exchanges_allocated(size_t size) {
    return (size + sizeof(size_t) + 15) / 16 * 16;
}

int binding_compare(const struct binding *a, const struct binding *b);
/* Sets the record and the alternate of an exchange to those of `like`. */
void exchanges_amend(struct exchanges *x, const struct exchange *e, const struct exchange *like);
/* A change without its record. */
bool exchange_routing_decode(struct decoder *d, struct exchange_change *out);
const struct binding *exchange_find_binding(const struct exchange *e, const struct binding *b);
/* The binding must be above all that the exchange has. Returns the table's copy. */
const struct binding *exchanges_append_binding(struct exchanges *x, struct exchange *e,
                                               const struct binding *b);

/* These three also remove what ends with it: bindings to a removed exchange, and exchanges that end with
 * their last binding. Their arguments are items of the table. */
void exchanges_remove(struct exchanges *x, const struct exchange *e);
void exchanges_remove_binding(struct exchanges *x, const struct binding *b);
void exchanges_remove_bindings_to(struct exchanges *x, const char *mailbox);

#endif
