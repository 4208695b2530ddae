// SPDX-License-Identifier: Apache-2.0
#include "client/cli/backup/scope.h"

#include <string.h>

#include "base/expression.h"
#include "client/json/declared.h"
#include "client/json/vhost.h"
#include "model/aside.h"

/* ---- what was asked for ---- */

static const char *queue_of(struct document *d, const char *name) {
    json_t *mailbox = json_object_get(json_object_get(d->root, "mailboxes"), name);
    return route_queue_declared(name, document_text(d, mailbox, "declared-name", ""));
}

const char *scope_find(struct document *d, const char *vhost, const char *typed) {
    json_t *all = json_object_get(d->root, "mailboxes"), *value;
    const char *name;
    if (!declared_is_stored(vhost, typed)) {
        json_object_foreach(all, name, value) {
            if (declared_in_vhost(vhost ? vhost : "/", name) && strcmp(queue_of(d, name), typed) == 0)
                return name;
        }
    }
    return json_object_get(all, typed) && declared_in_vhost(vhost, typed) ? typed : NULL;
}

/* Keeps either the bindings to these mailboxes, or all others. Returns how many are left. */
static size_t filter_bindings(struct document *d, json_t *exchange, json_t *mailboxes, bool keeps_these) {
    json_t *all = json_object_get(exchange, "bindings"), *kept = document_keep(d, json_array(), 0), *binding;
    size_t i;
    json_array_foreach(all, i, binding) {
        bool is_of_these = json_object_get(mailboxes, document_text(d, binding, "mailbox", ""));
        if (is_of_these == keeps_these)
            json_array_append(kept, binding);
    }
    if (json_is_array(all))
        json_object_set(exchange, "bindings", kept);
    return json_array_size(kept);
}

void scope_keep_mailboxes(struct document *d, json_t *only) {
    json_t *mailboxes = json_object(), *exchanges = json_object(), *value;
    const char *name;
    json_object_foreach(only, name, value) {
        json_object_set(mailboxes, name, json_object_get(json_object_get(d->root, "mailboxes"), name));
    }
    json_object_foreach(json_object_get(d->root, "exchanges"), name, value) {
        if (filter_bindings(d, value, only, true))
            json_object_set(exchanges, name, value);
    }
    d->root = document_keep(d, json_pack("{s:o, s:o}", "mailboxes", mailboxes, "exchanges", exchanges), 0);
}

void scope_leave_out(struct document *d, json_t *mailboxes) {
    const char *name;
    json_t *value;
    json_object_foreach(mailboxes, name, value) {
        json_object_del(json_object_get(d->root, "mailboxes"), name);
    }
    json_object_foreach(json_object_get(d->root, "exchanges"), name, value) {
        filter_bindings(d, value, mailboxes, false);
    }
}

static json_t *named_in_host(struct document *d, const char *kind, const char *vhost) {
    json_t *kept = json_object(), *value;
    const char *name;
    json_object_foreach(json_object_get(d->root, kind), name, value) {
        if (declared_in_vhost(vhost, name))
            json_object_set(kept, name, value);
    }
    return kept;
}

void scope_keep_host(struct document *d, const char *vhost) {
    json_t *policies = json_array(), *hosts = json_object(), *policy;
    json_t *mailboxes = named_in_host(d, "mailboxes", vhost);
    json_t *exchanges = named_in_host(d, "exchanges", vhost);
    size_t i;
    json_array_foreach(json_object_get(d->root, "policies"), i, policy) {
        if (strcmp(document_text(d, policy, "vhost", "/"), vhost) == 0)
            json_array_append(policies, policy);
    }
    json_object_set(hosts, vhost, json_object_get(json_object_get(d->root, "vhosts"), vhost));
    bool has_any = json_object_size(mailboxes) || json_object_size(exchanges) || json_array_size(policies) ||
                   json_object_size(hosts);
    if (!has_any)
        document_error(d, NULL, "the backup has nothing of virtual host '%s'", vhost);
    json_t *root = json_pack("{s:o, s:o, s:o, s:o}", "mailboxes", mailboxes, "exchanges", exchanges,
                             "policies", policies, "vhosts", hosts);
    d->root = document_keep(d, root, 0);
}

/* ---- permissions and policies that stay behind ---- */

void scope_name_permissions(const struct cli *cli, struct document *d) {
    const char *name;
    json_t *user, *permission;
    size_t i;
    json_object_foreach(json_object_get(d->root, "users"), name, user) {
        json_array_foreach(json_object_get(user, "permissions"), i, permission) {
            if (strcmp(document_text(d, permission, "vhost", "/"), cli->vhost) == 0)
                cli_warn(cli,
                         "--vhost does not restore the permissions of user %s; see 'mailroom user permit'",
                         name);
        }
    }
}

static bool is_listed(const mr_full_policy_list *list, const char *vhost, const char *name) {
    for (size_t i = 0; i < list->count; i++)
        if (strcmp(list->policies[i]->name, name) == 0 && strcmp(list->policies[i]->vhost, vhost) == 0)
            return true;
    return false;
}

void scope_check_policies(const struct cli *cli, struct document *d, json_t *only, json_t *untargeted,
                          mr_error *error) {
    const mr_full_policy_list *live;
    json_t *policy, *value;
    size_t i;
    if (mr_policies_in(cli->client, NULL, MR_TIMEOUT_DEFAULT, &live, error) != MR_OK)
        return;
    json_array_foreach(json_object_get(d->root, "policies"), i, policy) {
        const char *name = document_text(d, policy, "name", ""), *mailbox;
        const char *vhost = document_text(d, policy, "vhost", "/");
        const char *pattern = document_text(d, policy, "pattern", "");
        if (is_listed(live, vhost, name) || !strcmp(document_text(d, policy, "apply-to", ""), "exchanges"))
            continue;
        json_object_foreach(only, mailbox, value) {
            if (!declared_in_vhost(vhost, mailbox) ||
                expression_match(pattern, queue_of(d, mailbox)) != EXPRESSION_YES)
                continue;
            cli_warn(cli, "mailbox %s: the cluster lacks its policy %s, which --mailbox does not restore",
                     mailbox, name);
            if (document_get(policy, "dead-letter") || document_get(policy, "dead-letter-exchange"))
                json_object_set_new(untargeted, mailbox, json_name(name));
        }
    }
    mr_info_free(live);
}

/* ---- the limits of virtual hosts ---- */

/* The document's mailboxes that the cluster lacks: a list under the prefix of each host. */
static json_t *absent_mailboxes(mr_client *client, struct document *d, json_t *filled, mr_error *error) {
    const mr_mailbox_list *live = NULL;
    json_t *absent = json_copy(json_object_get(d->root, "mailboxes")), *by_host = json_object(), *value;
    const char *name;
    char prefix[ROUTE_PREFIX_BYTES];
    mr_mailboxes(client, MR_TIMEOUT_DEFAULT, &live, error);
    for (size_t i = 0; live && i < live->count; i++)
        json_object_del(absent, live->mailboxes[i]->name);
    json_object_foreach(absent, name, value) {
        if (document_flag(d, value, "aside", false)) /* it needs no room beside its mailbox */
            continue;
        snprintf(prefix, sizeof prefix, "%.*s", (int)route_prefix_size(name), name);
        if (!json_object_get(by_host, prefix))
            json_object_set_new(by_host, prefix, json_array());
        json_t *list = json_object_get(by_host, prefix);
        size_t place = json_object_get(filled, name) ? 0 : json_array_size(list);
        json_array_insert_new(list, place, json_string(name));
    }
    json_decref(absent);
    mr_info_free(live);
    return by_host;
}

static uint64_t live_limit(const mr_vhost *live, enum vhost_limit limit) {
    bool is_set = live->fields & (unsigned)MR_VHOST_SET_LIMIT << limit && live->limits[limit] >= 0;
    return is_set ? (uint64_t)live->limits[limit] : VHOST_UNLIMITED;
}

static void fit_host(struct document *d, const struct host_fit *fit, const mr_vhost *live, json_t *absent) {
    json_t *entry = json_object_get(json_object_get(d->root, "vhosts"), live->name);
    uint64_t queues_max = live_limit(live, VHOST_QUEUES);
    for (int i = 0; i < VHOST_LIMITS; i++) {
        const char *key = vhost_limits[i].name, *text = document_text(d, entry, key, NULL);
        int64_t saved;
        if (!text || !vhost_limit_parse(i, text, &saved))
            continue;
        if (i == VHOST_QUEUES && (uint64_t)saved > queues_max)
            queues_max = (uint64_t)saved;
        /* The host's count of messages lags, so it cannot tell whether a limit would block publishers. */
        bool may_block = live->usage[VHOST_QUEUES] && (uint64_t)saved < live_limit(live, i);
        if (!may_block || !fit->keeps_limits)
            continue;
        json_array_append_new(
            fit->left_out, json_sprintf("update vhost %s: %s %s; the host is in use", live->name, key, text));
        json_object_del(entry, key);
    }
    for (size_t i = 0; i < json_array_size(absent); i++) {
        const char *name = json_string_value(json_array_get(absent, i));
        if (live->usage[VHOST_QUEUES] + i < queues_max)
            continue;
        json_object_set_new(fit->crowded, name, json_true());
    }
}

void scope_fit_hosts(mr_client *client, struct document *d, const struct host_fit *fit, mr_error *error) {
    const mr_vhost_list *hosts = NULL;
    if (mr_vhosts(client, NULL, MR_TIMEOUT_DEFAULT, &hosts, error) != MR_OK)
        return;
    json_t *absent = absent_mailboxes(client, d, fit->filled, error);
    for (size_t i = 0; i < hosts->count && !error->code; i++)
        fit_host(d, fit, hosts->vhosts[i], json_object_get(absent, hosts->vhosts[i]->prefix));
    scope_leave_out(d, fit->crowded);
    json_decref(absent);
    mr_info_free(hosts);
}
