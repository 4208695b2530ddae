// SPDX-License-Identifier: Apache-2.0
/*
 * The way in for both HTTP APIs: a request's login, its path, its account, and the form of a refusal. Any
 * thread.
 *
 * Invariants:
 * - router_start runs once, before any request. The router's state is constant afterwards.
 * - Rights are checked at admission and again by caller_begin, because they may change while a request waits.
 * - Each successful caller_begin is followed by one caller_end.
 */
#ifndef MAILROOM_ADMIN_ROUTER_H
#define MAILROOM_ADMIN_ROUTER_H

#include "admin/http/http.h"
#include "front/access.h"
#include "front/logins.h"
#include "model/route.h"

#define MANAGEMENT_PREFIX "/api/"
#define API_PREFIX        "/api/v1/"

enum { MANAGEMENT_PARTS_MAX = 7, MANAGEMENT_PART_BYTES = 1024 };

struct management_path {
    char parts[MANAGEMENT_PARTS_MAX][MANAGEMENT_PART_BYTES]; /* decoded; "": missing */
    size_t count;
};

/* Pure. target: as in the request line. False: too many parts, or one is too long or has a zero byte. */
bool management_path_parse(const char *target, struct management_path *out);

/* In a pattern, V is a virtual host, N a name of at most 255 bytes, K any text, and T is "q" or "e". */
bool router_matches(const char *pattern, const struct management_path *path);
bool router_is_management(const struct http_request *request);

/* The router's calls into the APIs and the dashboard. */
struct router_handlers {
    /* The right that a request below API_PREFIX needs. */
    enum user_action (*api_action)(struct http_request *request);
    struct http_answer (*management_refusal)(struct http_request *request, const mr_error *error);
    /* Gives the prefix of the path's virtual host. Returns false if the path names none. */
    bool (*management_prefix)(struct management_path *path, char prefix[ROUTE_PREFIX_BYTES]);
    bool (*page)(const char *path, struct http_answer *out);
};

struct router_options {
    const struct router_handlers *handlers;
    struct logins *logins; /* NULL: nobody has to log in, and all use own_client */
    mr_client *own_client;
    bool open_start_page;
};

void router_start(const struct router_options *options);
/* An http_guard. */
void router_admit(void *ctx, struct http_request *request);

/* Charges a request to the virtual host in its path if the user may see that host, and otherwise to the user.
 * router_admit does this itself. */
void router_choose_account(struct http_request *request, mr_client *client);
/* The refusal in the form of the request's API. */
struct http_answer router_refusal(struct http_request *request, const mr_error *error);
struct http_answer router_no_room(struct http_request *request);

/* The sender of an admitted request. */
struct caller {
    mr_client *client;
    char identity[MR_NAME_BYTES_MAX + 24]; /* equal only for logins that get equal replies */
};

/* False: *refusal is the reply. */
bool caller_begin(struct caller *c, struct http_request *request, struct http_answer *refusal);
/* A read that has failed because its login ended meanwhile gets the refusal of that login. */
void caller_review(const struct caller *c, struct http_request *request, struct http_answer *answer);
void caller_end(struct caller *c);

/* ---- a failed call to the cluster as an HTTP response ---- */

#define ERROR_NEEDS_LOGIN "changes need a login, and this node has none: set up tls, or use the command line"

void error_of(mr_error *error, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
unsigned error_status(const mr_error *error);
/* {"error":{...}}, malloc'ed. */
char *error_json(const mr_error *error);

#endif
