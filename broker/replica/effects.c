// SPDX-License-Identifier: Apache-2.0
#include <stdlib.h>
#include <string.h>

#include "replica/core.h"

struct replica_effect *fx_push(struct replica_effects *fx, enum replica_effect_type type) {
    xgrow(&fx->items, &fx->capacity, fx->count + 1, sizeof *fx->items);
    struct replica_effect *e = &fx->items[fx->count++];
    memset(e, 0, sizeof *e);
    e->type = type;
    return e;
}

struct replica_effect *fx_journal(struct replica *r, struct replica_effects *fx,
                                  enum replica_effect_type type) {
    r->mark++;
    return fx_push(fx, type);
}

void fx_epoch(struct replica_effects *fx, enum replica_effect_type type, uint64_t epoch) {
    fx_push(fx, type)->epoch = epoch;
}

static void drop(struct replica_effect *e) {
    switch (e->type) {
    case REPLICA_WRITE:
    case REPLICA_RESENT:
    case REPLICA_APPLY:
        body_drop(e->entry.body);
        break;
    case REPLICA_SEND_APPEND:
        for (size_t i = 0; i < e->append.count; i++)
            body_drop(e->append.entries[i].body);
        free(e->append.entries);
        break;
    case REPLICA_SEND_CHUNK:
        body_drop(e->chunk.state);
        break;
    case REPLICA_LIST:
    case REPLICA_PIECE:
        body_drop(e->piece.bytes);
        break;
    case REPLICA_EMPTY:
    case REPLICA_INSTALL:
    case REPLICA_INSTALLED:
        body_drop(e->install.state);
        break;
    default:
        break;
    }
}

void replica_effects_clear(struct replica_effects *fx) {
    for (size_t i = 0; i < fx->count; i++)
        drop(&fx->items[i]);
    fx->count = 0;
}

void replica_effects_free(struct replica_effects *fx) {
    replica_effects_clear(fx);
    free(fx->items);
    *fx = (struct replica_effects){0};
}
