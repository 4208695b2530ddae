// SPDX-License-Identifier: Apache-2.0
/* The routes of the management API for virtual hosts. A virtual host is only a prefix of names, so it counts
 * as existing while a mailbox, an exchange or a permission has that prefix. */
#include <stdlib.h>
#include <string.h>

#include "admin/management.h"
#include "base/xalloc.h"
#include "client/json/json.h"
#include "model/exchanges.h"

/* The part of the cluster that the user may see. */
struct contents {
    const mr_stats *stats;
    const mr_exchange_list *exchanges;
    const mr_user_list *users; /* NULL: only administrators see them */
};

static bool contents_get(struct inquiry *q, struct contents *c) {
    mr_client *client = q->by.client;
    *c = (struct contents){0};
    return stats_get(q, &c->stats) &&
           mr_exchanges(client, 0, list_budget_ms(), &c->exchanges, &q->by.error) == MR_OK &&
           (!q->all->logins || !access_allows(client, MAY_ADMINISTER, "") ||
            mr_users(client, MANAGEMENT_CALL_MS, &c->users, &q->by.error) == MR_OK);
}

static void contents_free(struct contents *c) {
    mr_info_free(c->stats);
    mr_info_free(c->exchanges);
    mr_info_free(c->users);
}

static void add_vhost(const struct inquiry *q, json_t *vhosts, const char *stored) {
    char vhost[ROUTE_NAME_BYTES];
    route_vhost(stored, vhost);
    if (inquiry_covers(q, stored))
        json_object_set_new_nocheck(vhosts, q->vhost ? q->vhost : vhost, json_null());
}

static json_t *vhosts_in(const struct inquiry *q, const struct contents *c) {
    json_t *vhosts = json_object();
    char prefix[ROUTE_PREFIX_BYTES];
    if (access_allows(q->by.client, MAY_ENTER, "") || access_allows(q->by.client, MAY_OBSERVE, ""))
        add_vhost(q, vhosts, "");
    if (access_of(q->by.client).imported && access_allows(q->by.client, MAY_ENTER, q->prefix))
        add_vhost(q, vhosts, q->prefix);
    for (size_t i = 0; i < c->stats->count; i++)
        add_vhost(q, vhosts, c->stats->mailboxes[i]->name);
    for (size_t i = 0; i < c->exchanges->count; i++)
        add_vhost(q, vhosts, c->exchanges->exchanges[i]->name);
    for (size_t i = 0; c->users && i < c->users->count; i++)
        for (size_t k = 0; k < mr_user_access(c->users->users[i])->permissions_count; k++) {
            route_prefix(mr_user_access(c->users->users[i])->permissions[k].vhost, prefix);
            add_vhost(q, vhosts, prefix);
        }
    return vhosts;
}

json_t *vhosts_known(struct inquiry *q) {
    struct contents c;
    json_t *vhosts = contents_get(q, &c) ? vhosts_in(q, &c) : NULL;
    contents_free(&c);
    return vhosts;
}

/* ---- reading ---- */

/* The mailboxes of a virtual host other than "/" follow each other. */
static size_t first_from(const mr_stats *stats, const char *prefix) {
    size_t low = 0, high = stats->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (strcmp(stats->mailboxes[middle]->name, prefix) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static json_t *describe(struct inquiry *q, const mr_stats *stats, const char *vhost) {
    char prefix[ROUTE_PREFIX_BYTES];
    struct totals t = {0};
    route_prefix(vhost, prefix);
    size_t size = strlen(prefix);
    for (size_t i = first_from(stats, prefix);
         i < stats->count && strncmp(stats->mailboxes[i]->name, prefix, size) == 0; i++)
        if (route_prefix_size(stats->mailboxes[i]->name) == size)
            totals_add(&t, q->all, stats->mailboxes[i]);
    json_t *json =
        json_pack("{s:o, s:s, s:[], s:{s:s, s:[]}, s:s, s:b, s:o}", "name", json_name(vhost), "description",
                  "", "tags", "metadata", "description", "", "tags", "default_queue_type", "classic",
                  "tracing", false, "message_stats", totals_message_stats(&t));
    totals_set_messages(json, &t);
    return json;
}

bool vhosts_list(struct inquiry *q) {
    struct contents c;
    json_t *vhosts = contents_get(q, &c) ? vhosts_in(q, &c) : NULL, *unused;
    const char *vhost;
    json_object_foreach(vhosts, vhost, unused) {
        if (q->vhost)
            q->object = describe(q, c.stats, vhost);
        else
            listing_add(q, describe(q, c.stats, vhost));
    }
    json_decref(vhosts);
    contents_free(&c);
    return !q->by.error.code;
}

bool vhost_get(struct inquiry *q) {
    return vhosts_list(q) && (q->object || inquiry_not_found(q));
}

/* ---- changing ---- */

static bool begin_change(struct inquiry *q, struct contents *c, bool *exists) {
    *c = (struct contents){0};
    if (!access_allows(q->by.client, MAY_ADMINISTER, ""))
        return declare_fail(&q->by, AMQP_ACCESS_REFUSED, "only an administrator may change virtual hosts");
    json_t *vhosts = contents_get(q, c) ? vhosts_in(q, c) : NULL;
    *exists = json_object_size(vhosts);
    json_decref(vhosts);
    return !q->by.error.code;
}

/* Gives a user all permissions in the virtual host, or none. */
static bool set_permission(struct inquiry *q, const char *name, bool all) {
    const mr_user *before;
    char prefix[ROUTE_PREFIX_BYTES];
    if (mr_user_show(q->by.client, name, MR_TIMEOUT_DEFAULT, &before, &q->by.error) != MR_OK)
        return false;
    const mr_access *old = mr_user_access(before);
    mr_user_permission *kept = xcalloc(old->permissions_count + 1, sizeof *kept);
    mr_access access = {.tags = old->tags, .permissions = kept};
    for (size_t i = 0; i < old->permissions_count; i++) {
        route_prefix(old->permissions[i].vhost, prefix);
        if (strcmp(prefix, q->prefix) != 0)
            kept[access.permissions_count++] = old->permissions[i];
    }
    if (all)
        kept[access.permissions_count++] = (mr_user_permission){q->vhost, ".*", ".*", ".*"};
    mr_user_update_with(q->by.client, before, &access, MR_TIMEOUT_DEFAULT, &q->by.error);
    free(kept);
    mr_info_free(before);
    return !q->by.error.code;
}

/* An imported administrator gets all permissions in a new virtual host, as in RabbitMQ. */
bool vhost_put(struct inquiry *q) {
    struct contents c;
    char marker[MR_NAME_BYTES_MAX + 1];
    mr_exchange_options options = {.struct_size = sizeof options, .name = marker, .internal = 1};
    const char *type = json_string_value(json_object_get(q->input, "default_queue_type"));
    bool exists = false;
    if (type && strcmp(type, "classic") != 0 && strcmp(type, "undefined") != 0)
        return declare_fail(&q->by, AMQP_PRECONDITION_FAILED,
                            "a default_queue_type other than classic is not supported");
    route_exchange_name(q->prefix, MANAGEMENT_MARKER, marker);
    if (begin_change(q, &c, &exists) && !exists) {
        if (access_of(q->by.client).imported)
            set_permission(q, q->by.user, true);
        else
            mr_exchange_declare(q->by.client, &options, MR_TIMEOUT_DEFAULT, &q->by.error);
    }
    contents_free(&c);
    q->answer.status = exists ? 204 : 201;
    return !q->by.error.code;
}

static bool goes_on(struct inquiry *q) {
    if (q->by.error.code == MR_ENOTFOUND) /* it has ended by itself */
        q->by.error.code = MR_OK;
    return !q->by.error.code;
}

/* A built-in exchange stays, but not its bindings. */
static void remove_exchange(struct inquiry *q, const mr_exchange *x) {
    bool stays = exchange_is_built_in(x->name);
    if (!stays)
        mr_exchange_delete(q->by.client, x->name, MR_TIMEOUT_DEFAULT, &q->by.error);
    for (size_t i = 0; stays && goes_on(q) && i < x->bindings_count; i++) {
        const mr_binding *b = x->bindings[i];
        const mr_binding_options o = {sizeof o,     x->name, b->mailbox, b->to_exchange,
                                      b->match_any, b->key,  b->headers, b->headers_count};
        if (b->to_exchange) /* the others have ended with their queues */
            mr_binding_remove(q->by.client, &o, MR_TIMEOUT_DEFAULT, &q->by.error);
    }
}

/* The permissions go last, because the caller may need its own. */
static void remove_contents(struct inquiry *q, const struct contents *c) {
    mr_client *client = q->by.client;
    char prefix[ROUTE_PREFIX_BYTES];
    for (size_t i = 0; goes_on(q) && i < c->stats->count; i++)
        if (inquiry_covers(q, c->stats->mailboxes[i]->name))
            mr_mailbox_delete(client, c->stats->mailboxes[i]->name, MR_TIMEOUT_DEFAULT, &q->by.error);
    for (size_t i = 0; goes_on(q) && i < c->exchanges->count; i++)
        if (inquiry_covers(q, c->exchanges->exchanges[i]->name))
            remove_exchange(q, c->exchanges->exchanges[i]);
    for (size_t i = 0; c->users && i < c->users->count; i++)
        for (size_t k = 0; goes_on(q) && k < mr_user_access(c->users->users[i])->permissions_count; k++) {
            route_prefix(mr_user_access(c->users->users[i])->permissions[k].vhost, prefix);
            if (strcmp(prefix, q->prefix) == 0)
                set_permission(q, c->users->users[i]->name, false);
        }
}

bool vhost_remove(struct inquiry *q) {
    struct contents c;
    bool exists = false;
    if (begin_change(q, &c, &exists)) {
        if (!exists)
            inquiry_not_found(q);
        else if (!q->prefix[0])
            declare_fail(&q->by, AMQP_PRECONDITION_FAILED, "the virtual host '/' cannot be deleted");
        else
            remove_contents(q, &c);
    }
    contents_free(&c);
    q->answer.status = 204;
    return goes_on(q);
}
