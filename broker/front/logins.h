// SPDX-License-Identifier: Apache-2.0
/*
 * Users of a process that is not the gateway (admin, amqp): the gateway decides who they are and what
 * they may do. A user's first login opens a connection to the gateway with the user's secret. It is
 * kept for LOGINS_KEPT_MS, in which the user is not checked again; so metrics can be read even if the
 * gateway does not respond. If the user is deleted, the gateway closes the connection, and
 * logins_sweep notices it. Clients on other machines get a connection of their own, so that the gateway can
 * refuse or close just that one for a user who is limited to loopback addresses.
 *
 * Wrong logins are not cached. The gateway delays its refusals, and the number of concurrent checks is
 * limited. Further checks wait in a queue, in which the address with the fewest running checks goes first.
 * Users and passwords that were refused recently cannot take all places, so others do not wait behind them.
 */
#ifndef MAILROOM_FRONT_LOGINS_H
#define MAILROOM_FRONT_LOGINS_H

#include <stdbool.h>
#include <stddef.h>

#include "client/include/mailroom.h"

enum {
    LOGINS_KEPT_MS = 300000, /* time until a user without an open connection is checked again */
    LOGINS_REST_MS = 60000,  /* after that, requests in progress can use the old connection for this time */
    LOGINS_CHECKS_MAX = 32,  /* concurrent checks, */
    LOGINS_CHECKS_PEER_MAX = 12, /* and those for one client address (IPv6: /64) */
    LOGINS_CHECK_MS = 12000,    /* deadline of a check */
    LOGINS_QUEUE_MAX = 4096,    /* checks that run or wait, */
    LOGINS_QUEUE_PEER_MAX = 1024, /* and those for one client address */
    LOGINS_QUEUE_MS = 20000,    /* a check that has waited for longer is not started */
    LOGINS_CLIENTS_MAX = 16384  /* that wait for the result of a check */
};

struct logins;

struct logins_options {
    const char *server;  /* the gateway's "host:port" */
    const char *cluster; /* its name */
    const char *name;    /* of the connections, as `mailroom mailbox show` lists them */
    const char *port;    /* for the log: "admin" */
    size_t users_max;    /* concurrent users */
    unsigned clients_max; /* that wait for a check; 0: LOGINS_CLIENTS_MAX */
    /* Any thread; may be NULL. True: the client with this ctx of logins_check no longer waits. */
    bool (*has_left)(void *ctx);
};

struct logins *logins_new(const struct logins_options *options); /* copied */
/* Any thread: set the cluster's authorities, as PEM. All users are checked again. */
void logins_trust(struct logins *l, const char *authorities);

/* Called exactly once, on any thread, also before logins_check returns. error NULL: admitted. MR_ELOGIN and
 * MR_EDENIED refuse the user; after any other error, the same login may succeed later. */
typedef void (*logins_checked)(void *ctx, const mr_error *error);
/* user, secret (or password): NULL if the client sent none. peer: its "host:port". remote: users who are
 * limited to loopback addresses are refused. */
void logins_check(struct logins *l, const char *user, const char *secret, const char *peer, bool remote,
                  logins_checked checked, void *ctx);

/* True while checks run. The caller then measures the node's spare memory regularly. l may be NULL. */
bool logins_are_checked(struct logins *l);
/* Lets further passwords be stretched beside the first one, as far as these bytes and the cores allow. */
void logins_set_spare(int64_t bytes);

/* Any thread: the connection of an admitted user. NULL: it is closed, see *error. */
mr_client *logins_acquire(struct logins *l, const char *user, const char *secret, bool remote, mr_error *error);
void logins_release(struct logins *l, mr_client *client);
/* Call this regularly: closes old connections, and those of deleted users. */
void logins_sweep(struct logins *l);
/* Before the process ends: close the connections, so that the cluster gets what they still have to send. */
void logins_close(struct logins *l, int64_t timeout_ms);

#endif
