// SPDX-License-Identifier: Apache-2.0
/*
 * The mailbox settings for RabbitMQ's flags and arguments of a queue, whether a client declares it or a
 * definitions file describes it. docs/amqp.md lists them. Pure.
 */
#ifndef MAILROOM_MODEL_QUEUE_ARGUMENTS_H
#define MAILROOM_MODEL_QUEUE_ARGUMENTS_H

#include "model/queue_names.h"

#define ARGUMENT_TEXT_EXPECTED "a string of at most 255 bytes"

struct queue_argument {
    bool is_true, is_integer, is_text; /* the ways in which it can be read */
    int64_t integer;
    char text[ROUTE_NAME_BYTES];
};

struct queue_declaration {
    const char *prefix; /* of the virtual host */
    bool durable, exclusive, auto_delete;
    /* *out starts as 0. False: the argument is missing. */
    bool (*get)(const void *arguments, const char *name, struct queue_argument *out);
    const void *arguments;
};

struct wrong_argument {
    const char *name; /* NULL: all arguments are valid */
    const char *expected;
};

/* Asks only for the arguments that it knows. */
struct wrong_argument queue_settings(const struct queue_declaration *q, struct mailbox_settings *out);

/* A flag or argument in which a declaration differs from a mailbox. */
struct queue_difference {
    const char *name;
    uint32_t fields; /* SETTINGS_* that an update must change; 0: it is fixed at creation */
};

enum { QUEUE_DIFFERENCES_MAX = 18 };

/* Returns their number. A declaration is exclusive if it has an owner. */
size_t queue_differences(const struct mailbox_settings *declared, const struct mailbox_settings *existing,
                         struct queue_difference out[QUEUE_DIFFERENCES_MAX]);

#endif
