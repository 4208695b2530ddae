// SPDX-License-Identifier: Apache-2.0
/* RabbitMQ's flags and arguments of queues. docs/amqp.md lists them. Pure. */
#ifndef MAILROOM_FRONT_ARGUMENTS_H
#define MAILROOM_FRONT_ARGUMENTS_H

#include <string.h>

#include "client/lib/admin/admin.h"
#include "front/table.h"
#include "model/queue_arguments.h"

#define ARGUMENT_DEDUPLICATION "x-message-deduplication" /* of a plugin of RabbitMQ; it gives no setting */

static inline struct argument flag_argument(bool flag) {
    return (struct argument){.type = ARGUMENT_BOOLEAN, .boolean = flag};
}

static inline struct argument text_argument(const char *text) {
    return (struct argument){.type = ARGUMENT_STRING, .string = text, .string_size = strlen(text)};
}

/* The result has no prefix, and points into `pool`. */
struct queue_declaration arguments_read(const amqp_queue_declare_t *m, amqp_pool_t *pool);
/* prefix: of the virtual host. */
struct wrong_argument arguments_settings(struct queue_declaration q, const char *prefix,
                                         struct mailbox_settings *out);

/* The flag or argument in which a declaration differs from an existing mailbox; NULL: none. */
const char *arguments_mismatch(const struct mailbox_settings *declared,
                               const struct mailbox_settings *existing);

/* Fills an empty encoder with mr_declared.arguments; if these are not known, with those for the settings. */
struct arguments arguments_shown(const mr_declared *declared, struct encoder *out);

#endif
