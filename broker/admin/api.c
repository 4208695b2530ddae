// SPDX-License-Identifier: Apache-2.0
#include "admin/api.h"

#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "admin/actions.h"
#include "admin/errors.h"
#include "admin/history.h"
#include "admin/lane.h"
#include "admin/lists.h"
#include "admin/mailbox_history.h"
#include "admin/mailbox_metrics.h"
#include "admin/management.h"
#include "admin/messages.h"
#include "base/xalloc.h"
#include "client/json/events.h"
#include "client/json/json.h"
#include "client/json/tally.h"
#include "client/lib/proxy.h"
#include "model/settings.h"
#include "supervisor/child.h"

struct cached {
    char *target; /* user, method, path and arguments */
    unsigned status;
    char *text;
    int64_t at_ms;
};

/* A thread that handles one request after the other. */
struct worker {
    struct api *api;
    struct lane *lane;
    struct cached cached[API_CACHED_MAX];
};

struct snapshot {
    char user[NAME_BYTES_MAX + 1]; /* "": it has all mailboxes */
    const mr_stats *stats;         /* NULL: none */
    int64_t at_ms;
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
    struct worker managers, listers; /* several threads share each, without its cache */
    struct management management;
    _Atomic int64_t changed_ms; /* replies from before the last change are not used again */
    struct worker main;     /* for all other requests; only this thread uses the fields below */
    struct snapshot collected[2]; /* for the history: the last, and the one before */
    struct snapshot snapshots[API_SNAPSHOTS]; /* for requests */
    struct mailbox_history mailbox_history;
    struct history history;
    struct mailbox_metrics mailboxes;
};

static int64_t now_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static bool is_current(const struct api *a, int64_t at_ms) {
    return at_ms > a->changed_ms && now_ms() - at_ms <= API_CACHED_MS;
}

/* ---- paths; each function returns NULL and fills in *error if there is no reply ---- */

static json_t *get_cluster(struct api *a, struct call *c, mr_error *error) {
    const mr_cluster_info *info;
    if (mr_cluster_status(c->client, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    json_t *json = json_cluster(info);
    mr_info_free(info);
    return json;
}

/* Everybody who sees all mailboxes shares the node's statistics, whatever they search for or sort by. */
static const mr_stats *stats_of(struct api *a, struct call *c, mr_error *error) {
    bool all = !a->logins || access_allows(c->client, MAY_SEE_ALL, "");
    const char *user = all ? "" : http_user(c->request);
    struct snapshot *s = a->snapshots;
    for (struct snapshot *other = s; other < a->snapshots + API_SNAPSHOTS && strcmp(s->user, user) != 0; other++)
        if (strcmp(other->user, user) == 0 || other->at_ms < s->at_ms)
            s = other;
    if (strcmp(s->user, user) != 0 || !s->stats || !is_current(a, s->at_ms)) {
        mr_info_free(s->stats);
        *s = (struct snapshot){0};
        if (mr_stats_get(all ? a->client : c->client, NULL, list_budget_ms(), &s->stats, error) != MR_OK)
            return NULL;
        name_copy(s->user, user);
        s->at_ms = now_ms();
    }
    c->since_ms = s->at_ms;
    return s->stats;
}

static json_t *get_mailboxes(struct api *a, struct call *c, mr_error *error) {
    const mr_stats *stats = stats_of(a, c, error);
    const struct snapshot *before = &a->collected[c->since_ms - a->collected[0].at_ms < API_RATE_MS_MIN &&
                                                  a->collected[1].stats];
    return stats ? lists_mailboxes(c, stats, before->stats, (double)(c->since_ms - before->at_ms) / 1000, error)
                 : NULL;
}

static json_t *get_vhosts(struct api *a, struct call *c, mr_error *error) {
    const mr_stats *stats = stats_of(a, c, error);
    return stats ? lists_vhosts(stats) : NULL;
}

static json_t *get_mailbox(struct api *a, struct call *c, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(c->client, c->name, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    json_t *json = json_mailbox(info);
    mr_info_free(info);
    return json;
}

static json_t *get_explanation(struct api *a, struct call *c, mr_error *error) {
    const mr_explanation *explanation;
    if (mr_mailbox_explain(c->client, c->name, API_CALL_MS, &explanation, error) != MR_OK)
        return NULL;
    struct declared_names names = {c->client, API_CALL_MS};
    json_t *json = json_explanation(explanation, &names);
    declared_names_free(&names);
    mr_info_free(explanation);
    return json;
}

static json_t *get_messages(struct api *a, struct call *c, mr_error *error) {
    return messages_get(c, error);
}

/* For those who may see the mailbox. */
static json_t *get_mailbox_history(struct api *a, struct call *c, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(c->client, c->name, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    mr_info_free(info);
    return mailbox_history_json(&a->mailbox_history, c->name);
}

static json_t *get_deaths(struct api *a, struct call *c, mr_error *error) {
    const mr_death_list *list;
    if (mr_node_deaths(c->client, c->name, API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    json_t *json = json_deaths(c->name, list);
    mr_info_free(list);
    return json;
}

static json_t *get_events(struct api *a, struct call *c, mr_error *error) {
    uint32_t most = call_count(c, "limit", API_EVENTS_DEFAULT, EVENTS_COUNT_MAX);
    struct events_reader reader = {0};
    struct events events;
    if (!most)
        return call_invalid(error, "limit", "1 to 1000");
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

static json_t *get_exchanges(struct api *a, struct call *c, mr_error *error) {
    return lists_exchanges(c, error);
}

static json_t *get_connections(struct api *a, struct call *c, mr_error *error) {
    const mr_connection_list *list;
    if (mr_connections(c->client, http_argument(c->request, "node"), API_CALL_MS, &list, error) != MR_OK)
        return NULL;
    json_t *json = json_connections(list);
    mr_info_free(list);
    return json;
}

static json_t *get_history(struct api *a, struct call *c, mr_error *error) {
    return history_json(&a->history);
}

/* It asks no other process. */
static json_t *get_user(struct api *a, struct call *c, mr_error *error) {
    return json_pack("{s:o, s:s, s:b, s:b, s:b}", "name", a->logins ? json_name(http_user(c->request)) : json_null(),
                     "version", mailroom_release, "admin", a->logins && access_allows(c->client, MAY_ADMINISTER, ""),
                     "observe", access_allows(c->client, MAY_OBSERVE, ""), "sees_all",
                     access_allows(c->client, MAY_SEE_ALL, ""));
}

enum audience {
    SEEING_ALL, /* the node asks for them, so the reply may name any mailbox */
    OBSERVERS,  /* the node asks for them */
    AS_USER     /* the gateway decides what this user may see */
};

/* A path is BEFORE, or BEFORE NAME AFTER. */
static const struct path {
    const char *before, *after; /* after NULL: no name */
    json_t *(*get)(struct api *a, struct call *c, mr_error *error);
    enum audience audience;
    action *post; /* instead of `get` */
} routes[] = {
    {"cluster", NULL, get_cluster, OBSERVERS},
    {"history", NULL, get_history, OBSERVERS},
    {"nodes/", "/deaths", get_deaths, OBSERVERS},
    {"events", NULL, get_events, SEEING_ALL},
    {"user", NULL, get_user, AS_USER},
    {"vhosts", NULL, get_vhosts, AS_USER},
    {"mailboxes", NULL, get_mailboxes, AS_USER},
    {"mailboxes/", "", get_mailbox, AS_USER},
    {"mailboxes/", "/explain", get_explanation, AS_USER},
    {"mailboxes/", "/history", get_mailbox_history, AS_USER},
    {"mailboxes/", "/messages", get_messages, AS_USER},
    {"exchanges", NULL, get_exchanges, AS_USER},
    {"connections", NULL, get_connections, AS_USER},
    {"connections/close", NULL, NULL, AS_USER, action_close},
    {"mailboxes/", "/publish", NULL, AS_USER, action_publish},
    {"mailboxes/", "/purge", NULL, AS_USER, action_purge},
    {"mailboxes/", "/redrive", NULL, AS_USER, action_redrive},
    {"mailboxes/", "/origins", NULL, AS_USER, action_origins},
    {"mailboxes/", "/pause", NULL, AS_USER, action_pause},
    {"mailboxes/", "/resume", NULL, AS_USER, action_resume},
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

/* NULL: none. */
static const struct path *route_of(struct call *c) {
    const char *path = http_path(c->request) + strlen(API_PREFIX);
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
        if (matches(&routes[i], path, c))
            return &routes[i];
    return NULL;
}

bool api_admits(struct http_request *request, mr_client *client) {
    const struct path *r = route_of(&(struct call){.request = request});
    if (r && r->audience == AS_USER)
        return true;
    return access_allows(client, r && r->audience == SEEING_ALL ? MAY_SEE_ALL : MAY_OBSERVE, "");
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
        call_invalid(error, "body", "a JSON object");
    else
        json = r->post(c->client, c->name, input, error);
    json_decref(input);
    a->changed_ms = now_ms();
    return json;
}

static char *answer_of(struct api *a, struct call *c, unsigned *status) {
    struct http_request *request = c->request;
    mr_error error = {.code = MR_ENOTFOUND, .advice = MR_FATAL, .text = "no such path below " API_PREFIX};
    json_t *json = NULL;
    const struct path *r = route_of(c);
    if (r && (r->post ? strcmp(http_method(request), "POST") != 0 : http_posted(request) != NULL)) {
        call_invalid(&error, "method", r->post ? "POST" : "GET");
        *status = 405;
        return error_json(&error);
    }
    if (r) {
        bool as_user = r->audience == AS_USER && a->logins;
        error = (mr_error){0};
        c->client = a->client;
        if (as_user)
            c->client = logins_acquire(a->logins, http_user(request), http_password(request), &error);
        if (c->client)
            json = r->post ? post(a, r, c, &error) : r->get(a, c, &error);
        if (as_user && c->client)
            logins_release(a->logins, c->client, error.code);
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
    struct text target = {0};
    text_add(&target, "%s\n%s %s", http_user(request) ? http_user(request) : "", http_method(request),
             http_target(request));
    struct cached *oldest = w->cached;
    for (struct cached *c = w->cached; c < w->cached + API_CACHED_MAX; c++) {
        if (!is_current(w->api, c->at_ms)) {
            free(c->text);
            c->text = NULL;
        }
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

static struct http_answer reply_with(unsigned status, const char *text) {
    struct http_answer answer = {.status = status, .type = "application/json"};
    text_add_bytes(&answer.body, text, strlen(text));
    return answer;
}

static struct http_answer reply_uncached(struct api *a, struct http_request *request) {
    unsigned status;
    char *text = answer_of(a, &(struct call){.request = request}, &status);
    struct http_answer answer = reply_with(status, text);
    free(text);
    return answer;
}

static struct http_answer reply(void *worker, struct http_request *request) {
    struct worker *w = worker;
    if (management_serves(request)) {
        struct http_answer answer = management_answer(&w->api->management, request);
        if (http_posted(request))
            w->api->changed_ms = now_ms();
        return answer;
    }
    if (http_posted(request) || http_argument(request, "at")) /* a whole message is too large to keep */
        return reply_uncached(w->api, request);
    struct cached *c = cached_of(w, request);
    if (!c->text) {
        struct call call = {.request = request};
        const struct path *r = route_of(&call);
        bool lists = r && (r->get == get_mailboxes || r->get == get_vhosts || r->get == get_exchanges);
        if (lists)
            list_budget_take();
        c->text = answer_of(w->api, &call, &c->status);
        if (lists)
            list_budget_return();
        c->at_ms = call.since_ms ? call.since_ms : now_ms();
    }
    return reply_with(c->status, c->text);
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
    const struct snapshot *before = &a->collected[0];
    const mr_stats *stats = NULL;
    mr_info_free(a->collected[1].stats); /* first, because each copy is large */
    if (mr_stats_get(a->client, NULL, list_budget_ms(), &stats, NULL) == MR_OK)
        write_metrics(a, stats);
    if (stats || mr_client_wait(a->client, 0, NULL) == MR_OK)
        list_budget_adapt(stats);
    if (stats && stats->complete) {
        struct tally t = tally_of(stats, before->stats, (double)(now_ms() - before->at_ms) / 1000);
        for (int i = HISTORY_published_per_s; i < HISTORY_ready && before->stats; i++)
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
        mailbox_history_add(&a->mailbox_history, time(NULL), &t);
        tally_free(&t);
    } else {
        rates_set(&a->management.rates, NULL);
        mailbox_history_add(&a->mailbox_history, time(NULL), NULL);
    }
    history_add(&a->history, time(NULL), values);
    a->collected[1] = *before;
    a->collected[0] = (struct snapshot){.stats = stats, .at_ms = now_ms()};
}

/* Returns when to look again. */
static int64_t drop_old_snapshots(struct api *a) {
    int64_t again_ms = INT64_MAX;
    for (struct snapshot *s = a->snapshots; s < a->snapshots + API_SNAPSHOTS; s++)
        if (!is_current(a, s->at_ms)) {
            mr_info_free(s->stats);
            *s = (struct snapshot){0};
        } else {
            again_ms = now_ms() + API_CACHED_MS;
        }
    return again_ms;
}

/* ---- threads ---- */

_Static_assert(API_COLLECT_MS_MAX + API_CALL_MS < API_METRICS_MS,
               "metrics are replaced before they are too old");

static void *run(void *worker) {
    struct worker *w = worker;
    for (int64_t next_ms = now_ms();;) {
        int64_t again_ms = drop_old_snapshots(w->api);
        lane_serve(w->lane, again_ms < next_ms ? again_ms : next_ms);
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
    for (;;)
        lane_serve(w->lane, now_ms() + API_COLLECT_MS_MAX);
    return NULL;
}

void api_handle(void *ctx, struct http_request *request) {
    struct api *a = ctx;
    struct worker *w = &a->main;
    const struct path *r = management_serves(request) ? NULL : route_of(&(struct call){.request = request});
    if (r && r->get == get_user) { /* the dashboard learns from it that the node is there */
        struct http_answer answer = reply_uncached(a, request);
        http_reply(request, &answer);
        return;
    }
    /* The same thread always gets the same path, because it has the cached reply. */
    if (r && (r->get == get_mailbox || r->get == get_explanation || r->get == get_messages)) {
        size_t sum = 0;
        for (const char *at = http_path(request); *at; at++)
            sum += (unsigned char)*at;
        w = &a->explainers[sum % API_EXPLAINERS];
    }
    if (http_posted(request))
        w = &a->changer;
    if (management_serves(request))
        w = management_reads_all(request) ? &a->listers : &a->managers;
    lane_add(w->lane, request);
}

static int start(struct api *a, struct worker *w, void *(*work)(void *worker), unsigned threads) {
    pthread_t thread;
    w->api = a;
    w->lane = lane_new(&(struct lane_options){.threads = threads,
                                              .unsent_bytes = a->management.config->memory_bytes_max / API_UNSENT_SHARE,
                                              .costly = w == &a->listers,
                                              .answer = reply,
                                              .ctx = w});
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
    if (logins) /* only this node knows its own key */
        proxy_stay_home(a->client);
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
        e = start(a, &a->listers, serve, API_LISTERS);
    if (!e)
        return a;
    err_set(detail, ERR_IO, "cannot start a thread: %s", strerror(e));
    return NULL; /* the process ends, because some threads may have been started */
}
