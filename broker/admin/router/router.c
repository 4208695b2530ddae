// SPDX-License-Identifier: Apache-2.0
#include "admin/router/router.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "client/lib/proxy/proxy.h"
#include "config/address.h"
#include "front/table.h"
#include "model/users.h"

/* To log out, the dashboard asks for this path. The challenge makes the browser replace its login by this
 * user with an empty password, and that user gets no further challenge. */
#define LOGOUT_USER "logged-out"
#define LOGOUT_PATH "/logout"

enum {
    PEER_BYTES = CONFIG_HOST_BYTES_MAX + 9,
    DEFINITIONS_BYTES_MAX = 16 * MIB,
    PUBLISH_BYTES_MAX = 2 * MIB
};

static struct router_options router;

void router_start(const struct router_options *options) {
    CHECK(!router.handlers);
    router = *options;
}

/* ---- paths ---- */

/* A slash at the end is ignored, so "queues//" has the empty virtual host, which is "/". */
bool management_path_parse(const char *target, struct management_path *out) {
    *out = (struct management_path){0};
    if (strncmp(target, MANAGEMENT_PREFIX, strlen(MANAGEMENT_PREFIX)) != 0)
        return false;
    for (const char *at = target + strlen(MANAGEMENT_PREFIX); *at && *at != '?'; at += *at == '/') {
        size_t size = strcspn(at, "/?");
        if (out->count == MANAGEMENT_PARTS_MAX ||
            !http_unescape(at, size, out->parts[out->count++], sizeof *out->parts))
            return false;
        at += size;
    }
    return true;
}

static bool part_matches(const char *pattern, size_t size, const char *part) {
    if (*pattern == 'T')
        return strcmp(part, "q") == 0 || strcmp(part, "e") == 0;
    if (isupper(*pattern))
        return *pattern == 'K' || strlen(part) < ROUTE_NAME_BYTES;
    return strlen(part) == size && memcmp(part, pattern, size) == 0;
}

bool router_matches(const char *pattern, const struct management_path *path) {
    size_t i = 0;
    for (; *pattern && i < path->count && part_matches(pattern, strcspn(pattern, "/"), path->parts[i]); i++) {
        pattern += strcspn(pattern, "/");
        pattern += *pattern == '/';
    }
    return !*pattern && i == path->count;
}

bool router_is_management(const struct http_request *request) {
    amqp_bytes_t path = bytes_text(http_path(request));
    return bytes_start_with(path, MANAGEMENT_PREFIX) && !bytes_start_with(path, API_PREFIX);
}

/* ---- callers ---- */

struct http_answer router_refusal(struct http_request *request, const mr_error *error) {
    if (router_is_management(request))
        return router.handlers->management_refusal(request, error);
    struct http_answer answer = {.status = error_status(error), .type = "application/json"};
    char *text = error_json(error);
    text_add(&answer.body, "%s", text);
    free(text);
    return answer;
}

struct http_answer router_no_room(struct http_request *request) {
    mr_error error;
    charge_refusal(http_charge(request), &error);
    return router_refusal(request, &error);
}

static bool may_request(mr_client *client, struct http_request *request, mr_error *error) {
    bool metrics = strcmp(http_path(request), "/metrics") == 0;
    enum user_action action = metrics ? MAY_OBSERVE : MAY_ASK;
    if (bytes_start_with(bytes_text(http_path(request)), API_PREFIX))
        action = router.handlers->api_action(request);
    if (access_of(client).stored && !metrics) {
        error_of(error, MR_EUNAVAILABLE,
                 "this node has reached no majority since its start, and serves only /metrics to its users");
        return false;
    }
    bool shown = access_allows(client, action, "");
    if (shown && access_allows(client, MAY_USE_HTTP, ""))
        return true;
    error_of(error, MR_EDENIED, "user '%.64s' may not do this: the right '%s' is required",
             http_user(request), user_action_text(NULL, shown ? MAY_USE_HTTP : action, OBJECT_NONE));
    log_event(LOG_WARN, EVENT_DENIED, http_user(request), "denied at the admin port: %s", error->text);
    return false;
}

/* Under an unlisted name, the sender may be any web site's page in a browser on this machine. */
static bool is_remote(const struct http_request *request) {
    char peer[PEER_BYTES];
    http_peer(request, peer, sizeof peer);
    return !http_host_is_listed(request) || !address_is_local(peer);
}

bool caller_begin(struct caller *c, struct http_request *request, struct http_answer *refusal) {
    mr_error error = {0};
    *c = (struct caller){router.own_client};
    if (!router.logins)
        return true;
    c->client =
        logins_acquire(router.logins, http_user(request), http_password(request), is_remote(request), &error);
    if (!c->client || !may_request(c->client, request, &error)) {
        caller_end(c);
        *refusal = router_refusal(request, &error);
        return false;
    }
    struct access access = access_of(c->client);
    snprintf(c->identity, sizeof c->identity, "%d %" PRIx64 " %s", access.of_node, access.rights,
             http_user(request));
    return true;
}

void caller_review(const struct caller *c, struct http_request *request, struct http_answer *answer) {
    static const mr_error ended = {
        .code = MR_ELOGIN, .advice = MR_FATAL, .text = "this login is no longer valid"};
    if (answer->status < 500 || http_posted(request) || !router.logins || !proxy_is_expelled(c->client))
        return;
    text_free(&answer->body);
    *answer = router_refusal(request, &ended);
}

void caller_end(struct caller *c) {
    if (router.logins && c->client)
        logins_release(router.logins, c->client);
}

/* ---- admission ---- */

static const mr_error unlisted = {.code = MR_ELOGIN,
                                  .advice = MR_FATAL,
                                  .text = "login required. As guest or a local user, " HTTP_HOST_ADVICE};

static void allow_upload(struct http_request *request, mr_client *client) {
    struct management_path path;
    if (!http_posted(request) || !management_path_parse(http_target(request), &path))
        return;
    if (strcmp(path.parts[0], "definitions") == 0 && access_allows(client, MAY_ADMINISTER, ""))
        http_allow_upload(request, DEFINITIONS_BYTES_MAX);
    else if (router_matches("exchanges/V/N/publish", &path))
        http_allow_upload(request, PUBLISH_BYTES_MAX);
}

/* Returns false if the path names no virtual host. */
static bool prefix_in_path(const struct http_request *request, char prefix[ROUTE_PREFIX_BYTES]) {
    struct management_path path;
    if (!management_path_parse(http_target(request), &path))
        return false;
    if (router_is_management(request))
        return router.handlers->management_prefix(&path, prefix);
    const char *mailbox = path.parts[2];
    snprintf(prefix, ROUTE_PREFIX_BYTES, "%.*s", (int)route_prefix_size(mailbox), mailbox);
    return strcmp(path.parts[1], "mailboxes") == 0 && name_valid(mailbox);
}

void router_choose_account(struct http_request *request, mr_client *client) {
    char prefix[ROUTE_PREFIX_BYTES];
    if (prefix_in_path(request, prefix) && access_allows(client, MAY_SEE_HOST, prefix))
        charge_to_host(http_charge(request), prefix);
    else if (http_user(request))
        charge_to_user(http_charge(request), http_user(request));
}

static void on_login(void *request, const mr_error *error) {
    struct caller caller;
    struct http_answer refusal = {0};
    if (!error && http_is_of_dashboard(request)) /* from here on, 401 means a missing right */
        http_keep_login(request);
    if (!error && caller_begin(&caller, request, &refusal)) {
        allow_upload(request, caller.client);
        router_choose_account(request, caller.client);
        caller_end(&caller);
        http_admit(request);
        return;
    }
    if (error && http_host_is_listed(request))
        refusal = router_refusal(request, error);
    else if (error && (error->code == MR_ELOGIN || error->code == MR_EDENIED))
        refusal = router_refusal(request, &unlisted);
    else if (error) /* the login may be valid */
        http_busy(&refusal);
    http_reply(request, &refusal);
}

static bool user_is(const struct http_request *request, const char *name) {
    return http_user(request) && strcmp(http_user(request), name) == 0;
}

void router_admit(void *ctx, struct http_request *request) {
    const char *path = http_path(request);
    bool listed = http_host_is_listed(request), logs_out = strcmp(path, LOGOUT_PATH) == 0;
    bool logged_out = user_is(request, LOGOUT_USER) && !http_password(request)[0];
    if (router.open_start_page && listed && !http_user(request) && strcmp(path, "/") == 0) {
        struct http_answer page = {.status = 200};
        router.handlers->page(path, &page);
        http_reply(request, &page);
        return;
    }
    if (logs_out && logged_out)
        http_set_challenge(request, NULL);
    /* Some tools send their login only to RabbitMQ's realm. A browser would keep a login for each realm. */
    bool of_browser = http_is_of_dashboard(request) || http_header(request, "Upgrade-Insecure-Requests");
    if (router_is_management(request) && !of_browser)
        http_set_challenge(request, HTTP_CHALLENGE("RabbitMQ Management"));
    bool well_known = user_is(request, "guest") || user_is(request, USER_ANONYMOUS);
    bool counts = !logs_out && !logged_out && (listed || !well_known);
    char peer[PEER_BYTES];
    http_peer(request, peer, sizeof peer);
    logins_check(router.logins, counts ? http_user(request) : NULL, http_password(request), peer,
                 is_remote(request), on_login, request);
}
