// SPDX-License-Identifier: Apache-2.0
/*
 * Measures AMQP 1.0 over one connection, with any server:
 *
 *   amqp_bench HOST PORT ADDRESS COUNT BYTES [USER PASSWORD]
 *
 * It publishes COUNT messages of BYTES bytes and waits for all outcomes. Then it consumes and accepts them.
 */
#include <netdb.h>
#include <proton/connection.h>
#include <proton/connection_driver.h>
#include <proton/delivery.h>
#include <proton/link.h>
#include <proton/sasl.h>
#include <proton/session.h>
#include <proton/terminus.h>
#include <proton/transport.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { CREDIT = 2000, UNSETTLED_MAX = 4000, HEAD_BYTES = 15 };

static int count, sent, settled, received;
static size_t bytes;
static char *message; /* durable, with one data section */
static pn_link_t *sender, *receiver;
static double phase_began;

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void fail(const char *what, const char *why) {
    fprintf(stderr, "amqp_bench: %s: %s\n", what, why ? why : "");
    exit(1);
}

static int connect_to(const char *host, const char *port) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found;
    if (getaddrinfo(host, port, &hints, &found) != 0)
        fail(host, "unknown host");
    int fd = socket(found->ai_family, SOCK_STREAM, 0);
    if (connect(fd, found->ai_addr, found->ai_addrlen) != 0)
        fail(host, "cannot connect");
    freeaddrinfo(found);
    return fd;
}

static void send_more(void) {
    while (sent < count && sent - settled < UNSETTLED_MAX && pn_link_credit(sender) > 0) {
        pn_delivery(sender, pn_dtag((const char *)&sent, sizeof sent));
        pn_link_send(sender, message, HEAD_BYTES + bytes);
        pn_link_advance(sender);
        sent++;
    }
}

static void report(const char *what) {
    double seconds = now() - phase_began;
    printf("%s %d messages of %zu bytes in %.2f s: %.0f messages/s\n", what, count, bytes, seconds,
           count / seconds);
    fflush(stdout);
    phase_began = now();
}

static void begin_consuming(pn_connection_t *c, const char *address) {
    pn_session_t *s = pn_session_head(c, 0);
    receiver = pn_receiver(s, "consumes");
    pn_terminus_set_address(pn_link_source(receiver), address);
    pn_link_open(receiver);
    pn_link_flow(receiver, CREDIT);
}

static void on_delivery(pn_delivery_t *d, pn_connection_t *c, const char *address) {
    if (pn_delivery_link(d) == sender) {
        if (pn_delivery_remote_state(d) != PN_ACCEPTED)
            fail("publish", pn_disposition_type_name(pn_delivery_remote_state(d)));
        pn_delivery_settle(d);
        if (++settled == count) {
            report("published");
            begin_consuming(c, address);
        }
        return;
    }
    if (!pn_delivery_readable(d) || pn_delivery_partial(d))
        return;
    pn_link_advance(receiver);
    pn_delivery_update(d, PN_ACCEPTED);
    pn_delivery_settle(d);
    received++;
    if (pn_link_credit(receiver) < CREDIT / 2)
        pn_link_flow(receiver, CREDIT - pn_link_credit(receiver));
    if (received == count) {
        report("consumed");
        pn_connection_close(c);
    }
}

static void on_event(pn_event_t *e, pn_connection_t *c, const char *address) {
    pn_event_type_t type = pn_event_type(e);
    if (type == PN_DELIVERY)
        on_delivery(pn_event_delivery(e), c, address);
    else if (type == PN_LINK_FLOW && pn_event_link(e) == sender)
        send_more();
    else if (type == PN_LINK_REMOTE_CLOSE)
        fail("link", pn_condition_get_description(pn_link_remote_condition(pn_event_link(e))));
    else if (type == PN_TRANSPORT_ERROR)
        fail("connection", pn_condition_get_description(pn_transport_condition(pn_event_transport(e))));
}

static void run(int fd, pn_connection_driver_t *d, const char *address) {
    pn_event_t *e;
    while (!pn_connection_driver_finished(d)) {
        while ((e = pn_connection_driver_next_event(d)))
            on_event(e, d->connection, address);
        if (sender && pn_link_credit(sender) > 0)
            send_more();
        pn_bytes_t out = pn_connection_driver_write_buffer(d);
        if (out.size) {
            ssize_t n = send(fd, out.start, out.size, MSG_NOSIGNAL);
            if (n < 0)
                fail("connection", "lost");
            pn_connection_driver_write_done(d, (size_t)n);
            continue;
        }
        if (pn_connection_driver_has_event(d))
            continue;
        pn_rwbytes_t in = pn_connection_driver_read_buffer_sized(d, 262144);
        ssize_t n = in.size ? recv(fd, in.start, in.size, 0) : 0;
        if (n > 0)
            pn_connection_driver_read_done(d, (size_t)n);
        else
            pn_connection_driver_read_close(d);
    }
}

int main(int argc, char **argv) {
    if (argc != 6 && argc != 8)
        return fprintf(stderr, "usage: amqp_bench HOST PORT ADDRESS COUNT BYTES [USER PASSWORD]\n"), 2;
    count = atoi(argv[4]);
    bytes = (size_t)atoi(argv[5]);
    message = calloc(1, HEAD_BYTES + bytes);
    uint32_t size = __builtin_bswap32((uint32_t)bytes);
    memcpy(message, "\0Sp\xc0\x02\x01\x41\0Su\xb0", 11);
    memcpy(message + 11, &size, sizeof size);
    pn_connection_driver_t d;
    pn_connection_driver_init(&d, NULL, NULL);
    pn_connection_set_container(d.connection, "bench");
    pn_connection_set_hostname(d.connection, argv[1]);
    if (argc == 8) {
        pn_connection_set_user(d.connection, argv[6]);
        pn_connection_set_password(d.connection, argv[7]);
        pn_sasl_set_allow_insecure_mechs(pn_sasl(d.transport), true);
    }
    pn_connection_open(d.connection);
    pn_session_t *s = pn_session(d.connection);
    pn_session_set_incoming_capacity(s, 64 << 20);
    pn_session_open(s);
    sender = pn_sender(s, "publishes");
    pn_terminus_set_address(pn_link_target(sender), argv[3]);
    pn_link_open(sender);
    int fd = connect_to(argv[1], argv[2]);
    phase_began = now();
    run(fd, &d, argv[3]);
    return received == count ? 0 : 1;
}
