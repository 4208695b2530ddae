// SPDX-License-Identifier: Apache-2.0
#include "amqp/clients.h"

#include <poll.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/xalloc.h"
#include "client/lib/proxy.h"
#include "wire/turn_meter.h"

/* The first clients use the gateway with this process's index, so that a few busy ones do not meet on the
 * same gateway. Many are spread well enough by chance, and each try costs a login. */
enum { CLIENTS_SEATED = 8 };

struct used_client {
    struct loop_watch watch; /* first; not active: the client's thread has kept the loop */
    struct loop_timer timer;
    struct loop *loop;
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

static void turn(struct used_client *u) {
    turn_doing(u->loop, "routing and traffic with the gateway", NULL);
    int ms = mr_client_turn(u->client);
    check_login(u);
    if (ms < 0)
        loop_timer_stop(u->loop, &u->timer);
    else
        loop_timer_start(u->loop, &u->timer, clock_now() + ms * USEC_MS);
}

static void on_readable(struct loop_watch *watch, short ready) {
    turn((struct used_client *)watch);
}

static void on_timer(struct loop_timer *timer) {
    turn((struct used_client *)((char *)timer - offsetof(struct used_client, timer)));
}

void clients_use(struct server *s, mr_client *client) {
    struct used_client *u;
    HASH_FIND_PTR(s->clients, &client, u);
    if (u) {
        u->uses++;
        return;
    }
    u = xmalloc(sizeof *u);
    *u = (struct used_client){.watch = {.events = POLLIN, .fire = on_readable},
                              .timer.fire = on_timer,
                              .loop = s->loop,
                              .client = client,
                              .server = s,
                              .uses = 1};
    HASH_ADD_PTR(s->clients, client, u);
    if (HASH_COUNT(s->clients) <= CLIENTS_SEATED)
        proxy_prefer_gateway(client, child_index(s->child));
    if (mr_client_borrow_loop(client, &u->watch.fd, NULL) != MR_OK)
        return;
    loop_watch_start(s->loop, &u->watch);
    loop_timer_start(s->loop, &u->timer, loop_now(s->loop));
}

static void give_back(struct used_client *u) {
    loop_watch_stop(u->loop, &u->watch);
    loop_timer_stop(u->loop, &u->timer);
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

void clients_return_all(struct server *s) {
    for (struct used_client *u = s->clients; u; u = u->hh.next)
        give_back(u);
}
