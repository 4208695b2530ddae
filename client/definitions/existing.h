// SPDX-License-Identifier: Apache-2.0
/*
 * The mailboxes and exchanges that the cluster has. For a small document, each is asked for by name, so its
 * cost does not depend on other tenants. The cluster's totals are then unknown, and only the cluster checks
 * them. Errors go to a->error.
 */
#ifndef MAILROOM_DEFINITIONS_EXISTING_H
#define MAILROOM_DEFINITIONS_EXISTING_H

#include "client/definitions/definitions.h"
#include "client/lib/tools/tools.h"

struct apply;

struct existing { /* starts as 0 */
    bool by_name;
    struct cluster_view view;
    json_t *fetched; /* the parts of a->exchanges that this pass has, as a set; the document owns it */
    json_t *totals;  /* vhosts.c: by prefix and limit, with what the document adds; the document owns it */
};

void existing_begin(struct apply *a);
void existing_free(struct existing *e);

/* These two ask at once for the entries of a small document. The calls below report errors. */
void existing_prefetch_mailboxes(struct apply *a);
void existing_prefetch_exchanges(struct apply *a, json_t *exchanges);

/* As it was when it was first asked for. NULL: it did not exist. */
const mr_declared *existing_mailbox(struct apply *a, const char *name);
/* These two add to a->exchanges. NULL: it is neither there nor in the cluster. */
const struct exchange *existing_exchange(struct apply *a, const char *name);
void existing_bindings(struct apply *a, const struct exchange_change *like);

/* After the first pass, these ask again how much of the document a host lacks. SIZE_MAX: unknown. */
size_t existing_lacks_mailboxes(struct apply *a, const mr_vhost *host);
size_t existing_lacks_bindings(struct apply *a, const mr_vhost *host);

#endif
