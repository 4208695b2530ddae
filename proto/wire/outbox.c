// SPDX-License-Identifier: Apache-2.0
#include "wire/outbox.h"

#include <protobuf-c/protobuf-c.h>
#include <stdlib.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "wire/link.h"

static void clear(struct outbox *o) {
    for (size_t i = 0; i < o->bodies_count; i++)
        body_drop(o->bodies[i]);
    o->header_size = o->bodies_count = o->bodies_bytes = 0;
}

void outbox_send(struct outbox *o) {
    if (o->header_size == 0)
        return;
    link_send_raw(o->link, o->type, o->header, o->header_size, o->bodies, o->bodies_count);
    clear(o);
}

void outbox_add(struct outbox *o, uint16_t type, const struct ProtobufCMessage *header,
                struct body *const *bodies, size_t count) {
    if (o->type != type)
        outbox_send(o);
    o->type = type;
    size_t size = protobuf_c_message_get_packed_size(header);
    xgrow(&o->header, &o->header_capacity, o->header_size + size, 1);
    o->header_size += protobuf_c_message_pack(header, o->header + o->header_size);
    xgrow(&o->bodies, &o->bodies_capacity, o->bodies_count + count, sizeof *o->bodies);
    for (size_t i = 0; i < count; i++) {
        if (!bodies[i])
            continue;
        o->bodies[o->bodies_count++] = body_keep(bodies[i]);
        o->bodies_bytes += bodies[i]->size;
    }
    if (o->header_size >= OUTBOX_HEADER_BYTES || o->bodies_bytes >= OUTBOX_BODY_BYTES)
        outbox_send(o);
}

void outbox_free(struct outbox *o) {
    clear(o);
    free(o->header);
    free(o->bodies);
}
