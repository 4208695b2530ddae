// SPDX-License-Identifier: Apache-2.0
#include "proto/attributes.h"

enum { NUMBERS = 6, HAS_ID = 1 << NUMBERS, HAS_DEATHS = HAS_ID << 1, FIXED_BYTES_MAX = 72 };

static uint8_t fields_of(const struct batch_attributes *a) {
    return (uint8_t)(!!a->delay << 0 | !!a->due << 1 | !!a->ttl << 2 | !!a->number << 3 |
                     !!a->unattended << 4 | !!a->priority << 5 | (a->id.size ? HAS_ID : 0) |
                     (a->deaths.size ? HAS_DEATHS : 0));
}

bool attributes_any(const struct batch_attributes *a) {
    return a && fields_of(a);
}

bool attributes_timed(const struct batch_attributes *a) {
    return a && (a->delay || a->due);
}

size_t attributes_bytes(const struct batch_attributes *a) {
    return attributes_any(a) ? FIXED_BYTES_MAX + a->id.size + a->deaths.size : 0;
}

/* JSON, exports and AMQP must be able to express these. */
static bool death_in_range(const struct batch_death *d) {
    const int64_t year_10000 = INT64_C(253402300800000000);
    return d->count <= ATTRIBUTE_DEATH_COUNT_MAX && d->time >= 0 && d->time < year_10000 &&
           d->ttl >= ATTRIBUTE_TTL_ZERO && d->ttl <= ATTRIBUTE_US_MAX;
}

enum err attributes_check(const struct batch_attributes *a, struct err_detail *detail) {
    struct batch_string list = a->deaths;
    size_t deaths = 0;
    if (a->delay < 0 || a->delay > ATTRIBUTE_US_MAX)
        return err_set(detail, ERR_INVALID, "the delay must be between 0 and 10 years");
    if (a->due < 0)
        return err_set(detail, ERR_INVALID, "the time of delivery is before 1970");
    if (a->delay && a->due)
        return err_set(detail, ERR_INVALID, "a message has a delay or a time of delivery, not both");
    if (a->ttl < ATTRIBUTE_TTL_ZERO || a->ttl > ATTRIBUTE_US_MAX)
        return err_set(detail, ERR_INVALID, "the time to live (ttl) must be between 1 ms and 10 years");
    if (a->id.size > ATTRIBUTE_ID_BYTES_MAX)
        return err_set(detail, ERR_INVALID, "the id has %zu bytes, expected at most %d", a->id.size,
                       ATTRIBUTE_ID_BYTES_MAX);
    for (struct batch_death death; deaths_next(&list, &death); deaths++)
        if (!death_in_range(&death))
            return err_set(detail, ERR_INVALID, "death %zu: its count, time or ttl is out of range", deaths);
    if (list.size || deaths > ATTRIBUTE_DEATHS_MAX || a->deaths.size > ATTRIBUTE_DEATHS_BYTES_MAX)
        return err_set(detail, ERR_INVALID, "the history of deaths is malformed or too long");
    return ERR_OK;
}

void attributes_write(const struct batch_attributes *a, struct encoder *e) {
    const uint64_t numbers[NUMBERS] = {(uint64_t)a->delay, (uint64_t)a->due, (uint64_t)a->ttl,
                                       a->number,          a->unattended,    a->priority};
    encode_u8(e, fields_of(a));
    for (size_t i = 0; i < NUMBERS; i++)
        if (numbers[i])
            encode_varint(e, numbers[i]);
    if (a->id.size)
        encode_bytes(e, a->id.data, a->id.size);
    if (a->deaths.size)
        encode_bytes(e, a->deaths.data, a->deaths.size);
}

static struct batch_string read_string(struct decoder *d) {
    size_t size = 0;
    const char *data = (const char *)decode_bytes(d, &size);
    return (struct batch_string){data, size};
}

bool attributes_read(struct batch_string bytes, struct batch_attributes *out) {
    *out = (struct batch_attributes){0};
    if (bytes.size == 0)
        return true;
    struct decoder d = decoder_of(bytes.data, bytes.size);
    uint8_t fields = decode_u8(&d);
    uint64_t n[NUMBERS];
    for (size_t i = 0; i < NUMBERS; i++)
        n[i] = fields >> i & 1 ? decode_varint(&d) : 0;
    struct batch_attributes a = {.delay = (int64_t)n[0],
                                 .due = (int64_t)n[1],
                                 .ttl = (int64_t)n[2],
                                 .number = n[3],
                                 .unattended = n[4],
                                 .priority = (uint8_t)n[5]};
    if (fields & HAS_ID)
        a.id = read_string(&d);
    if (fields & HAS_DEATHS)
        a.deaths = read_string(&d);
    if (d.failed || decoder_left(&d) || n[5] > UINT8_MAX)
        return false;
    *out = a;
    return true;
}

/* ---- deaths ---- */

bool deaths_next(struct batch_string *list, struct batch_death *out) {
    if (list->size == 0)
        return false;
    struct decoder d = decoder_of(list->data, list->size);
    uint8_t reason = decode_u8(&d);
    out->count = decode_varint(&d);
    out->time = (int64_t)decode_varint(&d);
    out->ttl = (int64_t)decode_varint(&d);
    out->mailbox = read_string(&d);
    out->declared = read_string(&d);
    out->exchange = read_string(&d);
    out->key = read_string(&d);
    if (d.failed || reason < DEAD_LETTER_REJECTED || reason > DEAD_LETTER_REASON_MAX)
        return false;
    out->reason = reason;
    *list = (struct batch_string){list->data + d.position, decoder_left(&d)};
    return true;
}

void deaths_append(struct encoder *list, const struct batch_death *death) {
    encode_u8(list, (uint8_t)death->reason);
    encode_varint(list, death->count);
    encode_varint(list, (uint64_t)death->time);
    encode_varint(list, (uint64_t)death->ttl);
    encode_bytes(list, death->mailbox.data, death->mailbox.size);
    encode_bytes(list, death->declared.data, death->declared.size);
    encode_bytes(list, death->exchange.data, death->exchange.size);
    encode_bytes(list, death->key.data, death->key.size);
}

const char *death_reason_name(enum dead_letter_reason reason) {
    static const char *const names[] = {[DEAD_LETTER_REJECTED] = "rejected",
                                        [DEAD_LETTER_MAX_DELIVERIES] = "max-deliveries",
                                        [DEAD_LETTER_EXPIRED] = "expired",
                                        [DEAD_LETTER_OVERFLOW] = "overflow"};
    return names[reason];
}
