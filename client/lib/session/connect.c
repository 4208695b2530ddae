// SPDX-License-Identifier: Apache-2.0
/*
 * Chooses the next address to connect to: the configured ones in turn, beginning with a random one,
 * then those that the cluster named in WELCOME or ADDRESSES. After all have failed once, the client pauses; the
 * pause doubles each time and is randomised.
 *
 * A client behind a load balancer or NAT may not reach the named addresses at all. So if its last session was
 * indirect, each round begins with all configured addresses and ends at the first named one that is silent,
 * and the first rounds give up on a silent address soon.
 *
 * While its session is with a named address, the client tries the configured ones in turn, with growing
 * pauses. Otherwise, all clients of a cluster would gather on the node that has been running longest. A client
 * whose node is sick tries all addresses in the same way.
 *
 * With two sites, the first round has only the addresses that are known to serve, so a missing standby delays
 * no failover. A new client knows none: after its first silent address, it goes on in the other half of its
 * list.
 *
 * A proxy tries a gateway's local socket in place of its configured address. It uses that address only if the
 * socket is missing, and keeps trying the socket of its preferred gateway.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "base/check.h"
#include "base/xalloc.h"
#include "client/lib/session/session_private.h"

#define CONNECT_PAUSE_MIN_USEC (20 * USEC_MS)
#define CONNECT_PAUSE_MAX_USEC (1 * USEC_S)
#define CONNECT_LOGIN_USEC     (30 * USEC_S) /* after a refused login */
#define CONNECT_RETURN_MIN_USEC (100 * USEC_MS)
#define CONNECT_RETURN_MAX_USEC (8 * USEC_S)
#define CONNECT_HASTE_USEC     (300 * USEC_MS)
#define CONNECT_FAR_USEC        (750 * USEC_MS) /* for an address of a site that may be lost */

enum { CONNECT_HALVES_MIN = 4 };    /* addresses */
enum { CONNECT_PATIENT_ROUND = 4 }; /* one in so many rounds waits longer than that */

/* --- addresses as text ------------------------------------------------------ */

static bool port_valid(const char *port) {
    size_t digits = strspn(port, "0123456789");
    return digits > 0 && digits <= 5 && !port[digits] && atoi(port) >= 1 && atoi(port) <= 65535;
}

/* "host", "host:port", "[v6]" or "[v6]:port" into its parts. */
static bool address_split(const char *address, char host[ADDRESS_BYTES_MAX], char port[8]) {
    bool v6 = address[0] == '[';
    size_t size = strcspn(address + v6, v6 ? "]" : ":");
    const char *end = address + v6 + size;
    if (size == 0 || strlen(address) >= ADDRESS_BYTES_MAX || (v6 && *end++ != ']'))
        return false;
    if (*end && (*end != ':' || !port_valid(end + 1)))
        return false;
    memcpy(host, address + v6, size);
    host[size] = 0;
    snprintf(port, 8, "%s", *end ? end + 1 : CLIENT_PORT_DEFAULT);
    return true;
}

static bool is_ipc(const char *address) {
    return strncmp(address, "ipc://", 6) == 0 && address[6] && strlen(address) < ADDRESS_BYTES_MAX;
}

static bool address_valid(const char *address) {
    char host[ADDRESS_BYTES_MAX], port[8];
    return is_ipc(address) || address_split(address, host, port);
}

void connector_host(const struct connector *k, char out[ADDRESS_BYTES_MAX]) {
    char port[8];
    out[0] = 0;
    address_split(k->servers[k->at].address, out, port);
}

/* A copy; that of a relative ipc path is absolute if that fits a socket's address. */
static char *address_copy(const char *address) {
    char whole[sizeof "ipc://" - 1 + sizeof((struct sockaddr_un){0}).sun_path];
    if (!is_ipc(address))
        return xstrdup(address);
    char *path = path_absolute(address + 6);
    bool fits = snprintf(whole, sizeof whole, "ipc://%s", path) < (int)sizeof whole;
    free(path);
    return xstrdup(fits ? whole : address);
}

int connector_init(struct connector *k, const char *servers, mr_error *error) {
    char *copy = xstrdup(servers), *rest = copy, *one;
    int code = MR_OK;
    k->servers = xcalloc(CLIENT_ADDRESSES_MAX, sizeof *k->servers);
    while (code == MR_OK && (one = strsep(&rest, ","))) {
        one += strspn(one, " ");
        if (!address_valid(one))
            code = error_set(error, MR_EINVALID, "server address '%s', expected HOST or HOST:PORT", one);
        else if (k->count == CLIENT_ADDRESSES_MAX)
            code = error_set(error, MR_EINVALID, "too many server addresses, expected at most %d",
                             CLIENT_ADDRESSES_MAX);
        else
            k->servers[k->count++].address = address_copy(one);
    }
    free(copy);
    k->configured = k->count;
    k->at = SIZE_MAX; /* starts with a random one */
    return code;
}

void connector_forget(struct connector *k) {
    for (size_t i = 0; i < k->count; i++) {
        resolver_free(k->servers[i].resolver);
        k->servers[i].resolver = NULL;
    }
    k->begun = false;
}

void connector_free(struct connector *k) {
    for (size_t i = 0; i < k->count; i++)
        free(k->servers[i].address);
    free(k->servers);
    *k = (struct connector){0};
}

static bool address_known(const struct connector *k, const char *address) {
    for (size_t i = 0; i < k->count; i++)
        if (strcmp(k->servers[i].address, address) == 0)
            return true;
    return false;
}

static bool address_among(const char *address, char *const *addresses, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (strcmp(addresses[i], address) == 0)
            return true;
    return false;
}

/* The server of the session and the one that is being tried stay, even if they are no longer named. */
void connector_follow(struct connector *k, char *const *addresses, size_t count) {
    size_t kept = k->configured;
    for (size_t i = kept; i < k->count; i++) {
        bool is_used = i == k->at || i == k->worked;
        if (!is_used && !address_among(k->servers[i].address, addresses, count)) {
            resolver_free(k->servers[i].resolver);
            free(k->servers[i].address);
            continue;
        }
        if (k->at == i)
            k->at = kept;
        if (k->worked == i)
            k->worked = kept;
        k->servers[kept++] = k->servers[i];
    }
    k->count = kept;
    for (size_t i = 0; i < count && k->count < CLIENT_ADDRESSES_MAX; i++)
        if (address_valid(addresses[i]) && !address_known(k, addresses[i]))
            k->servers[k->count++] = (struct connector_server){xstrdup(addresses[i])};
}

void connector_learn(struct connector *k, char *const *addresses, size_t count) {
    const struct connector_server *used = &k->servers[k->at];
    const char *numeric = used->resolver ? strrchr(resolver_current(used->resolver), '/') : NULL;
    k->indirect = k->at < k->configured && numeric && !address_among(used->address, addresses, count) &&
                  !address_among(numeric + 1, addresses, count);
    if (k->indirect)
        resolver_prefer(used->resolver);
    k->worked = k->at;
    connector_follow(k, addresses, count);
}

/* --- the next one ----------------------------------------------------------- */

static void connector_wait(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    k->tried = 0;
    k->dial_at = now + backoff_next(c, &k->backoff, CONNECT_PAUSE_MIN_USEC, CONNECT_PAUSE_MAX_USEC);
}

static bool tries_only_serving(const struct connector *k) {
    return k->serving && !k->rounds && !k->indirect && !k->stays_home;
}

static void connector_advance(struct connector *k) {
    k->begun = false;
    if (k->stays_home)
        k->at = (k->at + 1) % k->configured;
    else if (!k->indirect)
        k->at = (k->at + 1) % k->count;
    else if (k->tried < k->configured || k->count == k->configured)
        k->at = (k->worked + 1 + k->tried) % k->configured;
    else
        k->at = k->configured + k->detour++ % (k->count - k->configured);
    while (tries_only_serving(k) && !k->servers[k->at].serves)
        k->at = (k->at + 1) % k->count;
}

static void return_later(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    k->returning = k->begun = false;
    k->at = k->worked;
    k->return_at =
        now + backoff_next(c, &k->return_backoff, CONNECT_RETURN_MIN_USEC, CONNECT_RETURN_MAX_USEC);
}

bool connector_returns(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    bool home = local_node ? k->worked_locally && connector_prefers(k, k->gateway, k->gateways)
                           : k->worked < k->configured && !c->sessions->sites.makeshift;
    if (k->returning || (home && !k->avoids) || c->stopping)
        return k->returning;
    if (!k->return_at) {
        k->returns = loop_random(c->loop, k->configured);
        return_later(c, now);
    }
    if (now < k->return_at) {
        client_wake(c, k->return_at);
        return false;
    }
    k->returning = true;
    k->at = k->returns++ % (k->avoids && !k->stays_home ? k->count : k->configured);
    k->dial_at = 0;
    return true;
}

/* The session is with the proxy's own node already, so only a local socket would be better. */
static bool seeks_socket(const struct connector *k) {
    return local_node && k->returning && k->worked < k->configured;
}

void connector_note_serving(struct connector *k, char *const *addresses, size_t count) {
    k->serving = 0;
    for (size_t i = 0; i < k->count; i++)
        k->serving += k->servers[i].serves = address_among(k->servers[i].address, addresses, count);
    if (k->serving)
        k->tried = 0;
}

size_t connector_version_refusals(const struct connector *k) {
    size_t count = 0;
    for (size_t i = 0; i < k->count; i++)
        count += k->servers[i].version_differs;
    return count;
}

void connector_failed(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    bool first_silence = !k->met_silence && !k->returning && now - k->dialled_at >= k->patience;
    k->met_silence |= first_silence;
    bool port_is_no_better = k->local >= LOCAL_CONNECTED || seeks_socket(k);
    if (k->begun && !port_is_no_better && resolver_has_next(k->servers[k->at].resolver))
        return; /* another address of the same name */
    if (k->returning) {
        return_later(c, now);
        return;
    }
    if (first_silence && !c->sessions->opened && !tries_only_serving(k) && k->count >= CONNECT_HALVES_MIN) {
        k->at = (k->at + k->count / 2) % k->count;
        k->tried = 0;
        k->begun = false;
        return;
    }
    size_t round = k->stays_home ? k->configured : tries_only_serving(k) ? k->serving + 1 : k->count;
    bool out_of_reach = k->indirect && k->at >= k->configured && now - k->dialled_at >= k->patience;
    if (++k->tried >= round || out_of_reach) {
        notice_disconnected(c, MR_ECLOSED);
        k->rounds++;
        connector_wait(c, now);
    }
    connector_advance(k);
}

void connector_refused(mr_client *c, usec_t now) {
    connector_failed(c, now);
    c->sessions->connector.dial_at = now + CONNECT_LOGIN_USEC;
}

void connector_opened(struct connector *k) {
    for (size_t i = 0; i < k->count; i++)
        k->servers[i].version_differs = false;
    k->tried = 0;
    k->begun = false;
    k->rounds = 0;
    k->met_silence = false;
    k->worked = k->at;
    k->worked_locally = k->local == LOCAL_CHALLENGED;
    k->local_tries = 0;
    k->returning = k->avoids = false;
    k->return_at = k->return_backoff = 0;
    k->handshake = clock_now() - k->dialled_at;
}

void connector_lost(mr_client *c, bool lasted, usec_t now) {
    struct connector *k = &c->sessions->connector;
    k->dial_at = now;
    if (lasted)
        k->backoff = 0;
    else
        connector_wait(c, now);
    if (!k->begun) /* after GOAWAY, the next server is being tried already */
        connector_advance(k);
}

/* The same server comes next, because other nodes may not know the user's new salt yet. */
void connector_repeat(struct connector *k, usec_t now) {
    k->begun = false;
    k->dial_at = now + CONNECT_PAUSE_MIN_USEC;
}

void connector_goaway(struct connector *k) {
    if (!k->returning)
        connector_advance(k);
    k->returning = false;
    k->dial_at = 0;
}

/* The first try goes to another server at random, so that a node's clients spread. */
void connector_avoid(mr_client *c) {
    struct connector *k = &c->sessions->connector;
    k->avoids = true;
    k->returns = k->worked + 1 + (k->count > 1 ? loop_random(c->loop, k->count - 1) : 0);
    k->return_at = loop_now(c->loop);
    k->return_backoff = 0;
    client_wake(c, 0);
}

static void on_resolved(void *ctx) {
    client_lock(ctx);
    client_wake(ctx, 0);
    client_unlock(ctx);
}

static void connector_begin(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    struct connector_server *server = &k->servers[k->at];
    char host[ADDRESS_BYTES_MAX], port[8], url[ADDRESS_BYTES_MAX + 24];
    if (is_ipc(server->address)) {
        snprintf(url, sizeof url, "%s", server->address);
    } else {
        CHECK(address_split(server->address, host, port));
        snprintf(url, sizeof url, strchr(host, ':') ? "tcp://[%s]:%s" : "tcp://%s:%s", host, port);
    }
    if (!server->resolver)
        server->resolver = resolver_new(c->loop, url, on_resolved, c);
    resolver_rewind(server->resolver);
    server->version_differs = false;
    k->begun = true;
    k->dialled_at = now;
    k->patience = CONNECT_HASTE_USEC + 2 * (k->handshake + k->backoff);
    if (!k->indirect || k->patience > LINK_DIAL_USEC_DEFAULT)
        k->patience = LINK_DIAL_USEC_DEFAULT;
    if (k->two_sites && (k->rounds + 1) % CONNECT_PATIENT_ROUND &&
        k->patience > CONNECT_FAR_USEC + k->handshake)
        k->patience = CONNECT_FAR_USEC + k->handshake;
}

static bool choose_socket(mr_client *c) {
    struct connector *k = &c->sessions->connector;
    if (!local_node || k->at >= k->configured)
        return false;
    unsigned choice = k->seat ? k->seat - 1 : (unsigned)loop_random(c->loop, UINT32_MAX);
    if (!k->returning)
        choice += k->local_tries++;
    return local_node->gateway_url(choice, k->local_url, sizeof k->local_url);
}

const char *connector_next(mr_client *c, usec_t now) {
    struct connector *k = &c->sessions->connector;
    if (k->at == SIZE_MAX)
        k->at = loop_random(c->loop, k->configured);
    if (now < k->dial_at) {
        client_wake(c, k->dial_at);
        return NULL;
    }
    k->local = LOCAL_NOT_TRIED;
    if (!k->begun) {
        connector_begin(c, now);
        if (choose_socket(c)) {
            k->local = LOCAL_DIALLED;
            return k->local_url;
        }
    }
    const struct connector_server *server = &k->servers[k->at];
    if (resolver_waits(server->resolver))
        return NULL;
    const char *url = seeks_socket(k) ? NULL : resolver_next(server->resolver);
    if (url) {
        k->dialled_at = now;
        return url;
    }
    char host[ADDRESS_BYTES_MAX];
    connector_host(k, host);
    if (!k->returning && !connector_version_refusals(k))
        snprintf(c->sessions->trouble, sizeof c->sessions->trouble, "%.90s: %s", host,
                 resolver_trouble(server->resolver));
    connector_failed(c, now);
    client_wake(c, now);
    return NULL;
}
