// SPDX-License-Identifier: Apache-2.0
#include "amqp/vhosts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/xalloc.h"
#include "client/lib/proxy/proxy.h"
#include "model/queue_names.h"

struct ending {
    struct loop_event event; /* first */
    struct server *server;
    const mr_client *client; /* only compared */
    char prefix[ROUTE_PREFIX_BYTES];
};

static void on_ended(struct loop_event *event) {
    struct ending *e = (struct ending *)event;
    char prefix[ROUTE_PREFIX_BYTES], reason[ERR_DETAIL_BYTES];
    for (struct connection *c = e->server->connections, *next; c; c = next) {
        next = c->next;
        if (c->client != e->client)
            continue;
        route_prefix(c->vhost, prefix);
        if (strcmp(prefix, e->prefix) != 0)
            continue;
        snprintf(reason, sizeof reason, "vhost '%.200s' is deleted", c->vhost);
        connection_shut(c, reason);
    }
    free(e);
}

/* On any thread. */
static void post_ended(void *server, mr_client *client, const char *prefix) {
    struct ending *e = xmalloc(sizeof *e);
    *e = (struct ending){.event.fire = on_ended, .server = server, .client = client};
    snprintf(e->prefix, sizeof e->prefix, "%s", prefix);
    loop_post(e->server->loop, &e->event);
}

void vhosts_watch(struct server *s) {
    proxy_watch_vhosts(post_ended, s);
}
