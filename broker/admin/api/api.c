// SPDX-License-Identifier: Apache-2.0
#include "admin/api/api.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "admin/api/actions.h"
#include "admin/api/lists.h"
#include "admin/api/messages.h"
#include "admin/api/own_rights.h"
#include "admin/management/management.h"
#include "admin/router/router.h"
#include "base/check.h"
#include "base/now.h"
#include "base/xalloc.h"
#include "client/json/events.h"
#include "client/json/json.h"
#include "client/lib/admin/admin.h"
#include "client/lib/proxy/proxy.h"
#include "model/settings/settings.h"
#include "supervisor/child.h"

struct api_terms {
    enum user_action action; /* MAY_ASK: it runs on the user's connection; otherwise on the node's */
    enum api_work work;
};

struct snapshot {
    char identity[sizeof(struct caller){0}.identity]; /* "": it has all mailboxes */
    const struct status_list *stats;                  /* NULL: none */
    int64_t at_ms;
};

struct api {
    mr_client *client;
    struct logins *logins; /* NULL: nobody has to log in */
    struct collector *collector;
    _Atomic int64_t changed_ms;               /* replies from before the last change are not used again */
    struct snapshot snapshots[API_SNAPSHOTS]; /* only for the thread of WORK_MAIN and WORK_LIST */
};

void api_note_change(struct api *a) {
    a->changed_ms = now_ms();
}

bool api_is_current(const struct api *a, int64_t at_ms) {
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
static const struct status_list *stats_of(struct api *a, struct call *c, mr_error *error) {
    bool all = !a->logins || access_allows(c->client, MAY_SEE_ALL, "");
    const char *identity = all ? "" : c->identity;
    struct snapshot *s = a->snapshots;
    for (struct snapshot *other = s;
         other < a->snapshots + API_SNAPSHOTS && strcmp(s->identity, identity) != 0; other++)
        if (strcmp(other->identity, identity) == 0 || other->at_ms < s->at_ms)
            s = other;
    if (strcmp(s->identity, identity) != 0 || !s->stats || !api_is_current(a, s->at_ms)) {
        mr_info_free(s->stats);
        *s = (struct snapshot){0};
        if (internal_status(all ? a->client : c->client, list_budget_ms(), &s->stats, error) != MR_OK)
            return NULL;
        snprintf(s->identity, sizeof s->identity, "%s", identity);
        s->at_ms = now_ms();
    }
    c->since_ms = s->at_ms;
    return s->stats;
}

static json_t *get_mailboxes(struct api *a, struct call *c, mr_error *error) {
    const struct status_list *stats = stats_of(a, c, error);
    if (!stats)
        return NULL;
    double seconds;
    struct tally_marks *before = collector_marks(a->collector, stats, c->since_ms, &seconds);
    json_t *json = lists_mailboxes(c, stats, before, seconds, error);
    free(before);
    return json;
}

static json_t *get_vhosts(struct api *a, struct call *c, mr_error *error) {
    return lists_vhosts(c, error);
}

static json_t *get_mailbox(struct api *a, struct call *c, mr_error *error) {
    const mr_mailbox_info *info;
    if (mr_mailbox_show(c->client, c->name, API_CALL_MS, &info, error) != MR_OK)
        return NULL;
    struct long_keys keys;
    long_keys_find(c->client, info, KEYS_LONGEST, &keys);
    json_t *json = json_mailbox(info, &keys);
    mr_info_free(info);
    return json;
}

static json_t *get_settings_table(struct api *a, struct call *c, mr_error *error) {
    return setting_texts_table();
}

static json_t *get_mailbox_settings(struct api *a, struct call *c, mr_error *error) {
    return setting_texts_of_mailbox(c->client, c->name, error);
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
    return collector_mailbox_history(a->collector, c->name);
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
    return lists_connections(c, error);
}

static json_t *get_history(struct api *a, struct call *c, mr_error *error) {
    return collector_history(a->collector);
}

/* It asks no other process. */
static json_t *get_user(struct api *a, struct call *c, mr_error *error) {
    return json_pack("{s:o, s:s, s:b, s:b, s:b}", "name",
                     a->logins ? json_name(http_user(c->request)) : json_null(), "version", mailroom_release,
                     "admin", a->logins && access_allows(c->client, MAY_ADMINISTER, ""), "observe",
                     access_allows(c->client, MAY_OBSERVE, ""), "sees_all",
                     access_allows(c->client, MAY_SEE_ALL, ""));
}

static json_t *get_rights(struct api *a, struct call *c, mr_error *error) {
    return own_rights(c, error);
}

static const struct path {
    const char *pattern; /* see router_matches */
    struct api_terms terms;
    json_t *(*get)(struct api *a, struct call *c, mr_error *error);
    action *post; /* instead of `get` */
} routes[] = {
    {"v1/cluster", {MAY_OBSERVE}, get_cluster},
    {"v1/history", {MAY_OBSERVE}, get_history},
    {"v1/nodes/K/deaths", {MAY_OBSERVE}, get_deaths},
    {"v1/events", {MAY_SEE_ALL}, get_events},
    {"v1/user", {MAY_ASK, WORK_AT_ONCE}, get_user}, /* the dashboard learns from it that the node is there */
    {"v1/rights", {MAY_ASK}, get_rights},
    {"v1/settings", {MAY_ASK}, get_settings_table},
    {"v1/vhosts", {MAY_ASK, WORK_LIST}, get_vhosts},
    {"v1/mailboxes", {MAY_ASK, WORK_LIST}, get_mailboxes},
    {"v1/mailboxes/K", {MAY_ASK, WORK_ONE_MAILBOX}, get_mailbox},
    {"v1/mailboxes/K/explain", {MAY_ASK, WORK_ONE_MAILBOX}, get_explanation},
    {"v1/mailboxes/K/settings", {MAY_ASK, WORK_ONE_MAILBOX}, get_mailbox_settings},
    {"v1/mailboxes/K/history", {MAY_ASK}, get_mailbox_history},
    {"v1/mailboxes/K/messages", {MAY_ASK, WORK_ONE_MAILBOX}, get_messages},
    {"v1/exchanges", {MAY_ASK, WORK_LIST}, get_exchanges},
    {"v1/connections", {MAY_ASK}, get_connections},
    {"v1/connections/close", {MAY_ASK}, .post = action_close},
    {"v1/mailboxes/K/publish", {MAY_ASK}, .post = action_publish},
    {"v1/mailboxes/K/purge", {MAY_ASK, WORK_SEARCH}, .post = action_purge},
    {"v1/mailboxes/K/rewind", {MAY_ASK, WORK_SEARCH}, .post = action_rewind},
    {"v1/mailboxes/K/dispatch", {MAY_ASK}, .post = action_dispatch},
    {"v1/mailboxes/K/set-aside", {MAY_ASK}, .post = action_set_aside},
    {"v1/mailboxes/K/redrive", {MAY_ASK, WORK_REDRIVE}, .post = action_redrive},
    {"v1/mailboxes/K/origins", {MAY_ASK, WORK_REDRIVE}, .post = action_origins},
    {"v1/mailboxes/K/pause", {MAY_ASK}, .post = action_pause},
    {"v1/mailboxes/K/resume", {MAY_ASK}, .post = action_resume},
    {"v1/mailboxes", {MAY_ASK, WORK_DEFINITION}, .post = action_create_mailbox},
    {"v1/mailboxes/K/settings", {MAY_ASK, WORK_DEFINITION}, .post = action_update_mailbox},
    {"v1/mailboxes/K/delete", {MAY_ASK, WORK_DEFINITION}, .post = action_delete_mailbox},
    {"v1/mailboxes/K/bind", {MAY_ASK, WORK_DEFINITION}, .post = action_bind_mailbox},
    {"v1/exchanges", {MAY_ASK, WORK_DEFINITION}, .post = action_create_exchange},
    {"v1/exchanges/K/delete", {MAY_ASK, WORK_DEFINITION}, .post = action_delete_exchange},
    {"v1/exchanges/K/bind", {MAY_ASK, WORK_DEFINITION}, .post = action_bind_exchange},
    {"v1/exchanges/K/unbind", {MAY_ASK, WORK_DEFINITION}, .post = action_unbind},
    {"v1/users", {MAY_ASK, WORK_DEFINITION}, .post = action_store_user},
};

/* Also sets the call's name. NULL: there is no such path. Of a path's two routes, the method chooses. */
static const struct path *route_of(struct call *c) {
    struct management_path path;
    const char *name = path.parts[2];
    if (!management_path_parse(http_target(c->request), &path) || !strrchr(http_path(c->request), '/')[1])
        return NULL;
    if (path.count > 2 && (!name[0] || strchr(name, '/') || strlen(name) >= sizeof c->name))
        return NULL;
    memcpy(c->name, name, sizeof c->name);
    const struct path *found = NULL;
    bool posts = strcmp(http_method(c->request), "POST") == 0;
    for (size_t i = 0; i < sizeof routes / sizeof *routes; i++)
        if (router_matches(routes[i].pattern, &path) && (!found || (posts && routes[i].post)))
            found = &routes[i];
    return found;
}

static struct api_terms terms_of(struct http_request *request) {
    const struct path *r = route_of(&(struct call){.request = request});
    if (r && r->get == get_messages && messages_is_search(request))
        return (struct api_terms){MAY_ASK, WORK_SEARCH};
    return r ? r->terms : (struct api_terms){MAY_OBSERVE};
}

enum user_action api_action_of(struct http_request *request) {
    return terms_of(request).action;
}

enum api_work api_work_of(struct http_request *request) {
    return terms_of(request).work;
}

size_t api_reserve_of(struct http_request *request) {
    const struct path *r = route_of(&(struct call){.request = request});
    if (r && r->get == get_messages)
        return API_PEEK_BYTES;
    if (r && r->post == action_redrive)
        return API_REDRIVE_BYTES;
    return r && r->terms.work == WORK_LIST ? list_budget_bytes() : 0;
}

/* ---- replies ---- */

static bool is_not_dry_run(void *ctx, const char *name, const char *value) {
    return !safeguard_is_dry_run(name) || (value && strcmp(value, "false") == 0);
}

static bool is_without_effect(void *ctx, const char *name, const char *value) {
    return safeguard_is_dry_run(name) && is_not_dry_run(ctx, name, value);
}

static bool wants_dry_run(const struct http_request *request, json_t *input) {
    const char *name;
    json_t *value;
    json_object_foreach(input, name, value) {
        if (safeguard_is_dry_run(name) && !json_is_false(value))
            return true;
    }
    return !http_arguments(request, is_not_dry_run, NULL);
}

/* The reply gets the library's warnings, which the command line would print. */
static json_t *post_with_warnings(action *post, const struct call *c, json_t *input, mr_error *error) {
    json_t *warnings = json_array();
    warnings_direct(json_append_text, warnings);
    const char *name = post == action_store_user ? http_user(c->request) : c->name;
    json_t *reply = post(c->client, name, input, error);
    warnings_direct(NULL, NULL);
    json_array_extend(warnings, json_object_get(reply, "warnings"));
    if (json_array_size(warnings))
        json_object_set(reply, "warnings", warnings);
    json_decref(warnings);
    return reply;
}

static json_t *post(struct api *a, const struct path *r, const struct call *c, mr_error *error) {
    const struct text *body = http_posted(c->request);
    size_t flags = JSON_REJECT_DUPLICATES | (r->post == action_publish ? JSON_ALLOW_NUL : 0);
    json_t *input = body->size ? json_loadb(body->data, body->size, flags, NULL) : json_object(),
           *json = NULL;
    /* A filter in the query must not be ignored, or everything would be purged. */
    bool has_dry_run = r->post == action_purge || r->post == action_rewind ||
                       r->post == action_create_mailbox || r->post == action_update_mailbox;
    bool refuses_query = has_dry_run || r->terms.work == WORK_DEFINITION;
    if (refuses_query && !http_arguments(c->request, is_without_effect, NULL))
        call_invalid(error, "query", "all arguments in the JSON body, also for a dry-run");
    else if (!has_dry_run && wants_dry_run(c->request, input))
        error_of(error, MR_EINVALID, "this request has no dry-run");
    else if (!a->logins)
        error_of(error, MR_EDENIED, ERROR_NEEDS_LOGIN);
    else if (r->post != action_publish && http_given_up(c->request)) /* it must see no later effect */
        error_of(error, MR_ECANCELLED, "the client has closed its connection");
    else if (!json_is_object(input))
        call_invalid(error, "body", "a JSON object");
    else
        json = post_with_warnings(r->post, c, input, error);
    json_decref(input);
    return json;
}

/* The node's client would get warnings that name the mailboxes of all virtual hosts. */
static bool needs_own_client(const struct api *a, const struct path *r, const struct caller *caller) {
    if (r->get == get_cluster)
        return a->logins && !access_allows(caller->client, MAY_SEE_ALL, "");
    return r->terms.action == MAY_ASK;
}

char *api_answer(struct api *a, struct http_request *request, const struct caller *caller, unsigned *status,
                 int64_t *since_ms) {
    struct call *c = &(struct call){.request = request, .identity = caller->identity};
    mr_error error = {.code = MR_ENOTFOUND, .advice = MR_FATAL, .text = "no such path below " API_PREFIX};
    json_t *json = NULL;
    const struct path *r = route_of(c);
    if (r && (r->post ? strcmp(http_method(request), "POST") != 0 : http_posted(request) != NULL)) {
        call_invalid(&error, "method", r->post ? "POST" : "GET");
        *status = 405;
        return error_json(&error);
    }
    if (r && r->post && !http_header(request, "Content-Type")) {
        call_invalid(&error, "Content-Type", "application/json");
        *status = 415;
        return error_json(&error);
    }
    if (r) {
        error = (mr_error){0};
        c->client = needs_own_client(a, r, caller) ? caller->client : a->client;
        CHECK(!r->post || c->client == caller->client);
        if (r->terms.work == WORK_LIST)
            list_budget_take(http_charge(request));
        json = r->post ? post(a, r, c, &error) : r->get(a, c, &error);
        if (r->terms.work == WORK_LIST) {
            api_drop_snapshots(a);
            list_budget_return(http_charge(request));
        }
    }
    *since_ms = c->since_ms ? c->since_ms : now_ms();
    *status = error_status(&error);
    if (!json_is_string(json))
        return json ? json_line(json) : error_json(&error);
    char *text = xstrdup(json_string_value(json));
    json_decref(json);
    return text;
}

int64_t api_drop_snapshots(struct api *a) {
    int64_t again_ms = INT64_MAX;
    for (struct snapshot *s = a->snapshots; s < a->snapshots + API_SNAPSHOTS; s++)
        if (!api_is_current(a, s->at_ms) || list_budget_is_tight()) {
            mr_info_free(s->stats);
            *s = (struct snapshot){0};
        } else {
            again_ms = now_ms() + API_CACHED_MS;
        }
    return again_ms;
}

struct api *api_new(mr_client *client, struct logins *logins, struct collector *collector) {
    struct api *a = xcalloc(1, sizeof *a);
    a->client = client;
    a->logins = logins;
    a->collector = collector;
    return a;
}
