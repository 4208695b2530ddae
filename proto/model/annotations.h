// SPDX-License-Identifier: Apache-2.0
/*
 * Annotations: what a consumer notes on a message that it returns or rejects. Later deliveries and the dead
 * letter have them in one header: names and values in turn, each with a varint size, the latest first. A
 * value is encoded as in AMQP 1.0. A publisher may have written any bytes into that header.
 */
#ifndef MAILROOM_MODEL_ANNOTATIONS_H
#define MAILROOM_MODEL_ANNOTATIONS_H

#include "base/codec.h"

#define ANNOTATIONS_HEADER "mailroom-annotations"

enum { ANNOTATIONS_MAX = 32, ANNOTATIONS_BYTES_MAX = 16384 }; /* of one message */

struct annotation {
    const uint8_t *name, *value;
    size_t name_size, value_size;
};

struct annotations { /* all zero: empty. The items point into the bytes that were added */
    size_t count, bytes;
    bool incomplete; /* some did not fit */
    struct annotation items[ANNOTATIONS_MAX];
};

bool annotations_have(const struct annotations *all, const void *name, size_t size);
/* The first value of a name stays. */
void annotations_add(struct annotations *all, struct annotation one);
void annotations_read(struct annotations *all, const void *data, size_t size); /* adds them */
void annotations_write(const struct annotations *all, struct encoder *e);

/* ---- those of an AMQP 1.0 publisher, which are in the header HEAD_HEADER (broker/amqp/message.h) ---- */

#define HEAD_HEADER   "amqp"
#define ANNOTATION_CC "x-cc" /* a list of further routing keys */
#define DELAY_HEADER  "x-delay"

/* Adds those whose names start with "x-". */
void annotations_read_head(struct annotations *all, const void *head, size_t size);
/* False: there is none of this name, or it is null. */
bool annotation_find(const void *head, size_t size, const char *name, struct annotation *out);
/* The elements of a list. The result has failed if the value is no list. */
struct decoder annotation_list(const struct annotation *a);
/* Reads the next of them. The result has failed if that is no text. */
struct decoder annotation_next_text(struct decoder *list);

enum { ANNOTATION_NUMBER_BYTES = 24 };
/* The value as a headers exchange compares it. It points into the annotation or into `room`. Returns NULL for
 * any value that is no text, boolean or integer. */
const char *annotation_text(const struct annotation *a, char room[ANNOTATION_NUMBER_BYTES], size_t *size);

#endif
