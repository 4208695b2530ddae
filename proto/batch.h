// SPDX-License-Identifier: Apache-2.0
/*
 * The batch: messages that the client library packs together. It is stored, replicated and read as one
 * unit; a broker packs messages again only to move them or to leave out known ids.
 *
 * Bytes (little-endian). The checksum excludes the first 32 bytes, so the leader sets its fields
 * without touching the rest.
 *
 *   at  size  field
 *    0    8   base_offset    offset of the first message in the partition
 *    8    8   epoch          of the leader that appended it
 *   16    8   stamp          usec, the leader's log time (never goes back)
 *   24    4   size           bytes of the whole batch, including the header
 *   28    4   crc            CRC-32C over bytes 32 .. size
 *   32    2   magic          0x4d42 ("BM")
 *   34    1   version        BATCH_VERSION*
 *   35    1   flags          BATCH_FLAG_*
 *   36    4   count          messages, 1 .. BATCH_MESSAGES_MAX
 *   40   16   producer       random bits drawn by the client
 *   56    8   sequence       of this batch, from 1; increases per (producer, partition)
 *   64    8   after          last sequence before it that was not abandoned
 *   72    8   published      usec since 1970 by the publisher's clock
 *   80        messages
 *
 * A message:
 *
 *   u32 size (of the rest), u8 flags, u16 key size, u16 headers count,
 *   key, headers (u16 name size, u16 value size, name, value), payload (rest).
 *
 * Version 2 is for batches with attributes (attributes.h). Bit 0 of a message's flags
 * says that its first header, `mailroom`, holds them. Either all messages of a published batch have a delay
 * or a due time, and it is SCHEDULED, or none. Leaders also write batches without messages, and MOVED ones:
 * there, `after` is the size of a list that follows the messages (mailbox/ledger/entries.h).
 *
 * The messages of a RESTORED batch are numbered from after + 1 to `sequence`. A list follows them, and then
 * the list's size as u32. Each item says that a subscription has settled some of them: varint first number,
 * varint count, and the subscription's name with a varint length. After a label (base/name.h), it replays
 * them instead.
 *
 * A PLACED batch is a RESTORED one that brings the offsets and times of a stream. A message's number is its
 * offset + 1, and the last one is `sequence`. Numbers between `after` and the first message are a gap, and
 * the batch may be only a gap. Between the messages and the list are parts (batch_parts.h), which count from
 * `published`, and their size as u32.
 *
 * A REFUSING batch is a published one whose messages did not all fit into the mailbox. The leader has moved
 * those to its end, and `after` is their number. They are dying from the start.
 *
 * A DIRECTED batch is a published one for a single subscription, and the leader has set `after` to that
 * subscription's id. The other subscriptions never have its messages.
 *
 * A publish is valid if magic and version are known, `size` equals the number of bytes, the checksum is
 * right, `count` messages fill it exactly, sequence > after, and no header name is empty. batch_check
 * names the rule that a batch violates. The client writes `size` and `crc`; they are in the first 32
 * bytes because the checksum cannot cover itself.
 *
 * To change the format: add a version, keep the old reader, add a fixture to tests/unit/proto.
 */
#ifndef MAILROOM_PROTO_BATCH_H
#define MAILROOM_PROTO_BATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

enum {
    BATCH_HEADER_BYTES = 80,
    BATCH_LEADER_BYTES = 32, /* base_offset .. crc: outside the checksum */
    BATCH_VERSION = 1,
    BATCH_VERSION_ATTRIBUTES = 2,
    BATCH_VERSION_MERGED = 3, /* only by leaders: batch_parts.h */
    BATCH_VERSION_PLACED = 4,
    BATCH_VERSION_REFUSING = 5, /* only by leaders */
    BATCH_VERSION_DIRECTED = 6, /* only by leaders */
    BATCH_PLACED_BITS = 62,   /* of its offsets and times */
    BATCH_MAGIC = 0x4d42,
    BATCH_MESSAGES_MAX = 65536,
    BATCH_KEY_BYTES_MAX = 1024,
    BATCH_HEADERS_MAX = 64,
    BATCH_MESSAGE_OVERHEAD_BYTES = 9,
    BATCH_FLAG_DEAD_LETTER = 1,
    BATCH_FLAG_SCHEDULED = 2, /* its messages have no offsets yet; base_offset is the number of the first */
    BATCH_FLAG_MOVED = 4,     /* the leader took its messages from SCHEDULED batches; it has no producer */
    BATCH_FLAG_FILTERED = 8,  /* the leader has left out some of the published messages */
    BATCH_FLAG_WALL_TIME = 16, /* due times follow the wall clock, and none is before `published` */
    BATCH_FLAG_ORIGIN = 32,    /* dead letters: a broker has written the headers that say where they died */
    BATCH_FLAG_ANY_ID = 64,    /* no message is left out because its id is known */
    BATCH_FLAG_RESTORED = 128  /* with ANY_ID: from a backup, whose id is the producer */
};

struct batch_attributes;

struct producer_id {
    uint8_t bytes[16];
};

struct batch_header {
    uint64_t base_offset;
    uint64_t epoch;
    int64_t stamp;
    uint32_t size;
    uint32_t crc;
    uint8_t version;
    uint8_t flags;
    uint32_t count;
    struct producer_id producer;
    uint64_t sequence;
    uint64_t after;
    int64_t published;
};

struct batch_string {
    const char *data; /* points into the batch; not NUL-terminated */
    size_t size;
};

struct batch_message {
    const uint8_t *start; /* including its size field */
    size_t bytes;
    struct batch_string key;
    uint16_t headers; /* their number; read them with batch_header_next */
    const uint8_t *headers_start;
    struct batch_string payload;
    struct batch_string attributes; /* for attributes_read; not among the headers */
};

/* A position in the messages of a batch or of a delivered run. */
struct batch_cursor {
    const uint8_t *at;
    const uint8_t *end;
};

/* Read the header's fields without checking them; data has at least BATCH_HEADER_BYTES. */
void batch_read_header(const void *data, struct batch_header *out);
/* The number of messages at the end of the batch that the mailbox has refused. */
static inline uint32_t batch_refused(const struct batch_header *h) {
    return h->version == BATCH_VERSION_REFUSING ? (uint32_t)h->after : 0;
}
/* Check all rules above. ERR_INVALID: *detail has the violated one. */
enum err batch_check(const void *data, size_t size, struct err_detail *detail);
/* Set the leader's three fields in place. */
void batch_stamp(void *data, uint64_t base_offset, uint64_t epoch, int64_t stamp);

/* Iterate over messages. batch_next returns false at the end and at malformed bytes (then cursor->at
 * != cursor->end). */
struct batch_cursor batch_messages(const void *data, size_t size);
struct batch_cursor batch_run(const void *run, size_t size);
bool batch_next(struct batch_cursor *cursor, struct batch_message *out);
bool batch_skip(struct batch_cursor *cursor, uint32_t count); /* false: there are not as many */
/* Headers of one message: start with *at = message->headers_start. */
void batch_header_next(const uint8_t **at, struct batch_string *name, struct batch_string *value);
/* The bytes of messages first .. first+count-1 (0-based), as offset and size in the batch. False:
 * there are not as many. */
bool batch_slice(const void *data, size_t size, uint32_t first, uint32_t count, size_t *offset,
                 size_t *bytes);

struct batch_settled {
    uint64_t first, count; /* numbers of messages; the first ones may have been left out of the batch */
    struct batch_string subscription;
};
/* The bytes of the parts of a PLACED batch. */
struct batch_cursor batch_placed_parts(const void *data, size_t size);
/* The list of a RESTORED batch; empty for any other. batch_settled_next ends like batch_next. */
struct batch_cursor batch_settled_list(const void *data, size_t size);
bool batch_settled_next(struct batch_cursor *list, struct batch_settled *out);

/* Building a batch in the client: add messages, then finish. The buffer grows. */
struct batch_builder {
    uint8_t *data;
    size_t size;
    size_t capacity;
    uint32_t count;
    bool attributes, timed; /* some message has attributes; the first has a delay or a due time */
    bool absolute;          /* the first that batch_add_with has added has a due time */
};
struct batch_field {
    const char *name;
    size_t name_size;
    const char *value;
    size_t value_size;
};
/* How many bytes the message would add. */
size_t batch_message_bytes(size_t key_size, const struct batch_field *headers, size_t headers_count,
                           size_t payload_size);
/* ERR_TOO_LARGE: the key exceeds BATCH_KEY_BYTES_MAX, there are more than BATCH_HEADERS_MAX headers,
 * or a name or value has 64 KiB or more; nothing changed. */
enum err batch_add(struct batch_builder *b, const void *key, size_t key_size,
                   const struct batch_field *headers, size_t headers_count, const void *payload,
                   size_t payload_size);
/* The same with attributes (NULL: none), which have passed attributes_check. They take one of the headers. */
enum err batch_add_with(struct batch_builder *b, const struct batch_attributes *attributes, const void *key,
                        size_t key_size, const struct batch_field *headers, size_t headers_count,
                        const void *payload, size_t payload_size);
/* False: the message needs another batch, because those with a delay, with a due time and with neither do
 * not share one. */
bool batch_takes(const struct batch_builder *b, const struct batch_attributes *attributes);
/* The headers of a message, for batch_add. Returns their number. */
size_t batch_fields(const struct batch_message *m, struct batch_field out[BATCH_HEADERS_MAX]);
/* Appends bytes as they are: `count` messages of another batch, or the list of a MOVED batch. */
void batch_append(struct batch_builder *b, const void *data, size_t size, uint32_t count);
/* Appends a list of a RESTORED batch, and its size. */
void batch_append_settled(struct batch_builder *b, const void *list, size_t size);
/* Write the header and the checksum; the bytes are then a valid batch. It can be called again with
 * other values. */
void batch_finish(struct batch_builder *b, const struct producer_id *producer, uint64_t sequence,
                  uint64_t after, int64_t published, uint8_t flags);
/* The same for a merged batch, which ends with this list of parts. */
void batch_finish_merged(struct batch_builder *b, const void *list, size_t size);
/* The same for a placed batch, to which both lists are appended. */
void batch_finish_placed(struct batch_builder *b, const struct producer_id *producer, uint64_t sequence,
                         uint64_t after, int64_t first_time);
/* The same for a refusing batch, which takes the place of the published one with this header. */
void batch_finish_refusing(struct batch_builder *b, const struct batch_header *published, uint32_t refused);
/* The same for a directed batch. */
void batch_finish_directed(struct batch_builder *b, const struct batch_header *published, uint64_t subscription);
void batch_builder_free(struct batch_builder *b);
/* Empties the builder. A large batch is not copied. */
struct body *batch_builder_body(struct batch_builder *b);

/* xxHash64 with seed 0. Route by key: hash modulo the number of partitions. */
uint64_t batch_key_hash(const void *key, size_t size);

#endif
