// SPDX-License-Identifier: Apache-2.0
/* GET definitions: the lists of the other routes, cut down to RabbitMQ's export. It is written item by item.
 */
#include <stdlib.h>
#include <string.h>

#include "admin/management/provisioning.h"
#include "base/minmax.h"
#include "client/json/arguments.h"
#include "client/json/vhost.h"
#include "client/lib/admin/admin.h"
#include "supervisor/child.h"

struct export {
    struct inquiry *inquiry;
    const struct section *section; /* that is being written */
    size_t written;                /* its items */
    json_t *temporary;             /* queues that are left out, as a set for each virtual host */
};

struct section {
    const char *name;
    management_route *list;
    const char *fields[8];
    bool (*includes)(struct export *e, json_t *item); /* NULL: all; it may change the item */
    bool of_cluster;                                  /* the export of one virtual host lacks it */
};

static const char *text_at(const json_t *item, const char *key) {
    return json_string_value(json_object_get(item, key));
}

/* ---- lists that need no statistics ---- */

/* The only reply of the management API that has public keys. */
static bool list_users(struct inquiry *q) {
    struct users table = {0};
    if (q->all->logins)
        internal_users(q->by.client, "", list_budget_ms(), &table, &q->by.error);
    for (size_t i = 0; i < table.count; i++)
        listing_add(q, rabbitmq_user_export(&table.items[i]));
    users_free(&table);
    return !q->by.error.code;
}

static json_t *metadata_of(const mr_vhost *v) {
    return json_pack("{s:o, s:o, s:s*}", "description", json_name(v->description), "tags",
                     json_vhost_tags(v->tags), "default_queue_type",
                     v->default_queue_type[0] ? v->default_queue_type : NULL);
}

static bool list_vhosts(struct inquiry *q) {
    const mr_vhost_list *list;
    mr_vhosts(q->by.client, NULL, list_budget_ms(), &list, &q->by.error);
    for (size_t i = 0; list && i < list->count; i++) {
        json_t *item = metadata_of(list->vhosts[i]);
        json_object_set_new(item, "metadata", json_copy(item));
        json_object_set_new(item, "name", json_name(list->vhosts[i]->name));
        listing_add(q, item);
    }
    mr_info_free(list);
    return !q->by.error.code;
}

/* The declared arguments, with the switches and promises that the mailbox has now, because an import follows
 * them. */
static json_t *exported_arguments(const mr_declared *declared) {
    const struct mailbox_settings own = internal_declaration(declared).own;
    struct encoder shown = {0}, acting = {0};
    uint32_t chosen = mr_declared_chosen(declared);
    if (own.dispatch == DISPATCH_LEAST_LOADED)
        chosen |= SETTINGS_DISPATCH;
    json_t *all =
        json_arguments(queue_arguments_acting(arguments_shown(declared, &shown), &own, chosen, &acting));
    encoder_free(&shown);
    encoder_free(&acting);
    return all;
}

static json_t *start_of(const mr_subscription_info *s) {
    char time[TIME_TEXT_BYTES];
    if (s->from == MR_FROM_OFFSET)
        return json_integer((json_int_t)MIN(s->value, INT64_MAX));
    if (s->from == MR_FROM_TIME)
        return json_string(time_text((int64_t)s->value, 6, time));
    return json_string(s->from == MR_FROM_FIRST ? "first" : "next");
}

/* An import tells these queues from ordinary ones by their x-stream-offset. The node reads them, because
 * whoever sees a stream in a list also sees its subscriptions there. */
static void list_subscriptions(struct inquiry *q, const mr_mailbox_list *all, const char *stream) {
    const mr_subscription_list *list = NULL;
    char name[ROUTE_NAME_BYTES];
    mr_error error;
    int code = mr_subscriptions(q->all->client, stream, MANAGEMENT_CALL_MS, &list, &error);
    if (code != MR_OK && code != MR_ENOTFOUND)
        q->by.error = error;
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_subscription_info *s = list->subscriptions[i];
        if (subscription_queue_name(all, stream, s->name, name))
            listing_add(q,
                        json_pack("{s:s, s:o, s:s, s:b, s:b, s:b, s:{s:o}}", "name", name, "vhost",
                                  inquiry_vhost(q, stream), "type", "classic", "durable", true, "auto_delete",
                                  false, "exclusive", false, "arguments", STREAM_OFFSET, start_of(s)));
    }
    mr_info_free(list);
}

static json_t *exported_queue(struct inquiry *q, const mr_mailbox_info *m) {
    const mr_settings *s = m->declared->own;
    json_t *arguments = exported_arguments(m->declared);
    return json_pack(
        "{s:o, s:o, s:s, s:b, s:b, s:b, s:o, s:o*, s:o*}", "name",
        json_name(route_queue_declared(m->name, s->declared_name)), "vhost", inquiry_vhost(q, m->name),
        "type", queue_type_name(internal_is_stream(m->declared), s->quorum), "durable",
        s->durability == MR_SYNCED, "auto_delete", s->auto_delete, "exclusive", m->settings->owner[0] != 0,
        "arguments", arguments, "mailroom_settings", rabbitmq_queue_settings(m->name, m->declared, arguments),
        DEFINITIONS_UNDECLARED, m->declared->arguments[0] ? NULL : json_true());
}

static bool list_queues(struct inquiry *q) {
    const mr_mailbox_list *list;
    mr_mailboxes(q->by.client, list_budget_queues_ms(), &list, &q->by.error);
    for (size_t i = 0; list && i < list->count; i++) {
        const mr_mailbox_info *m = list->mailboxes[i];
        const mr_settings *s = m->declared->own;
        if (inquiry_covers(q, m->name) && is_listed_queue(m->name, s->declared_name))
            listing_add(q, exported_queue(q, m));
        if (internal_is_stream(m->declared) && inquiry_covers(q, m->name) && !q->by.error.code)
            list_subscriptions(q, list, m->name);
    }
    mr_info_free(list);
    return !q->by.error.code;
}

static bool list_parameters(struct inquiry *q) {
    return operator_policies_list(q) && vhost_limits_list(q);
}

/* ---- what the export includes ---- */

static bool as_parameter(struct export *e, json_t *item) {
    bool is_policy = json_object_get(item, "definition");
    if (is_policy) {
        json_t *value = json_copy(item);
        json_object_del(value, "name");
        json_object_del(value, "vhost");
        json_object_set_new(item, "value", value);
    } else {
        json_object_set_new(item, "name", json_string("limits"));
    }
    json_object_set_new(item, "component", json_string(is_policy ? "operator_policy" : "vhost-limits"));
    return true;
}

static bool is_lasting_queue(struct export *e, json_t *queue) {
    const char *vhost = text_at(queue, "vhost");
    if (json_is_false(json_object_get(queue, "exclusive")))
        return true;
    if (!json_object_get(e->temporary, vhost))
        json_object_set_new(e->temporary, vhost, json_object());
    json_object_set_new(json_object_get(e->temporary, vhost), text_at(queue, "name"), json_true());
    return false;
}

static bool is_declared_exchange(struct export *e, json_t *exchange) {
    const char *name = text_at(exchange, "name");
    return name[0] && !bytes_start_with(bytes_text(name), "amq.");
}

static bool is_lasting_binding(struct export *e, json_t *binding) {
    json_t *temporary = json_object_get(e->temporary, text_at(binding, "vhost"));
    bool to_queue = strcmp(text_at(binding, "destination_type"), "queue") == 0;
    return text_at(binding, "source")[0] &&
           !(to_queue && json_object_get(temporary, text_at(binding, "destination")));
}

static const struct section sections[] = {
    {"users", list_users, {"name", "tags", "limits", DEFINITIONS_LOGIN}, .of_cluster = true},
    {"vhosts", list_vhosts, {"name", "description", "tags", "metadata"}, .of_cluster = true},
    {"permissions", permissions_list, {"user", "configure", "write", "read"}, .of_cluster = true},
    {"topic_permissions", .of_cluster = true},
    {"parameters", list_parameters, {"component", "name", "value"}, as_parameter},
    {"global_parameters", .of_cluster = true},
    {"policies",
     policies_list,
     {"name", "pattern", "apply-to", "definition", "priority", "mailroom_settings", "mailroom_own_limits"}},
    {"queues",
     list_queues,
     {"name", "type", "durable", "auto_delete", "arguments", "mailroom_settings", DEFINITIONS_UNDECLARED},
     is_lasting_queue},
    {"exchanges",
     exchanges_list,
     {"name", "type", "durable", "auto_delete", "internal", "arguments"},
     is_declared_exchange},
    {"bindings",
     bindings_list,
     {"source", "destination", "destination_type", "routing_key", "arguments"},
     is_lasting_binding}};

/* ---- writing ---- */

static void write_item(void *export, json_t *item) {
    struct export *e = export;
    if (e->section->includes && !e->section->includes(e, item))
        return;
    json_t *chosen = json_object();
    if (!e->inquiry->vhost)
        json_object_set(chosen, "vhost", json_object_get(item, "vhost"));
    for (const char *const *field = e->section->fields; *field; field++)
        json_object_set(chosen, *field, json_object_get(item, *field));
    char *text = json_line(chosen);
    text_add(&e->inquiry->answer.body, "%s\n%s", e->written++ ? "," : "", text);
    free(text);
}

/* Leaves the object open. */
static void write_head(struct inquiry *q) {
    const char *claimed = q->all->config->rabbitmq_version,
               *version = claimed[0] ? claimed : mailroom_release;
    const mr_vhost_list *list = NULL;
    json_t *head = json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "rabbit_version", version, "rabbitmq_version",
                             version, "product_name", "mailroom", "product_version", mailroom_release,
                             DEFINITIONS_OF_API, mailroom_release, "rabbitmq_definition_format",
                             q->vhost ? "single_virtual_host" : "cluster");
    if (q->vhost && mr_vhosts(q->by.client, q->vhost, list_budget_ms(), &list, &q->by.error) == MR_OK) {
        json_object_set_new(head, "original_vhost_name", json_name(q->vhost));
        json_object_set_new(head, "metadata", metadata_of(list->vhosts[0]));
        json_object_set_new(head, "limits", vhost_limits_json(list->vhosts[0]));
    }
    char *text = json_line(head);
    text_add_bytes(&q->answer.body, text, strlen(text) - strlen("}"));
    free(text);
    mr_info_free(list);
}

bool definitions_get(struct inquiry *q) {
    struct export e = {q, .temporary = json_object()};
    q->list.divert = write_item;
    q->list.divert_arg = &e;
    write_head(q);
    for (size_t i = 0; i < sizeof sections / sizeof *sections && !q->by.error.code; i++) {
        e.section = &sections[i];
        e.written = 0;
        if (q->vhost && e.section->of_cluster)
            continue;
        text_add(&q->answer.body, ",\n\"%s\":[", e.section->name);
        if (e.section->list)
            e.section->list(q);
        text_add(&q->answer.body, "]");
    }
    text_add(&q->answer.body, "}\n");
    q->list.divert_arg = NULL;
    json_decref(e.temporary);
    return !q->by.error.code;
}
