// SPDX-License-Identifier: Apache-2.0
/* Builds messages from parts, and sends responses. */
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "controller/core/host/layer.h"

struct message_part {
    struct message_part *next;
    _Alignas(max_align_t) char data[];
};

void *controller_part(struct controller *c, size_t size) {
    struct message_part *part = xcalloc(1, sizeof *part + size);
    part->next = c->parts;
    c->parts = part;
    return part->data;
}

ProtobufCBinaryData controller_bytes(struct controller *c, struct encoder *e) {
    ProtobufCBinaryData bytes = {e->size, controller_part(c, e->size)};
    if (e->size)
        memcpy(bytes.data, e->data, e->size);
    encoder_free(e);
    return bytes;
}

static int by_id(const void *a, const void *b) {
    const uint64_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

size_t controller_unique(uint64_t *ids, size_t count) {
    size_t kept = 0;
    qsort(ids, count, sizeof *ids, by_id);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || ids[i] != ids[kept - 1])
            ids[kept++] = ids[i];
    return kept;
}

void controller_sent(struct controller *c) {
    while (c->parts) {
        struct message_part *part = c->parts;
        c->parts = part->next;
        free(part);
    }
}

struct controller_link *controller_link_by_id(struct controller *c, uint64_t id) {
    LINKS_EACH(c, l)
    if (l->id == id)
        return l;
    return NULL;
}

void controller_respond(struct controller_link *l, uint64_t number, Mr__Response *m) {
    enum err err;
    if (l->kind == LINK_GATEWAY) {
        m->request = number;
        err = frame_send_response(l->link, m, NULL, 0);
    } else {
        size_t size = mr__response__get_packed_size(m);
        uint8_t *packed = controller_part(l->controller, size);
        mr__response__pack(m, packed);
        err = SEND(l->link, propose_reply, .request = number, .code = m->code, .text = m->text,
                   .result = {size, packed});
    }
    controller_sent(l->controller);
    if (err == ERR_TOO_LARGE)
        controller_refuse(l, number, err, TEXT_LARGE_REPLY);
}

void controller_refuse(struct controller_link *l, uint64_t number, enum err code, const char *text) {
    controller_respond(l, number, NEW(response, .code = code, .text = (char *)text));
}
