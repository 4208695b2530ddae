// SPDX-License-Identifier: Apache-2.0
/*
 * Translates the arguments of an exchange or a binding into routing, and back. AMQP, HTTP, the command
 * line and definitions files all read them here. Unknown arguments have no effect. Pure.
 */
#ifndef MAILROOM_MODEL_EXCHANGE_ARGUMENTS_H
#define MAILROOM_MODEL_EXCHANGE_ARGUMENTS_H

#include "model/exchanges.h"
#include "model/queue_arguments.h"

#define EXCHANGE_DELAYED        "x-delayed-message"
#define EXCHANGE_DELAYED_TYPE   "x-delayed-type"
#define EXCHANGE_ALTERNATE      "alternate-exchange"
#define BINDING_MATCH           "x-match"
#define EXCHANGE_TYPES_EXPECTED "direct, fanout, topic or headers"

extern const char *const exchange_types[]; /* by enum exchange_type; ends with NULL */

/* One of exchange_types, or EXCHANGE_DELAYED. */
bool exchange_type_known(const char *type);
/* Reads c->exchange and c->declared.arguments. Sets the type and `delayed`, and the alternate unless the
 * change has one. */
struct wrong_argument exchange_arguments_read(const char *type, struct exchange_change *c);
/* The part of a CREATE's record that does not agree with the rest of the change; NULL: none. */
const char *exchange_contradiction(const struct exchange_change *c);
/* Sets the headers and match_any of a binding. type: of its exchange. */
struct wrong_argument binding_arguments_read(struct arguments arguments, enum exchange_type type,
                                             struct exchange_change *c);

/* These add the arguments that would give this routing. Sort the table afterwards. */
void exchange_arguments_implied(const struct exchange *e, struct encoder *out);
void binding_arguments_implied(const struct binding *b, struct encoder *out);

#endif
