// SPDX-License-Identifier: Apache-2.0
/* A dead letter's history as RabbitMQ's annotations of AMQP 1.0: x-opt-deaths, x-first-death-* and
 * x-last-death-*. Pure. */
#ifndef MAILROOM_AMQP_DEATH_ANNOTATIONS_H
#define MAILROOM_AMQP_DEATH_ANNOTATIONS_H

#include "amqp/value.h"
#include "client/include/mailroom.h"

/* The index of a dead letter's earliest death, for mr_message_death. */
size_t death_earliest(const mr_message *m);
/* The name by which AMQP clients know the queue in which the message died. */
const char *death_queue(const mr_dead *d);
/* True: the name is one of x-first-death-* and x-last-death-*, which a dead letter gets anew. */
bool death_annotation_is_place(const void *name, size_t size);
/* Adds to a map that is open. Returns the number of pairs. */
uint32_t death_annotations_write(const mr_message *m, struct encoder *e);

#endif
