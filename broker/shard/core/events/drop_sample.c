// SPDX-License-Identifier: Apache-2.0
#include "shard/core/events/drop_sample.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/minmax.h"
#include "base/utf8.h"
#include "mailbox/ledger/search_id.h"
#include "model/route.h"
#include "proto/attributes.h"
#include "proto/batch_body.h"

enum { PART_BYTES_MIN = 8, ESCAPE_BYTES = 4 };

/* The id for deduplication; or the one that a dead letter had; or the message-id of AMQP. */
static struct batch_string id_of(const struct body *batch, uint32_t position) {
    struct batch_cursor cursor = batch_body_messages(batch);
    struct batch_message m;
    struct batch_attributes attributes;
    if (!batch_skip(&cursor, position) || !batch_next(&cursor, &m))
        return (struct batch_string){0};
    attributes_read(m.attributes, &attributes);
    if (attributes.id.size)
        return attributes.id;
    struct batch_string earlier = batch_header_value(&m, DEAD_ID_HEADER);
    return earlier.size ? earlier : search_id(&m);
}

/* Adds at most `most` bytes for the text, and three dots if that is not all. */
static void add_escaped(struct encoder *e, struct batch_string text, size_t most) {
    size_t at = 0, end = e->size + most;
    while (at < text.size) {
        char escape[ESCAPE_BYTES + 1];
        uint32_t code;
        size_t size = utf8_decode(text.data + at, text.size - at, &code);
        bool is_plain = size && !utf8_is_control(code) && code != '"' && code != '\\';
        if (e->size + (is_plain ? size : ESCAPE_BYTES) > end)
            break;
        if (is_plain) {
            encode_raw(e, text.data + at, size);
        } else {
            snprintf(escape, sizeof escape, "\\x%02x", (uint8_t)text.data[at]);
            encode_text(e, escape);
        }
        at += is_plain ? size : 1;
    }
    if (at < text.size)
        encode_text(e, "...");
}

/* Adds nothing for an empty text. */
static void add_part(struct encoder *e, const char *before, const char *text, const char *after,
                     size_t most) {
    if (!text[0])
        return;
    encode_text(e, before);
    add_escaped(e, (struct batch_string){text, strlen(text)}, most);
    encode_text(e, after);
}

static void add_sample(struct encoder *e, uint32_t partition, const struct drop_sample *s,
                       struct batch_string id, size_t most) {
    char place[64];
    snprintf(place, sizeof place, "offset %" PRIu64 " in partition %u", s->offset, partition);
    encode_text(e, place);
    if (id.size) {
        encode_text(e, ", id \"");
        add_escaped(e, id, most);
        encode_text(e, "\"");
    }
    if (s->consumer.known) {
        encode_text(e, ", last consumer");
        add_part(e, " \"", s->consumer.client, "\"", most);
        add_part(e, " at ", s->consumer.host, "", most);
        add_part(e, " as user \"", s->consumer.user, "\"", most);
    }
    if (strcmp(s->subscription, "default") != 0)
        add_part(e, ", subscription ", s->subscription, "", most);
}

void drop_sample_text(const char *mailbox, uint32_t partition, const struct drop_sample *sample,
                      const struct body *batch, char out[DROP_SAMPLE_BYTES]) {
    size_t name_bytes = strlen(mailbox);
    size_t room = DROP_SAMPLE_BYTES - name_bytes - MIN(name_bytes, DROP_MAILBOX_SHOWN);
    struct encoder e = {0};
    out[0] = 0;
    if (!sample->known)
        return;
    struct batch_string id = batch ? id_of(batch, sample->position) : (struct batch_string){0};
    size_t most = room;
    do {
        e.size = 0;
        add_sample(&e, partition, sample, id, most);
        most = most * 3 / 4;
    } while (e.size >= room && most >= PART_BYTES_MIN);
    encode_u8(&e, 0);
    utf8_copy(out, room, (const char *)e.data);
    encoder_free(&e);
}
