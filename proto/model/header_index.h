// SPDX-License-Identifier: Apache-2.0
/* Finds the bindings of a headers exchange that a message may match, without trying each. Pure. */
#ifndef MAILROOM_MODEL_HEADER_INDEX_H
#define MAILROOM_MODEL_HEADER_INDEX_H

#include "model/exchanges.h"

/* Headers with the same name get neighbouring hashes. by_value false: only the name counts. */
uint64_t header_hash(const struct route_header *h, bool by_value);

/* Both return the memory of the binding's entries. The binding stays at its address in between. */
size_t header_index_add(struct header_index *index, const struct binding *b);
size_t header_index_remove(struct header_index *index, const struct binding *b);
void header_index_free(struct header_index *index);

struct header_search {
    const uint64_t *hashes; /* both kinds, of each header of the message */
    size_t hashes_count;
    /* Returns whether the binding matches. Further bindings to the same target may then be left out. */
    bool (*try_binding)(void *ctx, const struct binding *b);
    void *ctx;
    size_t *steps; /* the search adds its work, as in struct routes */
};

/* Returns false if the search gave up, because trying each binding is quicker. */
bool header_index_search(const struct exchange *e, const struct header_search *search);

#endif
