// SPDX-License-Identifier: Apache-2.0
/* Access to the admin port, with curl. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "cluster_story.h"
#include "shell.h"

static void begin(void) {
    char port[16];
    snprintf(port, sizeof port, "%d", c->nodes[0].admin_port);
    setenv("PORT", port, 1);
    UNTIL(c, node_page(c, 0, "/healthz"));
}

/* Runs curl with these arguments and returns the HTTP status. */
static int status(const char *arguments) {
    SHELL(c, 0, "curl -s -o answer -w '%%{http_code}' --cacert secure/ca.crt %s", arguments);
    return atoi(shell_output());
}

STORY(admin_port, other_web_sites_are_refused, .nodes = 1,
      .extra = "advertise: { admin: mq1.example:7480 }\n") {
    begin();
    cr_assert_eq(status("http://127.0.0.1:$PORT/metrics"), 200);
    cr_assert_eq(status("-H 'Host: mq1.example:7480' http://127.0.0.1:$PORT/metrics"), 200);
    cr_assert_eq(status("-H 'Host: evil.example' http://127.0.0.1:$PORT/metrics"), 421);
    cr_assert_eq(status("-H 'Origin: http://evil.example' http://127.0.0.1:$PORT/metrics"), 403);
    cr_assert_eq(status("-H 'Host: balancer.example' http://127.0.0.1:$PORT/healthz"), 200);
}

STORY(admin_port, it_works_while_a_cluster_moves_to_tls, .nodes = 1, .tls = "prefer") {
    begin();
    SHELL(c, 0, "mailroom mailbox create orders && mailroom publish orders coffee");
    cr_assert_eq(status("http://127.0.0.1:$PORT/api/v1/mailboxes/orders/messages"), 200);
    SHELL(c, 0, "grep coffee answer");
}

/* The port uses the certificate in its file. */
static bool is_renewed(void) {
    return shell(c, "python3 -c 'import ssl; print(ssl.get_server_certificate((\"127.0.0.1\", '$PORT')), "
                    "end=\"\")' | "
                    "cmp - secure/n1/admin.crt") == 0;
}

STORY(admin_port, its_certificate_is_renewed_without_a_restart, .nodes = 1, .tls = "require") {
    begin();
    pid_t admin = node_process(c, 0, "admin");
    cr_assert_eq(status("https://127.0.0.1:$PORT/healthz"), 200);
    cr_assert_eq(status("https://localhost:$PORT/healthz"), 200);
    SHELL(c, 35, "curl -s --tls-max 1.2 --cacert secure/ca.crt https://127.0.0.1:$PORT/healthz");
    SHELL(c, 0, "! curl -sf http://127.0.0.1:$PORT/healthz");
    cr_assert(is_renewed(), "%s", shell_errors());
    SHELL(c, 0, "cp secure/n1/admin.crt earlier.crt && mailroom certificate renew secure");
    SHELL(c, 1, "cmp earlier.crt secure/n1/admin.crt");
    kill(c->nodes[0].pid, SIGHUP);
    UNTIL(c, is_renewed());
    kill(node_process(c, 0, "gateway"), SIGKILL); /* the restarted gateway only knows the new keys */
    UNTIL(c, page_has(c, 0, "/api/v1/mailboxes", "\"complete\":true"));
    cr_assert_eq(node_process(c, 0, "admin"), admin);
}

/* The same request as a user of the cluster. */
static int status_for(const char *user, const char *path) {
    char arguments[512];
    snprintf(arguments, sizeof arguments,
             "-u \"%s:$(sed -n 's/^secret //p' %s.credentials)\" 'https://localhost:'$PORT'%s'", user, user,
             path);
    return status(arguments);
}

STORY(admin_port, users_see_only_what_their_rights_allow, .nodes = 1, .tls = "require") {
    begin();
    SHELL(
        c, 0,
        "cp secure/admin.credentials . && mailroom mailbox create orders && mailroom publish orders secret");
    SHELL(c, 0,
          "mailroom user create ann --observe && mailroom user create bob --consume orders &&"
          "mailroom user create eve --consume orders --observe");
    cr_assert_eq(status("https://localhost:$PORT/"), 401);
    cr_assert_eq(status("https://localhost:$PORT/metrics"), 401);
    cr_assert_eq(status("-u ann:x https://localhost:$PORT/metrics"), 401);
    cr_assert_eq(status("https://localhost:$PORT/healthz"), 200);
    for (size_t i = 0; i < 2; i++) /* the second answer comes from the cache */
        cr_assert_eq(status_for("ann", "/metrics"), 200);
    cr_assert_eq(status_for("ann", "/api/v1/mailboxes/orders"), 200);
    cr_assert_eq(status_for("ann", "/api/v1/mailboxes/orders/messages"), 403);
    cr_assert_eq(status_for("bob", "/"), 200);
    cr_assert_eq(status_for("bob", "/metrics"), 403);
    cr_assert_eq(status_for("eve", "/api/v1/mailboxes/orders/messages"), 200);
    SHELL(c, 0, "grep secret answer");
    cr_assert_eq(status_for("ann", "/api/v1/mailboxes/orders/messages"), 403,
                 "cached pages must be checked for each user");
    cr_assert_eq(status_for("admin", "/api/v1/mailboxes/orders/messages"), 200);

    SHELL(c, 0, "sed s/ann/admin/ ann.credentials > guess.credentials");
    cr_assert_eq(
        status("-u \"admin:$(sed -n 's/^secret //p' guess.credentials)\" https://localhost:$PORT/metrics"),
        401);
    /* Only the first refusal of an address is logged. */
    SHELL(c, 0, "grep \"admin warn refused 127.0.0.1:.* at the admin port: .* of user 'ann'\" n1.log");
    SHELL(c, 0, "mailroom user delete ann");
    UNTIL(c, status_for("ann", "/metrics") == 401);
    cr_assert_eq(status_for("eve", "/metrics"), 200);
}

/* A wrong login is answered after a delay. Other logins do not wait for it. */
STORY(admin_port, wrong_logins_do_not_block_others, .nodes = 1, .tls = "require") {
    begin();
    SHELL(c, 0, "cp secure/admin.credentials . && mailroom user create ann --observe");
    pid_t pid = shell_start(
        c, "for i in $(seq 10 40); do curl -s --cacert secure/ca.crt --interface 127.0.0.2 -u "
           "admin:mrs1_${i}AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA https://localhost:$PORT/ & done; wait");
    for (int i = 0; i < 10; i++)
        cr_assert_eq(status_for(i % 2 ? "ann" : "admin", "/metrics"), 200);
    shell_wait(pid);
}
