// SPDX-License-Identifier: Apache-2.0
/* The accounts of a process (account.h): one for each virtual host, and in it one for each use. No lock. */
#ifndef MAILROOM_FRONT_HOSTS_H
#define MAILROOM_FRONT_HOSTS_H

#include <uthash.h>

#include "front/account.h"

enum use {
    USE_FLOWING,      /* messages and requests that are arriving, or wait for their receipts */
    USE_HELD,         /* messages that the cluster keeps waiting */
    USE_TRANSACTIONS, /* messages before their commit */
    USE_DELIVERIES,   /* messages and replies that the client has not read */
    USE_UNACKED,      /* the records of deliveries */
    USE_POOLS,        /* the deliveries that libqpid-proton keeps for reuse */
    USE_OBJECTS,      /* connections, channels, sessions, links and consumers */
    USES
};

enum { HOST_TEXT_BYTES = 200 };

struct host {
    struct account account, uses[USES];
    unsigned refs;
    void *context; /* for the process */
    UT_hash_handle hh;
    char prefix[];
};

/* Start with zeros and hosts_set_spare. */
struct hosts {
    struct account_root root;
    struct host *by_prefix;
    int64_t assured; /* the hosts share so many bytes equally, however full the node is */
};

/* spare: the further bytes that the process may take from now on. Negative: it holds too much. */
void hosts_set_spare(struct hosts *all, int64_t spare, int64_t assured);

struct host *hosts_acquire(struct hosts *all, const char *prefix);
/* The last release frees the host, whose account must be empty by then. */
void hosts_release(struct hosts *all, struct host *host);

/* The largest uses, such as "41.0 MiB of held messages, 9.5 MiB of open transactions". */
const char *host_holdings(const struct host *host, char out[HOST_TEXT_BYTES]);

#endif
