// SPDX-License-Identifier: Apache-2.0
/*
 * Logins and rights of clients. A HELLO may contain a login: a signature with a user's key. The cluster's
 * users come with the map, the administrators of this node from a file (base/login.h).
 *
 * Rights are checked once for each frame. When users change, all sessions are checked again in the same
 * turn, so session.rights.user always points into the current table.
 */
#include <assert.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/counters.h"
#include "base/log.h"
#include "base/login.h"
#include "base/xalloc.h"
#include "gateway/gateway_private.h"

enum { DEAD_LETTER_FIELDS = SETTINGS_DEAD_LETTER | SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY };

/* ---- logins ---- */

/* No login is required without TLS, or while the cluster is being changed to TLS. */
static bool login_optional(const struct gateway *g) {
    return !g->config->tls_folder[0] || g->config->tls_mode != TLS_REQUIRE;
}

static bool is_own_node(const struct gateway *g, const struct session *s) {
    return g->administrators && strcmp(s->user, USER_NODE) == 0 &&
           (memcmp(s->key, g->node_keys[0], USER_KEY_BYTES) == 0 ||
            memcmp(s->key, g->node_keys[1], USER_KEY_BYTES) == 0);
}

static int64_t wall_seconds(const struct session *s) {
    return loop_wall(s->gateway->loop) / USEC_S;
}

/* Updates the session's rights from the table of users. False: the user or the key was removed. */
static bool update_rights(struct session *s) {
    const struct gateway *g = s->gateway;
    const struct user *u = users_find(&g->users, s->user);
    s->rights = (struct rights){0};
    if (s->has_key && login_administrator(g->administrators, s->user, s->key))
        s->rights.all = true;
    else if (s->has_key && is_own_node(g, s))
        s->rights.observe = true;
    else if (u && (!s->has_key || user_has_key(u, s->key, wall_seconds(s))))
        s->rights = (struct rights){.all = u->admin, .observe = u->observe, .user = u};
    else
        return false;
    return true;
}

static bool signature_valid(const struct session *s, const Mr__Login *l) {
    uint8_t binding[LOGIN_BINDING_BYTES];
    return name_valid(l->user) && l->key.len == USER_KEY_BYTES && link_binding(s->link, binding) &&
           login_verify(l->key.data, binding, l->user, l->signature.data, l->signature.len);
}

enum err rights_login(struct session *s, const Mr__Login *login) {
    s->rights = (struct rights){0};
    s->has_key = login != NULL;
    s->user[0] = 0;
    if (!login && login_optional(s->gateway)) {
        s->rights.all = true;
        return ERR_OK;
    }
    if (login && !signature_valid(s, login))
        return ERR_LOGIN;
    snprintf(s->user, sizeof s->user, "%s", login ? login->user : USER_ANONYMOUS);
    if (login)
        memcpy(s->key, login->key.data, USER_KEY_BYTES);
    if (update_rights(s))
        return ERR_OK;
    /* this node may not know a new user yet */
    return map_lacks(&s->gateway->map) == ERR_NOT_FOUND ? ERR_LOGIN : ERR_UNAVAILABLE;
}

/* ---- mailboxes ---- */

/* Always true. Without `text`, it was only a question. The event's subject is the user, so that one user cannot
 * displace the events of others. */
__attribute__((format(printf, 3, 4))) static bool deny(const struct session *s, char text[ERR_DETAIL_BYTES],
                                                       const char *format, ...) {
    va_list args;
    if (!text)
        return true;
    int used = snprintf(text, ERR_DETAIL_BYTES, "user '%.64s' may not ", s->user[0] ? s->user : USER_ANONYMOUS);
    va_start(args, format);
    vsnprintf(text + used, ERR_DETAIL_BYTES - (size_t)used, format, args);
    va_end(args);
    log_event(LOG_WARN, EVENT_DENIED, s->user, "denied %s%sfrom %s: %s", s->action ? s->action : "",
              s->action ? " " : "",
              link_peer(s->link), text);
    return true;
}

static bool has(const struct session *s, unsigned right, const char *name) {
    const struct rights *r = &s->rights;
    return r->all || (r->user && user_may(r->user, right, name)) || (right == RIGHTS_ALL && r->observe);
}

static const char *const verbs[] = {[RIGHT_PUBLISH] = "publish to",
                                    [RIGHT_CONSUME] = "consume from",
                                    [RIGHT_MANAGE] = "manage",
                                    [RIGHT_CONSUME | RIGHT_MANAGE] = "consume from or manage",
                                    [RIGHTS_ALL] = "see"};

/* Users share the rights on generated names. Others may reply to such a mailbox, and observers may see it. */
static bool is_foreign(const struct session *s, unsigned right, const char *mailbox) {
    return !s->rights.all && right != RIGHT_PUBLISH && !(right == RIGHTS_ALL && s->rights.observe) &&
           route_name_is_foreign(mailbox, s->user);
}

bool rights_lack(const struct session *s, unsigned right, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    if (!has(s, right, mailbox))
        return deny(s, text, "%s mailbox '%.128s'", verbs[right], mailbox);
    return is_foreign(s, right, mailbox) &&
           deny(s, text, "%s mailbox '%.128s': the name was generated for another user", verbs[right], mailbox);
}

static bool lacks(const struct session *s, bool granted, const char *right, char text[ERR_DETAIL_BYTES]) {
    return !granted && deny(s, text, "do this: the right '%s' is required", right);
}

/* Only its owner or an administrator changes a temporary mailbox. Others could read its messages by replacing
 * it, or through its dead letters. */
static bool manage_lacks(const struct session *s, const char *mailbox, char text[ERR_DETAIL_BYTES]) {
    const struct gateway *g = s->gateway;
    const struct map_mailbox *box = map_find(&g->map, mailbox);
    uint8_t id[CONSUMER_ID_BYTES];
    if (rights_lack(s, RIGHT_MANAGE, mailbox, text))
        return true;
    if (s->rights.all || !box || !rights_owner(box, id).len)
        return false;
    const struct group *group = consumers_group(&g->consumers, box->id, "default");
    const struct consumer *owner = group ? consumers_find(&g->consumers, group, id) : NULL;
    return (!owner || owner->session != s->number) &&
           deny(s, text, "change mailbox '%s': it belongs to another connection", box->name);
}

/* ---- exchanges ---- */

static bool exchange_lacks(const struct session *s, unsigned right, const char *name, char text[ERR_DETAIL_BYTES]) {
    return !has(s, right, name) && deny(s, text, "%s exchange '%.128s'", verbs[right], name);
}

enum err rights_publish(const struct session *s, const char *exchange, const char *mailbox,
                        char text[ERR_DETAIL_BYTES]) {
    if (s->gateway->map.superseded) {
        if (text)
            snprintf(text, ERR_DETAIL_BYTES, TEXT_SUPERSEDED);
        return ERR_DENIED;
    }
    if (!exchange[0])
        return rights_lack(s, RIGHT_PUBLISH, mailbox, text) ? ERR_DENIED : ERR_OK;
    if (exchange_lacks(s, RIGHT_PUBLISH, exchange, text))
        return ERR_DENIED;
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
        return manage_lacks(s, c.binding.mailbox, text) ||
               (!binding_is_inherited(s, &c) && exchange_lacks(s, RIGHT_CONSUME | RIGHT_MANAGE, c.exchange, text));
    const char *other = binds ? c.binding.mailbox : c.alternate;
    return exchange_lacks(s, RIGHT_MANAGE, c.exchange, text) ||
           (other[0] && exchange_lacks(s, RIGHT_MANAGE, other, text));
}

/* The default virtual host also reaches "vh.HOST.NAME" if that has no declared name (core/resolve.c). */
static bool reaches_other_host(const struct session *s) {
    for (const struct map_mailbox *box = s->gateway->map.by_id; box; box = box->hh_id.next)
        if (!box->settings.declared_name[0] && !has(s, RIGHT_PUBLISH, box->name))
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
        return (!has(s, RIGHT_PUBLISH, target) || (!route_prefix_size(exchange) && reaches_other_host(s))) &&
               deny(s, text, "publish to '%s', so dead letters to the default exchange need a routing key", target);
    }
    map_resolve(&s->gateway->map, target, &name);
    return rights_lack(s, RIGHT_PUBLISH, name.mailbox, text) ||
           (route_candidates(target, &names) && names.older[0] && rights_lack(s, RIGHT_PUBLISH, names.older, text));
}

/* ---- temporary mailboxes ---- */

static bool id_parse(const char *hex, uint8_t out[CONSUMER_ID_BYTES]) {
    size_t size = strlen(hex);
    return size == 2 * CONSUMER_ID_BYTES && sodium_hex2bin(out, CONSUMER_ID_BYTES, hex, size, NULL, NULL, NULL) == 0;
}

ProtobufCBinaryData rights_owner(const struct map_mailbox *box, uint8_t out[CONSUMER_ID_BYTES]) {
    return (ProtobufCBinaryData){id_parse(box->settings.owner, out) ? CONSUMER_ID_BYTES : 0, out};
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
 * So a new one in a virtual host gets a declared name, unless its name may be the escape of another. */
static void declare_in_host(const struct map *map, char *name, Mr__Settings *settings) {
    const struct map_mailbox *box = map_find(map, name);
    char target[ROUTE_ADDRESS_BYTES], *queue = name + route_prefix_size(name);
    if (queue != name && !settings->declared_name[0] &&
        (!box || box->settings.declared_name[0]) && route_default_target(name, queue, target) &&
        !route_is_address(target))
        settings->declared_name = queue;
}

bool rights_complete(const struct session *s, const Mr__Request *m) {
    const uint32_t pair = SETTINGS_DEAD_LETTER_EXCHANGE | SETTINGS_DEAD_LETTER_KEY;
    uint8_t id[CONSUMER_ID_BYTES], hashed[CONSUMER_ID_BYTES];
    Mr__Settings *created = m->what_case == MR__REQUEST__WHAT_MAILBOX_CREATE ? m->mailbox_create->settings : NULL;
    Mr__MailboxUpdate *u = m->what_case == MR__REQUEST__WHAT_MAILBOX_UPDATE ? m->mailbox_update : NULL;
    if (created)
        declare_in_host(&s->gateway->map, m->mailbox_create->name, created);
    if (created && id_parse(created->owner, id)) {
        rights_consumer_id(s, id, hashed);
        sodium_bin2hex(created->owner, 2 * sizeof id + 1, hashed, sizeof hashed);
    }
    if (!u || !u->settings || !(u->fields & DEAD_LETTER_FIELDS) || s->rights.all || !has(s, RIGHT_MANAGE, u->name))
        return true;
    struct map_mailbox *box = map_find(&s->gateway->map, u->name);
    if (box && u->fields & pair) { /* exchange and key are checked together, so they are set together */
        if (!(u->fields & SETTINGS_DEAD_LETTER_EXCHANGE))
            u->settings->dead_letter_exchange = box->settings.dead_letter_exchange;
        if (!(u->fields & SETTINGS_DEAD_LETTER_KEY))
            u->settings->dead_letter_key = box->settings.dead_letter_key;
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
           deny(s, text, "change user '%.64s' with a client before release 0.3: a pattern begins with '/'", u->name);
}

static bool request_lacks(const struct session *s, const Mr__Request *m, char text[ERR_DETAIL_BYTES]) {
    struct map_resolved name;
    const struct rights *r = &s->rights;
    switch (m->what_case) {
    case MR__REQUEST__WHAT_MAILBOX_CREATE:
        return rights_lack(s, RIGHT_MANAGE, m->mailbox_create->name, text) ||
               dead_letter_lacks(s, m->mailbox_create->settings, DEAD_LETTER_FIELDS, text);
    case MR__REQUEST__WHAT_MAILBOX_UPDATE:
        return manage_lacks(s, m->mailbox_update->name, text) ||
               dead_letter_lacks(s, m->mailbox_update->settings, m->mailbox_update->fields, text);
    case MR__REQUEST__WHAT_MAILBOX_RESOLVE:
        map_resolve(&s->gateway->map, m->mailbox_resolve->name, &name);
        return !has(s, RIGHT_PUBLISH, name.mailbox) && rights_lack(s, RIGHTS_ALL, name.mailbox, text);
    case MR__REQUEST__WHAT_MAILBOX_PURGE_READY:
        map_resolve(&s->gateway->map, m->mailbox_purge_ready->name, &name);
        return manage_lacks(s, name.mailbox, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_PAUSE:
        return manage_lacks(s, m->subscription_pause->mailbox, text);
    case MR__REQUEST__WHAT_MAILBOX_DELETE:
        return manage_lacks(s, m->mailbox_delete->name, text);
    case MR__REQUEST__WHAT_MAILBOX_PURGE:
        return manage_lacks(s, m->mailbox_purge->name, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_CREATE:
        return manage_lacks(s, m->subscription_create->mailbox, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_DELETE:
        return manage_lacks(s, m->subscription_delete->mailbox, text);
    case MR__REQUEST__WHAT_MAILBOX_PEEK:
        return rights_lack(s, RIGHT_CONSUME, m->mailbox_peek->name, text);
    case MR__REQUEST__WHAT_MAILBOX_SHOW:
        return rights_lack(s, RIGHTS_ALL, m->mailbox_show->name, text);
    case MR__REQUEST__WHAT_SUBSCRIPTION_LIST:
        return rights_lack(s, RIGHTS_ALL, m->subscription_list->name, text);
    case MR__REQUEST__WHAT_EXCHANGE_CHANGE:
        return change_lacks(s, m->exchange_change, text);
    case MR__REQUEST__WHAT_USER_CHANGE:
        return lacks(s, r->all, "admin", text) || client_is_too_old(s, m->user_change, text);
    /* these replies contain only what the user may see */
    case MR__REQUEST__WHAT_EXCHANGE_LIST:  /* routes.c */
    case MR__REQUEST__WHAT_MAILBOX_LIST:   /* controller.c */
    case MR__REQUEST__WHAT_STATS:          /* stats.c */
    case MR__REQUEST__WHAT_OPERATION_SHOW: /* rights_filter */
        return false;
    case MR__REQUEST__WHAT_CLUSTER_STATUS:
    case MR__REQUEST__WHAT_NODE_EVENTS:
    case MR__REQUEST__WHAT_CONNECTION_LIST:
    case MR__REQUEST__WHAT_NODE_DEATHS:
        return lacks(s, r->all || r->observe, "observe", text);
    default:
        return lacks(s, r->all, "admin", text);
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
    if (!request_lacks(s, m, NULL))
        return false;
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
    for (size_t i = 0; i < users.count; i++)
        user_hide_newer_rules(&users.items[i]);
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
    if (m->what_case == MR__RESPONSE__WHAT_OPERATION_SHOW && !s->rights.all && !s->rights.observe)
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

/* ---- changes of users ---- */

static void end_invalid_login(struct session *s) {
    s->rights = (struct rights){0};
    if (!link_is_open(s->link))
        return;
    log_event(LOG_WARN, EVENT_USER_EXPELLED, s->user,
              "closed the connection of user '%s' from %s: the user or the key was removed, or has expired",
              s->user, link_peer(s->link));
    counters_add(COUNTER_sessions_refused, 1);
    session_end(s, ERR_LOGIN, "the user or the key was removed, or has expired");
}

static void recheck_sessions(struct gateway *g) {
    struct session *s, *tmp;
    HASH_ITER(hh, g->sessions, s, tmp) {
        if (!s->greeted || !s->user[0])
            continue;
        if (update_rights(s))
            consume_check_rights(s);
        else
            end_invalid_login(s);
    }
}

void rights_scan(struct session *s) {
    const struct user *u = s->rights.user;
    if (u && s->has_key && !user_has_key(u, s->key, wall_seconds(s)))
        end_invalid_login(s);
}

void rights_set_users(struct gateway *g, const void *table, size_t size) {
    struct decoder d = decoder_of(table, size);
    struct users users = {0};
    if (!users_decode(&d, &users)) {
        log_error("cluster map: the table of users is malformed, the previous one stays in use");
        return;
    }
    users_free(&g->users);
    g->users = users;
    recheck_sessions(g);
}

void gateway_keys(struct gateway *g, const struct key_texts *texts) {
    struct login_secret secret;
    bool first = !g->administrators;
    free(g->administrators);
    g->administrators = xstrdup(texts->administrators);
    login_secret_derive(texts->key, &secret);
    memcpy(g->node_keys[1], g->node_keys[0], USER_KEY_BYTES);
    login_public(&secret, g->node_keys[0]);
    login_secret_wipe(&secret);
    if (first)
        memcpy(g->node_keys[1], g->node_keys[0], USER_KEY_BYTES);
    recheck_sessions(g);
}
