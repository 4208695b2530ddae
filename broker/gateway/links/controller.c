// SPDX-License-Identifier: Apache-2.0
/* The connection to this node's controller, which sends the map and handles administration. */
#include <stdio.h>
#include <string.h>

#include "base/counters.h"
#include "base/log.h"
#include "gateway/links/private.h"

struct link *controller_connected(const struct gateway *g) {
    return g->links->controller_link;
}

static void on_welcome(void *ctx, struct link *link, const void *header, struct body *body) {
    struct gateway *g = ctx;
    struct hello ours = hello_of_nodes();
    struct hello_agreed agreed;
    if (hello_welcomed(link, &ours, header, &agreed) != ERR_OK)
        return;
    dialer_settled(g->links->controller);
    g->links->controller_link = link;
    counters_add(COUNTER_links, 1);
    g->handlers->controller_up(g);
}

void on_controller_fail(void *ctx, struct link *link, const void *header, struct body *body) {
    const Mr__Fail *m = header;
    log_warn("controller: %s (%s)", m->text, err_name((int)m->code));
}

static const frame_handler before_welcome[FRAME_TYPES] = {
    [FRAME_WELCOME] = on_welcome,
    [FRAME_FAIL] = on_controller_fail,
    [FRAME_PING] = on_ping,
};

static void on_up(void *ctx, struct dialer *dialer, struct link *link) {
    struct gateway *g = ctx;
    g->links->controller_hello_at = loop_now(g->loop);
    links_send_hello(g, link, 0);
}

static void on_frame(void *ctx, struct link *link, const struct frame *frame) {
    struct gateway *g = ctx;
    if (!g->handlers->take_counts(g, link, frame))
        frame_dispatch(g->links->controller_link ? g->handlers->from_controller : before_welcome, g, link,
                       frame);
}

static void mark_down(struct gateway *g) {
    g->links->controller_hello_at = 0;
    if (!g->links->controller_link)
        return;
    g->links->controller_link = NULL;
    counters_sub(COUNTER_links, 1);
    g->handlers->controller_down(g);
}

static void on_down(void *ctx, struct dialer *dialer, const struct link_end *end, bool was_up) {
    if (was_up && end->cause == LINK_END_PROTOCOL)
        log_warn("link to the controller closed: %s", end->text);
    mark_down(ctx);
}

static const struct dialer_handlers dialer_handlers = {.up = on_up, .frame = on_frame, .down = on_down};

void controller_up(struct gateway *g, const char *path) {
    struct err_detail detail;
    struct dialer_options options = {
        .handlers = &dialer_handlers,
        .ctx = g,
        .link = {.frame_bytes = FRAME_BYTES_DEFAULT, .header_bytes = FRAME_HEADER_BYTES_MAX}};
    char url[LINK_PEER_BYTES];
    controller_close(g);
    snprintf(url, sizeof url, "ipc://%s", path);
    options.link.silent = USEC_NEVER;
    g->links->controller = dialer_new(g->loop, url, &options, &detail);
    if (!g->links->controller)
        log_error("controller at %s: %s", url, detail.text);
}

void controller_down(struct gateway *g, const char *path) {
    char url[LINK_PEER_BYTES];
    snprintf(url, sizeof url, "ipc://%s", path);
    if (g->links->controller && strcmp(dialer_url(g->links->controller), url) == 0)
        controller_close(g);
}

void controller_scan(struct gateway *g) {
    struct link *link = g->links->controller ? dialer_link(g->links->controller) : NULL;
    usec_t now = loop_now(g->loop) - loop_late(g->loop);
    if (link && !g->links->controller_link && g->links->controller_hello_at &&
        now - g->links->controller_hello_at > HELLO_TIMEOUT_USEC)
        link_close(link, ERR_TIMEOUT, TEXT_NO_WELCOME);
}

void controller_close(struct gateway *g) {
    g->handlers->controller_closing(g);
    if (!g->links->controller)
        return;
    mark_down(g);
    dialer_free(g->links->controller);
    g->links->controller = NULL;
}
