// SPDX-License-Identifier: Apache-2.0
/* Joins the modules: which of them gets each frame, and each event of a link or a session. */
#include "gateway/handlers.h"
#include "gateway/consume/consume.h"
#include "gateway/links/links.h"
#include "gateway/publish/publish.h"
#include "gateway/requests/requests.h"
#include "gateway/routes/routes.h"
#include "gateway/session/session.h"

static void on_shard_down(struct shard_link *l) {
    publish_shard_down(l);
    map_updates_shard_down(l);
    requests_shard_down(l);
}

static void on_controller_up(struct gateway *g) {
    sessions_controller_up(g);
    requests_controller_up(g);
}

static void on_controller_down(struct gateway *g) {
    sessions_controller_down(g);
    routes_controller_down(g);
    map_updates_controller_down(g);
    requests_controller_down(g);
}

static void on_response(void *ctx, struct link *link, const void *header, struct body *body) {
    Mr__Response *m = (Mr__Response *)(uintptr_t)header; /* may be changed until this function returns */
    if (!sessions_take_response(ctx, m))
        requests_take_response(ctx, m);
}

static void on_session_opened(struct session *s) {
    publish_session_opened(s);
    consume_session_opened(s);
    requests_session_opened(s);
}

static void on_rights_due(struct session *s) {
    consume_check_rights(s);
    routes_retry(s);
}

static void on_session_ended(struct session *s) {
    routes_forget_session(s);
    publish_session_ended(s);
    consume_session_ended(s);
    requests_session_ended(s);
}

static bool lacks_leader(const struct session *s) {
    return publish_lacks_leader(s) || consume_lacks_leader(s);
}

#define X(name, number, message, lower) [FRAME_##name] = on_##lower,
const struct gateway_handlers gateway_handlers = {
    .from_client = {[FRAME_PING] = on_client_ping, [FRAME_PONG] = on_client_pong, FRAMES_FROM_CLIENT(X)},
    .from_visitor = {[FRAME_PING] = on_ping,
                     [FRAME_PONG] = on_client_pong,
                     [FRAME_LOGIN_PROOF] = on_login_proof,
                     [FRAME_REQUEST] = on_request},
    .from_shard = {[FRAME_FAIL] = on_shard_fail,
                   [FRAME_PING] = on_ping,
                   [FRAME_GOAWAY] = on_shard_goaway,
                   FRAMES_FROM_SHARD(X)},
    .from_controller = {[FRAME_FAIL] = on_controller_fail,
                        [FRAME_PING] = on_ping,
                        [FRAME_MAP] = on_map,
                        [FRAME_RESPONSE] = on_response,
                        [FRAME_REQUEST] = on_connections_request},

    .shard_up = requests_shard_up,
    .shard_down = on_shard_down,
    .shard_often_silent = redirects_shard_silent,
    .controller_up = on_controller_up,
    .controller_closing = routes_send_traffic,
    .controller_down = on_controller_down,
    .take_counts = sessions_take_counts,

    .session_opened = on_session_opened,
    .session_paused = consume_pause,
    .rights_changed = consume_check_rights,
    .rights_due = on_rights_due,
    .login_revoked = requests_confirm_own_change,
    .session_ended = on_session_ended,
    .last_session_ended = gateway_last_session_ended,
    .has_consumers = consume_has_consumers,
    .lacks_leader = lacks_leader,
    .has_requests = requests_in_progress,
};
#undef X
