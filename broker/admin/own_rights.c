// SPDX-License-Identifier: Apache-2.0
#include "admin/own_rights.h"

#include <string.h>

#include "admin/api.h"
#include "client/json/json.h"
#include "client/lib/proxy.h"
#include "front/access.h"

static json_t *hosts_to_create_in(const struct call *c, mr_error *error) {
    const mr_vhost_list *list;
    if (proxy_vhosts_known(c->client, NULL, list_budget_ms(), &list, error) != MR_OK)
        return NULL;
    json_t *names = json_array();
    for (size_t i = 0; i < list->count; i++) {
        char prefix[ROUTE_PREFIX_BYTES];
        route_prefix(list->vhosts[i]->name, prefix);
        if (access_may_create(c->client, prefix))
            json_array_append_new(names, json_name(list->vhosts[i]->name));
    }
    mr_info_free(list);
    return json_pack("{s:o}", "creates_in", names);
}

json_t *own_rights(const struct call *c, mr_error *error) {
    static const char *const words[USER_ACTIONS] = {
        [MAY_PUBLISH] = "publish", [MAY_CONSUME] = "consume", [MAY_MANAGE] = "manage",
        [MAY_DRAIN] = "drain",     [MAY_FEED] = "bind_to",    [MAY_BIND_FROM] = "bind_from"};
    struct user_object object = {OBJECT_MAILBOX, http_argument(c->request, "mailbox"),
                                 http_argument(c->request, "queue")};
    if (!object.stored)
        object = (struct user_object){OBJECT_EXCHANGE, http_argument(c->request, "exchange")};
    if (!object.stored)
        return hosts_to_create_in(c, error);
    if (!name_valid(object.stored) || (object.declared && strlen(object.declared) >= ROUTE_NAME_BYTES))
        return call_invalid(error, "mailbox, queue or exchange", "its name");
    json_t *json = json_object();
    for (enum user_action action = 0; action < USER_ACTIONS; action++)
        if (words[action])
            json_object_set_new(json, words[action], json_boolean(access_on(c->client, action, object) == ANSWER_YES));
    return json;
}
