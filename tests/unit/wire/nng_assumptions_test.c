// SPDX-License-Identifier: Apache-2.0
/* The assumptions of proto/wire/nng/. These checks need a process in which nng has not started yet, so they
 * do without criterion. */
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <nng/nng.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/check.h"
#include "wire/loop.h"
#include "wire/nng/descriptor.h"
#include "wire/nng/poller.h"
#include "wire/nng/shared_port.h"
#include "wire/nng/trial.h"

enum { PATIENCE_MS = 60000 };

static size_t threads_now(void) {
    size_t count = 0;
    DIR *tasks = opendir("/proc/self/task");
    CHECK(tasks);
    for (const struct dirent *e; (e = readdir(tasks));)
        count += e->d_name[0] != '.';
    closedir(tasks);
    return count;
}

static struct poller start_nng(void) {
    struct poller poller;
    CHECK(poller_guess(&poller) == 0);
    CHECK(!poller_start(&poller));
    return poller;
}

/* Port 0 gets a free one. Returns nng's result. */
static int listen_at(int *port, nng_stream_listener **listener) {
    char url[64];
    snprintf(url, sizeof url, "tcp://127.0.0.1:%d", *port);
    CHECK(nng_stream_listener_alloc(listener, url) == 0);
    int rc = nng_stream_listener_listen(*listener);
    return rc ? rc : nng_stream_listener_get_int(*listener, NNG_OPT_TCP_BOUND_PORT, port);
}

static nng_stream *connect_to(int port) {
    char url[64];
    nng_stream_dialer *dialer;
    nng_aio *aio;
    snprintf(url, sizeof url, "tcp://127.0.0.1:%d", port);
    CHECK(nng_stream_dialer_alloc(&dialer, url) == 0);
    CHECK(nng_aio_alloc(&aio, NULL, NULL) == 0);
    nng_aio_set_timeout(aio, PATIENCE_MS);
    nng_stream_dialer_dial(dialer, aio);
    nng_aio_wait(aio);
    CHECK(nng_aio_result(aio) == 0);
    nng_stream *stream = nng_aio_get_output(aio, 0);
    nng_aio_free(aio);
    nng_stream_dialer_free(dialer);
    return stream;
}

/* Without sanitizers, cpu_count.c is linked in. Then the bound is that of one CPU. */
static struct poller starts_no_more_threads_than_were_tried(void) {
    CHECK(trial_run(1) == 0); /* a sanitizer starts a thread of its own with the first one */
    size_t before = threads_now();
    struct poller poller = start_nng();
    CHECK(threads_now() > before);
    CHECK(threads_now() <= before + trial_nng_threads());
    return poller;
}

static void listeners_share_a_port_only_on_request(void) {
    nng_stream_listener *all[4];
    int alone = 0, shared = 0;
    CHECK(listen_at(&alone, &all[0]) == 0);
    CHECK(listen_at(&alone, &all[1]) == NNG_EADDRINUSE);
    ports_share();
    CHECK(listen_at(&shared, &all[2]) == 0);
    CHECK(listen_at(&shared, &all[3]) == 0);
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        nng_stream_listener_free(all[i]);
}

static void a_socket_is_found_by_its_addresses_and_through_the_poller(struct poller poller) {
    struct loop *loop = loop_new(NULL);
    struct sockaddr_in peer = {0};
    nng_stream_listener *listener;
    int port = 0, status;
    CHECK(poller.epoll_fd >= 0);
    CHECK(listen_at(&port, &listener) == 0);
    nng_stream *stream = connect_to(port);
    int fd = descriptor_find(loop, stream, 0);
    CHECK(getpeername(fd, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0);
    CHECK(ntohs(peer.sin_port) == port);

    pid_t child = fork();
    if (child == 0) {
        poller_close_sockets(poller.epoll_fd);
        _exit(fcntl(fd, F_GETFD) >= 0);
    }
    CHECK(waitpid(child, &status, 0) == child);
    CHECK(status == 0);
    nng_stream_free(stream);
    nng_stream_listener_free(listener);
    loop_free(loop);
}

int main(void) {
    struct poller poller = starts_no_more_threads_than_were_tried();
    a_socket_is_found_by_its_addresses_and_through_the_poller(poller);
    listeners_share_a_port_only_on_request();
    return 0;
}
