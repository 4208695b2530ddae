// SPDX-License-Identifier: Apache-2.0
/*
 * The cache of mailboxes, queue addresses and exchanges for mailroom's own tools. A view asks the cluster
 * once for each, and gives the same answer until it is cleared. The calls block.
 */
#ifndef MAILROOM_LIB_VIEW_H
#define MAILROOM_LIB_VIEW_H

#include "base/avl.h"
#include "client/lib/admin/admin.h"

/* The caller sets the first four fields, and zeroes the others. */
struct cluster_view {
    mr_client *client;
    int64_t timeout_ms;
    size_t lookups_max;   /* view_find lists all mailboxes after so many single lookups */
    bool lists_when_slow; /* and after one that is slow or fails */

    size_t lookups;
    const mr_mailbox_list *all; /* NULL until all mailboxes are listed */
    struct avl entries;         /* by name or address */
    const void **replies;       /* the lists, for mr_info_free */
    size_t replies_count, replies_capacity;
    struct exchanges exchanges;
    bool has_exchanges;
    mr_error exchanges_error;
};

struct view_mailbox {
    const char *name;
    const mr_mailbox_info *info; /* with the leaders' counts; NULL: see `absence` */
    mr_error absence;            /* MR_ENOTFOUND or MR_EDENIED */
    void *note;                  /* belongs to the caller; NULL at first */
};

/* Looks up a mailbox by its name or by a queue's address, and waits for its leaders. All addresses of a
 * mailbox give the same struct. Returns NULL after an error. */
struct view_mailbox *view_show(struct cluster_view *v, const char *address, mr_error *error);
/* Looks up these mailboxes together, so that the calls here find them at once. Returns false if some are
 * left to those calls, which also report errors. */
bool view_prefetch(struct cluster_view *v, const char *const *names, size_t count);
/* Asks for the mailbox again. Returns false after an error. */
bool view_refresh(struct cluster_view *v, struct view_mailbox *m, mr_error *error);
/* Returns the name of the mailbox that a name or an address stands for, or NULL after an error. */
const char *view_resolve(struct cluster_view *v, const char *address, mr_error *error);

/* Finds a mailbox by its name; the result may lack the leaders' counts. Returns NULL if the mailbox is
 * missing or hidden, and after an error. Asks nothing while *error has an earlier error. */
const mr_mailbox_info *view_find(struct cluster_view *v, const char *name, mr_error *error);
/* Lists the mailboxes of a virtual host anew, or all if `vhost` is NULL. Returns NULL after an error. */
const mr_mailbox_list *view_list(struct cluster_view *v, const char *vhost, mr_error *error);

/* Returns NULL after an error. `error` may be NULL. */
const struct exchanges *view_exchanges(struct cluster_view *v, mr_error *error);

/* Frees all results, so that the next calls ask the cluster again. */
void view_clear(struct cluster_view *v);
void view_close(struct cluster_view *v);

#endif
