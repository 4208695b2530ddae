// SPDX-License-Identifier: Apache-2.0
/*
 * The journal's bytes, and when they are valid. All numbers are little-endian.
 *
 * A segment file "%08x.seg":
 *
 *        0   segment header, 64 bytes
 *       64   records, one after the other, each padded with zeros to 8 bytes
 *      end   zeros, or bytes of an older file (which have another seed)
 *   data_bytes   the seal: an index of the records, once the segment is full
 *
 * Segment header:
 *
 *   at  size  field
 *    0    8   magic "MRJOURNL"
 *    8    4   version        1; from the journal's first SHARED record on, 2
 *   12    4   number         as in the file's name
 *   16    4   data_bytes     position of the seal
 *   20    4   previous       the segment before it, 0: none
 *   24    8   identity       of the journal
 *   32    8   start          how many times the journal had been opened
 *   40    1   origin         enum segment_origin
 *   41    3   zeros
 *   44    8   suspect        summary of partitions that may have been lost completely
 *   52    8   zeros
 *   60    4   crc            CRC-32C over bytes 0 .. 60
 *
 * Record header, 40 bytes, at an offset divisible by 8:
 *
 *    0    4   crc            over the offset (u32), then bytes 4 .. 40, seeded
 *    4    1   kind           enum record_kind
 *    5    1   type           an entry's; defined by the caller
 *    6    1   flags
 *    7    1   magic          RECORD_MAGIC
 *    8    8   partition
 *   16    8   epoch
 *   24    8   index
 *   32    4   bytes          of the body
 *   36    4   body_crc       over the body, seeded
 *
 * The seed of a segment is the CRC-32C of identity (u64) and number (u32), so bytes of another file,
 * or of an earlier use of the same file, are never valid.
 *
 *   kind        partition   epoch       index           body
 *   FLUSH       summary     its number  proven          -
 *   SEGMENTS    0           0           0               (u32 number, u32 end)*
 *   ENTRY       id          its epoch   its index       the entry
 *   PROMISE     id          promise     boot            - (flag: `index` is a candidate)
 *   TRUNCATE    id          0           after           -
 *   CHECKPOINT  id          base epoch  base index      prefix, then the caller's bytes
 *   DROP        id          promise     0               -
 *   STAGED      id          its epoch   its index       the batch
 *   MOVED       id          its epoch   its index       like the copied record
 *   DAMAGE      id          0           from            - (flag: the promise may be lost)
 *   REMOVED     0           0           segment         -
 *   SHARED      first user  0           0               the tail that several batches end with
 *
 * Version 2 adds SHARED, and RECORD_FLAG_JOINED for ENTRY, STAGED and MOVED. The
 * body of such a joined record is: u32 offset of an earlier SHARED record in the same segment, u32 CRC-32C of
 * that record's body, the first 80 bytes of the batch. Offset 0: recovery has found the SHARED record damaged.
 *
 * Each write starts with a FLUSH record. It has a number (1 more than the previous one), the proven
 * position (up to which everything is known to be synced), and a summary of the partitions in the
 * write: the summary_bit of each.
 *
 * A record is valid if the CRCs of its header and its body are right. If only the body is bad, the
 * header still shows where the next record starts.
 *
 * A segment is valid as soon as its SEGMENTS record is there. It lists the older segments in use, and
 * where the valid part of each ends. If the segment follows a full one (ORIGIN_ROTATION), this record
 * is at the start. If recovery created the segment (ORIGIN_RECOVERY), it comes after the rewritten
 * records.
 *
 * The boot of a PROMISE record is the boot of the machine under which the log was last known to be
 * complete; 0: unknown. With the flag, it is the candidate that got the vote in this epoch instead. If
 * one of them is known, such a record follows each checkpoint.
 *
 * Checkpoint prefix: u32 its size (including this field), u64 promise, u8 flags (1 damaged, 2 promise
 * lost), u64 damaged from, varint count of live runs, each (varint first index minus the last of the
 * previous run, varint count minus 1, varint epoch), varint last index minus base, varint count of
 * epoch runs after the base, each (varint first index minus the first of the previous run or the base,
 * varint epoch).
 *
 * Seal: u32 SEAL_MAGIC, u32 count, u32 end, u32 bytes, u32 crc over these 16 bytes and the index,
 * seeded. The index follows: per record kind, type, flags, and the varints partition, epoch, index,
 * bytes; for a joined record, also the offset of its SHARED record. The records' own offsets follow from
 * the sizes. The seal only saves time: if it is bad, the segment is scanned. A FLUSH with bytes stands for
 * several records that are not needed any more (short_seal.h). Every release passes over it.
 *
 * To change any of this: bump FORMAT_VERSION, keep the old reader, add a fixture to
 * tests/unit/journal. A file with a higher version is refused and left unchanged.
 */
#ifndef MAILROOM_JOURNAL_FORMAT_H
#define MAILROOM_JOURNAL_FORMAT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/codec.h"

enum {
    FORMAT_VERSION_PLAIN = 1,
    FORMAT_VERSION = 2,
    SEGMENT_HEADER_BYTES = 64,
    RECORD_HEADER_BYTES = 40,
    RECORD_ALIGN_BYTES = 8,
    RECORD_MAGIC = 0x4a,
    SEAL_HEADER_BYTES = 20,
    SEAL_MAGIC = 0x4c41454a,
    DAMAGE_FLAG_PROMISE_LOST = 1,
    PROMISE_FLAG_CANDIDATE = 1,
    RECORD_FLAG_JOINED = 2,
    JOINED_CRC_AT = 4,
    JOINED_HEAD_AT = 8,
    JOINED_BYTES = 88
};

/* A larger size is considered invalid; no caller needs it. */
#define RECORD_BODY_BYTES_MAX ((uint32_t)512 << 20)

/* The kinds and their numbers on disk: only append. */
#define RECORD_KINDS(X)                                                                                      \
    X(FLUSH, 1)                                                                                              \
    X(SEGMENTS, 2)                                                                                           \
    X(ENTRY, 3)                                                                                              \
    X(PROMISE, 4)                                                                                            \
    X(TRUNCATE, 5)                                                                                           \
    X(CHECKPOINT, 6)                                                                                         \
    X(DROP, 7)                                                                                               \
    X(STAGED, 8)                                                                                             \
    X(MOVED, 9)                                                                                              \
    X(DAMAGE, 10)                                                                                            \
    X(REMOVED, 11)                                                                                           \
    X(SHARED, 12)

enum record_kind {
    RECORD_NONE = 0,
#define X(name, number) RECORD_##name = (number),
    RECORD_KINDS(X)
#undef X
};

enum segment_origin { ORIGIN_ROTATION = 1, ORIGIN_RECOVERY = 2 };

/* A position in the journal; ordered by segment, then offset. */
struct position {
    uint32_t segment;
    uint32_t offset;
};

static inline uint64_t position_value(struct position p) {
    return (uint64_t)p.segment << 32 | p.offset;
}
static inline struct position position_of(uint64_t value) {
    return (struct position){(uint32_t)(value >> 32), (uint32_t)value};
}
static inline bool position_before(struct position a, struct position b) {
    return position_value(a) < position_value(b);
}

struct segment_header {
    uint32_t number;
    uint32_t data_bytes;
    uint32_t previous;
    uint64_t identity;
    uint64_t start;
    uint8_t origin;
    uint64_t suspect;
    bool shares; /* version 2 */
};

struct record {
    uint8_t kind;
    uint8_t type;
    uint8_t flags;
    uint32_t tail_offset; /* of a joined record: from its body or the seal; 0: unknown */
    uint64_t partition;
    uint64_t epoch;
    uint64_t index;
    uint32_t bytes;
    uint32_t body_crc;
};

uint32_t segment_seed(uint64_t identity, uint32_t number);
void segment_header_encode(uint8_t out[SEGMENT_HEADER_BYTES], const struct segment_header *h);

enum header_verdict { HEADER_OK, HEADER_BAD, HEADER_NEWER };
enum header_verdict segment_header_decode(const uint8_t in[SEGMENT_HEADER_BYTES], struct segment_header *out);

void record_encode(uint8_t out[RECORD_HEADER_BYTES], uint32_t seed, uint32_t offset, const struct record *r);
/* False: there is no record of this segment at this offset. */
bool record_decode(const uint8_t in[RECORD_HEADER_BYTES], uint32_t seed, uint32_t offset, struct record *out);
/* Header, body and padding. */
static inline uint64_t record_space(uint64_t body_bytes) {
    return RECORD_HEADER_BYTES +
           ((body_bytes + RECORD_ALIGN_BYTES - 1) & ~(uint64_t)(RECORD_ALIGN_BYTES - 1));
}
/* Whether records of this kind contain information about a partition that exists nowhere else. A
 * segment with such a record can only be deleted when a newer checkpoint covers it. Copies (MOVED,
 * STAGED) do not count. */
bool record_states(uint8_t kind);
/* Whether records of this kind contain the body of an entry. */
bool record_has_entry(uint8_t kind);
static inline bool record_is_joined(const struct record *r) {
    return (r->flags & RECORD_FLAG_JOINED) && r->bytes == JOINED_BYTES && record_has_entry(r->kind);
}
/* A partition's bit in a summary of 64 bits. */
uint64_t summary_bit(uint64_t partition);

/* ---- the checkpoint's prefix ---- */

struct checkpoint_run {
    uint64_t first;
    uint64_t count; /* for live runs; an epoch run extends to the next one or to the last index */
    uint64_t epoch;
};

struct checkpoint_prefix {
    uint32_t size;
    uint64_t promise;
    bool damaged;
    bool promise_lost;
    uint64_t damaged_from;
    struct checkpoint_run *live; /* owned by the caller */
    size_t live_count;
    size_t live_bytes; /* of runs that are encoded elsewhere */
    uint64_t last_index;
    struct checkpoint_run *tail;
    size_t tail_count;
};

/* Without p->live, the encoded runs are left out: they belong at the returned position. */
size_t checkpoint_encode(struct encoder *e, uint64_t base_index, const struct checkpoint_prefix *p);
void checkpoint_encode_run(struct encoder *e, uint64_t *last, const struct checkpoint_run *run);
/* Allocates the runs. Free them with checkpoint_prefix_free, also after a failure. */
bool checkpoint_decode(const void *data, size_t size, uint64_t base_index, struct checkpoint_prefix *out);
void checkpoint_prefix_free(struct checkpoint_prefix *p);

/* ---- the seal ---- */

void seal_add(struct encoder *index, const struct record *r);
void seal_header_encode(uint8_t out[SEAL_HEADER_BYTES], uint32_t seed, uint32_t count, uint32_t end,
                        const struct encoder *index);
struct seal {
    uint32_t count;
    uint32_t end;
    uint32_t bytes;
    uint32_t crc;
};
/* False: there is no seal. seal_check checks the CRC of the index. */
bool seal_header_decode(const uint8_t in[SEAL_HEADER_BYTES], struct seal *out);
bool seal_check(const uint8_t header[SEAL_HEADER_BYTES], uint32_t seed, const struct seal *s,
                const void *index);
/* The next record of the index; false: malformed. */
bool seal_next(struct decoder *d, struct record *out);

#endif
