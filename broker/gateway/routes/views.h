// SPDX-License-Identifier: Apache-2.0
/*
 * A view is the part of the table of exchanges that one client has: the exchanges that it has asked for, and
 * those that they lead to. An update consists of the edits that its copy lacks (model/exchange_news.h).
 */
#ifndef MAILROOM_GATEWAY_VIEWS_H
#define MAILROOM_GATEWAY_VIEWS_H

#include "model/exchange_news.h"

struct gateway;
struct session;
struct watch;

/* Initially zeroed, except for `session`. */
struct view {
    struct session *session;
    struct watch *watches;  /* one for each exchange */
    struct watch *outdated; /* those of them that the next update has to bring up to date */
    size_t asked;           /* the number of those that the client has named */
    size_t led_to;          /* the number of the others, after the last update that replaced the copy */
    bool inherits;          /* it names some mailboxes only because another exchange leads to them */
    struct encoder rights;  /* by which it was filtered */
    struct encoder update;
    bool replaces; /* the update applies to an empty table */
};

/* False: the client has asked for too many. */
bool view_ask(struct view *v, const char *exchange);
/* The next update replaces the client's copy. */
void view_restart(struct view *v);
void view_forget(struct view *v); /* also forgets what it has asked for */
void view_free(struct view *v);
/* True once after each change of the user's rights. */
bool view_rights_changed(struct view *v);
/* Completes v->update. False: only small ones were allowed; call it again later. */
bool view_update(struct view *v, bool only_small);

/* The gateway's table has had this edit. Calls `outdated` for the views that had all earlier edits of that
 * exchange. */
void views_edit(struct gateway *g, const struct exchange_change *edit, void (*outdated)(struct view *v));
/* The same for a virtual host that begins or ends. */
void views_outdate_host(struct gateway *g, const char *prefix, void (*outdated)(struct view *v));

#endif
