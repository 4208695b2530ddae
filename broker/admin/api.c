// SPDX-License-Identifier: Apache-2.0
#include "admin/api.h"

#include <errno.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <utlist.h>

#include "admin/actions.h"
#include "admin/errors.h"
#include "admin/history.h"
#include "admin/mailbox_metrics.h"
#include "admin/management.h"
#include "base/xalloc.h"
#include "client/json/events.h"
#include "client/json/json.h"
#include "client/json/tally.h"

struct waiting {
    struct http_request *request;
    struct waiting *next;
};

struct cached {
    char *target; /* path and arguments */
    unsigned status;
    char *text;
    int64_t at_ms;
};

/* A thread that handles one request after the other. */
struct worker {
    struct api *api;
    pthread_cond_t arrived;
    struct waiting *queue; /* under the api's lock; at most HTTP_CONNECTIONS_MAX */
    struct cached cached[API_CACHED_MAX];
};

struct api {
    mr_client *client;
    struct logins *logins; /* NULL: nobody has to log in */
    pthread_mutex_t lock;
    struct text metrics;            /* under the lock */
    int64_t metrics_ms;             /* under the lock: when they were collected */
    struct api_latencies latencies; /* under the lock */
    struct worker explainers[API_EXPLAINERS];
    struct worker changer;
    struct worker managers; /* API_MANAGERS threads share it, without its cache */
    struct management management;
    _Atomic int64_t changed_ms; /* replies from before the last change are not used again */
    struct worker main;     /* for all other requests; only this thread uses the fields below */
    const mr_stats *before; /* previous statistics for the history; NULL: none */
    int64_t before_ms;
    struct history history;
    struct mailbox_metrics mailboxes;
};

static int64_t now_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* ---- paths; each function returns NULL and fills in *error if there is no reply ---- */

struct call {
    struct http_request *request;
    mr_client *client;
    char name[2 * MR_ERROR_TEXT_BYTES]; /* the NAME in the path */
};

static json_t *get_cluster(struct api *a, const struct call *c, mr_error *error) {
    const mr_cluster_info *info;
    if (mr_cluster_status(c->client, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    json_t *json = json_cluster(info);
    mr_info_free(info);
    return json;
}

static json_t *invalid(mr_error *error, const char *what, const char *expected) {
    error_of(error, MR_EINVALID, "wrong %s, expected %s", what, expected);
    return NULL;
}

/* An argument as a number; 0 if it is invalid or out of range. */
static uint32_t count_argument(const struct call *c, const char *name, uint32_t standard, uint32_t most) {
    const char *text = http_argument(c->request, name);
    char *end = NULL;
    unsigned long value = text ? strtoul(text, &end, 10) : standard;
    return (text && (end == text || *end)) || value > most ? 0 : (uint32_t)value;
}

static json_t *get_mailboxes(struct api *a, const struct call *c, mr_error *error) {
    uint32_t count = count_argument(c, "limit", API_MAILBOXES_DEFAULT, API_MAILBOXES_MAX);
    if (!count)
        return invalid(error, "limit", "1 to 10000");
    const mr_stats *stats;
    if (mr_stats_get(c->client, NULL, API_CALL_MS, &stats, error) != MR_OK)
        return NULL;
    struct tally t = tally_of(stats, a->before, (double)(now_ms() - a->before_ms) / 1000);
    tally_keep(&t, http_argument(c->request, "vhost"));
    json_t *json = tally_json(&t, &(struct tally_query){http_argument(c->request, "sort"),
                                                        http_argument(c->request, "order"),
                                                        http_argument(c->request, "search"), count});
    tally_free(&t);
    mr_info_free(stats);
    return json ? json
                : invalid(
                      error, "sort or order",
                      "sort=attention|name|ready|oldest|published_per_s|delivered_per_s and order=asc|desc");
}

static json_t *get_mailbox(struct api *a, const struct call *c, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(c->client, c->name, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    json_t *json = json_mailbox(info);
    mr_info_free(info);
    return json;
}

static json_t *get_explanation(struct api *a, const struct call *c, mr_error *error) {
    const mr_explanation *explanation;
    if (mr_mailbox_explain(c->client, c->name, API_CALL_MS, &explanation, error) != MR_OK)
        return NULL;
    struct declared_names names = {c->client, API_CALL_MS};
    json_t *json = json_explanation(explanation, &names);
    declared_names_free(&names);
    mr_info_free(explanation);
    return json;
}

static json_t *get_messages(struct api *a, const struct call *c, mr_error *error) {
    uint32_t most = count_argument(c, "count", API_MESSAGES_DEFAULT, API_MESSAGES_MAX);
    const mr_peeked_list *list;
    if (!most)
        return invalid(error, "count", "1 to 100");
    if ((http_argument(c->request, "scheduled")
             ? mr_mailbox_peek_scheduled(c->client, c->name, most, API_MESSAGE_BYTES, API_CALL_MS, &list,
                                         error)
             : mr_mailbox_peek(c->client, c->name, http_argument(c->request, "subscription"), most,
                               API_MESSAGE_BYTES, API_CALL_MS, &list, error)) != MR_OK)
        return NULL;
    json_t *messages = json_array();
    for (size_t i = 0; i < list->count; i++)
        json_array_append_new(messages, json_peeked(c->name, list->messages[i]));
    mr_info_free(list);
    return json_pack("{s:o}", "messages", messages);
}

static json_t *get_deaths(struct api *a, const struct call *c, mr_error *error) {
    const mr_death_list *list;
    if (mr_node_deaths(c->client, c->name, API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    json_t *json = json_deaths(c->name, list);
    mr_info_free(list);
    return json;
}

static json_t *get_events(struct api *a, const struct call *c, mr_error *error) {
    uint32_t most = count_argument(c, "limit", API_EVENTS_DEFAULT, EVENTS_COUNT_MAX);
    struct events_reader reader = {0};
    struct events events;
    if (!most)
        return invalid(error, "limit", "1 to 1000");
    int code = events_next(&reader, c->client, http_argument(c->request, "node"), most, 0, &events, error);
    struct declared_names names = {c->client, API_CALL_MS};
    json_t *list = json_array();
    for (size_t i = 0; i < events.count; i++)
        json_array_append_new(list, json_event(&events.items[i], &names));
    declared_names_free(&names);
    json_t *json = json_pack("{s:s, s:o}", "missing", events.missing, "events", list);
    events_free(&events);
    events_reader_free(&reader);
    if (code == MR_OK)
        return json;
    json_decref(json);
    return NULL;
}

/* The list may be long, so the result is a string with the text of the reply. */
static json_t *get_exchanges(struct api *a, const struct call *c, mr_error *error) {
    const mr_exchange_list *list;
    if (mr_exchanges(c->client, 0, API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    struct declared_names names = {c->client, API_CALL_MS};
    char *line = json_exchanges_line(list, http_argument(c->request, "vhost"), &names);
    declared_names_free(&names);
    mr_info_free(list);
    json_t *json = json_string_nocheck(line);
    free(line);
    return json;
}

static json_t *get_connections(struct api *a, const struct call *c, mr_error *error) {
    const mr_connection_list *list;
    if (mr_connections(c->client, http_argument(c->request, "node"), API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    json_t *json = json_connections(list);
    mr_info_free(list);
    return json;
}

static json_t *get_history(struct api *a, const struct call *c, mr_error *error) {
    return history_json(&a->history);
}

/* A path is BEFORE, or BEFORE NAME AFTER. */
static const struct path {
    const char *before, *after; /* after NULL: no name */
    json_t *(*get)(struct api *a, const struct call *c, mr_error *error);
    bool as_user; /* the gateway decides whether this user may see it */
    action *post; /* instead of `get` */
} routes[] = {
    {"cluster", NULL, get_cluster, false},
    {"mailboxes", NULL, get_mailboxes, false},
    {"history", NULL, get_history, false},
    {"events", NULL, get_events, false},
    {"nodes/", "/deaths", get_deaths, false},
    {"mailboxes/", "", get_mailbox, true},
    {"mailboxes/", "/explain", get_explanation, true},
    {"mailboxes/", "/messages", get_messages, true},
    {"exchanges", NULL, get_exchanges, true},
    {"connections", NULL, get_connections, true},
    {"connections/close", NULL, NULL, true, action_close},
    {"mailboxes/", "/publish", NULL, true, action_publish},
    {"mailboxes/", "/purge", NULL, true, action_purge},
    {"mailboxes/", "/redrive", NULL, true, action_redrive},
    {"mailboxes/", "/origins", NULL, true, action_origins},
    {"mailboxes/", "/pause", NULL, true, action_pause},
    {"mailboxes/", "/resume", NULL, true, action_resume},
};

static bool matches(const struct path *r, const char *path, struct call *c) {
    size_t start = strlen(r->before);
    if (!r->after)
        return strcmp(path, r->before) == 0;
    if (strncmp(path, r->before, start) != 0)
        return false;
    size_t size = strcspn(path + start, "/");
    if (size == 0 || size >= sizeof c->name || strcmp(path + start + size, r->after) != 0)
        return false;
    snprintf(c->name, sizeof c->name, "%.*s", (int)size, path + start);
    return true;
}

/* ---- replies ---- */

static json_t *post(struct api *a, const struct path *r, const struct call *c, mr_error *error) {
    const struct text *body = http_posted(c->request);
    size_t flags = JSON_REJECT_DUPLICATES | (r->post == action_publish ? JSON_ALLOW_NUL : 0);
    json_t *input = body->size ? json_loadb(body->data, body->size, flags, NULL) : json_object(),
           *json = NULL;
    if (!a->logins)
        error_of(error, MR_EDENIED, ERROR_NEEDS_LOGIN);
    else if (r->post != action_publish && http_given_up(c->request)) /* it must see no later effect */
        error_of(error, MR_ECANCELLED, "the client has closed its connection");
    else if (!json_is_object(input))
        invalid(error, "body", "a JSON object");
    else
        json = r->post(c->client, c->name, input, error);
    json_decref(input);
    a->changed_ms = now_ms();
    return json;
}

static char *answer_of(struct api *a, struct http_request *request, unsigned *status) {
    const char *path = http_path(request) + strlen(API_PREFIX);
    struct call call = {.request = request};
    mr_error error = {.code = MR_ENOTFOUND, .advice = MR_FATAL, .text = "no such path below " API_PREFIX};
    json_t *json = NULL;
    const struct path *r = routes, *end = routes + sizeof routes / sizeof *routes;
    while (r < end && !matches(r, path, &call))
        r++;
    if (r < end && (r->post ? strcmp(http_method(request), "POST") != 0 : http_posted(request) != NULL)) {
        invalid(&error, "method", r->post ? "POST" : "GET");
        *status = 405;
        return error_json(&error);
    }
    if (r < end) {
        bool as_user = r->as_user && a->logins;
        error = (mr_error){0};
        call.client = a->client;
        if (as_user)
            call.client = logins_acquire(a->logins, http_user(request), http_password(request), &error);
        if (call.client)
            json = r->post ? post(a, r, &call, &error) : r->get(a, &call, &error);
        if (as_user && call.client)
            logins_release(a->logins, call.client, error.code);
    }
    *status = error_status(&error);
    if (!json_is_string(json))
        return json ? json_line(json) : error_json(&error);
    char *text = xstrdup(json_string_value(json));
    json_decref(json);
    return text;
}

/* The cached reply for this request; else the oldest entry, emptied. */
static struct cached *cached_of(struct worker *w, struct http_request *request) {
    /* Requests with the same target have the same reply. */
    static const char *const arguments[] = {"sort",  "order", "search",    "limit", "subscription",
                                            "count", "node",  "scheduled", "vhost"};
    struct text target = {0};
    text_add(&target, "%s %s", http_user(request) ? http_user(request) : "", http_path(request));
    for (size_t i = 0; i < sizeof arguments / sizeof *arguments; i++) {
        const char *value = http_argument(request, arguments[i]);
        if (value)
            text_add(&target, "?%s=%s", arguments[i], value);
    }
    struct cached *oldest = w->cached;
    for (struct cached *c = w->cached; c < w->cached + API_CACHED_MAX; c++) {
        if (c->target && strcmp(c->target, target.data) == 0) {
            text_free(&target);
            return c;
        }
        oldest = c->at_ms < oldest->at_ms ? c : oldest;
    }
    free(oldest->target);
    free(oldest->text);
    *oldest = (struct cached){.target = target.data};
    return oldest;
}

static void reply(struct worker *w, struct http_request *request) {
    if (w == &w->api->managers) {
        bool changes = http_posted(request);
        management_reply(&w->api->management, request);
        if (changes)
            w->api->changed_ms = now_ms();
        return;
    }
    struct cached *c = cached_of(w, request);
    if (!c->text || http_posted(request) || c->at_ms <= w->api->changed_ms ||
        now_ms() - c->at_ms > API_CACHED_MS) {
        free(c->text);
        c->text = answer_of(w->api, request, &c->status);
        c->at_ms = now_ms();
    }
    struct http_answer answer = {.status = c->status, .type = "application/json"};
    text_add_bytes(&answer.body, c->text, strlen(c->text));
    http_reply(request, &answer);
}

/* ---- history and metrics ---- */

static void write_metrics(struct api *a, const mr_stats *stats) {
    struct text t = {0};
    mailbox_metrics_add(&a->mailboxes, stats, (int64_t)time(NULL) * 1000000, &t);
    pthread_mutex_lock(&a->lock);
    struct text old = a->metrics;
    a->metrics = t;
    a->metrics_ms = now_ms();
    pthread_mutex_unlock(&a->lock);
    text_free(&old);
}

void api_metrics(struct api *a, struct text *out) {
    pthread_mutex_lock(&a->lock);
    if (a->metrics.size && now_ms() - a->metrics_ms < API_METRICS_MS)
        text_add_bytes(out, a->metrics.data, a->metrics.size);
    pthread_mutex_unlock(&a->lock);
}

void api_set_latencies(struct api *a, const struct api_latencies *l) {
    pthread_mutex_lock(&a->lock);
    a->latencies = *l;
    pthread_mutex_unlock(&a->lock);
}

static void collect_metrics(struct api *a) {
    if (a->logins)
        logins_sweep(a->logins);
    double values[HISTORY_SERIES_COUNT] = {NAN, NAN, NAN, NAN};
    pthread_mutex_lock(&a->lock);
    memcpy(&values[HISTORY_receipt_p50_s], &a->latencies, sizeof a->latencies);
    pthread_mutex_unlock(&a->lock);
    const mr_stats *stats = NULL;
    if (mr_stats_get(a->client, NULL, API_CALL_MS, &stats, NULL) == MR_OK)
        write_metrics(a, stats);
    if (stats && stats->complete) {
        struct tally t = tally_of(stats, a->before, (double)(now_ms() - a->before_ms) / 1000);
        for (int i = HISTORY_published_per_s; i < HISTORY_ready && a->before; i++)
            values[i] = 0;
        values[HISTORY_ready] = 0;
        for (size_t i = 0; i < t.count; i++) {
            const struct tally_mailbox *m = &t.mailboxes[i];
            values[HISTORY_published_per_s] += isnan(m->published_per_s) ? 0 : m->published_per_s;
            values[HISTORY_delivered_per_s] += isnan(m->delivered_per_s) ? 0 : m->delivered_per_s;
            values[HISTORY_acked_per_s] += isnan(m->acked_per_s) ? 0 : m->acked_per_s;
            values[HISTORY_ready] +=
                m->stats->without_leader ? NAN : (double)m->ready; /* only a leader knows */
        }
        rates_set(&a->management.rates, &t);
        tally_free(&t);
    } else {
        rates_set(&a->management.rates, NULL);
    }
    history_add(&a->history, time(NULL), values);
    mr_info_free(a->before);
    a->before = stats;
    a->before_ms = now_ms();
}

/* ---- threads ---- */

/* The next request; NULL: none came before `until`. */
static struct http_request *next_request(struct worker *w, int64_t until_ms) {
    struct timespec until = {until_ms / 1000, until_ms % 1000 * 1000000};
    struct http_request *request = NULL;
    pthread_mutex_lock(&w->api->lock);
    while (!w->queue && pthread_cond_timedwait(&w->arrived, &w->api->lock, &until) != ETIMEDOUT)
        ;
    struct waiting *first = w->queue;
    if (first) {
        LL_DELETE(w->queue, first);
        request = first->request;
        free(first);
    }
    pthread_mutex_unlock(&w->api->lock);
    return request;
}

_Static_assert(API_COLLECT_MS_MAX + API_CALL_MS < API_METRICS_MS,
               "metrics are replaced before they are too old");

static void *run(void *worker) {
    struct worker *w = worker;
    for (int64_t next_ms = now_ms();;) {
        struct http_request *request = next_request(w, next_ms);
        if (request)
            reply(w, request);
        if (now_ms() < next_ms)
            continue;
        int64_t start = now_ms();
        collect_metrics(w->api);
        int64_t period = (now_ms() - start) * 100 / API_COLLECT_PERCENT;
        period = period < API_COLLECT_MS_MAX ? period : API_COLLECT_MS_MAX;
        next_ms = start + (period > HISTORY_STEP_S * 1000 ? period : HISTORY_STEP_S * 1000);
    }
    return NULL;
}

static void *serve(void *worker) {
    struct worker *w = worker;
    for (;;) {
        struct http_request *request = next_request(w, now_ms() + API_COLLECT_MS_MAX);
        if (request)
            reply(w, request);
    }
    return NULL;
}

void api_handle(void *ctx, struct http_request *request) {
    struct api *a = ctx;
    struct worker *w = &a->main;
    const char *path = http_path(request);
    size_t size = strlen(path), suffix = strlen("/explain"), sum = 0;
    /* The same thread always explains the same mailbox, because it has the cached reply. */
    if (size > suffix && strcmp(path + size - suffix, "/explain") == 0) {
        for (size_t i = 0; i < size; i++)
            sum += (unsigned char)path[i];
        w = &a->explainers[sum % API_EXPLAINERS];
    }
    if (http_posted(request))
        w = &a->changer;
    if (management_serves(request))
        w = &a->managers;
    struct waiting *last = xcalloc(1, sizeof *last);
    last->request = request;
    pthread_mutex_lock(&a->lock);
    LL_APPEND(w->queue, last);
    pthread_cond_signal(&w->arrived);
    pthread_mutex_unlock(&a->lock);
}

static int start(struct api *a, struct worker *w, void *(*work)(void *worker), int threads) {
    pthread_t thread;
    pthread_condattr_t clock;
    w->api = a;
    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&w->arrived, &clock);
    int e = 0;
    while (threads-- && !e)
        e = pthread_create(&thread, NULL, work, w);
    return e;
}

struct api *api_open(const struct config *config, const char *server, const char *credentials,
                     struct logins *logins, struct err_detail *detail) {
    struct api *a = xcalloc(1, sizeof *a);
    a->logins = logins;
    mr_error error;
    mr_client_options options = {
        .struct_size = sizeof options, .servers = server, .name = "dashboard", .credentials = credentials};
    if (mr_client_open(&options, &a->client, &error) != MR_OK) {
        err_set(detail, ERR_IO, "%s", error.text);
        free(a);
        return NULL;
    }
    pthread_mutex_init(&a->lock, NULL);
    a->management = (struct management){config, a->client, logins, {.lock = PTHREAD_MUTEX_INITIALIZER}};
    int e = start(a, &a->main, run, 1);
    for (int i = 0; i < API_EXPLAINERS && !e; i++)
        e = start(a, &a->explainers[i], serve, 1);
    if (!e)
        e = start(a, &a->changer, serve, 1);
    if (!e)
        e = start(a, &a->managers, serve, API_MANAGERS);
    if (!e)
        return a;
    err_set(detail, ERR_IO, "cannot start a thread: %s", strerror(e));
    return NULL; /* the process ends, because some threads may have been started */
}
