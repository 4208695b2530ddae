// SPDX-License-Identifier: Apache-2.0
/* Field tables of AMQP 0-9-1, as librabbitmq decodes them: headers of messages, arguments of methods. Pure.
 */
#ifndef MAILROOM_FRONT_TABLE_H
#define MAILROOM_FRONT_TABLE_H

#if __has_include(<rabbitmq-c/amqp.h>) /* since librabbitmq 0.12, which warns about the old names */
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/framing.h>
#else
#include <amqp.h>
#include <amqp_framing.h>
#endif

#include <stdbool.h>

#include "model/arguments.h"

enum { FIELD_TEXT_BYTES = 64 /* enough for each number */ };

amqp_bytes_t bytes_text(const char *text);
/* Copy a name with a NUL. False: it does not fit, or contains a NUL. */
bool bytes_copy(amqp_bytes_t from, char *out, size_t capacity);
bool bytes_equal(amqp_bytes_t bytes, const char *text);
bool bytes_start_with(amqp_bytes_t bytes, const char *prefix);

/* The first entry with this name; NULL: none. */
const amqp_field_value_t *table_get(const amqp_table_t *table, const char *name);
/* Its elements; none unless it is an array. */
amqp_array_t table_array(const amqp_table_t *table, const char *name);
/* Remove all entries with this name. True: there was one. */
bool table_remove(amqp_table_t *table, const char *name);
/* Move the entries into `pool`, with room for `more` calls of table_set. */
void table_reserve(amqp_table_t *table, amqp_pool_t *pool, size_t more);
/* Replace the entry with this name, or add one. */
void table_set(amqp_table_t *table, amqp_bytes_t name, amqp_field_value_t value);

/* Reading a value. These functions return false for NULL and for another type. */
bool field_is_text(const amqp_field_value_t *v);
bool field_equals(const amqp_field_value_t *v, const char *text);
bool field_is_true(const amqp_field_value_t *v);
bool field_integer(const amqp_field_value_t *v, int64_t *out);
/* A string, or a number or boolean written into `buffer`. Tables and arrays have no text. */
bool field_as_text(const amqp_field_value_t *v, char buffer[FIELD_TEXT_BYTES], amqp_bytes_t *out);

amqp_field_value_t field_of_text(amqp_bytes_t text);
amqp_field_value_t field_of_integer(int64_t n);

/* Fills an empty encoder, which the caller frees in any case. False: not ARGUMENTS_EXPECTED. */
bool arguments_from_table(const amqp_table_t *table, struct encoder *out);

/* Never NULL. */
void *pool_alloc(amqp_pool_t *pool, size_t size);
/* A copy that ends with a NUL. */
char *pool_text(amqp_pool_t *pool, amqp_bytes_t text);

#endif
