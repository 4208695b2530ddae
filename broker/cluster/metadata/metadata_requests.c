// SPDX-License-Identifier: Apache-2.0
/*
 * The results of the latest commands that have an id. A client repeats a request whose reply it has not got.
 * The second copy must get the first result: it would otherwise undo what others have done in between, such
 * as creating the deleted mailbox again.
 */
#include <stdio.h>
#include <stdlib.h>

#include "base/xalloc.h"
#include "cluster/metadata/metadata_private.h"

bool metadata_request_result(const struct metadata *m, uint64_t id, struct metadata_result *out) {
    const struct request_slot *slot;
    HASH_FIND(hh, m->requests, &id, sizeof id, slot);
    if (!slot)
        return false;
    *out = (struct metadata_result){.code = slot->code, .operation = slot->operation};
    if (slot->code)
        snprintf(out->text, sizeof out->text, "%s", err_text(slot->code));
    return true;
}

static void forget_oldest(struct metadata *m) {
    struct request_slot *oldest = m->requests;
    HASH_DEL(m->requests, oldest);
    free(oldest);
}

void metadata_request_add(struct metadata *m, uint64_t id, enum err code, uint64_t operation) {
    struct request_slot *slot = xcalloc(1, sizeof *slot);
    *slot = (struct request_slot){.id = id, .code = code, .operation = operation};
    HASH_ADD(hh, m->requests, id, sizeof slot->id, slot);
    if (HASH_COUNT(m->requests) > METADATA_REQUESTS_MAX)
        forget_oldest(m);
}

void metadata_requests_clear(struct metadata *m) {
    while (m->requests)
        forget_oldest(m);
}

void metadata_requests_encode(const struct metadata *m, struct encoder *e) {
    encode_varint(e, HASH_COUNT(m->requests));
    for (const struct request_slot *slot = m->requests; slot; slot = slot->hh.next) {
        encode_u64(e, slot->id);
        encode_u8(e, (uint8_t)slot->code);
        encode_varint(e, slot->operation);
    }
}

bool metadata_requests_restore(struct metadata *m, struct decoder *d) {
    struct metadata_result known;
    uint64_t count = decode_varint(d);
    for (uint64_t i = 0; i < count; i++) {
        uint64_t id = decode_u64(d);
        uint8_t code = decode_u8(d);
        uint64_t operation = decode_varint(d);
        if (d->failed || i == METADATA_REQUESTS_MAX || metadata_request_result(m, id, &known))
            return false;
        metadata_request_add(m, id, code, operation);
    }
    return !d->failed;
}
