// SPDX-License-Identifier: Apache-2.0
#include "admin/http/http.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "admin/http/room.h"

enum { ROOM = 64, SERVED = 2 * ROOM, PER_ADDRESS = 16 };

/* The test's own ends of the connections lie above the limit from which the server takes the room's size. */
static int beyond_small_room(int fd) {
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max});
    int moved = fcntl(fd, F_DUPFD, 5 * ROOM);
    close(fd);
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){(rlim_t)5 * ROOM, limit.rlim_max});
    cr_assert_eq(http_room_size(), ROOM);
    return moved;
}

static bool page(void *ctx, struct http_request *request, struct http_answer *answer) {
    if (strcmp(http_path(request), "/page") != 0)
        return false;
    text_add(&answer->body, "hello %s\n", (const char *)ctx);
    return true;
}

static bool file(void *ctx, struct http_request *request, struct http_answer *answer) {
    answer->etag = "\"v1\"";
    return page(ctx, request, answer);
}

static bool open_page(void *ctx, const char *path, struct http_answer *answer) {
    (void)ctx;
    if (strcmp(path, "/open") != 0)
        return false;
    text_add(&answer->body, "alive\n");
    return true;
}

static bool is_ours(void *ctx, const char *host) {
    (void)ctx;
    return strcmp(host, "n1.example") == 0;
}

/* Accepts one user at once. */
static void guard(void *ctx, struct http_request *request) {
    struct http_answer refusal = {.status = 401, .type = "text/plain"};
    (void)ctx;
    if (http_user(request) && strcmp(http_user(request), "web") == 0 &&
        strcmp(http_password(request), "secret") == 0)
        http_admit(request);
    else
        http_reply(request, &refusal);
}

static struct http *open_with(http_page handler) {
    struct http_options options = {.address = {.text = "127.0.0.1:0", .host = "127.0.0.1"},
                                   .open = open_page,
                                   .page = handler,
                                   .is_ours = is_ours,
                                   .ctx = "world"};
    struct err_detail detail;
    struct http *h = http_open(&options, &detail);
    cr_assert(h, "%s", detail.text);
    return h;
}

static struct http *open_any(void) {
    return open_with(page);
}

/* Connects from 127.0.0.`from`. */
static int dial(struct http *h, int from) {
    struct sockaddr_in here = {.sin_family = AF_INET}, to = here;
    here.sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + (in_addr_t)from);
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    to.sin_port = htons(http_port(h));
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    cr_assert_eq(bind(fd, (struct sockaddr *)&here, sizeof here), 0);
    cr_assert_eq(connect(fd, (struct sockaddr *)&to, sizeof to), 0);
    return fd;
}

/* Sends a request and returns the whole reply, while the server's loop runs. */
static const char *send_request_on(struct http *h, int fd, const char *request) {
    static char answer[4096];
    size_t got = 0;
    cr_assert_eq(send(fd, request, strlen(request), MSG_NOSIGNAL), (ssize_t)strlen(request));
    for (int tries = 0; tries < 1000; tries++) {
        struct pollfd fds[] = {{.fd = http_fd(h), .events = POLLIN}, {.fd = fd, .events = POLLIN}};
        poll(fds, 2, 10);
        http_turn(h);
        ssize_t n = recv(fd, answer + got, sizeof answer - 1 - got, MSG_DONTWAIT);
        if (n == 0)
            break;
        if (n > 0)
            got += (size_t)n;
    }
    answer[got] = 0;
    close(fd);
    return answer;
}

static const char *send_request(struct http *h, const char *request) {
    return send_request_on(h, dial(h, 1), request);
}

/* Sends a GET request with this header and returns the status of the reply. */
static int status_with(struct http *h, const char *path, const char *header) {
    char request[512];
    snprintf(request, sizeof request, "GET %s HTTP/1.1\r\n%s\r\nConnection: close\r\n\r\n", path, header);
    const char *answer = send_request(h, request);
    return atoi(answer + strcspn(answer, " "));
}

Test(http, a_page_is_served_and_an_unknown_page_is_not_found) {
    struct http *h = open_any();
    const char *answer =
        send_request(h, "GET /page HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "200 OK"), "%s", answer);
    cr_assert(strstr(answer, "\r\n\r\nhello world\n"));
    cr_assert(strstr(send_request(h, "GET /other HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"),
                     "404 Not Found"));
    http_close(h);
}

Test(http, a_cached_file_is_not_sent_again) {
    struct http *h = open_with(file);
    const char *answer =
        send_request(h, "GET /page HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "ETag: \"v1\"\r\n") && strstr(answer, "Cache-Control: no-cache\r\n"), "%s",
              answer);
    answer = send_request(
        h, "GET /page HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: \"v1\"\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "304 Not Modified") && !strstr(answer, "hello"), "%s", answer);
    answer = send_request(
        h, "GET /page HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: \"v0\"\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "200 OK") && strstr(answer, "hello"), "%s", answer);
    http_close(h);
}

Test(http, only_get_requests_are_allowed) {
    struct http *h = open_any();
    const char *answer = send_request(
        h, "POST /page HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc");
    cr_assert(strstr(answer, "405 Method Not Allowed"), "%s", answer);
    http_close(h);
}

Test(http, requests_from_other_web_sites_are_refused) {
    struct http *h = open_any();
    cr_assert_eq(status_with(h, "/page", "Host: 127.evil.example"), 421);
    cr_assert_eq(status_with(h, "/page", "Host: evil.example:7480"), 421);
    cr_assert_eq(status_with(h, "/page", "Host: localhost.evil.example"), 421);
    cr_assert_eq(status_with(h, "/open", "Host: balancer.example"), 200, "open pages accept any host name");
    static const char *const ours[] = {"Host: n1.example:7480", "Host: LOCALHOST", "Host: 127.0.0.1:7480",
                                       "Host: 10.0.0.1", "Host: [::1]:7480"};
    for (size_t i = 0; i < sizeof ours / sizeof *ours; i++)
        cr_expect_eq(status_with(h, "/page", ours[i]), 200, "%s", ours[i]);
    cr_assert_eq(status_with(h, "/page", "Host: localhost:80\r\nOrigin: http://localhost:80"), 200);
    cr_assert_eq(status_with(h, "/page", "Host: localhost:80\r\nOrigin: http://localhost:81"), 403);
    cr_assert_eq(status_with(h, "/page", "Host: localhost:80\r\nOrigin: https://evil.example"), 403);
    cr_assert_eq(status_with(h, "/page", "Host: localhost:80\r\nOrigin: null"), 403);
    const char *answer =
        send_request(h, "GET /page HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "\r\nX-Frame-Options: DENY\r\n") &&
                  strstr(answer, "\r\nX-Content-Type-Options: nosniff\r\n") &&
                  strstr(answer, "\r\nContent-Security-Policy: default-src 'none'; "),
              "%s", answer);
    http_close(h);
}

/* Counts the connections that the server has closed. */
static int count_closed(const int *fds, int count) {
    int closed = 0;
    char byte;
    for (int i = 0; i < count; i++)
        closed += recv(fds[i], &byte, 1, MSG_DONTWAIT) == 0;
    return closed;
}

Test(http, silent_connections_do_not_block_others) {
    enum { SILENT = 2 * ROOM };
    static const char request[] = "GET /page HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    struct http *h = open_any();
    int silent[SILENT];
    for (int i = 0; i < SILENT; i++) {
        silent[i] = beyond_small_room(dial(h, 1));
        http_turn(h);
    }
    cr_assert(strstr(send_request_on(h, dial(h, 2), request), "200 OK"), "from another address");
    cr_assert_eq(count_closed(silent, SILENT), SILENT - ROOM + 1);
    while (count_closed(silent, SILENT) < SILENT) { /* limited by the test's timeout */
        struct pollfd fd = {.fd = http_fd(h), .events = POLLIN};
        poll(&fd, 1, (int)(http_wait(h) / USEC_MS) + 1);
        http_turn(h);
    }
    http_turn(h); /* the server notices the closed connections */
    cr_assert(strstr(send_request(h, request), "200 OK"), "from the same address, after the timeout");
    for (int i = 0; i < SILENT; i++)
        close(silent[i]);
    http_close(h);
}

static struct http_request *held[SERVED];
static int held_count;

static void hold(void *ctx, struct http_request *request) {
    cr_assert_lt(held_count, SERVED);
    held[held_count++] = request;
}

Test(http, a_probe_gets_through_beside_waiting_and_idle_connections, .timeout = 60) {
    static const char slow[] = "GET /api/x HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    static const char probe[] = "GET /open HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    struct http *h = open_any();
    int waiting[SERVED], idle[SERVED];
    http_defer(h, "/api/", hold, NULL);
    for (int i = 0; i < SERVED; i++) {
        waiting[i] = beyond_small_room(dial(h, 1 + i / PER_ADDRESS));
        cr_assert_gt(send(waiting[i], slow, strlen(slow), MSG_NOSIGNAL), 0);
        while (held_count <= i)
            http_turn(h);
    }
    for (int i = 0; i < SERVED; i++) {
        idle[i] = beyond_small_room(dial(h, 1 + i / PER_ADDRESS));
        http_turn(h);
    }
    cr_assert(strstr(send_request_on(h, dial(h, 9), probe), "200 OK"), "from another address");
    cr_assert(strstr(send_request_on(h, dial(h, 2), probe), "200 OK"), "from a crowded address");
    cr_assert(strstr(send_request_on(h, dial(h, 9), slow), " 503 "));
    cr_assert_eq(count_closed(waiting, SERVED), 0);
    for (int i = 0; i < SERVED; i++)
        http_reply(held[i], &(struct http_answer){.status = 200, .type = "text/plain"});
    http_turn(h);
    for (int i = 0; i < SERVED; i++) {
        close(waiting[i]);
        close(idle[i]);
    }
    http_close(h);
}

Test(http, a_port_in_use_is_reported) {
    struct http *h = open_any();
    struct http_options options = {
        .address = {.text = "127.0.0.1:taken", .host = "127.0.0.1", .port = http_port(h)}};
    struct err_detail detail;
    cr_assert_null(http_open(&options, &detail));
    cr_assert(strstr(detail.text, "127.0.0.1:taken"));
    http_close(h);
}

Test(http, only_open_pages_need_no_login) {
    struct http_options options = {.address = {.text = "127.0.0.1:0", .host = "127.0.0.1"},
                                   .open = open_page,
                                   .page = page,
                                   .guard = guard,
                                   .ctx = "world"};
    struct err_detail detail;
    struct http *h = http_open(&options, &detail);
    cr_assert_eq(status_with(h, "/open", "Host: localhost"), 200);
    cr_assert_eq(status_with(h, "/page", "Host: localhost"), 401);
    cr_assert_eq(status_with(h, "/nowhere", "Host: localhost"), 401,
                 "without a login, unknown pages must look the same");
    cr_assert_eq(status_with(h, "/page", "Host: localhost\r\nAuthorization: Basic d2ViOm90aGVy"), 401);
    const char *answer =
        send_request(h, "GET /page HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "\r\nWWW-Authenticate: Basic realm=\"mailroom\""), "%s", answer);
    answer =
        send_request(h, "GET /page HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic d2ViOnNlY3JldA==\r\n"
                        "Connection: close\r\n\r\n");
    cr_assert(strstr(answer, "200 OK") && strstr(answer, "hello world"), "%s", answer);
    http_close(h);
}

static void *reply_late(void *request) {
    struct http_answer answer = {.status = 202, .type = "text/plain"};
    text_add(&answer.body, "%s of %s", http_argument(request, "count"), http_path(request));
    http_reply(request, &answer);
    return NULL;
}

static void start_thread(void *thread, struct http_request *request) {
    cr_assert_eq(pthread_create(thread, NULL, reply_late, request), 0);
}

Test(http, a_deferred_request_is_answered_by_another_thread) {
    struct http *h = open_any();
    pthread_t thread;
    http_defer(h, "/late/", start_thread, &thread);
    const char *answer =
        send_request(h, "GET /late/x?count=7 HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
    cr_assert(strstr(answer, "202 Accepted"), "%s", answer);
    cr_assert(strstr(answer, "\r\n\r\n7 of /late/x"), "%s", answer);
    pthread_join(thread, NULL);
    cr_assert(strstr(send_request(h, "GET /other HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"),
                     "404 Not Found"));
    http_close(h);
}
