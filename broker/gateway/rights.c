// SPDX-License-Identifier: Apache-2.0
/*
 * The rights of a session's user, checked once for each frame. A rule grants one by the name of the
 * mailbox or exchange, a permission by its declared name (model/users.h).
 */
#include <assert.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "gateway/gateway_private.h"
#include "model/permissions.h"

enum { DEAD_LETTER_FIELDS = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY };

/* Beside a right: the permission that grants it here, if it is not the usual one. */
enum { PERMIT_SHIFT = 3, BY_WRITE = PERMIT_WRITE << PERMIT_SHIFT, BY_READ = PERMIT_READ << PERMIT_SHIFT };

#define REPLY_QUEUE "amq.gen.reply-to."

/* ---- permissions ---- */

void rights_begin(const struct session *s) {
    s->gateway->match_pending = s->gateway->match_limited = false;
}

bool rights_pending(const struct session *s) {
    return s->gateway->match_pending;
}

enum err rights_refusal(const struct session *s) {
    return rights_pending(s) ? ERR_UNAVAILABLE : ERR_DENIED;
}

static bool by_permissions(const struct session *s) {
    return !s->rights.all && s->rights.user && s->rights.user->permissions_count;
}

/* declared NULL: it is not known. */
static bool permitted(const struct session *s, unsigned right, const char *name, const char *declared) {
    const struct user *u = s->rights.user;
    const struct user_permission *p = permission_find(u, name);
    unsigned usual = (right & RIGHT_PUBLISH ? PERMIT_WRITE : 0) | (right & RIGHT_CONSUME ? PERMIT_READ : 0) |
                     (right & RIGHT_MANAGE ? PERMIT_CONFIGURE : 0);
    if (right == RIGHTS_ALL && (u->tags & USER_MANAGEMENT || u->observe))
        return p != NULL;
    if (rights_pending(s)) /* the whole check will be repeated */
        return false;
    enum expression_result result = permission_match(p, right > RIGHTS_ALL ? right >> PERMIT_SHIFT : usual, declared);
    s->gateway->match_pending = result == EXPRESSION_PENDING;
    s->gateway->match_limited |= result == EXPRESSION_UNDECIDED;
    if (result == EXPRESSION_UNDECIDED) /* lists and routes have no refusal that could say so */
        log_event(LOG_WARN, EVENT_LIMIT_REACHED, s->user, PERMISSION_TEXT_LIMIT "user '%.64s' gets no right on %.128s",
                  s->user, name);
    return result == EXPRESSION_YES;
}

/* For a mailbox that is not in the map. NULL: its name may be the escape of another one. */
static const char *plain_name(const char *mailbox) {
    char target[ROUTE_ADDRESS_BYTES];
    const char *queue = mailbox + route_prefix_size(mailbox);
    return route_default_target(mailbox, queue, target) && !route_is_address(target) ? queue : NULL;
}

/* Direct reply-to needs no permission in RabbitMQ. Here it is a temporary mailbox, which cannot be bound. */
static bool is_reply_queue(const struct session *s, const char *mailbox, const char *declared) {
    return declared && strncmp(declared, REPLY_QUEUE, strlen(REPLY_QUEUE)) == 0 &&
           permission_find(s->rights.user, mailbox);
}

/* declared: the name that the client has asked for, or NULL. It counts while there is no such mailbox. */
static bool mailbox_permitted(const struct session *s, unsigned right, const char *mailbox, const char *declared) {
    if (right == RIGHT_PUBLISH)
        return permitted(s, right, mailbox, PERMISSION_DEFAULT_EXCHANGE);
    const struct map_mailbox *box = map_find(&s->gateway->map, mailbox);
    declared = box        ? route_queue_declared(mailbox, box->settings.declared_name)
               : declared ? declared
                          : plain_name(mailbox);
    return permitted(s, right, mailbox, declared) ||
           (right <= RIGHTS_ALL && (!box || box->settings.owner[0]) && is_reply_queue(s, mailbox, declared));
}

static bool exchange_permitted(const struct session *s, unsigned right, const char *name) {
    char prefix[ROUTE_PREFIX_BYTES] = "", declared[ROUTE_NAME_BYTES], again[NAME_BYTES_MAX + 1];
    if (!name_valid(name))
        return false;
    memcpy(prefix, name, route_prefix_size(name));
    route_exchange_declared(name, declared);
    route_exchange_name(prefix, declared, again);
    bool shortened = strcmp(again, name) != 0;
    return permitted(s, right, name, shortened ? NULL : declared[0] ? declared : PERMISSION_DEFAULT_EXCHANGE);
}

/* ---- mailboxes ---- */

/* Always true. Without `text`, it was only a question. The event's subject is the user, so that one user cannot
 * displace the events of others. */
__attribute__((format(printf, 3, 4))) static bool deny(const struct session *s, char text[ERR_DETAIL_BYTES],
                                                       const char *format, ...) {
    va_list args;
    if (!text)
        return true;
    if (rights_pending(s)) {
        snprintf(text, ERR_DETAIL_BYTES, PERMISSION_TEXT_PENDING);
        return true;
    }
    int used = snprintf(text, ERR_DETAIL_BYTES, "%suser '%.64s' may not ",
                        s->gateway->match_limited ? PERMISSION_TEXT_LIMIT : "", s->user[0] ? s->user : USER_ANONYMOUS);
    va_start(args, format);
    vsnprintf(text + used, ERR_DETAIL_BYTES - (size_t)used, format, args);
    va_end(args);
    log_event(LOG_WARN, EVENT_DENIED, s->user, "denied %s%sfrom %s: %s", s->action ? s->action : "",
              s->action ? " " : "",
              link_peer(s->link), text);
    return true;
}

static bool sees_all(const struct session *s) {
    return s->rights.observe && !(s->rights.user && user_is_confined(s->rights.user));
}

bool rights_by_rule(const struct session *s, unsigned right, const char *name) {
    const struct rights *r = &s->rights;
    return r->all || (r->user && user_may(r->user, right & RIGHTS_ALL, name)) || (right == RIGHTS_ALL && sees_all(s));
}

static bool has(const struct session *s, unsigned right, const char *mailbox, const char *declared) {
    return rights_by_rule(s, right, mailbox) || (by_permissions(s) && mailbox_permitted(s, right, mailbox, declared));
}

static const char *const verbs[] = {[RIGHT_PUBLISH] = "publish to",
                                    [RIGHT_CONSUME] = "consume from",
                                    [RIGHT_MANAGE] = "manage",
                                    [RIGHT_CONSUME | RIGHT_MANAGE] = "consume from or manage",
                                    [RIGHTS_ALL] = "see"};

/* Users share the rights on generated names. Others may reply to such a mailbox, and observers may see it. */
static bool is_foreign(const struct session *s, unsigned right, const char *mailbox) {
    return !s->rights.all && right != RIGHT_PUBLISH && !(right == RIGHTS_ALL && sees_all(s)) &&
           route_name_is_foreign(mailbox, s->user);
}

static bool mailbox_lacks(const struct session *s, unsigned right, const char *mailbox, const char *declared,
                          char text[ERR_DETAIL_BYTES]) {
    const char *verb = by_permissions(s) && right & BY_READ ? "read" : verbs[right & RIGHTS_ALL];
    if (!has(s, right, mailbox, declared))
        return deny(s, text, "%s mailbox '%.128s'", verb, mailbox);
    return is_foreign(s, right, mailbox) &&
           deny(s, text, "%s mailbox '%.128s': the name was generated for another user", verb, mailbox);
}

bool rights_lack(const struct session *s, unsigned right, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    return mailbox_lacks(s, right, mailbox, NULL, text);
}

bool rights_lack_resolved(const struct session *s, unsigned right, const char *address,
                          const struct map_resolved *name, char text[ERR_DETAIL_BYTES]) {
    const char *declared = route_is_address(address) ? address + route_prefix_size(address) + 1 : NULL;
    return mailbox_lacks(s, right, name->mailbox, declared, text);
}

static bool lacks(const struct session *s, bool granted, const char *right, char text[ERR_DETAIL_BYTES]) {
    return !granted && deny(s, text, "do this: the right '%s' is required", right);
}

/* Only its owner or an administrator changes a temporary mailbox. Others could read its messages by replacing
 * it, or through its dead letters. */
static bool manage_lacks_by(const struct session *s, unsigned by, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    const struct gateway *g = s->gateway;
    const struct map_mailbox *box = map_find(&g->map, mailbox);
    uint8_t id[CONSUMER_ID_BYTES];
    if (rights_lack(s, RIGHT_MANAGE | by, mailbox, text))
        return true;
    if (s->rights.all || !box || !rights_owner(box, id).len)
        return false;
    const struct group *group = consumers_group(&g->consumers, box->id, "default");
    const struct consumer *owner = group ? consumers_find(&g->consumers, group, id) : NULL;
    return (!owner || owner->session != s->number) &&
           deny(s, text, "change mailbox '%s': it belongs to another connection", box->name);
}

static bool manage_lacks(const struct session *s, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    return manage_lacks_by(s, 0, mailbox, text);
}

/* ---- exchanges ---- */

bool rights_on_exchange(const struct session *s, unsigned right, const char *name) {
    return rights_by_rule(s, right, name) || (by_permissions(s) && exchange_permitted(s, right, name));
}

static bool exchange_lacks(const struct session *s, unsigned right, const char *name, char text[ERR_DETAIL_BYTES]) {
    const char *verb = !by_permissions(s) || right <= RIGHTS_ALL ? verbs[right & RIGHTS_ALL]
                       : right & BY_READ                         ? "read"
                                                                 : "write to";
    return !rights_on_exchange(s, right, name) && deny(s, text, "%s exchange '%.128s'", verb, name);
}

enum err rights_publish(const struct session *s, const char *exchange, const char *mailbox,
                        char text[ERR_DETAIL_BYTES]) {
    if (s->gateway->map.superseded) {
        if (text)
            snprintf(text, ERR_DETAIL_BYTES, TEXT_SUPERSEDED);
        return ERR_DENIED;
    }
    if (!exchange[0])
        return rights_lack(s, RIGHT_PUBLISH, mailbox, text) ? rights_refusal(s) : ERR_OK;
    if (exchange_lacks(s, RIGHT_PUBLISH, exchange, text))
        return rights_refusal(s);
    const struct exchange *e = exchanges_find(&s->gateway->exchanges, exchange);
    if (e && e->internal && deny(s, text, "publish to internal exchange '%s'", exchange))
        return ERR_DENIED;
    bool bound = route_reaches(&s->gateway->exchanges, exchange, mailbox);
    if (!bound && text)
        snprintf(text, ERR_DETAIL_BYTES, "mailbox '%.100s' is not bound to exchange '%.100s'", mailbox, exchange);
    return bound ? ERR_OK : map_lacks(&s->gateway->map);
}

/* Release 0.1 asked for no right on the exchange. The bindings of its users go on working. */
static bool binding_is_inherited(const struct session *s, const struct exchange_change *c) {
    const struct user *u = s->rights.user;
    return (c->action == EXCHANGE_BIND && exchanges_bound(&s->gateway->exchanges, c)) ||
           (u && u->before_jobs && exchange_is_built_in(c->exchange) && !route_prefix_size(c->exchange));
}

static bool change_lacks(const struct session *s, const Mr__ExchangeChange *m, char text[ERR_DETAIL_BYTES]) {
    struct decoder d = decoder_of(m->change.data, m->change.len);
    struct exchange_change c;
    if (!exchange_change_decode(&d, &c))
        return lacks(s, s->rights.all, "admin", text);
    bool binds = c.action == EXCHANGE_BIND || c.action == EXCHANGE_UNBIND;
    if (binds && !c.binding.to_exchange)
        return manage_lacks_by(s, BY_WRITE, c.binding.mailbox, text) ||
               (!binding_is_inherited(s, &c) &&
                exchange_lacks(s, RIGHT_CONSUME | RIGHT_MANAGE | BY_READ, c.exchange, text));
    const char *other = binds ? c.binding.mailbox : c.alternate;
    return (!binds && exchange_lacks(s, RIGHT_MANAGE, c.exchange, text)) ||
           ((binds || other[0]) && (exchange_lacks(s, RIGHT_MANAGE | BY_READ, c.exchange, text) ||
                                    exchange_lacks(s, RIGHT_MANAGE | BY_WRITE, other, text)));
}

/* The default virtual host also reaches "vh.HOST.NAME" if that has no declared name (core/resolve.c). */
static bool reaches_other_host(const struct session *s) {
    for (const struct map_mailbox *box = s->gateway->map.by_id; box; box = box->hh_id.next)
        if (!box->settings.declared_name[0] && !has(s, RIGHT_PUBLISH, box->name, NULL))
            return true;
    return false;
}

/* Otherwise a user could publish to any mailbox, by sending the dead letters of another one there. */
static bool dead_letter_lacks(const struct session *s, const Mr__Settings *settings, uint32_t fields,
                              char text[ERR_DETAIL_BYTES]) {
    char target[ROUTE_ADDRESS_BYTES];
    struct map_resolved name;
    struct queue_names names;
    if (!settings)
        return false;
    if (fields & SETTINGS_DEAD_LETTER && settings->dead_letter[0] &&
        rights_lack(s, RIGHT_PUBLISH, settings->dead_letter, text))
        return true;
    const char *exchange = settings->dead_letter_exchange;
    if (!(fields & SETTINGS_DEAD_LETTER_EXCHANGE) || !exchange[0])
        return false;
    if (!route_is_default(exchange))
        return exchange_lacks(s, RIGHT_PUBLISH, exchange, text);
    if (!route_default_target(exchange, settings->dead_letter_key, target)) {
        snprintf(target, sizeof target, "%.*s*", (int)route_prefix_size(exchange), exchange);
        return (!has(s, RIGHT_PUBLISH, target, NULL) || (!route_prefix_size(exchange) && reaches_other_host(s))) &&
               deny(s, text, "publish to '%s', so dead letters to the default exchange need a routing key", target);
    }
    map_resolve(&s->gateway->map, target, &name);
    return rights_lack(s, RIGHT_PUBLISH, name.mailbox, text) ||
           (route_candidates(target, &names) && names.older[0] && rights_lack(s, RIGHT_PUBLISH, names.older, text));
}

/* Dead letters leave their mailbox, so a permission must allow reading it. */
static bool diverting_lacks(const struct session *s, const char *mailbox, const char *declared,
                            const Mr__Settings *settings, uint32_t fields, char text[ERR_DETAIL_BYTES]) {
    bool diverts = settings && ((fields & SETTINGS_DEAD_LETTER && settings->dead_letter[0]) ||
                                (fields & SETTINGS_DEAD_LETTER_EXCHANGE && settings->dead_letter_exchange[0]));
    return (diverts && mailbox_lacks(s, RIGHT_MANAGE | BY_READ, mailbox, declared, text)) ||
           dead_letter_lacks(s, settings, fields, text);
}

/* A permission on a declared name holds only for the mailboxes that this name can lead to. */
static bool create_lacks(const struct session *s, const Mr__MailboxCreate *m, char text[ERR_DETAIL_BYTES]) {
    const char *declared = m->settings && m->settings->declared_name[0] ? m->settings->declared_name : NULL;
    char address[ROUTE_ADDRESS_BYTES + 1];
    struct queue_names names;
    if (by_permissions(s) && !rights_by_rule(s, RIGHT_MANAGE, m->name)) {
        snprintf(address, sizeof address, "%.*s:%s", (int)route_prefix_size(m->name), m->name,
                 declared ? declared : "");
        if (declared && !(route_candidates(address, &names) &&
                          (strcmp(m->name, names.escaped) == 0 || strcmp(m->name, names.hashed) == 0)))
            return deny(s, text, "create mailbox '%.128s' with a declared name that does not lead to it", m->name);
        const char *queue = declared ? declared : plain_name(m->name);
        if (!(m->settings && m->settings->owner[0]) && !permitted(s, RIGHT_MANAGE, m->name, queue))
            return deny(s, text, "manage mailbox '%.128s'", m->name);
    }
    return mailbox_lacks(s, RIGHT_MANAGE, m->name, declared, text) ||
           diverting_lacks(s, m->name, declared, m->settings, DEAD_LETTER_FIELDS, text);
}

/* ---- temporary mailboxes ---- */

static bool id_parse(const char *hex, uint8_t out[CONSUMER_ID_BYTES]) {
    size_t size = strlen(hex);
    return size == 2 * CONSUMER_ID_BYTES && sodium_hex2bin(out, CONSUMER_ID_BYTES, hex, size, NULL, NULL, NULL) == 0;
}

ProtobufCBinaryData rights_owner(const struct map_mailbox *box, uint8_t out[CONSUMER_ID_BYTES]) {
    return (ProtobufCBinaryData){id_parse(box->settings.owner, out) ? CONSUMER_ID_BYTES : 0, out};
}

bool rights_only_owns(const struct session *s, const struct map_mailbox *box) {
    return by_permissions(s) && box && box->settings.owner[0] && !has(s, RIGHT_CONSUME, box->name, NULL) &&
           has(s, RIGHT_MANAGE, box->name, NULL) && !rights_pending(s);
}

bool rights_not_owner(const struct session *s, const struct map_mailbox *box, ProtobufCBinaryData owner,
                      char text[ERR_DETAIL_BYTES]) {
    uint8_t wanted[CONSUMER_ID_BYTES], given[CONSUMER_ID_BYTES];
    if (!rights_owner(box, wanted).len)
        return false;
    if (owner.len == sizeof given) {
        rights_consumer_id(s, owner.data, given);
        if (sodium_memcmp(wanted, given, sizeof given) == 0)
            return false;
    }
    return deny(s, text, "read mailbox '%s': it belongs to another connection", box->name);
}

void rights_show_settings(const struct map_mailbox *box, Mr__Settings *out) {
    settings_fill_message(&box->settings, out);
    if (box->settings.owner[0])
        out->owner = (char *)"00000000000000000000000000000000";
}

/* A mailbox without a declared name keeps the names of release 0.1, also "vh.HOST.NAME" in the virtual host "/".
 * So a new one in a virtual host, or by a permission, gets a declared name, unless its name may be the escape of
 * another. */
static void declare_in_host(const struct session *s, char *name, Mr__Settings *settings) {
    const struct map_mailbox *box = map_find(&s->gateway->map, name);
    char *queue = name + route_prefix_size(name);
    if ((queue != name || by_permissions(s)) && !settings->declared_name[0] &&
        (!box || box->settings.declared_name[0]) && plain_name(name))
        settings->declared_name = queue;
}

bool rights_complete(const struct session *s, const Mr__Request *m, struct declaration *room) {
    const uint32_t pair = SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY;
    uint8_t id[CONSUMER_ID_BYTES], hashed[CONSUMER_ID_BYTES];
    Mr__Settings *created = m->what_case == MR__REQUEST__WHAT_MAILBOX_CREATE ? m->mailbox_create->settings : NULL;
    Mr__MailboxUpdate *u = m->what_case == MR__REQUEST__WHAT_MAILBOX_UPDATE ? m->mailbox_update : NULL;
    if (created)
        declare_in_host(s, m->mailbox_create->name, created);
    if (created && id_parse(created->owner, id)) {
        rights_consumer_id(s, id, hashed);
        sodium_bin2hex(created->owner, 2 * sizeof id + 1, hashed, sizeof hashed);
    }
    if (!u || !u->settings || !(u->fields & DEAD_LETTER_FIELDS) || s->rights.all || !has(s, RIGHT_MANAGE, u->name, NULL))
        return true;
    struct map_mailbox *box = map_find(&s->gateway->map, u->name);
    if (box && u->fields & pair) { /* exchange and key are checked together, so they are set together */
        declaration_decode(box->declaration, box->declaration_size, &box->settings, room);
        if (!(u->fields & SETTINGS_DEAD_LETTER_EXCHANGE))
            u->settings->dead_letter_exchange = room->own.dead_letter_exchange;
        if (!(u->fields & SETTINGS_DEAD_LETTER_KEY))
            u->settings->dead_letter_key = room->own.dead_letter_key;
        u->fields |= pair;
    }
    return box != NULL;
}

/* ---- requests ---- */

/* Such a client has not seen all rules of the user, so its change would remove some. */
static bool client_is_too_old(const struct session *s, const Mr__UserChange *m, char text[ERR_DETAIL_BYTES]) {
    struct user_change change;
    if (link_level(s->link) >= LEVEL_SAFETY || !user_change_decode(m->change.data, m->change.len, &change))
        return false;
    const struct user *u = users_find(&s->gateway->users, change.user.name);
    user_free(&change.user);
    return u && !change.removed && user_level(u) >= LEVEL_SAFETY &&
           deny(s, text, "change user '%.64s' with a client before release 0.3, which cannot see all its rights",
                u->name);
}

/* In RabbitMQ, any permission in the virtual host is enough for a passive declaration. */
static bool may_count(const struct session *s, const char *mailbox) {
    return by_permissions(s) && permission_find(s->rights.user, mailbox);
}

static bool request_lacks(const struct session *s, const Mr__Request *m, char text[ERR_DETAIL_BYTES]) {
    struct map_resolved name;
    const struct rights *r = &s->rights;
    switch (m->what_case) {
    case MR__REQUEST__WHAT_MAILBOX_CREATE:
        return create_lacks(s, m->mailbox_create, text);
    case MR__REQUEST__WHAT_MAILBOX_UPDATE:
        return manage_lacks(s, m->mailbox_update->name, text) ||
               diverting_lacks(s, m->mailbox_update->name, NULL, m->mailbox_update->settings,
                               m->mailbox_update->fields, text);
    case MR__REQUEST__WHAT_MAILBOX_IGNORED:
        return manage_lacks(s, m->mailbox_ignored->name, text);
    case MR__REQUEST__WHAT_MAILBOX_RESOLVE:
        map_resolve(&s->gateway->map, m->mailbox_resolve->name, &name);
        return !has(s, RIGHT_PUBLISH, name.mailbox, NULL) && !may_count(s, name.mailbox) &&
               rights_lack_resolved(s, RIGHTS_ALL, m->mailbox_resolve->name, &name, text);
    case MR__REQUEST__WHAT_MAILBOX_PURGE_READY:
        map_resolve(&s->gateway->map, m->mailbox_purge_ready->name, &name);
        return map_find(&s->gateway->map, name.mailbox)
                   ? manage_lacks_by(s, BY_READ, name.mailbox, text)
                   : rights_lack_resolved(s, RIGHT_MANAGE | BY_READ, m->mailbox_purge_ready->name, &name, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_PAUSE:
        return manage_lacks(s, m->subscription_pause->mailbox, text);
    case MR__REQUEST__WHAT_MAILBOX_DELETE:
        return manage_lacks(s, m->mailbox_delete->name, text);
    case MR__REQUEST__WHAT_MAILBOX_PURGE:
        return manage_lacks_by(s, BY_READ, m->mailbox_purge->name, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_CREATE:
        return manage_lacks(s, m->subscription_create->mailbox, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_DELETE:
        return manage_lacks(s, m->subscription_delete->mailbox, text);
    case MR__REQUEST__WHAT_MAILBOX_PEEK:
        return rights_lack(s, RIGHT_CONSUME, m->mailbox_peek->name, text);
    case MR__REQUEST__WHAT_MAILBOX_SHOW:
        return rights_lack(s, RIGHTS_ALL, m->mailbox_show->name, NULL) && /* the reply will depend on it */
               (!may_count(s, m->mailbox_show->name) || is_foreign(s, RIGHTS_ALL, m->mailbox_show->name)) &&
               rights_lack(s, RIGHTS_ALL, m->mailbox_show->name, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_LIST:
        return rights_lack(s, RIGHTS_ALL, m->subscription_list->name, text);
    case MR__REQUEST__WHAT_EXCHANGE_CHANGE:
        return change_lacks(s, m->exchange_change, text);
    case MR__REQUEST__WHAT_USER_CHANGE:
        return lacks(s, r->admin, "admin", text) || client_is_too_old(s, m->user_change, text);
    case MR__REQUEST__WHAT_PASSWORD_REPLACE:
        return deny(s, text, "send this request");
    /* these replies contain only what the user may see */
    case MR__REQUEST__WHAT_EXCHANGE_LIST:  /* routes.c */
    case MR__REQUEST__WHAT_MAILBOX_LIST:   /* controller.c */
    case MR__REQUEST__WHAT_STATS:          /* stats.c */
    case MR__REQUEST__WHAT_OPERATION_SHOW: /* rights_filter */
        return false;
    case MR__REQUEST__WHAT_POLICY_LIST:
    case MR__REQUEST__WHAT_NODE_EVENTS:
        return lacks(s, r->all || sees_all(s), "observe", text);
    case MR__REQUEST__WHAT_CLUSTER_STATUS:
    case MR__REQUEST__WHAT_CONNECTION_LIST:
    case MR__REQUEST__WHAT_NODE_DEATHS:
        return lacks(s, r->all || r->observe, "observe", text);
    default:
        return lacks(s, r->admin, "admin", text);
    }
}

/* "mailbox delete orders": the request's field, and its first one if that is a name. */
static void describe(const Mr__Request *m, char *out, size_t size) {
    static const char *const changes[] = {"create", "delete", "bind", "unbind"};
    const ProtobufCMessage *what = &m->mailbox_show->base; /* all members of the union are messages */
    const ProtobufCFieldDescriptor *first = protobuf_c_message_descriptor_get_field(what->descriptor, 1);
    const char *object = "";
    struct exchange_change change;
    if (first && first->type == PROTOBUF_C_TYPE_STRING)
        memcpy(&object, (const char *)what + first->offset, sizeof object);
    snprintf(out, size, "%s%s%s", protobuf_c_message_descriptor_get_field(m->base.descriptor, m->what_case)->name,
             object[0] ? " " : "", object);
    for (size_t i = strcspn(out, " "); i-- > 0;)
        out[i] = out[i] == '_' ? ' ' : out[i];
    if (m->what_case != MR__REQUEST__WHAT_EXCHANGE_CHANGE)
        return;
    struct decoder d = decoder_of(m->exchange_change->change.data, m->exchange_change->change.len);
    if (exchange_change_decode(&d, &change))
        snprintf(out, size, "exchange %s %s", changes[change.action], object);
}

bool rights_refuse(struct session *s, const Mr__Request *m, char text[ERR_DETAIL_BYTES]) {
    char action[NAME_BYTES_MAX + 32];
    if (!request_lacks(s, m, NULL) && !rights_pending(s))
        return false;
    snprintf(text, ERR_DETAIL_BYTES, PERMISSION_TEXT_PENDING);
    describe(m, action, sizeof action);
    s->action = action;
    request_lacks(s, m, text);
    s->action = NULL;
    return true;
}

/* In place: the table can only shrink. */
static void hide_newer_rules(ProtobufCBinaryData *table) {
    struct decoder d = decoder_of(table->data, table->len);
    struct users users = {0};
    struct encoder e = {0};
    if (!users_decode(&d, &users))
        return;
    users_hide_newer(&users);
    users_encode(&users, &e);
    CHECK(e.size <= table->len);
    memcpy(table->data, e.data, table->len = e.size);
    encoder_free(&e);
    users_free(&users);
}

void rights_filter(const struct session *s, Mr__Response *m) {
    if (m->what_case == MR__RESPONSE__WHAT_USERS && link_level(s->link) < LEVEL_SAFETY)
        hide_newer_rules(&m->users);
    /* the text names nodes and mailboxes, and ids of operations can be guessed */
    if (m->what_case == MR__RESPONSE__WHAT_OPERATION_SHOW && !s->rights.all && !sees_all(s))
        m->operation_show->text = m->operation_show->state;
}

/* ---- consumers ---- */

/* `mailbox show` prints consumer ids, and a client that sends such an id takes over the consumer. So the
 * same id means another consumer for another user. */
void rights_consumer_id(const struct session *s, const uint8_t id[CONSUMER_ID_BYTES],
                        uint8_t out[CONSUMER_ID_BYTES]) {
    static_assert(CONSUMER_ID_BYTES >= crypto_generichash_BYTES_MIN, "a hash as long as an id");
    uint8_t both[CONSUMER_ID_BYTES + NAME_BYTES_MAX];
    size_t name = strlen(s->user);
    memcpy(out, id, CONSUMER_ID_BYTES);
    if (!name)
        return;
    memcpy(both, id, CONSUMER_ID_BYTES);
    memcpy(both + CONSUMER_ID_BYTES, s->user, name);
    CHECK(crypto_generichash(out, CONSUMER_ID_BYTES, both, CONSUMER_ID_BYTES + name, NULL, 0) == 0);
}
