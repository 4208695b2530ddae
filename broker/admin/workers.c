// SPDX-License-Identifier: Apache-2.0
#include "admin/workers.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "admin/fair_queue.h"
#include "admin/router/router.h"
#include "base/minmax.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/json/json.h"

enum {
    VALUE_BYTES = 128, /* jansson's memory for each key or value that json_count finds */
    TEXT_COPIES = 3    /* of a body's texts: in the parser, in the value, and in the message */
};

/* Numbers of threads. */
enum {
    EXPLAINERS = 4,
    REDRIVERS = 6,
    SEARCHERS = 6,
    MANAGERS = 6, /* for each kind of management_work, */
    LISTERS = 4   /* except MANAGEMENT_READS_ALL */
};

_Static_assert(LISTERS + API_SNAPSHOTS <= LIST_BUDGET_LISTS_MAX, "the budget counts all lists");

enum { CACHED_MAX = 32, CACHED_BYTES = 2 << 20 }; /* the replies that one thread keeps */

struct cached {
    char *target; /* identity, method, path and arguments */
    unsigned status;
    char *text;
    size_t size; /* of the text */
    int64_t at_ms;
};

/* A thread that handles one request after the other. */
struct worker {
    const struct services *services;
    struct fair_queue *queue;
    struct cached cached[CACHED_MAX];
};

struct workers {
    const struct services *services;
    struct worker explainers[EXPLAINERS];
    struct worker changer;
    struct worker redriver; /* a redrive can take minutes; several threads share it, without its cache */
    struct worker searcher; /* the same for requests that may read a whole mailbox */
    struct worker managers[MANAGEMENT_WORKS]; /* several threads share each, without its cache */
    struct worker main;                       /* for all other requests; it also runs the collector */
};

/* ---- replies ---- */

/* The cached reply for this request; else the oldest entry, emptied. */
static struct cached *cached_of(struct worker *w, struct http_request *request, const char *identity) {
    struct text target = {0};
    text_add(&target, "%s\n%s %s", identity, http_method(request), http_target(request));
    struct cached *oldest = w->cached;
    for (struct cached *c = w->cached; c < w->cached + CACHED_MAX; c++) {
        if (!api_is_current(w->services->api, c->at_ms)) {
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

static size_t cached_bytes(const struct worker *w) {
    size_t sum = 0;
    for (const struct cached *c = w->cached; c < w->cached + CACHED_MAX; c++)
        sum += c->text ? c->size : 0;
    return sum;
}

static struct http_answer reply_of_api(struct worker *w, struct http_request *request,
                                       const struct caller *caller) {
    bool too_large = http_argument(request, "at"); /* a whole message */
    enum api_work work = api_work_of(request);
    bool kept = !http_posted(request) && !too_large && work != WORK_AT_ONCE && work != WORK_SEARCH &&
                work != WORK_DEFINITION;
    struct cached once = {0}, *c = kept ? cached_of(w, request, caller->identity) : &once;
    if (!c->text)
        c->text = api_answer(w->services->api, request, caller, &c->status, &c->at_ms);
    struct http_answer answer = {.status = c->status, .type = "application/json"};
    c->size = strlen(c->text);
    if (kept && cached_bytes(w) <= CACHED_BYTES) {
        text_add_bytes(&answer.body, c->text, c->size);
    } else {
        answer.body = (struct text){c->text, c->size, c->size + 1};
        c->text = NULL;
    }
    return answer;
}

static struct http_answer reply(void *worker, struct http_request *request) {
    struct worker *w = worker;
    struct http_answer answer;
    struct caller caller;
    if (!caller_begin(&caller, request, &answer))
        return answer;
    answer = router_is_management(request)
                 ? management_answer(w->services->management, request, caller.client)
                 : reply_of_api(w, request, &caller);
    caller_review(&caller, request, &answer);
    caller_end(&caller);
    if (http_posted(request)) { /* the change has been made, so its reply is never refused */
        api_note_change(w->services->api);
    } else if (!charge_reply(http_charge(request), answer.body.size)) {
        text_free(&answer.body);
        answer = router_no_room(request);
    }
    return answer;
}

/* ---- threads ---- */

static void *run(void *worker) {
    struct worker *w = worker;
    for (int64_t next_ms = now_ms();;) {
        int64_t again_ms = api_drop_snapshots(w->services->api);
        fair_queue_serve(w->queue, MIN(again_ms, next_ms));
        if (now_ms() < next_ms)
            continue;
        if (w->services->logins)
            logins_sweep(w->services->logins);
        next_ms = collector_run(w->services->collector);
    }
    return NULL;
}

static void *serve(void *worker) {
    enum { IDLE_WAIT_MS = 3600 * 1000 };
    struct worker *w = worker;
    for (;;)
        fair_queue_serve(w->queue, now_ms() + IDLE_WAIT_MS);
    return NULL;
}

/* NULL: it is answered at once. */
static struct worker *worker_for(struct workers *all, struct http_request *request) {
    if (router_is_management(request))
        return &all->managers[management_work_of(request)];
    enum api_work work = api_work_of(request);
    if (work == WORK_SEARCH)
        return &all->searcher;
    if (work == WORK_DEFINITION) /* these wait for the controller, count messages or hash a password */
        return &all->managers[MANAGEMENT_SLOW_CHANGE];
    if (http_posted(request))
        return work == WORK_REDRIVE ? &all->redriver : &all->changer;
    if (work != WORK_ONE_MAILBOX)
        return work == WORK_AT_ONCE ? NULL : &all->main;
    size_t sum = 0; /* the same thread always gets the same path, because it has the cached reply */
    for (const char *at = http_path(request); *at; at++)
        sum += (unsigned char)*at;
    return &all->explainers[sum % EXPLAINERS];
}

static struct need need_of(const struct services *s, struct http_request *request) {
    const struct text *body = http_posted(request);
    struct need need = {0};
    if (body)
        need.input = json_count(body->data, body->size) * VALUE_BYTES + body->size * TEXT_COPIES;
    need.reserve = router_is_management(request) ? management_reserve_of(s->management, request)
                                                 : api_reserve_of(request);
    return need;
}

static struct http_answer refusal_of_size(struct http_request *request, size_t bytes) {
    mr_error error;
    error_of(
        &error, MR_ETOOLARGE,
        "the body would take %zu MiB as parsed JSON, more than limits.memory: send fewer values at a time",
        (size_t)(bytes / MIB));
    return router_refusal(request, &error);
}

void workers_handle(void *ctx, struct http_request *request) {
    struct workers *all = ctx;
    struct worker *w = worker_for(all, request);
    struct need need = need_of(all->services, request);
    struct http_answer answer;
    if (!all->services->logins && !http_posted(request)) /* changes are refused then, and share one account */
        router_choose_account(request, all->services->client);
    if (http_lacks_room(request)) {
        answer = router_no_room(request);
    } else if (need.input > all->services->config->memory_bytes_max) {
        answer = refusal_of_size(request, need.input);
    } else if (!w) {
        answer = reply(&all->main, request);
    } else {
        fair_queue_add(w->queue, request, need);
        return;
    }
    http_reply(request, &answer);
}

static int start(struct workers *all, struct worker *w, void *(*work)(void *worker), unsigned threads) {
    pthread_t thread;
    w->services = all->services;
    w->queue = fair_queue_new(&(struct fair_queue_options){
        .threads = threads,
        .costly = w == &all->managers[MANAGEMENT_READS_ALL] || w == &all->redriver,
        .answer = reply,
        .ctx = w});
    int e = 0;
    while (threads-- && !e)
        e = pthread_create(&thread, NULL, work, w);
    return e;
}

struct workers *workers_start(const struct services *services, struct err_detail *detail) {
    struct workers *all = xcalloc(1, sizeof *all);
    all->services = services;
    int e = start(all, &all->main, run, 1);
    for (int i = 0; i < EXPLAINERS && !e; i++)
        e = start(all, &all->explainers[i], serve, 1);
    if (!e)
        e = start(all, &all->changer, serve, 1);
    if (!e)
        e = start(all, &all->redriver, serve, REDRIVERS);
    if (!e)
        e = start(all, &all->searcher, serve, SEARCHERS);
    for (int i = 0; i < MANAGEMENT_WORKS && !e; i++)
        e = start(all, &all->managers[i], serve, i == MANAGEMENT_READS_ALL ? LISTERS : MANAGERS);
    if (!e)
        return all;
    err_set(detail, ERR_IO, "cannot start a thread: %s", strerror(e));
    return NULL;
}
