// SPDX-License-Identifier: Apache-2.0
/* The way in for both HTTP APIs: a request's login, its path, and the API that answers it. Any thread. */
#ifndef MAILROOM_ADMIN_ROUTER_H
#define MAILROOM_ADMIN_ROUTER_H

#include "admin/http/http.h"
#include "front/logins.h"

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

/* Once, before any request. logins NULL: nobody has to log in, and all use the node's own client. */
void router_start(struct logins *logins, mr_client *own, bool open_start_page);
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

#endif
