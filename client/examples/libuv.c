// SPDX-License-Identifier: Apache-2.0
/*
 * A server on a libuv loop: it answers each request with the number of its bytes, until SIGTERM or SIGINT.
 * The loop does the work of the client's thread, so all callbacks run on it and need no lock. request.c is
 * the other side.
 *
 *     cc -o libuv libuv.c $(pkg-config --cflags --libs mailroom libuv)
 *     libuv MAILBOX
 */
#include <mailroom.h>
#include <stdio.h>
#include <string.h>
#include <uv.h>

struct server {
    mr_client *client;
    mr_consumer *requests;
    uv_poll_t client_poll, requests_poll;
    uv_timer_t timer;
    uv_signal_t terminate, interrupt;
    mr_error error; /* why it has stopped */
};

static void on_timer(uv_timer_t *timer);

static void turn(struct server *s) {
    int next_ms = mr_client_turn(s->client);
    if (next_ms < 0)
        uv_timer_stop(&s->timer);
    else
        uv_timer_start(&s->timer, on_timer, (uint64_t)next_ms, 0);
}

static void on_timer(uv_timer_t *timer) {
    turn(timer->loop->data);
}

static void on_client(uv_poll_t *poll, int status, int events) {
    (void)status, (void)events;
    turn(poll->loop->data);
}

/* Ack only after the reply is stored: if this program dies in between, another one answers again. */
static void on_replied(void *request, const mr_receipt *receipt, const mr_error *error) {
    (void)receipt;
    if (!error)
        mr_ack(request);
    else if (error->advice == MR_FATAL)
        mr_reject(request);
    else
        mr_nack(request, 1000);
    mr_message_free(request);
}

static void answer(struct server *s, mr_message *request) {
    char text[32];
    size_t size;
    mr_error error;
    mr_message_payload(request, &size);
    snprintf(text, sizeof text, "%zu bytes", size);
    mr_publication reply = {.struct_size = sizeof reply, .payload = text, .payload_size = strlen(text)};
    if (mr_reply_async(s->client, request, &reply, MR_TIMEOUT_DEFAULT, MR_NO_WAIT, on_replied, request,
                       &error) != MR_OK)
        on_replied(request, NULL, &error);
}

static void on_requests(uv_poll_t *poll, int status, int events) {
    (void)status, (void)events;
    struct server *s = poll->loop->data;
    mr_message *request;
    if (mr_consumer_next(s->requests, 0, &request, NULL) == MR_OK)
        answer(s, request); /* only one, because its reply leaves with the next turn */
    if (mr_consumer_error(s->requests, &s->error) != MR_OK)
        uv_stop(poll->loop);
    turn(s);
}

static void on_signal(uv_signal_t *signal, int number) {
    (void)number;
    uv_stop(signal->loop);
}

static void close_handle(uv_handle_t *handle, void *unused) {
    (void)unused;
    uv_close(handle, NULL);
}

/* Returns 0, or an error of libuv. Afterwards, nothing watches the library's descriptors. */
static int serve(struct server *s, int client_fd) {
    uv_loop_t loop;
    int failed = uv_loop_init(&loop);
    if (failed)
        return failed;
    loop.data = s;
    failed = uv_poll_init(&loop, &s->client_poll, client_fd);
    if (!failed)
        failed = uv_poll_init(&loop, &s->requests_poll, mr_consumer_fd(s->requests));
    if (!failed) {
        uv_timer_init(&loop, &s->timer);
        uv_signal_init(&loop, &s->terminate);
        uv_signal_init(&loop, &s->interrupt);
        uv_signal_start(&s->terminate, on_signal, SIGTERM);
        uv_signal_start(&s->interrupt, on_signal, SIGINT);
        uv_poll_start(&s->client_poll, UV_READABLE, on_client);
        uv_poll_start(&s->requests_poll, UV_READABLE, on_requests);
        turn(s);
        uv_run(&loop, UV_RUN_DEFAULT);
    }
    uv_walk(&loop, close_handle, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    return failed;
}

int main(int argc, char **argv) {
    if (argc != 2)
        return fprintf(stderr, "usage: libuv MAILBOX\n"), 2;
    struct server s = {0};
    int fd, failed = 0;
    /* Calls may wait before the loop is borrowed, and after it is returned. */
    if (mr_client_open(NULL, &s.client, &s.error) == MR_OK &&
        mr_mailbox_ensure(s.client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &s.error) == MR_OK &&
        mr_consumer_open(s.client, argv[1], NULL, MR_TIMEOUT_DEFAULT, &s.requests, &s.error) == MR_OK &&
        mr_client_borrow_loop(s.client, &fd, &s.error) == MR_OK) {
        failed = serve(&s, fd);
        mr_client_return_loop(s.client);
    }
    if (failed || s.error.code != MR_OK)
        fprintf(stderr, "%s\n", failed ? uv_strerror(failed) : s.error.text);
    mr_client_close(s.client, 5000, NULL);
    return failed || s.error.code != MR_OK;
}
