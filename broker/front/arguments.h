// SPDX-License-Identifier: Apache-2.0
/* RabbitMQ's flags and arguments of queues. docs/amqp.md lists them. Pure. */
#ifndef MAILROOM_FRONT_ARGUMENTS_H
#define MAILROOM_FRONT_ARGUMENTS_H

#include "client/include/mailroom.h"
#include "front/table.h"
#include "model/queue_arguments.h"

/* prefix: of the virtual host. Unknown arguments are ignored, as in RabbitMQ. */
struct wrong_argument arguments_read(const amqp_queue_declare_t *m, const char *prefix, mr_settings *out);

/* The flag or argument in which a declaration differs from an existing mailbox; NULL: none. */
const char *arguments_mismatch(const mr_settings *declared, const mr_settings *existing);

/* As a JSON object; "" if that does not fit, or cannot hold them. */
void arguments_text(const amqp_table_t *arguments, char *out, size_t capacity);

#endif
