// SPDX-License-Identifier: Apache-2.0
/* Clients that log in over TLS, and their rights. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "config/key_texts.h"
#include "base/level.h"
#include "model/login.h"
#include "tunnel.h"
#include "wire/hello.h"
#include "world.h"

static struct world *w;
static struct security security;
static struct link_security clients;
static struct users users;
static const struct tls_expect gateway = {.cluster = "demo", .role = "gateway"};

/* The tests derive each user's secret from the name. */
static struct login_secret secret_of(const char *text) {
    struct login_secret secret;
    login_secret_derive(text, &secret);
    return secret;
}

static void begin_with(enum tls_mode mode) {
    struct tls_texts texts = {.authorities = tunnel_authority()->certificate};
    security.clients = (struct link_security){
        .keys = tunnel_keys("n1", "gateway"), .for_all = true, .accepts_plain = mode != TLS_REQUIRE};
    clients = (struct link_security){.keys = tls_keys_new(&texts, NULL), .peers = &gateway};
    w = world_secured(&security, mode);
    w->clients_security = &clients;
    world_connect(w);
}

static void begin(void) {
    begin_with(TLS_REQUIRE);
}

static void end(void) {
    world_free(w);
    tls_keys_drop(security.clients.keys);
    tls_keys_drop(clients.keys);
    users_free(&users);
}

/* ---- users ---- */

static void send_users(void) {
    struct encoder e = {0};
    users_encode_at(&users, RELEASE_LEVEL, &e);
    SEND(w->controller.link, map, .level = RELEASE_LEVEL, .version = 7, .users = (ProtobufCBinaryData){e.size, e.data});
    encoder_free(&e);
    run_until_idle(w);
}

static int64_t keys_expire; /* expiry of the keys of new users; 0: never */

/* Creates or replaces a user, with one rule for "orders" unless `rights` is 0. */
static void user(const char *name, unsigned rights, bool observe) {
    struct user_key key = {.expires = keys_expire};
    struct user_rule rule = {.rights = (uint8_t)rights, .pattern = "ord*"};
    struct login_secret secret = secret_of(name);
    struct user_change c = {
        .version = users.version,
        .user = {
            .observe = observe, .keys_count = 1, .keys = &key, .rules_count = rights != 0, .rules = &rule}};
    strcpy(c.user.name, name);
    login_public(&secret, key.key);
    cr_assert_eq(users_change(&users, &c, NULL), ERR_OK);
    send_users();
}

static void remove_user(const char *name) {
    struct user_change c = {.version = users.version, .removed = true};
    strcpy(c.user.name, name);
    cr_assert_eq(users_change(&users, &c, NULL), ERR_OK);
    send_users();
}

static void send_login(struct link *link, const char *name, const char *secret_text) {
    struct login_secret secret = secret_of(secret_text);
    uint8_t binding[LOGIN_BINDING_BYTES], key[USER_KEY_BYTES], signature[LOGIN_SIGNATURE_BYTES];
    struct hello ours = hello_ours();
    Mr__Hello hello = MR__HELLO__INIT;
    cr_assert(link_binding(link, binding));
    login_public(&secret, key);
    login_sign(&secret, binding, name, signature);
    hello.login = NEW(login, .user = (char *)(uintptr_t)name, .key = (ProtobufCBinaryData){sizeof key, key},
                      .signature = (ProtobufCBinaryData){sizeof signature, signature});
    hello_send(link, &ours, &hello);
}

static struct end *log_in(unsigned n, const char *name, const char *secret_text) {
    struct end *e = client_connect(w, n);
    UNTIL(w->loop, link_is_open(e->link));
    send_login(e->link, name, secret_text);
    return e;
}

static struct end *user_client(unsigned n, const char *name) {
    struct end *e = log_in(n, name, name);
    end_expect(e, FRAME_WELCOME);
    return e;
}

static void expect_fail(struct end *e, enum err code, const char *text) {
    Mr__Fail *fail = end_expect(e, FRAME_FAIL);
    cr_assert_eq(fail->code, code, "%s", fail->text);
    cr_assert(strstr(fail->text, text), "%s", fail->text);
}

/* ---- requests of clients ---- */

static void look_up(struct end *e, const char *mailbox) {
    SEND(e->link, lookup, .request = 1, .mailbox = (char *)(uintptr_t)mailbox);
}

static void publish(struct end *e) {
    struct body *body = batch_of(1, 1, "x");
    SEND_WITH(body, e->link, publish, .request = 2, .mailbox_id = WORLD_MAILBOX);
    body_drop(body);
}

static uint8_t consumer_id[16] = "one of 16 bytes";

static void subscribe(struct end *e) {
    SEND(e->link, subscribe, .request = 3, .consumer = 1,
         .consumer_id = (ProtobufCBinaryData){sizeof consumer_id, consumer_id}, .mailbox = "orders",
         .subscription = "default", .credit = 10);
}

static Mr__Response *ask(struct end *e, Mr__Request *m) {
    m->request = 4;
    frame_send_request(e->link, m, NULL, 0);
    return end_expect(e, FRAME_RESPONSE);
}

/* ---- logins ---- */

Test(rights, without_a_login_everything_is_allowed_until_tls_is_required) {
    begin_with(TLS_PREFER);
    struct end *e = client(w, 0);
    look_up(e, "orders");
    end_expect(e, FRAME_MAILBOX_INFO);
    publish(e);
    end_expect(&w->shards[0], FRAME_SHARD_PUBLISH);
    expect_fail(log_in(1, "ann", "ann"), ERR_LOGIN, "unknown user or wrong credentials");
    end();
}

STORY_BETWEEN(begin, end, rights, a_client_without_a_login_is_anonymous) {
    expect_fail(client_dial(w, 0), ERR_LOGIN, "credentials");
    user("anonymous", RIGHT_CONSUME, false);
    struct end *e = client(w, 1);
    look_up(e, "orders");
    end_expect(e, FRAME_MAILBOX_INFO);
    publish(e);
    Mr__Receipts *m = end_expect(e, FRAME_RECEIPTS);
    cr_assert_eq(m->refused[0]->code, ERR_DENIED);
    cr_assert_str_eq(m->refused[0]->text, "user 'anonymous' may not publish to mailbox 'orders'");
}

STORY_BETWEEN(begin, end, rights, a_wrong_login_is_answered_late_and_a_new_user_is_accepted) {
    user("ann", RIGHTS_ALL, false);
    usec_t before = clock_now();
    struct end *wrong = log_in(0, "ann", "guessed"), *early = log_in(1, "ben", "ben");
    user("ben", RIGHTS_ALL, false); /* this gateway learns only now that the user exists */
    user_client(2, "ann");
    cr_assert_lt(clock_now() - before, 1 * USEC_S, "a wrong login must not delay others");
    expect_fail(wrong, ERR_LOGIN, "unknown user or wrong credentials");
    cr_assert_geq(clock_now() - before, 1 * USEC_S);
    end_expect(early, FRAME_WELCOME);
}

STORY_BETWEEN(begin, end, rights, administrators_and_nodes_log_in_with_keys_from_files) {
    char key[LOGIN_TEXT_BYTES], administrators[128];
    uint8_t public[USER_KEY_BYTES];
    struct login_secret secret = secret_of("root");
    login_public(&secret, public);
    login_key_text(public, key);
    snprintf(administrators, sizeof administrators, "# of all\nroot %s\n", key);
    struct key_texts texts = {.key = "gateway.key", .administrators = administrators};
    gateway_keys(w->gateway, &texts);
    struct end *root = user_client(0, "root"), *node = log_in(1, "node", "gateway.key");
    end_expect(node, FRAME_WELCOME);

    Mr__Request remove = MR__REQUEST__INIT;
    remove.what_case = MR__REQUEST__WHAT_NODE_REMOVE;
    remove.node_remove = NEW(node_name);
    remove.by = (char *)"somebody else";
    frame_send_request(root->link, &remove, NULL, 0);
    Mr__Request *passed_on = end_expect(&w->controller, FRAME_REQUEST);
    cr_assert_str_eq(passed_on->by, "root");
    cr_assert_eq(ask(node, &remove)->code, ERR_DENIED);
    SEND(node->link, request, .what_case = MR__REQUEST__WHAT_CLUSTER_STATUS, .cluster_status = NEW(cluster_status_get));
    end_expect(&w->controller, FRAME_REQUEST);

    texts.administrators = "";
    texts.key = "renewed";
    gateway_keys(w->gateway, &texts);
    expect_fail(root, ERR_LOGIN, "removed");
    look_up(node, "orders");
    end_expect(node, FRAME_MAILBOX_INFO);
}

/* ---- rights ---- */

STORY_BETWEEN(begin, end, rights, unknown_and_forbidden_mailboxes_get_the_same_error) {
    user("ann", 0, false);
    struct end *e = user_client(0, "ann");
    look_up(e, "orders");
    expect_fail(e, ERR_DENIED, "user 'ann' may not publish to this mailbox: no right in its virtual host");
    look_up(e, "nowhere");
    expect_fail(e, ERR_DENIED, "user 'ann' may not publish to this mailbox: no right in its virtual host");
    subscribe(e);
    expect_fail(e, ERR_DENIED, "user 'ann' may not consume from this mailbox: no right in its virtual host");
}

STORY_BETWEEN(begin, end, rights, a_dead_letter_mailbox_requires_the_right_to_publish) {
    user("ann", RIGHT_MANAGE, false);
    struct end *e = user_client(0, "ann");
    Mr__Request m = MR__REQUEST__INIT;
    Mr__MailboxCreate create = MR__MAILBOX_CREATE__INIT;
    Mr__Settings settings = MR__SETTINGS__INIT;
    m.what_case = MR__REQUEST__WHAT_MAILBOX_CREATE;
    m.mailbox_create = &create;
    create.name = (char *)"orders.new";
    create.settings = &settings;
    settings.dead_letter = (char *)"secret";
    cr_assert_eq(ask(e, &m)->code, ERR_DENIED);
    settings.dead_letter = (char *)"";
    frame_send_request(e->link, &m, NULL, 0);
    end_expect(&w->controller, FRAME_REQUEST);
}

STORY_BETWEEN(begin, end, rights, replacing_a_mailbox_requires_the_right_to_delete_it) {
    user("ann", RIGHT_MANAGE, false);
    struct end *e = user_client(0, "ann");
    Mr__Request m = MR__REQUEST__INIT;
    Mr__MailboxCreate create = MR__MAILBOX_CREATE__INIT;
    m.what_case = MR__REQUEST__WHAT_MAILBOX_CREATE;
    m.mailbox_create = &create;
    create.name = (char *)"orders.new";
    create.replaces = (char *)"secret";
    cr_assert_eq(ask(e, &m)->code, ERR_DENIED);
    create.replaces = (char *)"orders.old";
    frame_send_request(e->link, &m, NULL, 0);
    end_expect(&w->controller, FRAME_REQUEST);
}

/* The consumer id that the shard receives. */
static void attached_id(struct end *e, uint8_t out[16]) {
    subscribe(e);
    end_expect(e, FRAME_SUBSCRIBED);
    end_expect(&w->shards[0], FRAME_ATTACH); /* one for each partition */
    Mr__Attach *m = end_expect(&w->shards[0], FRAME_ATTACH);
    memcpy(out, m->consumer_id.data, 16);
}

STORY_BETWEEN(begin, end, rights, consumer_ids_are_separate_for_each_user) {
    uint8_t ann[16], ben[16], again[16];
    user("ann", RIGHT_CONSUME, false);
    user("ben", RIGHT_CONSUME, false);
    attached_id(user_client(0, "ann"), ann);
    attached_id(user_client(1, "ben"), ben);
    cr_assert_neq(memcmp(ann, ben, 16), 0);
    cr_assert_neq(memcmp(ann, consumer_id, 16), 0);
    attached_id(user_client(2, "ann"), again);
    cr_assert_eq(memcmp(ann, again, 16), 0);
}

STORY_BETWEEN(begin, end, rights, changed_rights_apply_to_connected_clients_at_once) {
    user("ann", RIGHT_CONSUME | RIGHT_PUBLISH, false);
    user("ben", RIGHT_CONSUME, false);
    struct end *ann = user_client(0, "ann"), *ben = user_client(1, "ben");
    subscribe(ann);
    end_expect(ann, FRAME_SUBSCRIBED);
    subscribe(ben);
    end_expect(ben, FRAME_SUBSCRIBED);
    user("ann", RIGHT_PUBLISH, false);
    Mr__ConsumerEnd *m = end_expect(ann, FRAME_CONSUMER_END);
    cr_assert_eq(m->code, ERR_DENIED);
    publish(ann);
    end_expect(&w->shards[0], FRAME_SHARD_PUBLISH);
    cr_assert_str_eq(end_received(ben), "");
    remove_user("ben");
    expect_fail(ben, ERR_LOGIN, "removed");
    UNTIL(w->loop, ben->closed);
    cr_assert(!ann->closed);
}

STORY_BETWEEN(begin, end, rights, a_key_expires_while_it_is_in_use) {
    keys_expire = time(NULL) + 2;
    user("ann", RIGHTS_ALL, false);
    struct end *ann = user_client(0, "ann");
    expect_fail(ann, ERR_LOGIN, "expired");
    /* time() may still return the previous second. */
    cr_assert_geq(loop_wall(w->loop), keys_expire * USEC_S);
}

/* ---- many connections ---- */

enum { CROWD = 600 };

struct one {
    struct link *link; /* NULL: closed by the gateway */
    usec_t dialed;
    bool welcomed;
};

static void on_one_closed(void *ctx, struct link *link, const struct link_end *why) {
    ((struct one *)ctx)->link = NULL;
}

/* Counts the connections with a finished handshake. */
static unsigned open_links(const struct one *crowd, unsigned *closed) {
    unsigned open = 0;
    *closed = 0;
    for (unsigned i = 0; i < CROWD; i++) {
        open += crowd[i].link && link_is_open(crowd[i].link);
        *closed += !crowd[i].link;
    }
    return open;
}

STORY_BETWEEN(begin, end, rights, silent_connections_do_not_block_logins) {
    static struct one crowd[CROWD];
    static const struct link_handlers handlers = {.closed = on_one_closed};
    unsigned closed;
    struct rlimit files; /* both ends of the crowd need more than the 1,024 of a login */
    cr_assert_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    files.rlim_cur = files.rlim_max;
    cr_assert_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
    user("ann", RIGHTS_ALL, false);
    for (unsigned i = 0; i < CROWD; i++) {
        struct link_options options = {.handlers = &handlers, .ctx = &crowd[i], .security = &clients};
        crowd[i].link = link_dial(w->loop, gateway_url(w->gateway), &options, NULL);
    }
    UNTIL(w->loop, open_links(crowd, &closed) + closed == CROWD && closed >= CROWD - 512);
    user_client(0, "ann");
    for (unsigned i = 0; i < CROWD; i++)
        if (crowd[i].link)
            link_kill(crowd[i].link);
}

static void on_client_opened(void *ctx, struct link *link) {
    send_login(link, "ann", "ann");
}

static void on_client_frame(void *ctx, struct link *link, const struct frame *frame) {
    ((struct one *)ctx)->welcomed |= frame->type == FRAME_WELCOME;
}

static void dial_client(struct one *client);

/* On a busy machine, a login can reach the gateway's deadline. A real client then dials again. */
static void on_client_closed(void *ctx, struct link *link, const struct link_end *why) {
    struct one *client = ctx;
    cr_assert(clock_now() - client->dialed >= HELLO_TIMEOUT_USEC, "closed early: %s", why->text);
    client->link = NULL;
    if (!client->welcomed)
        dial_client(client);
}

static void dial_client(struct one *client) {
    static const struct link_handlers handlers = {
        .opened = on_client_opened, .frame = on_client_frame, .closed = on_client_closed};
    struct link_options options = {
        .handlers = &handlers, .ctx = client, .security = &clients, .dial_timeout = 30 * USEC_S};
    client->dialed = loop_now(w->loop);
    client->link = link_dial(w->loop, gateway_url(w->gateway), &options, NULL);
}

/* For example after a failure of another node: all connect at once, from one address. */
STORY_BETWEEN(begin, end, rights, many_clients_can_log_in_at_once) {
    enum { CLIENTS = 200 };
    static struct one all[CLIENTS];
    user("ann", RIGHTS_ALL, false);
    for (unsigned i = 0; i < CLIENTS; i++)
        dial_client(&all[i]);
    for (unsigned i = 0; i < CLIENTS; i++)
        UNTIL(w->loop, all[i].welcomed);
    for (unsigned i = 0; i < CLIENTS; i++)
        if (all[i].link)
            link_kill(all[i].link);
}
