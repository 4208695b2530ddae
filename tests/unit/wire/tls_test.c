// SPDX-License-Identifier: Apache-2.0
/* TLS accepts valid peers and refuses others. Both sides get the reason. */
#include <criterion/criterion.h>
#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/rng.h"
#include "base/xalloc.h"
#include "pair.h"
#include "tunnel.h"
#include "wire/frames.h"
#include "wire/worker.h"

enum { DAY_S = 86400 };

/* --- two sessions without a connection -------------------------------------- */

struct duo {
    struct tls *client, *server;
    enum tls_step client_step, server_step;
};

/* Moves all bytes from one session to the other, which then continues its handshake. */
static enum tls_step carry(struct tls *from, struct tls *to, enum tls_step last) {
    struct tls_bytes *bytes = tls_out(from);
    if (!bytes->size)
        return last;
    tls_feed(to, bytes->data, bytes->size);
    enum tls_step step = last;
    char ignored[100];
    size_t size = sizeof ignored;
    if (last == TLS_WANT)
        step = tls_handshake(to);
    else if (last == TLS_DONE && tls_read(to, ignored, &size) == TLS_FAILED)
        step = TLS_FAILED;
    bytes->size = 0;
    return step;
}

static struct duo handshake(struct tls_keys *client, struct tls_keys *server, enum tls_side side,
                            const struct tls_expect *peer) {
    struct duo d = {tls_new(client, TLS_CLIENT, peer), tls_new(server, side, NULL), TLS_WANT, TLS_WANT};
    d.client_step = tls_handshake(d.client);
    for (int i = 0; i < 4; i++) {
        d.server_step = carry(d.client, d.server, d.server_step);
        d.client_step = carry(d.server, d.client, d.client_step);
    }
    return d;
}

static void duo_free(struct duo *d) {
    tls_free(d->client);
    tls_free(d->server);
}

static const struct tls_expect cluster_demo = {.cluster = "demo", .role = "cluster"};

Test(tls, both_sides_identify_each_other_and_share_a_binding) {
    struct tls_keys *one = tunnel_keys("n1", "cluster"), *two = tunnel_keys("n2", "cluster");
    struct duo d = handshake(one, two, TLS_SERVER, &cluster_demo);
    cr_assert_eq(d.client_step, TLS_DONE, "%s", tls_failure(d.client)->text);
    cr_assert_eq(d.server_step, TLS_DONE, "%s", tls_failure(d.server)->text);
    cr_assert_str_eq(tls_peer(d.server)->node, "n1");
    cr_assert_str_eq(tls_peer(d.client)->node, "n2");
    cr_assert_str_eq(tls_peer(d.client)->role, "cluster");
    uint8_t bindings[3][TLS_BINDING_BYTES];
    tls_binding(d.client, bindings[0]);
    tls_binding(d.server, bindings[1]);
    cr_assert_arr_eq(bindings[0], bindings[1], TLS_BINDING_BYTES);
    struct duo other = handshake(one, two, TLS_SERVER, &cluster_demo);
    tls_binding(other.client, bindings[2]);
    cr_assert_arr_neq(bindings[0], bindings[2], TLS_BINDING_BYTES);
    duo_free(&other);
    duo_free(&d);
    tls_keys_drop(one);
    tls_keys_drop(two);
}

Test(tls, a_server_can_accept_clients_without_a_certificate) {
    struct tls_texts texts = {.authorities = tunnel_authority()->certificate};
    struct tls_keys *none = tls_keys_new(&texts, NULL), *gateway = tunnel_keys("n1", "gateway");
    const struct tls_expect peer = {.cluster = "demo", .role = "gateway"};
    struct duo d = handshake(none, gateway, TLS_SERVER_FOR_ALL, &peer);
    cr_assert_eq(d.client_step, TLS_DONE, "%s", tls_failure(d.client)->text);
    cr_assert_eq(d.server_step, TLS_DONE, "%s", tls_failure(d.server)->text);
    cr_assert_str_eq(tls_peer(d.server)->node, "");
    duo_free(&d);
    d = handshake(none, gateway, TLS_SERVER, &peer);
    cr_assert_eq(d.server_step, TLS_FAILED);
    cr_assert_str_eq(tls_failure(d.server)->text, "the peer has no certificate");
    cr_assert_eq(d.client_step, TLS_FAILED);
    cr_assert_eq(tls_failure(d.client)->code, ERR_UNTRUSTED, "%s", tls_failure(d.client)->text);
    duo_free(&d);
    tls_keys_drop(none);
    tls_keys_drop(gateway);
}

/* --- invalid certificates ----------------------------------------------------------- */

struct bad {
    const char *what;
    int from_days, until_days; /* validity from today; 0, 0: the default */
    const char *cluster, *role;
    bool foreign; /* signed by another authority */
    const char *host;
    const char *refused,
        *peer_error; /* parts of the error texts of the side that refuses and of the other side */
};

static const struct bad bad_servers[] = {
    {"expired", -30, -1, "demo", "cluster", .refused = "it expired on 20",
     .peer_error = "it has expired, or the clocks"},
    {"not valid yet", 2, 30, "demo", "cluster", .refused = "valid from 20",
     .peer_error = "it has expired, or the clocks"},
    {"another authority", 0, 0, "demo", "cluster", true, .refused = "it was signed by another authority",
     .peer_error = "it was signed by another authority"},
    {"another role", 0, 0, "demo", "gateway", .refused = "expected role cluster of cluster demo",
     .peer_error = "Access was denied"},
    {"another cluster", 0, 0, "shop", "cluster", .refused = "(cluster) of cluster shop is not accepted",
     .peer_error = "Access was denied"},
    {"another host", 0, 0, "demo", "cluster", .host = "example.net", .refused = "not",
     .peer_error = "Certificate is bad"},
};

static struct tls_keys *bad_keys(const struct bad *bad) {
    struct certificate_pair stranger = {0};
    struct certificate_subject s = {.hosts = {"localhost"}};
    snprintf(s.identity.cluster, sizeof s.identity.cluster, "%s", bad->cluster);
    snprintf(s.identity.role, sizeof s.identity.role, "%s", bad->role);
    strcpy(s.identity.node, "n9");
    if (bad->until_days) {
        s.from = time(NULL) + bad->from_days * DAY_S;
        s.until = time(NULL) + bad->until_days * DAY_S;
    }
    if (bad->foreign)
        certificate_authority("demo", &stranger, NULL);
    struct tls_keys *keys = tunnel_keys_for(bad->foreign ? &stranger : NULL, &s);
    certificate_pair_free(&stranger);
    return keys;
}

Test(tls, invalid_servers_are_refused_with_a_reason) {
    struct tls_keys *good = tunnel_keys("n1", "cluster");
    for (size_t i = 0; i < sizeof bad_servers / sizeof bad_servers[0]; i++) {
        const struct bad *bad = &bad_servers[i];
        struct tls_keys *keys = bad_keys(bad);
        struct tls_expect peer = cluster_demo;
        peer.host = bad->host;
        struct duo d = handshake(good, keys, TLS_SERVER, &peer);
        cr_assert_eq(d.client_step, TLS_FAILED, "%s", bad->what);
        cr_assert_eq(tls_failure(d.client)->code, ERR_UNTRUSTED);
        cr_assert(strstr(tls_failure(d.client)->text, bad->refused), "%s: %s", bad->what,
                  tls_failure(d.client)->text);
        cr_assert_eq(d.server_step, TLS_FAILED, "%s", bad->what);
        cr_assert(strstr(tls_failure(d.server)->text, bad->peer_error), "%s: %s", bad->what,
                  tls_failure(d.server)->text);
        duo_free(&d);
        tls_keys_drop(keys);
    }
    tls_keys_drop(good);
}

/* Only the first three are refused by TLS. The roles and clusters of clients are checked with their HELLO. */
Test(tls, invalid_clients_are_refused_with_a_reason) {
    struct tls_keys *good = tunnel_keys("n1", "cluster");
    for (size_t i = 0; i < 3; i++) {
        const struct bad *bad = &bad_servers[i];
        struct tls_keys *keys = bad_keys(bad);
        struct duo d = handshake(keys, good, TLS_SERVER, &cluster_demo);
        cr_assert_eq(d.server_step, TLS_FAILED, "%s", bad->what);
        cr_assert(strstr(tls_failure(d.server)->text, bad->refused), "%s: %s", bad->what,
                  tls_failure(d.server)->text);
        cr_assert_eq(d.client_step, TLS_FAILED, "%s", bad->what);
        cr_assert(strstr(tls_failure(d.client)->text, bad->peer_error), "%s: %s", bad->what,
                  tls_failure(d.client)->text);
        struct err_detail why;
        cr_assert_eq(tls_keys_check(keys, &why), i == 1 ? ERR_UNAVAILABLE : ERR_UNTRUSTED, "%s", bad->what);
        cr_assert(strstr(why.text, bad->refused), "%s: %s", bad->what, why.text);
        duo_free(&d);
        tls_keys_drop(keys);
    }
    cr_assert_eq(tls_keys_check(good, NULL), ERR_OK);
    tls_keys_drop(good);
}

/* The setting tls.clients: one certificate for clients that connect to a host name, and the node's own for
 * all others. */
Test(tls, a_server_can_have_a_certificate_for_its_host_name) {
    struct certificate_subject s = {.hosts = {"mq.example"}};
    struct tls_keys *named = tunnel_keys_for(NULL, &s), *client = tunnel_keys("n2", "cluster");
    tls_keys_unnamed(named, tunnel_keys("n1", "cluster"));
    struct tls_expect host = {.host = "mq.example"};
    const struct tls_expect *const expected[] = {&host, &cluster_demo};
    for (int i = 0; i < 2; i++) {
        struct duo d = handshake(client, named, TLS_SERVER_FOR_ALL, expected[i]);
        cr_assert_eq(d.client_step, TLS_DONE, "%s", tls_failure(d.client)->text);
        cr_assert_str_eq(tls_peer(d.client)->node, i ? "n1" : "");
        duo_free(&d);
    }
    tls_keys_drop(named);
    tls_keys_drop(client);
}

Test(tls, a_client_gets_the_certificate_of_the_authority_that_it_trusts) {
    struct certificate_pair root;
    cr_assert_eq(certificate_authority("company", &root, NULL), ERR_OK);
    struct tls_keys *server = tunnel_keys_for(&root, &(struct certificate_subject){.hosts = {"mq.example"}});
    tls_keys_unnamed(server, tunnel_keys("n1", "cluster"));
    const struct {
        const char *authority, *host, *node; /* node NULL: refused */
    } cases[] = {{tunnel_authority()->certificate, "mq.example", "n1"},
                 {root.certificate, "mq.example", ""},
                 {root.certificate, "other.example", NULL}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct tls_keys *client = tls_keys_new(&(struct tls_texts){cases[i].authority}, NULL);
        struct tls_expect peer = {"demo", "cluster", cases[i].host, .either = true};
        struct duo d = handshake(client, server, TLS_SERVER_FOR_ALL, &peer);
        cr_assert_eq(d.client_step, cases[i].node ? TLS_DONE : TLS_FAILED, "%s", tls_failure(d.client)->text);
        if (cases[i].node)
            cr_assert_str_eq(tls_peer(d.client)->node, cases[i].node);
        duo_free(&d);
        tls_keys_drop(client);
    }
    tls_keys_drop(server);
    certificate_pair_free(&root);
}

/* Send the session's output to the socket, and feed it with all that has arrived. */
static void exchange(struct tls *t, int fd) {
    static char arrived[65536];
    struct tls_bytes *out = tls_out(t);
    if (out->size)
        cr_assert_eq(write(fd, out->data, out->size), (ssize_t)out->size);
    out->size = 0;
    ssize_t n = read(fd, arrived, sizeof arrived);
    tls_feed(t, arrived, n > 0 ? (size_t)n : 0);
}

Test(tls, data_behind_a_key_update_is_read) {
    struct tls_keys *keys = tunnel_keys("n1", "cluster");
    struct tls *server = tls_new(keys, TLS_SERVER_OPEN, NULL);
    gnutls_certificate_credentials_t none;
    gnutls_session_t client;
    int fds[2];
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    gnutls_certificate_allocate_credentials(&none);
    gnutls_init(&client, GNUTLS_CLIENT | GNUTLS_NONBLOCK);
    gnutls_priority_set_direct(client, TLS_PRIORITIES, NULL);
    gnutls_credentials_set(client, GNUTLS_CRD_CERTIFICATE, none);
    gnutls_transport_set_int(client, fds[0]);
    do {
        gnutls_handshake(client);
        exchange(server, fds[1]);
    } while (tls_handshake(server) == TLS_WANT);
    for (unsigned both = 0; both < 2; both++) {
        char text[8] = "";
        size_t size = sizeof text;
        cr_assert_eq(gnutls_session_key_update(client, both ? GNUTLS_KU_PEER : 0), 0);
        cr_assert_eq(gnutls_record_send(client, "ping", 4), 4);
        exchange(server, fds[1]);
        cr_assert_eq(tls_read(server, text, &size), TLS_DONE);
        cr_assert_str_eq(text, "ping");
        cr_assert(tls_write(server, "pong", 4));
        exchange(server, fds[1]);
        if (gnutls_record_recv(client, text, 4) == GNUTLS_E_AGAIN)
            gnutls_record_recv(client, text, 4);
        cr_assert_str_eq(text, "pong");
    }
    gnutls_deinit(client);
    gnutls_certificate_free_credentials(none);
    tls_free(server);
    tls_keys_drop(keys);
}

Test(tls, unusable_keys_are_refused_with_a_reason) {
    struct certificate_pair one, two;
    struct certificate_subject s = {.identity = {"demo", "n1", "cluster"}};
    struct err_detail why;
    certificate_sign(tunnel_authority(), &s, &one, NULL);
    certificate_sign(tunnel_authority(), &s, &two, NULL);
    const struct {
        struct tls_texts texts;
        const char *why;
    } bad[] = {
        {{"", one.certificate, one.key}, "no authority's certificate found"},
        {{one.key, one.certificate, one.key}, "no authority's certificate found"},
        {{one.certificate, one.certificate, two.key}, "the key does not belong to the certificate"},
        {{one.certificate, "nonsense", one.key}, "certificate or key cannot be read"},
        {{one.certificate, one.certificate, ""}, "certificate or key cannot be read"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        cr_assert_null(tls_keys_new(&bad[i].texts, &why));
        cr_assert_eq(why.code, ERR_INVALID);
        cr_assert(strstr(why.text, bad[i].why), "%zu: %s", i, why.text);
    }
    certificate_pair_free(&one);
    certificate_pair_free(&two);
}

/* --- damaged data ------------------------------------------------------------------- */

Test(tls, a_changed_byte_ends_the_session) {
    struct tls_keys *keys = tunnel_keys("n1", "cluster");
    struct rng rng = {.state = 1};
    for (int i = 0; i < 20; i++) {
        struct duo d = handshake(keys, keys, TLS_SERVER, &cluster_demo);
        char text[100] = "an order";
        size_t size = sizeof text;
        cr_assert(tls_write(d.client, text, sizeof text));
        struct tls_bytes *bytes = tls_out(d.client);
        size_t at = 5 + rng_below(&rng, bytes->size - 5);
        bytes->data[at] ^= (uint8_t)(1 + rng_below(&rng, 255));
        tls_feed(d.server, bytes->data, bytes->size);
        cr_assert_eq(tls_read(d.server, text, &size), TLS_FAILED, "byte %zu", at);
        cr_assert_eq(tls_failure(d.server)->code, ERR_PROTOCOL);
        cr_assert_gt(tls_out(d.server)->size, 0, "the peer must receive an alert");
        duo_free(&d);
    }
    tls_keys_drop(keys);
}

/* --- clients with another TLS library or version --------------------------------------- */

struct foreign {
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
    struct tls *server;
    bool done; /* the server has completed its handshake */
    uint8_t in[20000];
    size_t in_size;
};

static ssize_t foreign_pull(gnutls_transport_ptr_t ptr, void *to, size_t size) {
    struct foreign *f = ptr;
    if (!f->in_size) {
        gnutls_transport_set_errno(f->session, EAGAIN);
        return -1;
    }
    size_t n = size < f->in_size ? size : f->in_size;
    memcpy(to, f->in, n);
    memmove(f->in, f->in + n, f->in_size -= n);
    return (ssize_t)n;
}

/* The server reads the bytes at once. Its answer is stored for the client. */
static ssize_t foreign_push(gnutls_transport_ptr_t ptr, const void *data, size_t size) {
    struct foreign *f = ptr;
    char read[100];
    size_t room = sizeof read;
    tls_feed(f->server, data, size);
    if (!f->done)
        f->done = tls_handshake(f->server) == TLS_DONE;
    else
        tls_read(f->server, read, &room);
    struct tls_bytes *out = tls_out(f->server);
    if (out->size) {
        cr_assert_leq(f->in_size + out->size, sizeof f->in);
        memcpy(f->in + f->in_size, out->data, out->size);
    }
    f->in_size += out->size;
    out->size = 0;
    return (ssize_t)size;
}

static int foreign_timeout(gnutls_transport_ptr_t ptr, unsigned ms) {
    return ((struct foreign *)ptr)->in_size > 0;
}

/* Returns the result of the handshake. */
static int foreign_open(struct foreign *f, struct tls_keys *keys, const char *ciphers, const char *protocol) {
    *f = (struct foreign){.server = tls_new(keys, TLS_SERVER_FOR_ALL, NULL)};
    gnutls_certificate_allocate_credentials(&f->credentials);
    gnutls_init(&f->session, GNUTLS_CLIENT | GNUTLS_NONBLOCK);
    cr_assert_eq(gnutls_priority_set_direct(f->session, ciphers, NULL), 0);
    gnutls_credentials_set(f->session, GNUTLS_CRD_CERTIFICATE, f->credentials);
    if (protocol) {
        gnutls_datum_t name = {(unsigned char *)(uintptr_t)protocol, (unsigned)strlen(protocol)};
        gnutls_alpn_set_protocols(f->session, &name, 1, 0);
    }
    gnutls_transport_set_ptr(f->session, f);
    gnutls_transport_set_pull_function(f->session, foreign_pull);
    gnutls_transport_set_pull_timeout_function(f->session, foreign_timeout);
    gnutls_transport_set_push_function(f->session, foreign_push);
    int rv;
    do
        rv = gnutls_handshake(f->session);
    while (rv < 0 && f->in_size && !gnutls_error_is_fatal(rv));
    return rv;
}

static void foreign_free(struct foreign *f) {
    gnutls_deinit(f->session);
    gnutls_certificate_free_credentials(f->credentials);
    tls_free(f->server);
}

Test(tls, other_protocols_and_old_versions_are_refused) {
    struct tls_keys *keys = tunnel_keys("n1", "gateway");
    static struct foreign f;
    cr_assert_eq(foreign_open(&f, keys, "NORMAL", "http/1.1"), GNUTLS_E_FATAL_ALERT_RECEIVED);
    cr_assert_eq(gnutls_alert_get(f.session), GNUTLS_A_NO_APPLICATION_PROTOCOL);
    foreign_free(&f);
    cr_assert_eq(foreign_open(&f, keys, "NORMAL:-VERS-TLS1.3", "mailroom/1"), GNUTLS_E_FATAL_ALERT_RECEIVED);
    foreign_free(&f);
    foreign_open(&f, keys, "NORMAL",
                 NULL); /* the client's handshake is complete before the server refuses it */
    cr_assert_eq(tls_failure(f.server)->code, ERR_PROTOCOL);
    foreign_free(&f);
    tls_keys_drop(keys);
}

Test(tls, a_peer_can_request_new_session_keys) {
    struct tls_keys *keys = tunnel_keys("n1", "gateway");
    static struct foreign f;
    char text[10];
    cr_assert_eq(foreign_open(&f, keys, "NORMAL", "mailroom/1"), 0);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(gnutls_session_key_update(f.session, GNUTLS_KU_PEER), 0);
        cr_assert(tls_write(f.server, "answer", 6));
        struct tls_bytes *out = tls_out(f.server);
        memcpy(f.in + f.in_size, out->data, out->size);
        f.in_size += out->size;
        out->size = 0;
        ssize_t n;
        do
            n = gnutls_record_recv(f.session, text, sizeof text);
        while (n == GNUTLS_E_AGAIN && f.in_size);
        cr_assert_eq(n, 6, "%s", n < 0 ? gnutls_strerror((int)n) : "");
    }
    foreign_free(&f);
    tls_keys_drop(keys);
}

/* --- links -------------------------------------------------------------------------- */

static struct link_security security_of(const char *role) {
    return (struct link_security){.keys = tunnel_keys("n1", role), .peers = &cluster_demo};
}

/* Connects the client of p to its listener. */
static void dial(struct pair *p, const struct link_security *security) {
    struct link_options options = {.handlers = &side_handlers, .ctx = &p->client, .security = security};
    p->client = (struct side){.link = link_dial(p->loop, listener_url(p->listener), &options, NULL)};
}

Test(tls, a_plain_client_gets_the_advice_to_use_tls) {
    struct link_security security = security_of("cluster");
    struct pair *p = pair_listen("tcp", &(struct link_options){.security = &security});
    dial(p, NULL);
    UNTIL(p->loop, p->client.opened);
    cr_assert_eq(link_send(p->client.link, FRAME_HELLO, NULL, NULL, 0), ERR_OK);
    UNTIL(p->loop, p->client.frames == 1);
    cr_assert_eq(p->client.received[0].type, FRAME_FAIL);
    link_kill(p->client.link);
    p->client.link = NULL;
    UNTIL(p->loop, listener_refusals(p->listener) == 1);
    cr_assert_eq(p->accepted, 0);
    pair_free(p);
    tls_keys_drop(security.keys);
}

Test(tls, a_listener_can_accept_both_tls_and_plain_clients) {
    struct link_security security = security_of("cluster");
    security.accepts_plain = true;
    struct pair *p = pair_listen("tcp", &(struct link_options){.security = &security});
    for (unsigned i = 1; i <= 6; i++) {
        dial(p, i % 2 ? &security : NULL);
        struct body *body = pattern_body(50000, i);
        cr_assert_eq(link_send(p->client.link, FRAME_HELLO, NULL, NULL, 0), ERR_OK);
        cr_assert_eq(link_send(p->client.link, 9, NULL, &body, 1), ERR_OK);
        body_drop(body);
        UNTIL(p->loop, p->accepted == i && p->server.frames == 2 * i);
        cr_assert_eq(link_identity(p->server.link) != NULL, i % 2);
        link_kill(p->client.link);
        p->client.link = NULL;
        UNTIL(p->loop, !p->server.link);
    }
    pair_free(p);
    tls_keys_drop(security.keys);
}

Test(tls, a_server_without_tls_is_reported) {
    struct link_security security = security_of("cluster");
    struct pair *p = pair_listen("tcp", &(struct link_options){.frame_bytes = 1000});
    p->server.last_frame = FRAME_FAIL;
    dial(p, &security);
    UNTIL(p->loop, p->client.closed);
    cr_assert_eq(p->client.opened, 0);
    cr_assert_str_eq(p->client.text, "the peer does not use TLS");
    UNTIL(p->loop, p->server.closed);
    pair_free(p);
    tls_keys_drop(security.keys);
}

/* The client has already completed its handshake. Its link opens, and ends with the first read. */
Test(tls, a_refused_client_gets_the_reason) {
    struct link_security security = security_of("cluster"), expired = security;
    expired.keys = bad_keys(&bad_servers[0]);
    struct pair *p = pair_listen("tcp", &(struct link_options){.security = &security});
    for (unsigned i = 1; i <= 10; i++) {
        dial(p, &expired);
        link_send(p->client.link, FRAME_HELLO, NULL, NULL, 0);
        UNTIL(p->loop, p->client.closed);
        cr_assert_eq(p->client.cause, LINK_END_UNTRUSTED, "%s", p->client.text);
        cr_assert(strstr(p->client.text, "it has expired"), "%s", p->client.text);
        UNTIL(p->loop, listener_refusals(p->listener) == i);
    }
    cr_assert_eq(p->accepted, 0);
    pair_free(p);
    tls_keys_drop(expired.keys);
    tls_keys_drop(security.keys);
}

/* One client sends nothing, the other only a few bytes of its ClientHello. */
Test(tls, unfinished_handshakes_are_disconnected) {
    static const uint8_t hello[] = {22, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3};
    struct link_security security = security_of("cluster");
    struct link_options options = {.security = &security, .dial_timeout = 500 * USEC_MS};
    struct pair *p = pair_listen("tcp", &options);
    int silent = plain_connect(listener_url(p->listener)), slow = plain_connect(listener_url(p->listener));
    usec_t start = clock_now(), last = 0;
    for (size_t i = 0; listener_refusals(p->listener) < 2; loop_turn(p->loop, 10 * USEC_MS)) {
        cr_assert_lt(clock_now() - start, 10 * USEC_S);
        if (i < sizeof hello && clock_now() - last > 100 * USEC_MS) {
            last = clock_now();
            send(slow, &hello[i++], 1, MSG_NOSIGNAL);
        }
    }
    cr_assert_geq(clock_now() - start, 400 * USEC_MS);
    close(silent);
    close(slow);
    pair_free(p);
    tls_keys_drop(security.keys);
}

Test(tls, many_silent_connections_do_not_block_others) {
    struct link_security security = security_of("cluster");
    struct link_options options = {.security = &security, .dial_timeout = 3600 * USEC_S};
    struct pair *p = pair_listen("tcp", &options);
    static int crowd[LISTENER_SECURING_MAX + 50];
    enum { CROWD = sizeof crowd / sizeof crowd[0] };
    unsigned markers = 0;
    for (int i = 0; i < CROWD; i++) {
        crowd[i] = plain_connect(listener_url(p->listener));
        if (i % 100 == 0) { /* the kernel queues 128; a closed connection shows when all are accepted */
            close(plain_connect(listener_url(p->listener)));
            markers++;
            UNTIL(p->loop, listener_refusals(p->listener) == markers);
        }
    }
    UNTIL(p->loop, listener_refusals(p->listener) == markers + CROWD - LISTENER_SECURING_MAX);
    dial(p, &security);
    UNTIL(p->loop, p->client.opened && p->accepted == 1);
    for (int i = 0; i < CROWD; i++)
        close(crowd[i]);
    UNTIL(p->loop, listener_refusals(p->listener) == markers + CROWD);
    pair_free(p);
    tls_keys_drop(security.keys);
}

Test(tls, new_certificates_are_used_for_new_connections) {
    struct link_security security = security_of("cluster");
    struct pair *p = pair_new("tcp", &(struct link_options){.security = &security},
                              &(struct link_options){.security = &security});
    struct link *first = p->client.link;
    tls_keys_drop(security.keys);
    security.keys = tunnel_keys("n2", "cluster");
    cr_assert_eq(link_send(first, 7, NULL, NULL, 0), ERR_OK);
    UNTIL(p->loop, p->server.frames == 1);
    cr_assert_str_eq(link_identity(first)->node, "n1");
    link_kill(first);
    UNTIL(p->loop, !p->server.link);
    dial(p, &security);
    UNTIL(p->loop, p->client.opened && p->accepted == 2);
    cr_assert_str_eq(link_identity(p->client.link)->node, "n2");
    cr_assert_str_eq(link_identity(p->server.link)->node, "n2");
    pair_free(p);
    tls_keys_drop(security.keys);
}

/* Connections end at random times while another thread does their handshakes. */
Test(tls, connections_may_end_during_a_handshake_on_another_thread) {
    struct link_security server = security_of("cluster"), client = server;
    struct rng rng = {.state = 3};
    server.worker = worker_new();
    struct pair *p = pair_listen("tcp", &(struct link_options){.security = &server});
    for (int i = 0; i < 300; i++) {
        dial(p, &client);
        for (uint64_t turns = rng_below(&rng, 12); turns > 0; turns--)
            loop_turn(p->loop, (usec_t)rng_below(&rng, 300));
        if (p->client.link)
            link_kill(p->client.link);
        p->client.link = NULL;
    }
    dial(p, &client);
    UNTIL(p->loop, p->client.opened);
    struct body *body = pattern_body(200000, 1);
    cr_assert_eq(link_send(p->client.link, 1, NULL, &body, 1), ERR_OK);
    body_drop(body);
    size_t before = p->server.bytes;
    UNTIL(p->loop, p->server.bytes == before + 200000);
    worker_free(server.worker); /* first: it wakes the loop after its event is posted */
    server.worker = NULL;
    pair_free(p);
    tls_keys_drop(server.keys);
}
