// SPDX-License-Identifier: Apache-2.0
/*
 * Reads a batch from a body of any form (base/shared.h). Only an ordinary publish may be joined. Code that
 * handles only scheduled, moved, merged or restored batches, or dead letters, can therefore use the body's
 * `data`.
 */
#ifndef MAILROOM_PROTO_BATCH_BODY_H
#define MAILROOM_PROTO_BATCH_BODY_H

#include <string.h>

#include "base/shared.h"
#include "proto/batch_parts.h"

_Static_assert((int)BODY_HEAD_BYTES == (int)BATCH_HEADER_BYTES,
               "the head of a joined body is the batch's header");

/* Whether a batch with this header may be joined. Whoever joins received bytes checks this. */
bool batch_may_join(const void *header);
/* Like batch_check. */
enum err batch_body_check(const struct body *batch, struct err_detail *detail);
/* Like batch_finish, but returns a joined body. `messages` is a shared body with the builder's messages, none
 * of which is delayed. */
struct body *batch_finish_joined(const struct batch_builder *b, struct body *messages,
                                 const struct producer_id *producer, uint64_t sequence, uint64_t after,
                                 int64_t published, uint8_t flags);

static inline struct batch_cursor batch_body_messages(const struct body *batch) {
    const struct body *tail = body_tail(batch);
    return tail ? batch_run(tail->data, tail->size) : batch_messages(batch->data, batch->size);
}

static inline struct batch_parts batch_body_parts(const struct body *batch) {
    return batch_parts(body_head(batch), body_head_size(batch));
}

static inline struct batch_cursor batch_body_settled(const struct body *batch) {
    return batch_settled_list(body_head(batch), body_head_size(batch));
}

/* The value of the first header with this name; data NULL: there is none. */
static inline struct batch_string batch_header_value(const struct batch_message *m, const char *wanted) {
    const uint8_t *at = m->headers_start;
    struct batch_string name, value;
    for (unsigned i = 0; i < m->headers; i++) {
        batch_header_next(&at, &name, &value);
        if (name.size == strlen(wanted) && memcmp(name.data, wanted, name.size) == 0)
            return value;
    }
    return (struct batch_string){0};
}

/* The bytes between two positions of batch_body_messages, with a reference. */
static inline struct body *batch_body_run(struct body *batch, const uint8_t *start, const uint8_t *end) {
    struct body *holder = body_tail(batch) ? body_tail(batch) : batch;
    return body_slice(holder, (size_t)(start - holder->data), (size_t)(end - start));
}

#endif
