// SPDX-License-Identifier: Apache-2.0
#include "admin/api/own_rights.h"

#include <stdlib.h>
#include <string.h>

#include "admin/management/management.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "client/lib/proxy/proxy.h"
#include "front/access.h"
#include "front/declare.h"

static json_t *hosts_to_create_in(const struct call *c, mr_error *error) {
    const mr_vhost_list *list;
    if (proxy_vhosts_known(c->client, NULL, list_budget_ms(), &list, error) != MR_OK)
        return NULL;
    json_t *names = json_array();
    for (size_t i = 0; i < list->count; i++) {
        json_t *name = json_string(list->vhosts[i]->name); /* NULL: it is not UTF-8, so no form can send it */
        if (name && access_somewhere(c->client, MAY_MANAGE, list->vhosts[i]->prefix))
            json_array_append(names, name);
        json_decref(name);
    }
    mr_info_free(list);
    return json_pack("{s:o}", "creates_in", names);
}

static bool is_aside(mr_client *client, const char *mailbox) {
    const mr_resolved *found;
    if (!route_is_aside(mailbox, NULL) ||
        mr_mailbox_resolve(client, mailbox, list_budget_ms(), &found, NULL) != MR_OK)
        return false;
    bool result = found->settings && internal_in_force(found->declared).aside;
    mr_info_free(found);
    return result;
}

/* These two also need a right on their target. */
static void add_moves(mr_client *client, struct user_object mailbox, json_t *may) {
    char queue[ROUTE_NAME_BYTES], address[ROUTE_ADDRESS_BYTES];
    struct queue_names names;
    route_aside(mailbox.stored, mailbox.declared ? mailbox.declared : "", queue, address);
    struct user_object aside = {OBJECT_MAILBOX, address, queue, .aside = true};
    if (route_candidates(address, &names))
        aside.stored = names.escaped[0] ? names.escaped : names.hashed;
    bool sets_aside =
        json_is_true(json_object_get(may, "drain")) && access_on(client, MAY_FEED, aside) == ANSWER_YES;
    /* a permission allows publishing to all queues of a host, or to none */
    bool has_target = json_is_true(json_object_get(may, "publish")) || !access_of(client).imported;
    json_object_set_new(may, "set_aside", json_boolean(sets_aside && !is_aside(client, mailbox.stored)));
    json_object_set_new(may, "redrive",
                        json_boolean(has_target && json_is_true(json_object_get(may, "consume"))));
}

/* A binding also needs a right on its other end. */
static void limit_binding(mr_client *client, const char *stored, json_t *may) {
    char prefix[ROUTE_PREFIX_BYTES] = "";
    memcpy(prefix, stored, route_prefix_size(stored));
    if (!access_somewhere(client, MAY_FEED, prefix))
        json_object_set_new(may, "bind_from", json_false());
    if (!access_somewhere(client, MAY_BIND_FROM, prefix))
        json_object_set_new(may, "bind_to", json_false());
}

static json_t *rights_on_object(mr_client *client, struct user_object object) {
    static const char *const words[USER_ACTIONS] = {
        [MAY_PUBLISH] = "publish", [MAY_CONSUME] = "consume", [MAY_MANAGE] = "manage",
        [MAY_DRAIN] = "drain",     [MAY_FEED] = "bind_to",    [MAY_BIND_FROM] = "bind_from"};
    json_t *may = json_object();
    for (enum user_action action = 0; action < USER_ACTIONS; action++)
        if (words[action])
            json_object_set_new(may, words[action],
                                json_boolean(access_on(client, action, object) == ANSWER_YES));
    limit_binding(client, object.stored, may);
    if (object.kind == OBJECT_MAILBOX)
        add_moves(client, object, may);
    return may;
}

/* Commas separate the names. Invalid names are left out. */
static json_t *rights_on_subscriptions(mr_client *client, struct user_object mailbox, const char *names) {
    json_t *all = json_object();
    char *copy = xstrdup(names), *rest = copy;
    for (int i = 0; rest && i < MAILBOX_SUBSCRIPTIONS_MAX; i++) {
        mailbox.subscription = strsep(&rest, ",");
        if (name_valid(mailbox.subscription))
            json_object_set_new(all, mailbox.subscription, rights_on_object(client, mailbox));
    }
    free(copy);
    return all;
}

json_t *own_rights(const struct call *c, mr_error *error) {
    struct user_object object = {OBJECT_MAILBOX, http_argument(c->request, "mailbox"),
                                 http_argument(c->request, "queue")};
    char exchange[NAME_BYTES_MAX + 1];
    if (call_exchange(c, exchange))
        object = (struct user_object){OBJECT_EXCHANGE, exchange};
    if (!object.stored)
        return hosts_to_create_in(c, error);
    if (!name_valid(object.stored) || (object.declared && strlen(object.declared) >= ROUTE_NAME_BYTES))
        return call_invalid(error, "mailbox, queue or exchange", "its name");
    json_t *json = rights_on_object(c->client, object);
    if (object.kind == OBJECT_EXCHANGE)
        json_object_set_new(json, "name", json_string(object.stored));
    const char *names = http_argument(c->request, "subscriptions");
    if (names && object.kind == OBJECT_MAILBOX)
        json_object_set_new(json, "subscriptions", rights_on_subscriptions(c->client, object, names));
    return json;
}

static bool may_unbind(mr_client *client, const mr_exchange *x, const mr_binding *b, const json_t *shown) {
    struct user_object source = {OBJECT_EXCHANGE, x->name, x->declared.name};
    struct user_object target = {b->to_exchange ? OBJECT_EXCHANGE : OBJECT_MAILBOX, b->mailbox,
                                 json_string_value(json_object_get(shown, "target_declared_name"))};
    return access_on(client, b->to_exchange ? MAY_DRAIN : MAY_BIND_FROM, source) == ANSWER_YES &&
           access_on(client, MAY_FEED, target) == ANSWER_YES;
}

void own_rights_on_bindings(mr_client *client, const mr_exchange_list *list, json_t *exchanges) {
    for (size_t i = 0; i < list->count; i++) {
        const mr_exchange *x = list->exchanges[i];
        json_t *exchange = json_array_get(exchanges, i);
        char vhost[ROUTE_NAME_BYTES];
        route_vhost(x->name, vhost);
        note_escapes(exchange, vhost);
        note_escapes(exchange, x->declared.name);
        for (size_t k = 0; k < x->bindings_count; k++) {
            const mr_binding *b = x->bindings[k];
            json_t *shown = json_array_get(json_object_get(exchange, "bindings"), k);
            char hash[BINDING_HASH_BYTES], *key = properties_key(b->key, binding_hash(b, hash));
            json_object_set_new(shown, "may_unbind", json_boolean(may_unbind(client, x, b, shown)));
            json_object_set_new(shown, "properties_key", json_string(key));
            free(key);
        }
    }
}
