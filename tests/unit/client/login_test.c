// SPDX-License-Identifier: Apache-2.0
/* Logins with credentials: new secrets, and refusals. */
#include <criterion/criterion.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/level.h"
#include "../wire/tunnel.h"
#include "fake.h"
#include "model/login.h"
#include "wire/hello.h"

static char path[] = "/tmp/mailroom-login-XXXXXX";
static struct link_security security = {.for_all = true};
static struct login_secret secret;
static char logged_in[NAME_BYTES_MAX + 1]; /* user of the last HELLO */
static int hellos;

static void write_credentials(const char *lines) {
    FILE *f = fopen(path, "w");
    cr_assert(f && fprintf(f, "cluster demo\n%s%s", lines, tunnel_authority()->certificate) > 0);
    cr_assert(fclose(f) == 0);
}

static void write_secret(const char *name) {
    char text[LOGIN_TEXT_BYTES], lines[300];
    login_secret_create(&secret);
    login_secret_text(&secret, text);
    snprintf(lines, sizeof lines, "user %s\nsecret %s\n", name, text);
    write_credentials(lines);
}

static void welcome(struct fake *f, struct link *link, const Mr__Hello *m) {
    struct hello ours = hello_ours();
    struct hello_agreed agreed;
    Mr__Welcome answer = MR__WELCOME__INIT;
    answer.message_bytes_max = f->message_max;
    answer.window_bytes = f->window;
    hello_answer(link, &ours, m, &answer, &agreed);
}

/* The gateway only accepts the last secret. */
static void check_login(struct fake *f, struct link *link, const Mr__Hello *m) {
    uint8_t binding[LOGIN_BINDING_BYTES], key[USER_KEY_BYTES];
    login_public(&secret, key);
    hellos++;
    name_copy(logged_in, m->login ? m->login->user : "");
    if (m->login && link_binding(link, binding) && m->login->key.len == USER_KEY_BYTES &&
        memcmp(m->login->key.data, key, USER_KEY_BYTES) == 0 &&
        login_verify(key, binding, logged_in, m->login->signature.data, m->login->signature.len))
        welcome(f, link, m);
    else
        frame_send_failure(link, 0, ERR_LOGIN, "unknown user or wrong credentials");
}

static struct fake *begin(void) {
    int fd = mkstemp(path);
    cr_assert(fd >= 0 && close(fd) == 0);
    security.keys = tunnel_keys("n1", "gateway");
    struct fake *f = fake_secured(&security);
    f->on_hello = check_login;
    return f;
}

static int open_client(struct fake *f, mr_client **client, mr_error *error) {
    mr_client_options o = {
        .struct_size = sizeof o, .servers = f->address, .timeout_ms = 10000, .credentials = path};
    return mr_client_open(&o, client, error);
}

static void end(struct fake *f, mr_client *client) {
    mr_client_close(client, 1000, NULL);
    fake_free(f);
    tls_keys_drop(security.keys);
    unlink(path);
}

Test(login, a_new_secret_is_used_for_the_next_connection) {
    struct fake *f = begin();
    mr_client *client;
    mr_error error;
    write_secret("web");
    cr_assert(open_client(f, &client, &error) == MR_OK, "%s", error.text);
    cr_assert(mr_client_wait(client, 10000, &error) == MR_OK, "%s", error.text);
    cr_assert_str_eq(logged_in, "web");
    fake_lock(f);
    write_secret("shop");
    fake_unlock(f);
    fake_disconnect(f);
    FAKE_WAIT(f, hellos == 2);
    cr_assert(mr_client_wait(client, 10000, &error) == MR_OK, "%s", error.text);
    cr_assert_str_eq(logged_in, "shop");
    end(f, client);
}

static atomic_int kept_notices;

static void count_kept(void *ctx, int kind, const mr_error *detail) {
    kept_notices += kind == MR_NOTICE_CREDENTIALS_KEPT && strstr(detail->text, path);
}

static void reconnect(struct fake *f, mr_client *client) {
    int before = hellos;
    mr_error error;
    fake_disconnect(f);
    FAKE_WAIT(f, hellos > before);
    cr_assert(mr_client_wait(client, 10000, &error) == MR_OK, "%s", error.text);
}

Test(login, the_last_good_credentials_outlive_their_file) {
    struct fake *f = begin();
    mr_client *client;
    mr_client_options o = {
        .struct_size = sizeof o, .servers = f->address, .credentials = path, .notice = count_kept};
    write_secret("web");
    cr_assert(mr_client_open(&o, &client, NULL) == MR_OK && mr_client_wait(client, 10000, NULL) == MR_OK);
    write_credentials("user half-written\n");
    reconnect(f, client);
    cr_assert_str_eq(logged_in, "web");
    reconnect(f, client);
    FAKE_WAIT(f, kept_notices == 1);

    SCRIPT(f, write_secret("shop"));
    reconnect(f, client);
    cr_assert(unlink(path) == 0);
    reconnect(f, client);
    cr_assert_str_eq(logged_in, "shop");
    FAKE_WAIT(f, kept_notices == 2);
    end(f, client);
}

/* The user's key is removed, so the gateway ends the session and refuses the next login. */
static void remove_key(struct fake *f, void *arg) {
    login_secret_create(&secret);
    frame_send_failure(f->link, 0, ERR_LOGIN, "unknown user or wrong credentials");
}

Test(login, a_refused_login_is_reported_at_once_and_retried_later) {
    struct fake *f = begin();
    mr_client *client;
    mr_consumer *consumer;
    mr_error error;
    write_secret("web");
    cr_assert(open_client(f, &client, &error) == MR_OK, "%s", error.text);
    cr_assert(mr_consumer_open(client, "orders", NULL, 10000, &consumer, &error) == MR_OK, "%s", error.text);
    fake_do(f, remove_key, NULL);
    mr_message *message;
    usec_t before = clock_now();
    cr_assert(mr_consumer_next(consumer, 20000, &message, &error) == MR_ELOGIN, "%s", error.text);
    mr_publication p = text("x");
    cr_assert(mr_publish(client, "orders", &p, 20000, NULL, &error) == MR_ELOGIN, "%s", error.text);
    cr_assert(mr_client_wait(client, 20000, &error) == MR_ELOGIN, "%s", error.text);
    cr_assert(strstr(error.text, "wrong credentials, user web"), "%s", error.text);
    cr_assert(clock_now() - before < 10 * USEC_S);
    mr_consumer_close(consumer, 1000, NULL);

    write_secret("web");
    while (mr_client_wait(client, 1000, &error) != MR_OK) {
        cr_assert(error.code == MR_ELOGIN && clock_now() - before < 50 * USEC_S, "%s", error.text);
        usleep(100000);
    }
    cr_assert(hellos == 3 && clock_now() - before >= 30 * USEC_S, "after %d", hellos);
    end(f, client);
}

Test(login, a_slow_login_is_explained) {
    struct fake *f = begin();
    mr_client *client;
    mr_error error;
    write_secret("web");
    f->ignore_hello = true;
    cr_assert(open_client(f, &client, &error) == MR_OK, "%s", error.text);
    usec_t before = clock_now();
    do
        cr_assert(mr_client_wait(client, 500, &error) == MR_ETIMEOUT, "%s", error.text);
    while (!strstr(error.text, "after many wrong ones") && clock_now() - before < 20 * USEC_S);
    cr_assert(strstr(error.text, "after many wrong ones"), "%s", error.text);
    end(f, client);
}

Test(login, incomplete_credentials_are_refused_with_the_missing_line) {
    static const char *const wrong[][2] = {
        {"user web\n", ": a line 'user' but no line 'secret mrs1_...'"},
        {"users web\n", ": line 2 is not valid, expected"},
        {"secret mrs1_x\n", ": a line 'secret' but no line 'user NAME'"},
        {"user web\nsecret mrs1_x\n", "the secret is not valid, expected mrs1_ and 43 characters"},
        {"user web\nsecret mrp1_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n", "the secret is not valid"},
    };
    struct fake *f = begin();
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        mr_client *client;
        mr_error error;
        write_credentials(wrong[i][0]);
        cr_assert(open_client(f, &client, &error) == MR_EINVALID, "%zu", i);
        cr_assert(strstr(error.text, wrong[i][1]), "%s", error.text);
    }
    end(f, NULL);
}

/* --- changes of users ------------------------------------------------------------ */

static struct users table;
static int changes, lose_replies, other_changes; /* replies to lose; changes by other programs in between */

static void respond(struct link *link, const Mr__Request *m, enum err code) {
    struct encoder e = {0};
    Mr__Response r = MR__RESPONSE__INIT;
    r.request = m->request;
    r.code = code;
    r.text = "";
    if (m->what_case == MR__REQUEST__WHAT_USER_LIST) {
        users_encode_at(&table, RELEASE_LEVEL, &e);
        r.what_case = MR__RESPONSE__WHAT_USERS;
        r.users = (ProtobufCBinaryData){e.size, e.data};
    }
    frame_send_response(link, &r, NULL, 0);
    encoder_free(&e);
}

static void answer(struct fake *f, struct link *link, const Mr__Request *m) {
    struct user_change change;
    const Mr__UserChange *c = m->user_change;
    if (m->what_case == MR__REQUEST__WHAT_USER_LIST) {
        respond(link, m, ERR_OK);
        return;
    }
    cr_assert(c->key.len == USER_KEY_BYTES && strcmp(c->author, "boss") == 0 &&
              login_verify_change(c->key.data, "demo", c->change.data, c->change.len, c->signature.data,
                                  c->signature.len));
    cr_assert(user_change_decode(c->change.data, c->change.len, &change));
    if (other_changes > 0) {
        other_changes--;
        table.version++;
    }
    enum err e = users_change(&table, &change, NULL);
    user_free(&change.user);
    changes += e == ERR_OK;
    if (e == ERR_OK && lose_replies > 0) {
        lose_replies--;
        link_close(link, ERR_CLOSED, "the answer is lost");
    } else {
        respond(link, m, e);
    }
}

Test(users, a_change_is_applied_once_despite_concurrent_changes_and_lost_replies) {
    struct fake *f = begin();
    mr_client *client;
    mr_error error;
    write_secret("boss");
    f->on_request = answer;
    cr_assert(open_client(f, &client, &error) == MR_OK, "%s", error.text);
    mr_user_rule rule = {.rights = MR_RIGHT_PUBLISH, .pattern = "orders.*"};
    mr_user user = {.struct_size = sizeof user, .name = "web", .rules = &rule, .rules_count = 1};
    other_changes = 3;
    lose_replies = 1;
    cr_assert(mr_user_create(client, &user, 10000, &error) == MR_OK, "%s", error.text);
    cr_assert(changes == 1 && lose_replies == 0 && other_changes == 0 && table.count == 1);

    const mr_user *read;
    cr_assert(mr_user_show(client, "web", 10000, &read, &error) == MR_OK, "%s", error.text);
    cr_assert_str_eq(read->rules[0].pattern, "orders.*");
    mr_user changed = *read;
    changed.observe = 1;
    other_changes = 1; /* another change follows, so the version that was read is outdated */
    cr_assert(mr_user_update(client, &changed, 10000, &error) == MR_ESTALE, "%s", error.text);
    changed.version = 0;
    cr_assert(mr_user_update(client, &changed, 10000, &error) == MR_OK, "%s", error.text);
    cr_assert(changes == 2 && table.items[0].observe);
    mr_info_free(read);

    cr_assert(mr_user_create(client, &user, 10000, &error) == MR_EEXISTS, "%s", error.text);
    lose_replies = 1;
    cr_assert(mr_user_delete(client, "web", 10000, &error) == MR_OK, "%s", error.text);
    cr_assert(mr_user_delete(client, "web", 10000, &error) == MR_ENOTFOUND, "%s", error.text);
    cr_assert(changes == 3 && table.count == 0);
    end(f, client);
    users_free(&table);
}
