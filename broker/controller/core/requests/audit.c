// SPDX-License-Identifier: Apache-2.0
/* An event for each change that a user requests, with user, action and object: "user ann: mailbox create a".
 */
#include <stdio.h>

#include "controller/core/requests/layer.h"
#include "model/queue_names.h"
#include "wire/settings_message.h"

enum { TEXT_BYTES = 768 };

static const ProtobufCFieldDescriptor *field_of(const Mr__Request *m) {
    return protobuf_c_message_descriptor_get_field(m->base.descriptor, m->what_case);
}

/* In all requests that name something, it is the first field. */
const char *audit_subject(const Mr__Request *m) {
    const ProtobufCMessage *inner = *(ProtobufCMessage *const *)((const char *)m + field_of(m)->offset);
    const ProtobufCFieldDescriptor *first = inner->descriptor->fields;
    if (!first || first->type != PROTOBUF_C_TYPE_STRING)
        return "";
    return *(char *const *)((const char *)inner + first->offset);
}

#define APPEND(text, ...) snprintf((text) + strlen(text), TEXT_BYTES - strlen(text), __VA_ARGS__)

static void describe_user(const struct controller *c, const Mr__UserChange *m, char *subject, char *text) {
    struct user_change change;
    if (!user_change_decode(m->change.data, m->change.len, &change))
        return;
    const struct user *u = &change.user;
    const char *action = users_find(metadata_users(c->metadata), u->name) ? "change" : "create";
    name_copy(subject, u->name);
    snprintf(text, TEXT_BYTES, "user %s %s", change.removed ? "delete" : action, u->name);
    if (!change.removed)
        APPEND(text, ": keys %u%s%s", u->keys_count, u->admin ? ", admin" : "",
               u->observe ? ", observe" : "");
    for (uint32_t i = 0; i < u->rules_count && !change.removed; i++) {
        unsigned rights = u->rules[i].rights;
        APPEND(text, ", %s%s%s%s", rights & RIGHT_PUBLISH ? "publish " : "",
               rights & RIGHT_CONSUME ? "consume " : "", rights & RIGHT_MANAGE ? "manage " : "",
               u->rules[i].pattern);
    }
    for (int i = 0; i < USER_LIMITS; i++)
        if (u->limits[i].set)
            APPEND(text, ", at most %u %s", u->limits[i].most,
                   i == USER_CHANNELS ? "channels" : "connections");
    if (u->tags & USER_IMPERSONATE)
        APPEND(text, ", impersonate");
    for (uint32_t i = 0; i < u->permissions_count; i++) {
        const struct user_permission *p = &u->permissions[i];
        APPEND(text, ", in %s configure '%s' write '%s' read '%s'", p->vhost, p->expressions[0],
               p->expressions[1], p->expressions[2]);
    }
    user_free(&change.user);
}

static void describe_exchange(const Mr__ExchangeChange *m, char *text) {
    static const char *const actions[] = {[EXCHANGE_CREATE] = "create",
                                          [EXCHANGE_DELETE] = "delete",
                                          [EXCHANGE_BIND] = "bind",
                                          [EXCHANGE_UNBIND] = "unbind"};
    struct exchange_change change;
    struct decoder d = decoder_of(m->change.data, m->change.len);
    if (!exchange_change_decode(&d, &change))
        return;
    snprintf(text, TEXT_BYTES, "exchange %s %s", actions[change.action], change.exchange);
    if (change.action == EXCHANGE_BIND || change.action == EXCHANGE_UNBIND)
        APPEND(text, ", %s %s, key '%s'", change.binding.to_exchange ? "exchange" : "mailbox",
               change.binding.mailbox, change.binding.key);
}

static void describe_policy(const Mr__PolicyChange *m, char *text) {
    struct decoder d = decoder_of(m->policy.data, m->policy.len);
    struct policy p;
    if (policy_decode(&d, &p))
        snprintf(text, TEXT_BYTES, "policy %s %s in virtual host %s", m->removed ? "delete" : "set", p.name,
                 p.vhost);
}

static void describe_deletion(const struct controller *c, const char *mailbox, char *text) {
    const struct metadata_mailbox *b = metadata_mailbox_named(c->metadata, mailbox);
    char queue[ROUTE_NOTE_BYTES];
    APPEND(text, "%s", b ? route_queue_note(b->name, b->settings.declared_name, queue) : "");
}

/* The name of a request begins with the kind of its object. */
static enum event_kind event_of(const Mr__Request *m) {
    const char *name = field_of(m)->name;
    size_t size = strcspn(name, "_") + 1;
    if (strncmp(name, "mailbox_", size) == 0 || strncmp(name, "subscription_", size) == 0)
        return EVENT_MAILBOX_ADMINISTRATION;
    return strncmp(name, "exchange_", size) == 0 ? EVENT_EXCHANGE_ADMINISTRATION : EVENT_ADMINISTRATION;
}

void audit_request(struct controller *c, const Mr__Request *m) {
    char text[TEXT_BYTES], subject[NAME_BYTES_MAX + 1];
    name_copy(subject, audit_subject(m));
    snprintf(text, sizeof text, "%s", field_of(m)->name);
    for (char *at = text; (at = strchr(at, '_'));)
        *at = ' ';
    APPEND(text, " %s", subject);
    switch (m->what_case) {
    case MR__REQUEST__WHAT_USER_CHANGE:
        describe_user(c, m->user_change, subject, text);
        break;
    case MR__REQUEST__WHAT_EXCHANGE_CHANGE:
        describe_exchange(m->exchange_change, text);
        break;
    case MR__REQUEST__WHAT_POLICY_CHANGE:
        describe_policy(m->policy_change, text);
        break;
    case MR__REQUEST__WHAT_MAILBOX_IGNORED:
        snprintf(text, sizeof text, "a declaration of mailbox %s, without effect", subject);
        break;
    case MR__REQUEST__WHAT_MAILBOX_DELETE:
        describe_deletion(c, subject, text);
        break;
    case MR__REQUEST__WHAT_MAILBOX_UPDATE:
        SETTINGS_FOREACH(row) {
            if (row->update & settings_named_fields(m->mailbox_update))
                APPEND(text, ", %s", row->name);
        }
        break;
    case MR__REQUEST__WHAT_SUBSCRIPTION_CREATE:
        APPEND(text, " %s", m->subscription_create->name);
        break;
    case MR__REQUEST__WHAT_SUBSCRIPTION_DELETE:
        APPEND(text, " %s", m->subscription_delete->name);
        break;
    case MR__REQUEST__WHAT_SUBSCRIPTION_PAUSE:
        snprintf(text, sizeof text, "subscription %s %s %s",
                 m->subscription_pause->paused ? "pause" : "resume", subject, m->subscription_pause->name);
        break;
    case MR__REQUEST__WHAT_MAILBOX_RECOVER:
        APPEND(text, "%s", m->mailbox_recover->allow_worse ? ", allowing a worse copy" : "");
        break;
    case MR__REQUEST__WHAT_SITE_PROMOTE:
        APPEND(text, ", %s", m->site_promote->accept_loss ? "accepting the loss" : "only the preview");
        break;
    case MR__REQUEST__WHAT_FINISH_UPGRADE:
        snprintf(text, sizeof text, "cluster finish-upgrade");
        break;
    case MR__REQUEST__WHAT_BALANCING_PAUSE:
        snprintf(text, sizeof text, "cluster balance %s", m->balancing_pause->paused ? "pause" : "resume");
        break;
    case MR__REQUEST__WHAT_CONNECTION_CLOSE:
    case MR__REQUEST__WHAT_CONNECTION_CLOSE_OWN:
        APPEND(text, " %llu", (unsigned long long)m->connection_close->id);
        break;
    default:
        break;
    }
    controller_event(c, LOG_INFO, event_of(m), subject, "user %s: %s", m->by, text);
}
