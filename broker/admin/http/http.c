// SPDX-License-Identifier: Apache-2.0
#include "admin/http/http.h"

#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "admin/http/door.h"
#include "admin/http/head.h"
#include "admin/http/late_escapes.h"
#include "admin/http/tls.h"
#include "base/check.h"
#include "base/marked_text.h"
#include "base/xalloc.h"
#include "config/address.h"
#include "wire/loop.h"

/* Closing a connection with unread bytes resets it, so a client that is still sending would miss its 413. */
#define DRAINED_BYTES_MAX (32 * MIB)

enum { IDLE_TURNS_MAX = 16, PIECE_BYTES = 32768 };

/* One answer, for one or more requests. Once they are resumed, only the server's thread uses it. */
struct reply {
    struct http_answer answer;
    unsigned holders;
    struct charge *charge; /* NULL: a page or a short refusal, which need no room */
};

struct http {
    struct MHD_Daemon *daemon;
    struct room room;
    struct door door;
    unsigned idle_turns; /* in a row, without a request to read or answer */
    struct reply *page; /* the last large page of this turn, for further requests; NULL: none */
    char *page_path, *page_user, *page_password; /* of its request */
    int all;     /* an epoll of the daemon's and the door's descriptor, and `replies` */
    int replies; /* eventfd: http_reply was called */
    struct http_options o;
    const char *deferred; /* prefix; NULL: all replies are immediate */
    http_async_handler async_handler;
    void *async_ctx;
};

struct http_request {
    struct http *http;
    struct MHD_Connection *connection;
    char *target, *path; /* path NULL: its head is not complete */
    char method[16];
    char *user, *password; /* see head_login; NULL: none */
    const char *challenge;
    struct reply *reply;   /* NULL: none yet */
    struct http_request *joined; /* the next one that shares the reply */
    usec_t arrived;
    struct charge *charge; /* NULL: it has passed to the reply */
    struct late_cursor sent;
    struct text upload;
    struct text_pieces pieces;
    size_t upload_max;
    bool head_is_read, listed, keeps_login, admitted, post, too_large, no_room;
};

static const char plain[] = "text/plain; charset=utf-8";

/* The browser only runs and loads what this server sends, whatever a message or a name contains. */
static const char *const headers[][2] = {
    {"Content-Security-Policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
     "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
    {"X-Content-Type-Options", "nosniff"},
    {"X-Frame-Options", "DENY"},
    {"Referrer-Policy", "no-referrer"},
};

static struct reply *reply_new(const struct http_answer *answer) {
    struct reply *reply = xmalloc(sizeof *reply);
    *reply = (struct reply){*answer, 1};
    return reply;
}

static struct reply *reply_keep(struct reply *reply) {
    reply->holders++;
    return reply;
}

static void reply_drop(struct reply *reply) {
    if (!reply || --reply->holders)
        return;
    text_free(&reply->answer.body);
    text_free(&reply->answer.location);
    charge_free(reply->charge);
    free(reply);
}

static ssize_t read_piece(void *text, uint64_t at, char *out, size_t room) {
    const struct text *body = text;
    size_t size = body->size - at < room ? body->size - at : room;
    memcpy(out, body->data + at, size);
    return (ssize_t)size;
}

/* Each request has its own response, so libmicrohttpd reads the pieces once and in order. */
static ssize_t read_escaped(void *request, uint64_t at, char *out, size_t capacity) {
    struct http_request *r = request;
    return (ssize_t)late_escapes_read(&r->reply->answer.body, &r->sent, out, capacity);
}

/* A connection sends one piece in a turn. Otherwise each of a crowd would fill its socket's buffer at once. */
static struct MHD_Response *response_of(struct http_request *r, const struct http_answer *a) {
    const struct text *body = &a->body;
    if (a->late_bytes)
        return MHD_create_response_from_callback(body->size + a->late_bytes, PIECE_BYTES, read_escaped, r, NULL);
    if (body->size <= PIECE_BYTES)
        return MHD_create_response_from_buffer(body->size, body->data, MHD_RESPMEM_PERSISTENT);
    return MHD_create_response_from_callback(body->size, PIECE_BYTES, read_piece, (void *)(uintptr_t)body, NULL);
}

/* The body must stay until the request is completed. */
static enum MHD_Result answer_with(struct http_request *r, const struct http_answer *a) {
    const char *known = http_header(r, MHD_HTTP_HEADER_IF_NONE_MATCH);
    bool browser_has_it = a->etag && known && strstr(known, a->etag);
    struct MHD_Response *response = response_of(r, browser_has_it ? &(struct http_answer){0} : a);
    if (!response)
        return MHD_NO;
    if (a->body.size) /* clients choose their parser by the type */
        MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, a->type);
    /* no-cache: the browser may cache it, but has to revalidate it each time */
    MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, a->etag ? "no-cache" : "no-store");
    if (a->etag)
        MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, a->etag);
    if (a->location.size)
        MHD_add_response_header(response, MHD_HTTP_HEADER_LOCATION, a->location.data);
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++)
        MHD_add_response_header(response, headers[i][0], headers[i][1]);
    if (a->status == MHD_HTTP_UNAUTHORIZED && r->challenge)
        MHD_add_response_header(response, MHD_HTTP_HEADER_WWW_AUTHENTICATE, r->challenge);
    unsigned status = a->status == MHD_HTTP_UNAUTHORIZED && r->keeps_login ? MHD_HTTP_FORBIDDEN : a->status;
    enum MHD_Result result =
        MHD_queue_response(r->connection, browser_has_it ? MHD_HTTP_NOT_MODIFIED : status, response);
    MHD_destroy_response(response);
    return result;
}

void http_defer(struct http *h, const char *prefix, http_async_handler async_handler, void *ctx) {
    h->deferred = prefix;
    h->async_handler = async_handler;
    h->async_ctx = ctx;
}

/* the request may be freed right after this */
static void resume(struct http_request *r) {
    int replies = r->http->replies;
    MHD_resume_connection(r->connection);
    eventfd_write(replies, 1);
}

void http_reply(struct http_request *r, const struct http_answer *answer) {
    CHECK(r->charge);
    text_free(&r->upload);
    charge_finish(r->charge, answer->body.size);
    r->reply = reply_new(answer);
    r->reply->charge = r->charge;
    r->charge = NULL;
    for (struct http_request *other = r->joined; other; other = other->joined)
        other->reply = reply_keep(r->reply);
    for (struct http_request *next; r; r = next) {
        next = r->joined;
        resume(r);
    }
}

static bool same_text(const char *a, const char *b) {
    return a && b ? strcmp(a, b) == 0 : a == b;
}

bool http_join(struct http_request *r, struct http_request *other) {
    bool same = !r->post && !other->post && same_text(r->target, other->target) &&
                same_text(r->user, other->user) && same_text(r->password, other->password);
    if (same) {
        other->joined = r->joined;
        r->joined = other;
    }
    return same;
}

void http_set_challenge(struct http_request *r, const char *challenge) {
    r->challenge = challenge;
}

void http_keep_login(struct http_request *r) {
    r->keeps_login = true;
}

void http_allow_upload(struct http_request *r, size_t bytes) {
    r->upload_max = bytes;
}

void http_admit(struct http_request *r) {
    r->admitted = true;
    resume(r);
}

const char *http_path(const struct http_request *r) {
    return r->path;
}

const char *http_target(const struct http_request *r) {
    return r->target;
}

bool http_unescape(const char *text, size_t size, char *out, size_t capacity) {
    char *copy = xmalloc(size + 1);
    *(char *)mempcpy(copy, text, size) = 0;
    size = MHD_http_unescape(copy);
    bool valid = size < capacity && strlen(copy) == size;
    if (valid)
        memcpy(out, copy, size + 1);
    free(copy);
    return valid;
}

const char *http_method(const struct http_request *r) {
    return r->method;
}

const char *http_argument(const struct http_request *r, const char *name) {
    return MHD_lookup_connection_value(r->connection, MHD_GET_ARGUMENT_KIND, name);
}

struct visitor {
    http_visit *visit;
    void *ctx;
    bool goes_on;
};

static enum MHD_Result visit_argument(void *visitor, enum MHD_ValueKind kind, const char *name, const char *value) {
    struct visitor *v = visitor;
    v->goes_on = v->visit(v->ctx, name, value);
    return v->goes_on ? MHD_YES : MHD_NO;
}

bool http_arguments(const struct http_request *r, http_visit *visit, void *ctx) {
    struct visitor v = {visit, ctx, true};
    MHD_get_connection_values(r->connection, MHD_GET_ARGUMENT_KIND, visit_argument, &v);
    return v.goes_on;
}

const struct text *http_posted(const struct http_request *r) {
    return r->post ? &r->upload : NULL;
}

bool http_lacks_room(const struct http_request *r) {
    return r->no_room;
}

struct charge *http_charge(const struct http_request *r) {
    return r->charge;
}

const char *http_user(const struct http_request *r) {
    return r->user;
}

const char *http_password(const struct http_request *r) {
    return r->password;
}

bool http_given_up(const struct http_request *r) {
    struct pollfd p = {MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd,
                       POLLRDHUP};
    return poll(&p, 1, 0) > 0;
}

bool http_abandoned(const struct http_request *r) {
    while (r && clock_now() - r->arrived > USEC_S && http_given_up(r))
        r = r->joined;
    return !r;
}

void http_peer(const struct http_request *r, char *out, size_t size) {
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const struct sockaddr_in *four = (const void *)info->client_addr;
    const struct sockaddr_in6 *six = (const void *)info->client_addr;
    char host[INET6_ADDRSTRLEN];
    if (four->sin_family == AF_INET)
        snprintf(out, size, "%s:%u", inet_ntop(AF_INET, &four->sin_addr, host, sizeof host),
                 ntohs(four->sin_port));
    else
        snprintf(out, size, "[%s]:%u", inet_ntop(AF_INET6, &six->sin6_addr, host, sizeof host),
                 ntohs(six->sin6_port));
}

bool http_host_is_listed(const struct http_request *r) {
    return r->listed;
}

const char *http_header(const struct http_request *r, const char *name) {
    return head_value(r->connection, name);
}

/* ---- refusals ---- */

static struct reply *refusal(unsigned status, const char *text) {
    struct http_answer a = {.status = status, .type = plain};
    text_add(&a.body, "%s\n", text);
    return reply_new(&a);
}

static struct reply *refusal_of_size(const struct http_request *r) {
    char text[64];
    snprintf(text, sizeof text, "the request is larger than %zu bytes", r->upload_max);
    return refusal(MHD_HTTP_CONTENT_TOO_LARGE, text);
}

void http_busy(struct http_answer *a) {
    a->status = MHD_HTTP_SERVICE_UNAVAILABLE;
    a->type = "application/json";
    text_add(&a->body, "{\"error\":{\"code\":\"BUSY\",\"text\":\"too many requests at the same "
                       "time\",\"retryable\":true}}\n");
}

static bool is_read(const struct http_request *r) {
    return strcmp(r->method, MHD_HTTP_METHOD_GET) == 0 || strcmp(r->method, MHD_HTTP_METHOD_HEAD) == 0;
}

/* NULL: whoever has sent the request, its form is right. */
static struct reply *refusal_of_form(const struct http_request *r) {
    bool is_post = strcmp(r->method, MHD_HTTP_METHOD_POST) == 0;
    if (!r->post && !is_read(r)) {
        char text[64];
        snprintf(text, sizeof text, "method %s is not allowed, expected GET", r->method);
        return refusal(MHD_HTTP_METHOD_NOT_ALLOWED, text);
    }
    if (strstr(r->target, "%00")) /* the decoded path or argument would end there */
        return refusal(MHD_HTTP_BAD_REQUEST, "the address has %00, expected no zero byte");
    if (!r->listed && !r->http->o.guard)
        return refusal(MHD_HTTP_MISDIRECTED_REQUEST, "unknown name in the Host header: " HTTP_HOST_ADVICE);
    if (!head_is_same_site(r->connection, r->post))
        return refusal(MHD_HTTP_FORBIDDEN, "requests from other web sites are refused");
    if ((r->upload.size || is_post) && !head_type_is_safe(r->connection, is_post))
        return refusal(MHD_HTTP_UNSUPPORTED_MEDIA_TYPE, "expected the header 'Content-Type: application/json'");
    return NULL;
}

/* ---- room for connections ---- */

static struct guest *guest_of(struct MHD_Connection *connection) {
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static void on_connection(void *ctx, struct MHD_Connection *connection, void **state,
                          enum MHD_ConnectionNotificationCode what) {
    struct http *h = ctx;
    if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
        room_leave(&h->room, *state);
        return;
    }
    int fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    *state = room_enter(&h->room, fd,
                        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr);
}

/* Until resume(). False: too many wait. */
static bool suspend(struct http *h, struct http_request *r, enum guest_state state) {
    bool fits = room_move(&h->room, guest_of(r->connection), state);
    if (fits)
        MHD_suspend_connection(r->connection);
    return fits;
}

/* ---- requests ---- */

static bool is_deferred(const struct http *h, const char *path) {
    return h->deferred && strncmp(path, h->deferred, strlen(h->deferred)) == 0;
}

static void forget_page(struct http *h) {
    reply_drop(h->page);
    free(h->page_path);
    free(h->page_user);
    if (h->page_password)
        explicit_bzero(h->page_password, strlen(h->page_password));
    free(h->page_password);
    h->page = NULL;
    h->page_path = h->page_user = h->page_password = NULL;
}

/* NULL: there is no such page. A turn writes a large page, such as the metrics, only once for a login. */
static struct reply *page_of(struct http *h, struct http_request *r) {
    struct http_answer a = {.status = MHD_HTTP_OK, .type = plain};
    if (same_text(h->page_path, r->path) && same_text(h->page_user, r->user) && same_text(h->page_password, r->password))
        return reply_keep(h->page);
    if (!h->o.page(h->o.ctx, r, &a))
        return NULL;
    struct reply *page = reply_new(&a);
    if (!a.etag && a.body.size > HTTP_SMALL_BYTES) {
        forget_page(h);
        h->page = reply_keep(page);
        h->page_path = xstrdup(r->path);
        h->page_user = r->user ? xstrdup(r->user) : NULL;
        h->page_password = r->password ? xstrdup(r->password) : NULL;
    }
    return page;
}

static bool needs_guard(const struct http_request *r) {
    return r->http->o.guard && !r->admitted && !r->reply;
}

/* NULL: the request is suspended, and belongs to the guard. Under an unlisted name, strangers learn nothing else. */
static struct reply *ask_guard(struct http *h, struct http_request *r) {
    struct reply *refused = r->listed ? refusal_of_form(r) : NULL;
    if (refused)
        return refused;
    r->user = head_login(r->connection, &r->password);
    suspend(h, r, GUEST_LOGIN);
    h->o.guard(h->o.ctx, r);
    return NULL;
}

/* NULL: the request is suspended, and belongs to the guard or the async handler. */
static struct reply *answer(struct http *h, struct http_request *r) {
    struct http_answer a = {.status = MHD_HTTP_OK, .type = plain};
    if (is_read(r) && !strstr(r->target, "%00") && h->o.open(h->o.ctx, r->path, &a))
        return reply_new(&a);
    if (needs_guard(r))
        return ask_guard(h, r);
    struct reply *refused = refusal_of_form(r);
    if (refused)
        return refused;
    if (r->post && r->too_large)
        return refusal_of_size(r);
    struct reply *page = r->post ? NULL : page_of(h, r);
    if (page)
        return page;
    if (!is_deferred(h, r->path)) {
        a.status = MHD_HTTP_NOT_FOUND;
        text_add(&a.body, "page not found\n");
    } else if (!suspend(h, r, GUEST_SERVED)) {
        http_busy(&a);
    } else {
        h->async_handler(h->async_ctx, r);
        return NULL;
    }
    return reply_new(&a);
}

static bool announces_more(const struct http_request *r, uint64_t most) {
    const char *length = http_header(r, MHD_HTTP_HEADER_CONTENT_LENGTH);
    uint64_t bytes;
    return length && number_parse(length, &bytes) && bytes > most;
}

/* Before the body is read. A large one needs a login first, which may raise the limit. False: the request is suspended,
 * and comes here again. */
static bool on_head(struct http *h, struct http_request *r) {
    size_t small = r->post ? HTTP_SMALL_BYTES : r->upload_max;
    bool may_be_large = announces_more(r, small) || http_header(r, MHD_HTTP_HEADER_TRANSFER_ENCODING);
    if (may_be_large && needs_guard(r)) {
        struct reply *refused = ask_guard(h, r);
        if (!refused)
            return false;
        r->reply = refused;
    }
    if (!r->reply && announces_more(r, r->upload_max))
        r->reply = refusal_of_size(r);
    r->head_is_read = true;
    return true;
}

/* A client may send a whole URL, as to a proxy. */
static const char *without_host(const char *target) {
    const char *scheme_end = target[0] == '/' ? NULL : strstr(target, "://");
    const char *path = scheme_end ? strchr(scheme_end + 3, '/') : target;
    return path ? path : "/";
}

/* Decodes the body as it arrives, so that limits count what the parser gets. Bytes that cannot be decoded
 * stay as they are, and are no JSON. */
static void add_upload(struct http_request *r, const char *piece, size_t size) {
    char left[4];
    text_add_bytes(&r->upload, piece, size);
    size += r->pieces.left;
    size_t start = r->upload.size - size;
    r->pieces.more = true;
    char *text = marked_text_decode(r->upload.data + start, &size, &r->pieces);
    if (!text) {
        r->pieces = (struct text_pieces){.encoding = ""};
        return;
    }
    memcpy(left, r->upload.data + r->upload.size - r->pieces.left, r->pieces.left);
    r->upload.size = start;
    text_add_bytes(&r->upload, text, size);
    text_add_bytes(&r->upload, left, r->pieces.left);
    free(text);
}

static void take_upload(struct http_request *r, const char *piece, size_t size) {
    r->too_large |= r->upload.size + size > r->upload_max;
    if (!r->post || r->reply || r->too_large || r->no_room)
        return;
    if (charge_body(r->charge, r->upload.size + size)) {
        add_upload(r, piece, size);
        return;
    }
    r->no_room = true;
    text_free(&r->upload);
    charge_finish(r->charge, 0);
}

/* The result is the request's state. Only here the target still has its escapes. */
static void *on_target(void *ctx, const char *target, struct MHD_Connection *connection) {
    struct http_request *r = xcalloc(1, sizeof *r);
    r->connection = connection;
    r->http = ctx;
    r->charge = charge_new();
    r->arrived = clock_now();
    r->target = xstrdup(without_host(target ? target : ""));
    r->upload_max = HTTP_UPLOAD_BYTES_MAX;
    r->challenge = HTTP_CHALLENGE("mailroom");
    return r;
}

/* libmicrohttpd calls this for the request's head, for each piece of its body, at its end, and when a
 * suspended one is resumed. */
static enum MHD_Result on_access(void *ctx, struct MHD_Connection *connection, const char *path,
                                 const char *method, const char *version, const char *upload,
                                 size_t *upload_size, void **state) {
    struct http *h = ctx;
    struct http_request *r = *state;
    h->idle_turns = 0;
    room_move(&h->room, guest_of(connection), GUEST_SILENT);
    if (!r->path) {
        r->path = xstrdup(without_host(path));
        snprintf(r->method, sizeof r->method, "%s", method);
        r->post = is_deferred(h, r->path) &&
                  (strcmp(method, MHD_HTTP_METHOD_POST) == 0 || strcmp(method, MHD_HTTP_METHOD_PUT) == 0 ||
                   strcmp(method, MHD_HTTP_METHOD_DELETE) == 0);
        r->listed = head_host_is_listed(connection, &h->o);
    }
    if (!r->head_is_read) {
        bool skips_body = http_header(r, MHD_HTTP_HEADER_EXPECT) || announces_more(r, DRAINED_BYTES_MAX);
        if (!on_head(h, r) || !r->reply || !skips_body)
            return MHD_YES;
    }
    if (*upload_size > 0) {
        take_upload(r, upload, *upload_size);
        *upload_size = 0;
        return MHD_YES;
    }
    struct reply *reply = r->reply ? r->reply : answer(h, r);
    if (!reply)
        return MHD_YES;
    r->reply = reply;
    bool trusted = r->admitted || !h->o.guard;
    if (trusted)
        room_move(&h->room, guest_of(connection), GUEST_SERVED);
    return answer_with(r, &reply->answer);
}

static void on_completed(void *ctx, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode how) {
    struct http_request *r = *state;
    if (!r)
        return;
    room_move(&r->http->room, guest_of(connection), GUEST_SILENT);
    text_free(&r->upload);
    charge_free(r->charge);
    reply_drop(r->reply);
    if (r->password)
        explicit_bzero(r->password, strlen(r->password));
    free(r->user);
    free(r->target);
    free(r->path);
    free(r);
    *state = NULL;
}

struct http *http_open(const struct http_options *options, struct err_detail *detail) {
    const struct config_address *address = &options->address;
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found;
    char port[8];
    snprintf(port, sizeof port, "%u", address->port);
    int e = getaddrinfo(address->host, port, &hints, &found);
    if (e) {
        err_set(detail, ERR_INVALID, "listen.admin %s: %s", address->text, gai_strerror(e));
        return NULL;
    }
    struct http *h = xcalloc(1, sizeof *h);
    h->o = *options;
    unsigned flags = MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | (h->o.tls ? MHD_USE_TLS : 0) |
                     (found->ai_family == AF_INET6 ? MHD_USE_DUAL_STACK : 0);
    h->daemon = MHD_start_daemon(
        flags, 0, NULL, NULL, on_access, h, MHD_OPTION_SOCK_ADDR, found->ai_addr, MHD_OPTION_CONNECTION_LIMIT,
        5 * http_room_size() /* more than the room admits */,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, h, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)HTTP_CONNECTION_BYTES_MAX, MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL,
        MHD_OPTION_URI_LOG_CALLBACK, on_target, h,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)HTTP_IDLE_S, MHD_OPTION_HTTPS_PRIORITIES,
        http_tls_priorities(), MHD_OPTION_HTTPS_CERT_CALLBACK2, http_tls_find, MHD_OPTION_END);
    freeaddrinfo(found);
    if (!h->daemon) {
        err_set(detail, ERR_IO, "cannot listen on %s: %s", address->text, strerror(errno));
        free(h);
        return NULL;
    }
    struct epoll_event readable = {.events = EPOLLIN};
    int own = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    h->all = epoll_create1(EPOLL_CLOEXEC);
    h->replies = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    CHECK(h->all >= 0 && h->replies >= 0);
    CHECK(epoll_ctl(h->all, EPOLL_CTL_ADD, h->replies, &readable) == 0);
    CHECK(epoll_ctl(h->all, EPOLL_CTL_ADD, own, &readable) == 0);
    door_open(&h->door, h->daemon, &h->room);
    CHECK(epoll_ctl(h->all, EPOLL_CTL_ADD, h->door.fd, &readable) == 0);
    return h;
}

void http_close(struct http *h) {
    MHD_stop_daemon(h->daemon);
    door_close(&h->door);
    close(h->all);
    close(h->replies);
    free(h);
}

int http_fd(const struct http *h) {
    return h->all;
}

usec_t http_wait(const struct http *h) {
    MHD_UNSIGNED_LONG_LONG ms;
    usec_t daemon = MHD_get_timeout(h->daemon, &ms) == MHD_YES ? (usec_t)ms * USEC_MS : USEC_NEVER;
    /* libmicrohttpd 0.9.75 never wants to wait during a TLS handshake. New bytes still wake the loop at once. */
    bool spins = h->o.tls && daemon == 0 && h->idle_turns > IDLE_TURNS_MAX;
    if (spins)
        daemon = 2 * USEC_MS;
    usec_t door = door_wait(&h->door);
    return door < daemon ? door : daemon;
}

void http_turn(struct http *h) {
    eventfd_t count;
    eventfd_read(h->replies, &count);
    h->idle_turns = h->room.counts[GUEST_SERVED] ? 0 : h->idle_turns + 1;
    door_turn(&h->door);
    MHD_run(h->daemon);
    forget_page(h);
}

uint16_t http_port(const struct http *h) {
    return MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_BIND_PORT)->port;
}
