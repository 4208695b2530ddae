// SPDX-License-Identifier: Apache-2.0
/*
 * The one function that decides a right. The gateway enforces its answers; the amqp and admin processes ask
 * it about what only they see. Pure, but for the time that a slow expression takes (base/matcher.h).
 *
 * An action on a mailbox or exchange is granted by a rule on its stored name, or by a permission on its
 * declared name (model/users.h). The table in rights.c says by which. For a subscription, a rule must match
 * its mailbox, and a permission must match MAILBOX/SUBSCRIPTION. Except for a stream, the gateway also
 * accepts a permission on the mailbox.
 */
#ifndef MAILROOM_MODEL_RIGHTS_H
#define MAILROOM_MODEL_RIGHTS_H

#include <stdbool.h>

struct user;

enum user_action {
    /* on the cluster */
    MAY_ADMINISTER, /* nodes, users, policies. First, so that a forgotten action is the strict one. */
    MAY_DO_ALL,     /* also with the mailboxes of others */
    MAY_OBSERVE,    /* nodes and connections */
    MAY_SEE_ALL,    /* the names and counters of all virtual hosts */
    MAY_USE_HTTP,
    MAY_IMPERSONATE,
    MAY_LOG_IN_REMOTELY,
    MAY_ASK,            /* everybody: the reply contains only what the user may see */
    MAY_ACT_AS_GATEWAY, /* nobody */
    /* on a virtual host */
    MAY_ENTER,
    MAY_SEE_HOST,
    /* on a mailbox or exchange */
    MAY_SEE,
    MAY_COUNT,   /* its messages, as a passive declaration does */
    MAY_RESOLVE, /* learn whether it exists */
    MAY_PUBLISH,
    MAY_ROUTE, /* publish to a mailbox through an exchange on which the user has no right */
    MAY_CONSUME,
    MAY_MANAGE,
    MAY_NAME_FREELY, /* create it with a declared name that does not lead to it */
    MAY_DRAIN,       /* purge it, or lead its messages elsewhere */
    MAY_FEED,        /* make it the target of a binding, or an alternate */
    MAY_BIND_FROM,   /* bind a mailbox to this exchange, or add a subscription to this mailbox */
    USER_ACTIONS
};

enum object_kind {
    OBJECT_NONE,
    OBJECT_HOST,
    OBJECT_MAILBOX,
    OBJECT_EXCHANGE,
    OBJECT_DECLARED /* only host and declared name are known, so a yes leaves the rules to the gateway */
};

struct user_object {
    enum object_kind kind;
    const char *stored;   /* the stored name, which begins with its host's prefix; or that prefix alone */
    const char *declared; /* NULL: it follows from the stored name, if that is no escape of another */
    bool lasting;         /* a mailbox that is known not to be temporary */
    /* Of a mailbox. NULL, "" and "default" stand for the mailbox itself. */
    const char *subscription;
    bool aside; /* the mailbox is or would be the aside of NAME, so it has exactly the rights of NAME */
};

enum user_answer {
    ANSWER_NO,
    ANSWER_YES,
    ANSWER_FOREIGN, /* no: the name was generated for another user */
    ANSWER_LIMIT,   /* no: an expression has reached the match limit */
    ANSWER_PENDING  /* ask again */
};

/* For logins that are not in the table of users. */
extern const struct user *const user_unrestricted, *const user_observer;

/* u NULL: a login without rights. */
enum user_answer user_allows(const struct user *u, enum user_action action, struct user_object object);
/* False: the user may do this with no name at all in the virtual host with this prefix. Only for what a
 * page offers. */
bool user_may_somewhere(const struct user *u, enum user_action action, const char *prefix);
/* For a refusal: "publish to", or the name of a right on the cluster. */
const char *user_action_text(const struct user *u, enum user_action action, enum object_kind kind);
/* "configure", "write" or "read". */
const char *user_action_permission(enum user_action action);
bool user_object_is_subscription(struct user_object object);
/* A mailbox's name without its prefix. NULL: it may be the escape of another name. */
const char *user_plain_name(const char *mailbox);

#endif
