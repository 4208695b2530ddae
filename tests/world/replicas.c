// SPDX-License-Identifier: Apache-2.0
#include "replicas.h"

#include <stdlib.h>
#include <string.h>

#include "base/body.h"
#include "base/xalloc.h"

#define FIELD_OF_MESSAGE(e, member)                                                                          \
    ((e)->type == REPLICA_SEND_APPEND         ? (e)->append.member                                           \
     : (e)->type == REPLICA_SEND_APPEND_REPLY ? (e)->append_reply.member                                     \
     : (e)->type == REPLICA_SEND_CHUNK        ? (e)->chunk.member                                            \
                                              : (e)->chunk_reply.member)

bool replica_message(const struct replica_effect *e) {
    return e->type == REPLICA_SEND_APPEND || e->type == REPLICA_SEND_APPEND_REPLY ||
           e->type == REPLICA_SEND_CHUNK || e->type == REPLICA_SEND_CHUNK_REPLY;
}

member_t replica_message_from(const struct replica_effect *e) {
    return FIELD_OF_MESSAGE(e, from);
}

member_t replica_message_to(const struct replica_effect *e) {
    return FIELD_OF_MESSAGE(e, to);
}

struct replica_effect replica_message_copy(const struct replica_effect *e) {
    struct replica_effect copy = *e;
    if (e->type == REPLICA_SEND_APPEND) {
        copy.append.entries = xcalloc(e->append.count, sizeof *e->append.entries);
        for (size_t i = 0; i < e->append.count; i++) {
            copy.append.entries[i] = e->append.entries[i];
            body_keep(e->append.entries[i].body);
        }
    } else if (e->type == REPLICA_SEND_CHUNK) {
        body_keep(e->chunk.state);
    }
    return copy;
}

void replica_message_drop(struct replica_effect *e) {
    struct replica_effects one = {.items = e, .count = 1};
    replica_effects_clear(&one);
}

void replica_message_deliver(const struct replica_effect *e, struct replica *to, usec_t now,
                             struct replica_effects *fx) {
    if (e->type == REPLICA_SEND_APPEND)
        replica_on_append(to, &e->append, now, fx);
    else if (e->type == REPLICA_SEND_APPEND_REPLY)
        replica_on_append_reply(to, &e->append_reply, now, fx);
    else if (e->type == REPLICA_SEND_CHUNK)
        replica_on_chunk(to, &e->chunk, now, fx);
    else
        replica_on_chunk_reply(to, &e->chunk_reply, now, fx);
}

void entry_push(struct entry **items, size_t *count, size_t *capacity, const struct entry *e) {
    xgrow(items, capacity, *count + 1, sizeof **items);
    (*items)[(*count)++] = *e;
    body_keep(e->body);
}

void entries_cut(struct entry *items, size_t *count, size_t keep) {
    while (*count > keep)
        body_drop(items[--*count].body);
}

struct replica_set set_of(size_t count, const member_t *members) {
    struct replica_set set = {.count = (uint32_t)count};
    memcpy(set.members, members, count * sizeof *members);
    return set;
}
