// SPDX-License-Identifier: Apache-2.0
/*
 * Values of AMQP 1.0 as fields of AMQP 0-9-1, and back, for conversion.h. Numbers and booleans keep their
 * type.
 *
 *   AMQP 1.0                          AMQP 0-9-1
 *   string, symbol, binary      ->    long string
 *   string                      <-    long string: UTF-8 without a zero byte, of at most 4 KiB
 *   binary                      <-    any other long string; byte array
 *   ulong                       ->    long; text if it is too large
 *   timestamp, in ms            <->   timestamp, in s; before 1970 a long
 *   list, array                 <->   array (back: list)
 *   map                         <->   table (back: ASCII keys are symbols)
 *   uuid                        ->    long string "urn:uuid:..."
 *   double                      <-    decimal
 *   char, decimal, described    ->    left out
 *
 * Pure.
 */
#ifndef MAILROOM_AMQP_TYPED_FIELDS_H
#define MAILROOM_AMQP_TYPED_FIELDS_H

#include "amqp/value.h"
#include "front/table.h"

#define UUID_PREFIX "urn:uuid:"

enum { AMQP_UUID = 0x98, UUID_BYTES = 16 };

struct field_room {
    amqp_pool_t *pool;
    size_t left; /* bytes that the fields may still take in a frame, which also bounds the work */
};

/* Adds an entry to a table that has a place for it. False: the value has no counterpart, or does not fit. */
bool field_add_value(amqp_table_t *table, amqp_bytes_t name, const struct amqp_value *v,
                     struct field_room *room);
/* An integer of any width, as its bits. */
uint64_t field_bits_of(const struct amqp_value *v);
amqp_bytes_t field_text_of_uuid(const struct amqp_value *uuid, amqp_pool_t *pool);
bool field_is_symbol(amqp_bytes_t text); /* it is ASCII */
/* Writes a field as a value. */
void field_write_value(struct encoder *e, const amqp_field_value_t *field);

#endif
