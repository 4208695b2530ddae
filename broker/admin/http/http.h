// SPDX-License-Identifier: Apache-2.0
/*
 * A small HTTP server, based on libmicrohttpd; it runs on the caller's thread. It serves GET and HEAD, and
 * below the prefix of http_defer also POST and PUT with JSON, and DELETE.
 *
 * Pages of other web sites are refused: requests that they start (Origin), and requests for their own
 * host name with our address (Host); a guard decides about the latter. Only open pages are for everybody.
 *
 * Invariants:
 * - A request that has arrived gets exactly one reply. The reply takes over the request's charge.
 * - Only a connection without a complete request is closed to make room, so a health probe gets through.
 * - With a guard, only open pages are served before http_admit.
 */
#ifndef MAILROOM_ADMIN_HTTP_H
#define MAILROOM_ADMIN_HTTP_H

#include <stdbool.h>
#include <stdint.h>

#include "admin/budget/budget.h"
#include "config/config.h"
#include "config/key_texts.h"
#include "base/err.h"
#include "base/units.h"
#include "front/text.h"

#define HTTP_CHALLENGE(realm) "Basic realm=\"" realm "\", charset=\"UTF-8\""
#define HTTP_HOST_ADVICE                                                                                      \
    "use the node's address, or add the name to the configuration as 'advertise: { admin: NAME:PORT }', or to " \
    "MAILROOMD_ADVERTISE_ADMIN"

struct http;

enum {
    HTTP_CONNECTION_BYTES_MAX = 32768, /* for request line and headers */
    HTTP_UPLOAD_BYTES_MAX = 262144,    /* the body of a request, unless the guard allows more */
    HTTP_SMALL_BYTES = 16384,          /* a larger body needs a login before it is read */
    HTTP_IDLE_S = 5                    /* an idle connection is closed after this time */
};

struct http_answer {
    unsigned status;  /* 200 */
    const char *type; /* "text/plain; charset=utf-8" */
    const char *etag; /* in quotes: the browser caches the body until it changes; NULL: no caching */
    struct text body;
    struct text location; /* of what a POST has created; empty: none */
    size_t late_bytes;    /* that late escapes add to the body */
};

/* Makes an empty answer the refusal for too many requests. */
void http_busy(struct http_answer *answer);

/* Fill in *answer, which starts with status 200 and text/plain. False: no such path. */
typedef bool (*http_handler)(void *ctx, const char *path, struct http_answer *answer);

/* A request that gets its reply later. */
struct http_request;
typedef void (*http_async_handler)(void *ctx, struct http_request *request);

/* Like http_handler, for a page that may depend on the login. */
typedef bool (*http_page)(void *ctx, struct http_request *request, struct http_answer *answer);

/* Decides whether a request for a protected page is served: calls http_admit or http_reply, now or later. */
typedef void (*http_guard)(void *ctx, struct http_request *request);

struct http_options {
    struct config_address address;
    http_handler open; /* for everybody */
    http_page page; /* for admitted requests */
    /* Whether `host` is a name of this server. Not called for addresses and localhost. */
    bool (*is_ours)(void *ctx, const char *host);
    http_guard guard; /* NULL: serve all requests */
    void *ctx;
    bool tls; /* HTTPS, with the certificate of http_tls_renew */
};

/* NULL: the address cannot be bound, see *detail. */
struct http *http_open(const struct http_options *options, struct err_detail *detail);
void http_close(struct http *h);
/* Requests below `prefix` that no handler serves are passed to `async_handler`, which replies with
 * http_reply. */
void http_defer(struct http *h, const char *prefix, http_async_handler async_handler, void *ctx);
/* Any thread. Takes ownership of the answer's body; the request is invalid afterwards. */
void http_reply(struct http_request *request, const struct http_answer *answer);
/* Any thread. If both requests read the same with the same login, `other` will share the reply to `request`,
 * and the result is true. */
bool http_join(struct http_request *request, struct http_request *other);
/* For a guard. challenge: a lasting HTTP_CHALLENGE for a 401; NULL: none, so that no browser asks for a login. */
void http_set_challenge(struct http_request *request, const char *challenge);
/* A 401 becomes 403, because a browser would forget its login. */
void http_keep_login(struct http_request *request);
void http_allow_upload(struct http_request *request, size_t bytes);
bool http_host_is_listed(const struct http_request *request);
/* Any thread. Serve the request. */
void http_admit(struct http_request *request);
const char *http_path(const struct http_request *request);
/* Path and arguments as the client has sent them, with their escapes. */
const char *http_target(const struct http_request *request);
/* Decodes a part of that. False: it does not fit, or has a zero byte. */
bool http_unescape(const char *text, size_t size, char *out, size_t capacity);
const char *http_method(const struct http_request *request);
/* The body of a POST, PUT or DELETE; NULL: another method. */
const struct text *http_posted(const struct http_request *request);
/* The body had no room, and was dropped. The async handler must refuse the request. */
bool http_lacks_room(const struct http_request *request);
/* Valid until http_reply. */
struct charge *http_charge(const struct http_request *request);
/* User and password of the request (HTTP Basic); NULL: none. */
const char *http_user(const struct http_request *request);
const char *http_password(const struct http_request *request);
/* The client has closed its connection. */
bool http_given_up(const struct http_request *request);
/* Nobody waits for the reply any more. Never true in a request's first second, because some clients close
 * their sending side and then read. */
bool http_abandoned(const struct http_request *request);
/* "host:port" of the client. */
void http_peer(const struct http_request *request, char *out, size_t size);
/* NULL: missing. */
const char *http_header(const struct http_request *request, const char *name);
static inline bool http_is_of_dashboard(const struct http_request *request) {
    return http_header(request, "X-Mailroom-Dashboard");
}
const char *http_argument(const struct http_request *request, const char *name);
/* Visits the arguments of the query until a visit returns false. value NULL: the argument has no "=". */
typedef bool http_visit(void *ctx, const char *name, const char *value);
bool http_arguments(const struct http_request *request, http_visit *visit, void *ctx);
/* Readable when http_turn has something to do. */
int http_fd(const struct http *h);
/* How long http_turn can wait at most. */
usec_t http_wait(const struct http *h);
void http_turn(struct http *h);
/* The actual port. */
uint16_t http_port(const struct http *h);

/* The number of silent connections that a port keeps. Twice as many may be served. */
unsigned http_room_size(void);

/* Accept TLS 1.2 beside 1.3. Call it before http_open. */
void http_tls_configure(bool allow_1_2, bool always); /* always: tls.clients.always */
/* Copy the certificates and keys. Call it before http_open, and later on the thread of http_turn. */
void http_tls_renew(const struct key_texts *texts);

/* Adds UTF-8 to an answer's body, as the inside of a JSON string. Control characters are escaped only while
 * the body is sent, so the rest of the body must have none. Returns the amount to add to `late_bytes`. */
size_t late_escapes_add(struct text *t, const char *utf8, size_t size);

#endif
