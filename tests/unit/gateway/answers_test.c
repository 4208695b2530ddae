// SPDX-License-Identifier: Apache-2.0
/*
 * Asks the gateway and the front processes what each kind of user may do, and compares the answers with
 * those that the code of release 0.3.0 gave (answers-0.3.0.txt). A line is an action and an object, and
 * has one column for each user. Without an argument, the program prints the table.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/admin/admin.h"
#include "client/lib/proxy/proxy.h"
#include "front/access.h"
#include "gateway/handlers.h"
#include "gateway/publish/private.h"
#include "gateway/requests/private.h"
#include "gateway/session/private.h"

#define COUNT(list) (sizeof(list) / sizeof *(list))
#define OWNER       "0123456789abcdef0123456789abcdef"

static const struct kind {
    bool admin, observe, before_jobs;
    unsigned tags;
    struct user_rule rule;
    const char *vhost, *expressions[PERMITS];
} kinds[] = {
    {0},
    {.admin = true},
    {.observe = true},
    {.rule = {RIGHT_PUBLISH, "*"}, .tags = USER_IMPERSONATE},
    {.rule = {RIGHT_CONSUME, "*"}},
    {.rule = {RIGHT_MANAGE, "*"}},
    {.rule = {RIGHTS_ALL, "/*"}},
    {.rule = {RIGHTS_ALL, "vh.a.*"}},
    {.rule = {RIGHTS_ALL, "ord*"}},
    {.rule = {RIGHTS_ALL, "ord*"}, .before_jobs = true},
    {.rule = {RIGHT_MANAGE, "ord*"}, .vhost = "a", {"", ".*", "^ord"}},
    {.vhost = "/", {"^ord", "^ord", "^ord"}},
    {.observe = true, .vhost = "a", {"", "", "^ord"}},
    {.tags = USER_IMPORTED},
    {.tags = USER_IMPORTED, .admin = true},
    {.tags = USER_IMPORTED, .admin = true, .vhost = "a", {".*", ".*", ".*"}},
    {.tags = USER_IMPORTED, .observe = true},
    {.tags = USER_IMPORTED, .observe = true, .vhost = "a", {"", "", ""}},
    {.tags = USER_IMPORTED | USER_MANAGEMENT, .vhost = "a", {"", "", ""}},
    {.tags = USER_IMPORTED, .vhost = "a", {"", "", ""}},
    {.tags = USER_IMPORTED, .vhost = "a", {".*", "", ""}},
    {.tags = USER_IMPORTED, .vhost = "a", {"", ".*", ""}},
    {.tags = USER_IMPORTED, .vhost = "a", {"", "", ".*"}},
    {.tags = USER_IMPORTED, .vhost = "a", {"^ord|@|^amq.gen-", "^ord|^amq.default$", "^ord|@"}},
    {.tags = USER_IMPORTED, .vhost = "/", {".*", ".*", ".*"}},
};

static struct object {
    char name[NAME_BYTES_MAX + 1];
    const char *declared; /* NULL: the mailbox does not exist */
    bool temporary;
} objects[] = {{"vh.a.amq.gen." OWNER, ""}, /* gets the tag of another user */
               {"orders", ""},
               {"amq.topic"},
               {"vh.a.orders", "orders"},
               {"vh.a.other", ""},
               {"vh.a.x_40y", "x@y"},
               {"vh.a.order_40"},
               {"vh.a.ordered", "ordered", true},
               {"vh.a.amq.gen.reply-to.1", "amq.gen.reply-to.1", true},
               {"vh.a.amq.gen.reply-to.2"},
               {"vh.a.amq.default"},
               {"vh.b.orders", "orders"}};

static struct gateway gateway = {.handlers = &gateway_handlers};
static struct session_private private_parts[COUNT(kinds)];
static struct session sessions[COUNT(kinds)];
static FILE *recorded;
static bool differs;

/* ---- in place of links and of the client library ---- */

enum err __wrap_frame_send_rights(struct link *link, const Mr__Rights *m, struct body *const *bodies,
                                  size_t count);
const char *__wrap_link_peer(const struct link *link);
const char *__wrap_link_role(const struct link *link);

const char *__wrap_link_role(const struct link *link) {
    return NULL;
}

enum err __wrap_frame_send_rights(struct link *link, const Mr__Rights *m, struct body *const *bodies,
                                  size_t count) {
    return ERR_OK;
}

const char *__wrap_link_peer(const struct link *link) {
    return "127.0.0.1:1";
}

const struct user *proxy_user_lock(mr_client *client, bool *logs_in) {
    *logs_in = true;
    return ((struct session *)client)->rights.user;
}

/* The front calls these three only for the name of an aside, and no question has one. */
int mr_mailbox_resolve(mr_client *client, const char *address, int64_t timeout_ms, const mr_resolved **out,
                       mr_error *error) {
    abort();
}

struct mailbox_settings internal_in_force(const mr_declared *declared) {
    abort();
}

void mr_info_free(const void *info) {
    abort();
}

bool proxy_user_is_stored(const mr_client *client) {
    return false;
}

bool proxy_user_is_of_node(const mr_client *client) {
    return false;
}

void proxy_user_unlock(mr_client *client) {
}

/* ---- the table ---- */

static void compare(const char *answers, const char *action, const char *object) {
    char line[256], expected[256] = "";
    snprintf(line, sizeof line, "%s %s %s\n", answers, action, object);
    if (!recorded) {
        fputs(line, stdout);
    } else if (!fgets(expected, sizeof expected, recorded) || strcmp(line, expected) != 0) {
        printf("0.3.0: %snow:   %s", expected, line);
        differs = true;
    }
}

#define LINE(action, object, allowed)                                                                        \
    do {                                                                                                     \
        char answers[COUNT(kinds) + 1] = "";                                                                 \
        for (struct session *s = sessions; s < sessions + COUNT(kinds); s++)                                 \
            answers[s - sessions] = (allowed) ? 'Y' : '.';                                                   \
        compare(answers, action, object);                                                                    \
    } while (0)

static void request(const char *field, const char *object, void *what) {
    char text[ERR_DETAIL_BYTES], name[32];
    snprintf(name, sizeof name, "%.*s", (int)strcspn(field, " "), field);
    Mr__Request *m = NEW(request, .mailbox_show = what);
    m->what_case = protobuf_c_message_descriptor_get_field_by_name(m->base.descriptor, name)->id;
    m = message_copy(m); /* fills in the empty texts */
    LINE(field, object, rights_allow_request(s, m, text));
    mr__request__free_unpacked(m, NULL);
}

static void ask_about_mailbox(char *name) {
    static const char *const named[] = {"mailbox_delete",  "mailbox_purge",       "mailbox_show",
                                        "mailbox_resolve", "mailbox_purge_ready", "subscription_list"};
    for (size_t i = 0; i < COUNT(named); i++)
        request(named[i], name, NEW(mailbox_name, .name = name));
    request("mailbox_peek", name, NEW(mailbox_peek, .name = name));
    request("mailbox_ignored", name, NEW(mailbox_create, .name = name));
    request("subscription_create", name, NEW(subscription_create, .mailbox = name));
    request("subscription_delete", name, NEW(subscription_name, .mailbox = name));
    request("subscription_pause", name, NEW(subscription_pause, .mailbox = name));
    request("mailbox_create", name, NEW(mailbox_create, .name = name));
    request("mailbox_create temporary", name,
            NEW(mailbox_create, .name = name, .settings = NEW(settings, .owner = (char *)OWNER)));
    request("mailbox_create as order@", name,
            NEW(mailbox_create, .name = name, .settings = NEW(settings, .declared_name = (char *)"order@")));
    request(
        "mailbox_create with dead letters to", name,
        NEW(mailbox_create, .name = (char *)"vh.a.order", .settings = NEW(settings, .dead_letter = name)));
    request("mailbox_update", name, NEW(mailbox_update, .name = name));
    request("mailbox_update with dead letters through", name,
            NEW(mailbox_update, .name = (char *)"vh.a.orders", .fields = SETTINGS_DEAD_LETTER_EXCHANGE,
                .settings = NEW(settings, .dead_letter_exchange = name)));
    LINE("publish", name, rights_on_mailbox(s, MAY_PUBLISH, name, NULL));
    LINE("route to", name, rights_on_mailbox(s, MAY_ROUTE, name, NULL));
}

static void change(const char *label, struct exchange_change c, const char *exchange, const char *other) {
    char both[2 * NAME_BYTES_MAX + 2];
    struct encoder e = {0};
    name_copy(c.exchange, exchange);
    name_copy(c.action == EXCHANGE_BIND ? c.binding.mailbox : c.alternate, other);
    exchange_change_encode(&c, &e);
    snprintf(both, sizeof both, "%s%s%s", exchange, other[0] ? " " : "", other);
    request(label, both, NEW(exchange_change, .change = {e.size, e.data}));
    encoder_free(&e);
}

static void ask_about_exchange(const char *name) {
    const char *other = route_prefix_size(name) ? "vh.a.orders" : "orders";
    struct exchange_change create = {.action = EXCHANGE_CREATE}, bind = {.action = EXCHANGE_BIND};
    change("exchange_change create", create, name, "");
    change("exchange_change create", create, other, name);
    change("exchange_change bind", bind, name, other);
    change("exchange_change bind", bind, other, name);
    bind.binding.to_exchange = true;
    change("exchange_change bind exchange", bind, name, other);
    LINE("see exchange", name, rights_on_exchange(s, MAY_SEE, name, NULL));
    LINE("publish to exchange", name, rights_on_exchange(s, MAY_PUBLISH, name, NULL));
}

static void ask_about_cluster(void) {
    static const char *const fields[] = {
        "mailbox_list",  "mailbox_recover", "mailbox_release", "cluster_status",  "node_drain",
        "node_resume",   "node_remove",     "operation_show",  "stats",           "node_deaths",
        "node_reload",   "node_upgrade",    "node_operation",  "node_events",     "user_list",
        "exchange_list", "catch_up",        "balancing_pause", "connection_list", "connection_close",
        "policy_change", "policy_list",     "password_replace"};
    for (size_t i = 0; i < COUNT(fields); i++)
        request(fields[i], "-", NEW(mailbox_name, .id = 0));
    request("user_change", "-", NEW(user_change, .change = {0, (uint8_t *)""}));
    request("mailbox_resolve", "vh.a.:new@", NEW(mailbox_name, .name = (char *)"vh.a.:new@"));
    request("mailbox_purge_ready", "vh.a.:new@", NEW(mailbox_name, .name = (char *)"vh.a.:new@"));
}

static void ask_front(const char *host, const char *prefix) {
#define ASK(action) LINE("front " #action, host, access_allows((mr_client *)s, action, prefix))
#define ASK_NAME(action, name)                                                                               \
    LINE("front " #action " " name, host, access_on_name((mr_client *)s, action, prefix, name) == ANSWER_YES)
    ASK(MAY_ADMINISTER);
    ASK(MAY_OBSERVE);
    ASK(MAY_SEE_ALL);
    ASK(MAY_USE_HTTP);
    ASK(MAY_IMPERSONATE);
    ASK(MAY_ENTER);
    ASK(MAY_SEE_HOST);
    ASK_NAME(MAY_MANAGE, "orders");
    ASK_NAME(MAY_MANAGE, "amq.gen.1");
    ASK_NAME(MAY_PUBLISH, "other");
    ASK_NAME(MAY_PUBLISH, "amq.default");
    ASK_NAME(MAY_CONSUME, "x@y");
}

static void add_user(size_t number) {
    struct kind k = kinds[number];
    struct session *s = &sessions[number];
    struct user u = {.admin = k.admin, .observe = k.observe, .before_jobs = k.before_jobs, .tags = k.tags};
    static struct user users[COUNT(kinds)];
    snprintf(u.name, sizeof u.name, "u%02zu", number);
    u.rules = (struct user_rule *)(uintptr_t)&kinds[number].rule;
    u.rules_count = k.rule.rights != 0;
    if (k.vhost)
        user_permit(&u, k.vhost, k.expressions);
    gateway.sessions->users.items = users;
    users[gateway.sessions->users.count++] = u;
    *s = (struct session){
        .gateway = &gateway, .number = number, .greeted = true, .own = &private_parts[number]};
    consume_session_opened(s);
    name_copy(s->user, u.name);
    HASH_ADD(hh, gateway.sessions->all, number, sizeof s->number, s);
}

int main(int argc, char **argv) {
    if (argc > 1 && !(recorded = fopen(argv[1], "r")))
        return 2;
    sessions_init(&gateway, 0, 0);
    routing_init(&gateway);
    consume_init(&gateway, 0);
    for (size_t i = 0; i < COUNT(kinds); i++)
        add_user(i);
    logins_follow_map(&gateway, NEW(map, .stored = false));
    route_name_tag(objects[0].name, sizeof objects[0].name, "another");
    for (size_t i = 0; i < COUNT(objects); i++) {
        struct mailbox_settings settings;
        if (!objects[i].declared)
            continue;
        settings_default(&settings);
        strcpy(settings.declared_name, objects[i].declared);
        strcpy(settings.owner, objects[i].temporary ? OWNER : "");
        map_mailbox_put(&gateway.map, i + 1, objects[i].name, &settings);
    }
    for (size_t i = 0; i < COUNT(objects); i++) {
        ask_about_mailbox(objects[i].name);
        ask_about_exchange(objects[i].name);
    }
    ask_about_cluster();
    ask_front("/", "");
    ask_front("a", "vh.a.");
    return differs;
}
