// SPDX-License-Identifier: Apache-2.0
/* RabbitMQ's policies, with the effect that they have in RabbitMQ 4.2. Errors and notes go to the `apply`,
 * under the document's current place. */
#ifndef MAILROOM_CLI_DEFINITIONS_POLICIES_H
#define MAILROOM_CLI_DEFINITIONS_POLICIES_H

#include "client/cli/definitions/definitions.h"

struct policies { /* set `apply`; the rest starts as 0 */
    struct apply *apply;
    struct policy *items;
    size_t count, capacity;
};

/* source: has pattern, definition, priority and apply-to. It and the texts must outlive the policies. */
void policies_add(struct policies *all, json_t *source, const char *name, const char *vhost,
                  bool of_operator);
void policies_free(struct policies *all);

/* Changes the queue's arguments so that they include its policy and its operator policy. */
void policies_merge(struct policies *all, const char *vhost, const char *queue, bool quorum,
                    json_t *arguments);
/* The definition of the exchange's policy; NULL: it has none. */
json_t *policies_of_exchange(struct policies *all, const char *vhost, const char *exchange);
/* Notes what the policies would do to the built-in exchanges, which a definitions file does not list. */
void policies_note_built_in(struct policies *all);

#endif
