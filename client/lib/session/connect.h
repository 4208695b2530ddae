// SPDX-License-Identifier: Apache-2.0
/* The state of connect.c, which chooses the next address. */
#ifndef MAILROOM_CLIENT_CONNECT_H
#define MAILROOM_CLIENT_CONNECT_H

#include "wire/local.h"
#include "wire/resolver.h"

enum { ADDRESS_BYTES_MAX = 300 };

struct connector_server {
    char *address;
    struct resolver *resolver; /* NULL: not tried yet */
    bool serves;               /* it is at the active site, as far as the client knows */
    bool version_differs;      /* its last try has shown that it cannot work with this library */
};

/* The progress of a try at a gateway's local socket. */
enum local_try { LOCAL_NOT_TRIED, LOCAL_DIALLED, LOCAL_CONNECTED, LOCAL_CHALLENGED };

struct connector {
    bool stays_home;                  /* only configured addresses are dialled */
    struct connector_server *servers; /* configured ones, then those that the cluster named */
    size_t count, configured;
    size_t at;        /* the one that is being tried, or is connected */
    bool begun;       /* its resolver is in a round */
    size_t tried;     /* servers since the last pause */
    unsigned rounds;  /* pauses since the last session */
    bool met_silence; /* since then, an address has not answered at all */
    bool two_sites;   /* half of the addresses may be silent for long */
    size_t serving;   /* servers with `serves` */
    bool indirect;    /* the last session had an address that the cluster does not name */
    size_t worked;    /* the server of that session */
    size_t detour;    /* counts the tries of named servers while `indirect` */
    usec_t dial_at, dialled_at, backoff;
    usec_t handshake; /* from dial to WELCOME, for the last session */
    bool returning;   /* `at` is a configured server, while the session is with a named one */
    bool avoids;      /* the session's node has advised to leave, so these tries take all servers */
    size_t returns;   /* counts these tries */
    usec_t return_at, return_backoff;
    unsigned seat;              /* proxy_prefer_gateway + 1; 0: any gateway of a node is as good as another */
    unsigned gateway, gateways; /* of the session: its index, and their number on its node */
    usec_t patience;            /* for the dial of the current address */
    enum local_try local;
    unsigned local_tries; /* since the last session; each takes the next gateway */
    bool worked_locally;  /* the session uses a local socket */
    char local_url[ADDRESS_BYTES_MAX];
};

static inline bool connector_prefers(const struct connector *k, unsigned gateway, unsigned gateways) {
    return !k->seat || !gateways || (k->seat - 1) % gateways == gateway;
}

/* The current server has no further address to try. */
static inline bool connector_at_last(const struct connector *k) {
    return !k->begun || k->local >= LOCAL_CONNECTED || !resolver_has_next(k->servers[k->at].resolver);
}

#endif
