// SPDX-License-Identifier: Apache-2.0
#include "model/exchange_news.h"

#include <string.h>

#include "base/minmax.h"
#include "model/exchange_table.h"

/* The first byte of an edit. */
enum { EDIT_FOREIGN = 1, EDIT_RECORDED = 2, EDIT_AMENDS = 4 };

/* ---- edits ---- */

void exchange_edit_of(const struct exchange *e, const struct binding *b, bool added,
                      struct exchange_change *out) {
    *out = (struct exchange_change){0};
    name_copy(out->exchange, e->name);
    if (b) {
        out->action = added ? EXCHANGE_BIND : EXCHANGE_UNBIND;
        memcpy(out->binding.key, b->key, strlen(b->key));
        name_copy(out->binding.mailbox, b->mailbox);
        out->binding.to_exchange = b->to_exchange;
        out->binding.match_any = b->match_any;
        out->binding.headers_size = b->headers_size;
        out->declared = binding_declared(b);
        if (b->headers_size)
            memcpy(out->headers, b->headers, b->headers_size);
    } else if (added) {
        out->action = EXCHANGE_CREATE;
        out->declared = e->declared;
        out->alternate_by_policy = e->alternate_by_policy;
        out->type = e->type;
        out->auto_delete = e->auto_delete;
        out->internal = e->internal;
        out->delayed = e->delayed;
        name_copy(out->alternate, e->alternate);
    } else {
        out->action = EXCHANGE_DELETE;
    }
}

void exchange_edit_encode(const struct exchange_change *edit, struct encoder *e) {
    encode_u8(e, (uint8_t)(edit->binding.foreign * EDIT_FOREIGN | edit->declared.recorded * EDIT_RECORDED |
                           edit->amends * EDIT_AMENDS));
    exchange_change_encode(edit, e);
}

bool exchange_edit_next(struct decoder *d, struct exchange_change *out) {
    if (d->failed || !decoder_left(d))
        return false;
    uint8_t flags = decode_u8(d);
    if (!exchange_routing_decode(d, out))
        d->failed = true;
    if (flags & EDIT_RECORDED)
        out->declared = as_declared_decode(d);
    out->binding.foreign = flags & EDIT_FOREIGN;
    out->amends = flags & EDIT_AMENDS;
    return !d->failed;
}

bool exchange_edits_apply(struct exchanges *x, struct decoder *d) {
    for (struct exchange_change edit; exchange_edit_next(d, &edit);)
        exchanges_edit(x, &edit);
    return !d->failed;
}

/* ---- news ---- */

size_t exchange_news_piece(const struct exchange_news *n, size_t offset, struct encoder *out) {
    size_t left = n->bytes.size - offset, size = MIN(left, EXCHANGE_PIECE_BYTES);
    encode_u8(out, n->whole);
    encode_varint(out, n->from);
    encode_varint(out, n->to);
    encode_varint(out, offset);
    encode_u8(out, size < left);
    encode_bytes(out, size ? n->bytes.data + offset : NULL, size);
    return offset + size;
}

enum news_state exchange_news_add(struct exchange_news *n, const void *piece, size_t size, uint64_t version) {
    struct decoder d = decoder_of(piece, size);
    n->whole = decode_u8(&d) != 0;
    n->from = decode_varint(&d);
    n->to = decode_varint(&d);
    uint64_t offset = decode_varint(&d);
    bool more = decode_u8(&d) != 0;
    const uint8_t *bytes = decode_bytes(&d, &size);
    if (!offset) /* a lost link may have left pieces */
        n->bytes.size = 0;
    if (d.failed || offset != n->bytes.size)
        return NEWS_BROKEN;
    encode_raw(&n->bytes, bytes, size);
    if (more)
        return NEWS_INCOMPLETE;
    if (n->whole)
        return NEWS_TABLE;
    return n->to <= version ? NEWS_KNOWN : n->from <= version ? NEWS_EDITS : NEWS_BROKEN;
}
