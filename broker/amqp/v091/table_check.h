// SPDX-License-Identifier: Apache-2.0
/*
 * Checks a client's field tables before librabbitmq decodes them. That library accepts a field that overruns
 * its table, on which consumers would fail. Its older versions follow any nesting; newer ones refuse a deep
 * one. Pure.
 */
#ifndef MAILROOM_AMQP_TABLE_CHECK_H
#define MAILROOM_AMQP_TABLE_CHECK_H

#include "amqp/v091/framing.h"

#define TABLE_EXPECTED "expected tables whose fields fit into them, nested at most 100 deep"

bool table_check(amqp_bytes_t encoded); /* a table with its size */
bool table_check_method(amqp_method_number_t method, amqp_bytes_t encoded);
bool table_check_properties(amqp_bytes_t encoded);
/* True: the properties in this header "amqp-0-9-1" (content.h) have a user id that is not surely `user`. */
bool table_check_names_other(amqp_bytes_t head, const char *user);

#endif
