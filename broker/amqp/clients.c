// SPDX-License-Identifier: Apache-2.0
#include "amqp/clients.h"

#include <stdlib.h>

#include <uthash.h>

#include "base/xalloc.h"
#include "client/lib/proxy/proxy.h"
#include "wire/loop_guest.h"
#include "wire/turn_meter.h"

/* The first clients use the gateway with this process's index, so that a few busy ones do not meet on the
 * same gateway. Many are spread well enough by chance, and each try costs a login. */
enum { CLIENTS_SEATED = 8 };

struct used_client {
    struct loop_guest guest; /* first; not started: the client's thread has kept the loop */
    mr_client *client;
    struct server *server;
    size_t uses;
    bool expelled;
    UT_hash_handle hh; /* in server.clients, by client */
};

/* Messages that arrive from now on could not be stored, and a client without confirms would not notice. */
static void check_login(struct used_client *u) {
    bool before = u->expelled;
    u->expelled = proxy_is_expelled(u->client);
    for (struct connection *c = u->server->connections; c && u->expelled && !before; c = c->next)
        if (c->client == u->client)
            connection_shut(c, CONNECTION_EXPELLED);
}

static void turn(struct loop_guest *guest) {
    struct used_client *u = (struct used_client *)guest;
    turn_doing(guest->host, "routing and traffic with the gateway", NULL);
    mr_client_turn(u->client);
    check_login(u);
}

void clients_use(struct server *s, mr_client *client) {
    struct used_client *u;
    HASH_FIND_PTR(s->clients, &client, u);
    if (u) {
        u->uses++;
        return;
    }
    u = xmalloc(sizeof *u);
    *u = (struct used_client){.guest.turn = turn, .client = client, .server = s, .uses = 1};
    HASH_ADD_PTR(s->clients, client, u);
    if (HASH_COUNT(s->clients) <= CLIENTS_SEATED)
        proxy_prefer_gateway(client, child_index(s->child));
    struct loop *loop = proxy_borrow_loop(client);
    if (loop)
        loop_guest_start(&u->guest, s->loop, loop);
}

static void give_back(struct used_client *u) {
    loop_guest_stop(&u->guest);
    mr_client_return_loop(u->client);
}

void clients_release(struct server *s, mr_client *client) {
    struct used_client *u;
    HASH_FIND_PTR(s->clients, &client, u);
    if (--u->uses)
        return;
    give_back(u);
    HASH_DEL(s->clients, u);
    free(u);
}

bool clients_probe_gateways(struct server *s) {
    bool reached = false;
    for (struct used_client *u = s->clients; u; u = u->hh.next)
        reached |= proxy_probe_gateway(u->client);
    return reached;
}

void clients_return_all(struct server *s) {
    for (struct used_client *u = s->clients; u; u = u->hh.next)
        give_back(u);
}
