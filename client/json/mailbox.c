// SPDX-License-Identifier: Apache-2.0
#include "client/json/json.h"

#include <string.h>

#include "client/json/declared.h"
#include "client/json/policy.h"
#include "client/lib/admin/admin.h"
#include "model/settings/setting_notes.h"

static json_t *setting_json(const struct setting *row, const struct mailbox_settings *s) {
    if (setting_is_text(row))
        return json_name(setting_text(s, row->place));
    uint64_t value = setting_get(s, row->place);
    if (row->type == SETTING_DURATION)
        return json_integer(duration_ms((usec_t)value));
    if (row->type == SETTING_CHOICE)
        return json_string(value <= setting_max(row) ? row->words[value] : "unknown");
    if (row->type != SETTING_CHOICES)
        return row->type == SETTING_FLAG ? json_boolean(value) : json_integer((json_int_t)value);
    json_t *words = json_array();
    for (size_t i = 0; row->words[i]; i++)
        if (value >> i & 1)
            json_array_append_new(words, json_string(row->words[i]));
    return words;
}

enum { FIELD_BYTES = 64 };

static const char *field_of(const struct setting *row, char out[FIELD_BYTES]) {
    snprintf(out, FIELD_BYTES, "%s%s", row->name, row->type == SETTING_DURATION ? "_ms" : "");
    return out;
}

static json_t *setting_notes(const mr_declared *declared, const struct mailbox_settings *in_force) {
    const struct declaration d = internal_declaration(declared);
    json_t *notes = json_object();
    SETTINGS_FOREACH(row) {
        char name[FIELD_BYTES];
        const char *note = setting_note(row, in_force, &d);
        if (note)
            json_object_set_new(notes, field_of(row, name), json_string(note));
    }
    return notes;
}

/* All but "partitions", which is a number in a list of mailboxes and an array in a single one. With
 * `fields`, only those that it names. */
static void set_settings(json_t *object, const struct mailbox_settings *s, const unsigned *fields) {
    SETTINGS_FOREACH(row) {
        char name[FIELD_BYTES];
        if (fields ? row->update & *fields : row->place.offset != offsetof(struct mailbox_settings, partitions))
            json_object_set_new(object, field_of(row, name), setting_json(row, s));
    }
}

json_t *json_settings(const struct mailbox_settings *s, unsigned fields) {
    json_t *all = json_object();
    set_settings(all, s, &fields);
    return all;
}

json_t *json_mailboxes(const mr_mailbox_list *list, const char *vhost) {
    json_t *all = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const mr_mailbox_info *m = list->mailboxes[i];
        if (!declared_in_vhost(vhost, m->name))
            continue;
        json_t *one =
            json_pack("{s:s, s:I}", "name", m->name, "partitions", (json_int_t)m->settings->partitions);
        json_set_queue(one, m->name, route_queue_declared(m->name, m->settings->declared_name));
        const struct mailbox_settings in_force = internal_in_force(m->declared);
        set_settings(one, &in_force, NULL);
        json_array_append_new(all, one);
    }
    return json_pack("{s:o}", "mailboxes", all);
}

/* The fields that a subscription has both in a partition and in a sum. */
static json_t *subscription_fields(const struct subscription_status *s) {
    json_t *one = json_pack("{s:s, s:s, s:s}", "name", s->name, "reason", s->reason, "wait", s->wait);
#define X(name, ...)                                                                                         \
    json_object_set_new(one, #name,                                                                          \
                        _Generic(s->name, bool: json_boolean(s->name), default: json_integer((json_int_t)s->name)));
    SUBSCRIPTION_COUNTERS(X)
#undef X
    json_object_set_new(one, "oldest", json_time(s->oldest_us));
    return one;
}

static json_t *subscription_json(const struct subscription_status *s) {
    json_t *consumers = json_array(), *one = subscription_fields(s);
    for (size_t i = 0; i < s->listed_consumers; i++) {
        const struct consumer_status *k = &s->consumer_list[i];
        json_array_append_new(consumers,
                              json_pack("{s:s, s:o, s:o, s:I, s:I, s:I, s:o, s:o, s:b, s:I}", "id", k->id, "client",
                                        json_name(k->client), "host", json_name(k->host), "credit",
                                        (json_int_t)k->credit, "leased", (json_int_t)k->leased, "delivered",
                                        (json_int_t)k->delivered, "holds_since", json_time(k->holds_since_us),
                                        "user", json_name(k->user), "hung", k->hung, "failures",
                                        (json_int_t)k->failures));
    }
    json_object_set_new(one, "delayed_until", json_time(s->delayed_until_us));
    json_object_set_new(one, "dying_reason", json_string(s->dying_reason));
    json_object_set_new(one, "consumers", consumers);
    return one;
}

static json_t *replica_json(const struct copy_status *r) {
    return json_pack("{s:s, s:s, s:o}", "node", r->node, "state", r->state, "lag",
                     r->lag < 0 ? json_null() : json_integer(r->lag));
}

static void set_traffic(json_t *object, const struct traffic_status *t) {
    if (t->known)
        json_object_update_new(object, json_pack("{s:I, s:I, s:I, s:I}", "appended", (json_int_t)t->appended,
                                                 "read", (json_int_t)t->read, "reader_lag", (json_int_t)t->lag,
                                                 "skipped", (json_int_t)t->skipped));
}

json_t *json_readers(const struct partition_status *p) {
    json_t *all = json_array();
    for (size_t i = 0; i < p->listed_readers; i++) {
        const struct consumer_status *k = &p->readers[i];
        json_t *one = json_pack("{s:s, s:o, s:o, s:o, s:I, s:I, s:I}", "id", k->id, "client", json_name(k->client),
                                "host", json_name(k->host), "user", json_name(k->user), "credit",
                                (json_int_t)k->credit, "delivered", (json_int_t)k->delivered, "offset",
                                (json_int_t)(k->offset < INT64_MAX ? k->offset : INT64_MAX));
        json_object_set_new(one, "lag", p->traffic.known ? json_integer((json_int_t)k->lag) : json_null());
        json_object_set_new(one, "skipped", p->traffic.known ? json_integer((json_int_t)k->skipped) : json_null());
        json_array_append_new(all, one);
    }
    return all;
}

static json_t *partition_json(const struct partition_status *p) {
    json_t *replicas = json_array(), *copies = json_array(), *subscriptions = json_array();
    for (size_t i = 0; i < p->replicas_count; i++)
        json_array_append_new(replicas, json_string(p->replicas[i]));
    for (size_t i = 0; i < p->copies_count; i++)
        json_array_append_new(copies, replica_json(p->copies[i]));
    for (size_t i = 0; i < p->subscriptions_count; i++)
        json_array_append_new(subscriptions, subscription_json(p->subscriptions[i]));
    json_t *all = json_pack("{s:I, s:s, s:o, s:o, s:I, s:s, s:s, s:b, s:I, s:I, s:I, s:o, s:I, s:o, s:o*}",
                            "partition", (json_int_t)p->partition, "leader", p->leader, "replicas", replicas,
                            "copies", copies, "epoch", (json_int_t)p->epoch, "state", p->state, "reason",
                            p->reason, "no_reply", p->no_reply, "messages", (json_int_t)p->messages, "bytes",
                            (json_int_t)p->bytes, "scheduled", (json_int_t)p->scheduled, "next_due",
                            json_time(p->next_due_us), "ids", (json_int_t)p->ids, "subscriptions",
                            subscriptions, "standby", p->standby ? replica_json(p->standby) : NULL);
    json_object_set_new(all, "retained", json_integer((json_int_t)p->retained));
    json_object_set_new(all, "readers", json_integer((json_int_t)p->reader_count));
    json_object_set_new(all, "first_offset", json_integer((json_int_t)p->first_offset));
    json_object_set_new(all, "next_offset", json_integer((json_int_t)p->next_offset));
    json_object_set_new(all, "disk_bytes", json_integer((json_int_t)p->disk_bytes));
    const struct unreadable_status *u = &p->unreadable;
    if (u->text)
        json_object_set_new(all, "unreadable",
                            json_pack("{s:I, s:I, s:I, s:I}", "messages", (json_int_t)u->messages, "first_offset",
                                      (json_int_t)u->first_offset, "last_offset", (json_int_t)u->last_offset,
                                      "scheduled", (json_int_t)u->scheduled));
    set_traffic(all, &p->traffic);
    if (p->traffic.known || p->reader_count)
        json_object_set_new(all, "reader_list", json_readers(p));
    return all;
}

static json_t *keys_json(const struct long_keys *all) {
    json_t *list = json_array();
    for (const struct long_key *k = all->keys; k < all->keys + all->count; k++)
        json_array_append_new(list, json_pack("{s:o?, s:s, s:I, s:I, s:I, s:I, s:b}", "key",
                                              k->has_text ? json_name(k->text) : NULL, "subscription",
                                              k->subscription, "partition", (json_int_t)k->partition, "offset",
                                              (json_int_t)k->offset, "waiting", (json_int_t)k->waiting, "under_way",
                                              (json_int_t)k->under_way, "stalled", k->stalled_since_us != 0));
    return list;
}

json_t *json_mailbox(const mr_mailbox_info *m, const struct long_keys *keys) {
    json_t *partitions = json_array();
    for (size_t i = 0; i < m->partitions_count; i++)
        json_array_append_new(partitions, partition_json(internal_partition(m, i)));
    json_t *all = json_pack("{s:s, s:o}", "name", m->name, "partitions", partitions);
    json_set_queue(all, m->name, route_queue_declared(m->name, m->settings->declared_name));
    const struct mailbox_settings in_force = internal_in_force(m->declared);
    set_settings(all, &in_force, NULL);
    json_set_origins(all, m->declared);
    json_object_set_new(all, "setting_notes", setting_notes(m->declared, &in_force));
    json_object_set_new(all, "longest_keys", keys_json(keys));
    return all;
}

/* Ordered keys: the message for which the most messages wait. NULL: there is none. */
static json_t *key_holder_json(const mr_verdict *v) {
    if (!v->key_waiting)
        return NULL;
    return json_pack("{s:I, s:I, s:I, s:I}", "partition", (json_int_t)v->key_partition, "offset",
                     (json_int_t)v->key_offset, "returns", (json_int_t)v->key_returns, "waiting",
                     (json_int_t)v->key_waiting);
}

static json_t *verdict_json(const mr_verdict *v) {
    json_t *place = v->failing ? json_sprintf("%u-%llu-0", v->failing_partition, (unsigned long long)v->failing_offset) : NULL;
    return json_pack("{s:s, s:s, s:s, s:o, s:o, s:o*, s:o*}", "state", v->state, "level",
                     mr_level_name(v->level), "subscription", v->subscription, "summary",
                     json_name(v->summary), "advice", json_name(v->advice), "place", place, "key_holder",
                     key_holder_json(v));
}

json_t *json_mailbox_stats(const struct mailbox_status *m) {
    json_t *subscriptions = json_array();
    for (size_t i = 0; i < m->subscriptions_count; i++) {
        const struct subscription_status *s = m->subscriptions[i];
        json_t *one = subscription_fields(s);
        json_object_set_new(one, "consumers", json_integer(s->consumer_count));
        json_array_append_new(subscriptions, one);
    }
    json_t *all = json_pack("{s:s, s:I, s:I, s:s, s:s, s:I, s:I, s:I, s:o}", "name", m->name, "partitions",
                            (json_int_t)m->partitions, "without_leader", (json_int_t)m->without_leader,
                            "state", m->state, "reason", m->reason, "messages", (json_int_t)m->messages,
                            "bytes", (json_int_t)m->bytes, "scheduled", (json_int_t)m->scheduled,
                            "subscriptions", subscriptions);
    json_object_set_new(all, "verdict", verdict_json(m->verdict));
    if (m->stream || m->retained || m->reader_count) {
        json_object_set_new(all, "retained", json_integer((json_int_t)m->retained));
        json_object_set_new(all, "readers", json_integer((json_int_t)m->reader_count));
    }
    if (m->aside_letters)
        json_object_set_new(all, "aside", json_integer((json_int_t)m->aside_letters));
    if (m->exhausted)
        json_object_set_new(all, "exhausted", json_integer((json_int_t)m->exhausted));
    if (m->emptied)
        json_object_set_new(all, "emptied", json_integer(m->emptied));
    set_traffic(all, &m->traffic);
    json_set_queue(all, m->name, route_queue_declared(m->name, m->declared_name));
    return all;
}

json_t *json_explanation(const mr_explanation *e, struct declared_names *names) {
    json_t *findings = json_array();
    for (size_t i = 0; i < e->count; i++) {
        const mr_finding *f = e->findings[i];
        json_array_append_new(findings,
                              json_pack("{s:s, s:s, s:I, s:I, s:o, s:o}", "code", f->code, "subscription",
                                        f->subscription, "partition", (json_int_t)f->partition, "partitions",
                                        (json_int_t)f->partitions, "text", json_name(f->text), "advice",
                                        json_name(f->advice)));
    }
    json_t *all =
        json_pack("{s:s, s:b, s:o}", "mailbox", e->mailbox, "moving", e->moving, "findings", findings);
    json_object_set_new(all, "verdict", verdict_json(e->verdict));
    json_set_queue(all, e->mailbox, declared_queue(names, e->mailbox));
    return all;
}

void json_add_stayed(void *list, uint64_t messages, const mr_error *why) {
    json_t **all = list;
    if (!*all)
        *all = json_array();
    json_array_append_new(*all, json_pack("{s:I, s:o}", "messages", (json_int_t)messages, "error", json_error(why)));
}

json_t *json_origins(const mr_origin_list *list, struct declared_names *names) {
    json_t *all = json_array();
    for (size_t i = 0; i < list->count; i++) {
        const mr_origin *o = list->origins[i];
        const char *queue = declared_queue(names, o->mailbox);
        json_t *one = json_pack("{s:s, s:I}", "mailbox", o->mailbox, "messages", (json_int_t)o->messages);
        if (strcmp(queue, o->mailbox) != 0)
            json_set_queue(one, o->mailbox, queue);
        json_array_append_new(all, one);
    }
    return all;
}
