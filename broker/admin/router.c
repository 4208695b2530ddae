// SPDX-License-Identifier: Apache-2.0
#include "admin/router.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "admin/api.h"
#include "admin/errors.h"
#include "base/log.h"

enum { PEER_BYTES = CONFIG_HOST_BYTES_MAX + 9 };

static struct logins *logins;
static mr_client *own_client;

void router_start(struct logins *all, mr_client *own) {
    logins = all;
    own_client = own;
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

static struct http_answer refusal_of(struct http_request *request, const mr_error *error) {
    if (router_is_management(request))
        return management_refusal(request, error);
    struct http_answer answer = {.status = error_status(error), .type = "application/json"};
    char *text = error_json(error);
    text_add(&answer.body, "%s", text);
    free(text);
    return answer;
}

static bool may_request(mr_client *client, struct http_request *request, mr_error *error) {
    bool metrics = strcmp(http_path(request), "/metrics") == 0;
    enum user_action action = metrics ? MAY_OBSERVE : MAY_ASK;
    if (bytes_start_with(bytes_text(http_path(request)), API_PREFIX))
        action = api_terms_of(request).action;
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

/* The rights are checked each time, because they may change while a request waits for a worker. */
bool caller_begin(struct caller *c, struct http_request *request, struct http_answer *refusal) {
    char peer[PEER_BYTES];
    mr_error error = {0};
    *c = (struct caller){own_client};
    if (!logins)
        return true;
    http_peer(request, peer, sizeof peer);
    c->client = logins_acquire(logins, http_user(request), http_password(request), peer, &error);
    if (!c->client || !may_request(c->client, request, &error)) {
        caller_end(c);
        *refusal = refusal_of(request, &error);
        return false;
    }
    struct access access = access_of(c->client);
    snprintf(c->identity, sizeof c->identity, "%d %" PRIx64 " %s", access.of_node, access.rights,
             http_user(request));
    return true;
}

void caller_end(struct caller *c) {
    if (logins && c->client)
        logins_release(logins, c->client);
}

static void on_login(void *request, const mr_error *error) {
    struct caller caller;
    struct http_answer refusal;
    if (error) {
        refusal = refusal_of(request, error);
    } else if (caller_begin(&caller, request, &refusal)) {
        caller_end(&caller);
        http_admit(request);
        return;
    }
    http_reply(request, &refusal);
}

void router_admit(void *ctx, struct http_request *request) {
    char peer[PEER_BYTES];
    http_peer(request, peer, sizeof peer);
    logins_check(logins, http_user(request), http_password(request), peer, on_login, request);
}
