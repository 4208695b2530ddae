// SPDX-License-Identifier: Apache-2.0
/* Merges the events of all nodes into one list. Each node stores its own; a reader remembers its
 * position on each. */
#ifndef MAILROOM_JSON_EVENTS_H
#define MAILROOM_JSON_EVENTS_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "client/json/declared.h"

enum { EVENTS_COUNT_MAX = 1000 }; /* of one node, in one reply */

struct events_reader { /* start with {0} */
    uint64_t began;    /* for nodes that are reached later: skip events older than this */
    struct events_source *sources;
    size_t count;
};

struct events {
    size_t count;
    struct node_event {
        const char *node;
        const mr_event *event;
    } * items; /* oldest first */
    size_t lists_count;
    const mr_event_list **lists;
    char missing[256]; /* nodes that did not reply: "n2, n3"; "": none */
};

/* The first call returns the newest `most` events, later calls the events since then. If there are
 * none, it waits for up to wait_ms. node: NULL for all that are alive. Free *out in any case. */
int events_next(struct events_reader *r, mr_client *client, const char *node, uint32_t most, int64_t wait_ms,
                struct events *out, mr_error *error);
void events_free(struct events *e);
void events_reader_free(struct events_reader *r);

enum event_object { ABOUT_OTHER, ABOUT_MAILBOX, ABOUT_EXCHANGE };
/* The kind of an event's subject, and its stored name. */
enum event_object event_object(const mr_event *e, char name[NAME_BYTES_MAX + 1]);

json_t *json_event(const struct node_event *e, struct declared_names *names);

#endif
