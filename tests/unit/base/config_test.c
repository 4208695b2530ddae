// SPDX-License-Identifier: Apache-2.0
#include "config/config.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "config/machine.h"

static const char whole[] =
    "node: n1\n"
    "data: /var/lib/mailroom\n"
    "run: /run/mailroom   # a comment\n"
    "upgrade_from: /usr/lib/mailroom\n"
    "listen: { client: 127.0.0.1:7400, cluster: '[::1]:7410', admin: localhost:7480 }\n"
    "shards: 3\n"
    "cluster:\n"
    "  name: demo\n"
    "  initial: { n1: 127.0.0.1:7410, n2: 127.0.0.1:7510 }\n"
    "failure: { heartbeat: 50ms, timeout: 1s, replace_after: 1m, rebuild_grace: 5s, watchdog: 3s }\n"
    "limits: { message: 4MiB, memory: 2GiB, segment: 32MiB }\n"
    "sandbox: false\n"
    "insecure: false\n";

Test(config, every_key_is_read) {
    struct config c;
    struct config_errors d;
    cr_assert_eq(config_parse("m.yaml", whole, strlen(whole), &c, &d), ERR_OK, "%s", d.text);
    cr_assert_str_eq(c.node, "n1");
    cr_assert_str_eq(c.data, "/var/lib/mailroom");
    cr_assert_str_eq(c.run, "/run/mailroom");
    cr_assert_str_eq(c.upgrade_from, "/usr/lib/mailroom");
    cr_assert_str_eq(c.listen_client.text, "127.0.0.1:7400");
    cr_assert_str_eq(c.listen_cluster.host, "::1");
    cr_assert_eq(c.listen_cluster.port, 7410);
    cr_assert_str_eq(c.listen_admin.host, "localhost");
    cr_assert_eq(c.shards, 3);
    cr_assert_str_eq(c.cluster, "demo");
    cr_assert_eq(c.initial_count, 2);
    cr_assert_str_eq(c.initial[1].name, "n2");
    cr_assert_eq(c.initial[1].address.port, 7510);
    cr_assert_eq(c.heartbeat, 50 * USEC_MS);
    cr_assert_eq(c.timeout, USEC_S);
    cr_assert_eq(c.replace_after, 60 * USEC_S);
    cr_assert_eq(c.rebuild_grace, 5 * USEC_S);
    cr_assert_eq(c.watchdog, 3 * USEC_S);
    cr_assert_eq(c.message_bytes_max, 4 * MIB);
    cr_assert_eq(c.memory_bytes_max, 2 * GIB);
    cr_assert_eq(c.segment_bytes, 32 * MIB);
    cr_assert(!c.insecure);
    cr_assert(!c.sandbox);
    config_free(&c);
}

#define LEAST "node: n1\ndata: /d\ncluster: {name: c, initial: {n1: 127.0.0.1:7410}}\n"

/* The text of the error; "": the file is valid. `repeated` may print the number of its repetition. */
static const char *verdict(const char *head, const char *repeated, int count, const char *tail) {
    static struct config_errors d;
    struct config c;
    char *text;
    size_t size;
    FILE *f = open_memstream(&text, &size);
    fputs(head, f);
    for (int i = 0; i < count; i++)
        fprintf(f, repeated, i);
    fputs(tail, f);
    fclose(f);
    config_parse("m.yaml", text, size, &c, &d);
    config_free(&c);
    free(text);
    return d.text;
}

Test(config, shapes_that_take_quadratic_time_are_refused_at_once) {
    static const char *const shapes[][4] = {
        {"node: ", "[", "", "m.yaml:1: nested too deeply, expected at most 16 levels"},
        {"node: ", "{a: ", "", "nested too deeply"},
        {"", "- ", "a", "nested too deeply"},
        {"", "k%d: 1\n", "", "m.yaml:2001: too many keys, expected at most 2000 in the file"},
        {"{", "k%d, ", "}", "too many list items"},
        {"node: [", "&a%d x, ", "]", "too many list items"},
        {"node:\n", "- &a%d x\n", "", "too many list items"},
        {"", "%%TAG !%d! x\n", "---\nnode: a", "too many list items"}};
    for (size_t i = 0; i < sizeof shapes / sizeof *shapes; i++) {
        const char *text = verdict(shapes[i][0], shapes[i][1], 60000, shapes[i][2]);
        cr_assert(strstr(text, shapes[i][3]), "%s: %.200s", shapes[i][1], text);
    }
}

Test(config, aliases_cannot_multiply_a_long_value) {
    const char *text = verdict("zone: &a ", "${UNSET:-}", 50000, "\ncluster: {join: [*a, *a, *a]}\n");
    cr_assert(strstr(text, "with aliases and variables, the values have more than 1048576 bytes"), "%s", text);
}

Test(config, reading_ends_when_the_text_of_the_errors_is_full) {
    enum { KEY_BYTES = 450000, ALIASES = 950 };
    static char head[2 * KEY_BYTES + 64];
    snprintf(head, sizeof head, "? &a %0*d\n? &b %0*d\nlisten: &m {", KEY_BYTES, 1, KEY_BYTES, 2);
    clock_t start = clock();
    const char *text = verdict(head, "*a : 1, *b : 1, ", ALIASES, "}\ntls: *m\nlog: *m\namqp: *m\nlimits: *m\n");
    cr_assert_eq(strlen(text), CONFIG_ERRORS_BYTES_MAX - 1);
    cr_assert_lt(clock() - start, CLOCKS_PER_SEC / 3, "processor time");
}

Test(config, the_largest_cluster_aliases_and_long_comments_are_read) {
    cr_assert_str_empty(verdict("insecure: true\ncluster: {name: &n n0, initial: {", "n%1$d: '10.0.0.%1$d:7410', ",
                                CONFIG_NODES_MAX, "}}\nnode: *n\nlisten: {cluster: '10.0.0.0:7410'}\n"));
    cr_assert_str_empty(verdict(LEAST, "# - key%d: [[{,\n", 40000, ""));
}

Test(config, default_values) {
    struct config c;
    struct config_errors d;
    cr_assert_eq(config_parse("m", LEAST, strlen(LEAST), &c, &d), ERR_OK, "%s", d.text);
    cr_assert_str_eq(c.run, "/d/run");
    cr_assert(c.sandbox);
    cr_assert_str_empty(c.upgrade_from);
    cr_assert_eq(c.shards, 0);
    cr_assert_eq(c.listen_admin.port, 7480);
    cr_assert_eq(c.timeout, 600 * USEC_MS);
    cr_assert_eq(c.segment_bytes, 64 * MIB);
    cr_assert_eq(c.log.level, LOG_INFO);
    cr_assert_eq(c.log.format, LOG_TEXT);
    config_free(&c);
    static const char joins[] =
        "node: n4\ndata: /d\nlimits: {segment: 1MiB}\ncluster: {name: c, join: ['127.0.0.1:1']}\n";
    cr_assert_eq(config_parse("m", joins, strlen(joins), &c, &d), ERR_OK, "%s", d.text);
    cr_assert_eq(c.join_count, 1);
    cr_assert_eq(c.message_bytes_max, MIB / 4, "a small segment makes a small default");
    config_free(&c);
}

Test(config, a_change_concerns_the_roles_that_use_the_setting) {
    static const struct {
        const char *next;
        unsigned effects;
    } cases[] = {{LEAST, 0},
                 {"# a comment\n" LEAST "log: {format: json, shard: debug}\nupgrade_grace: 1m\n", 0},
                 {LEAST "limits: {memory: 2GiB}\n", CONFIG_CONTROLLER | CONFIG_GATEWAY | CONFIG_SHARD},
                 {LEAST "listen: {amqp: 127.0.0.1:5673}\n", CONFIG_AMQP},
                 {LEAST "sandbox: false\n", CONFIG_ROLES | CONFIG_CONNECTIONS},
                 {LEAST "tls: {folder: /t}\n", CONFIG_ROLES | CONFIG_CONNECTIONS},
                 {"node: n1\ndata: /d\ncluster: {name: c, initial: {n1: 127.0.0.1:7411}}\n", CONFIG_CONTROLLER}};
    struct config now, next;
    struct config_errors d;
    cr_assert_eq(config_parse("m", LEAST, strlen(LEAST), &now, &d), ERR_OK, "%s", d.text);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_assert_eq(config_parse("m", cases[i].next, strlen(cases[i].next), &next, &d), ERR_OK, "%s",
                     d.text);
        cr_expect_eq(config_changes(&now, &next), cases[i].effects, "%s", cases[i].next);
        config_free(&next);
    }
    config_free(&now);
}

/* `mailroomd` without a file uses this configuration. A later file may omit the same settings. */
Test(config, a_single_node_needs_no_settings) {
    static const char *const texts[] = {"log: warn\n", "listen: {cluster: '127.0.0.1:7500'}\n",
                                        "node: solo\n"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct config c;
        struct config_errors d;
        cr_assert_eq(config_parse("m", texts[i], strlen(texts[i]), &c, &d), ERR_OK, "%s", d.text);
        cr_assert_str_eq(c.node, i == 2 ? "solo" : "n1");
        cr_assert_str_eq(c.cluster, "mailroom");
        cr_assert_str_eq(c.listen_client.text, "127.0.0.1:7400");
        cr_assert_eq(c.initial_count, 1);
        cr_assert_str_eq(c.initial[0].name, c.node);
        cr_assert_str_eq(c.initial[0].address.text, c.listen_cluster.text);
        config_free(&c);
    }
}

static void expect_data(const char *state, const char *home, const char *expected) {
    struct config c;
    struct config_errors d;
    state ? setenv("XDG_STATE_HOME", state, 1) : unsetenv("XDG_STATE_HOME");
    home ? setenv("HOME", home, 1) : unsetenv("HOME");
    cr_assert_eq(config_parse("m", "node: n1\n", 9, &c, &d), expected ? ERR_OK : ERR_INVALID);
    if (expected)
        cr_assert_str_eq(c.data, expected);
    else
        cr_assert_not_null(strstr(d.text, "m:1: required key 'data' is missing, expected a path"), "%s",
                           d.text);
    config_free(&c);
}

Test(config, the_data_folder_has_a_default) {
    expect_data("/state", "/home/u", "/state/mailroom");
    if (geteuid() == 0)
        expect_data(NULL, "/root", "/var/lib/mailroom");
    cr_assert(geteuid() != 0 || seteuid(65534) == 0);
    expect_data(NULL, "/home/u", "/home/u/.local/state/mailroom");
    expect_data("relative", "/home/u", "/home/u/.local/state/mailroom");
    expect_data(NULL, NULL, NULL);
}

Test(config, all_errors_are_reported_at_once) {
    static const char text[] = "colour: red\n"
                               "shards: many\n"
                               "cluster:\n"
                               "  initial: {n1: nowhere, n 2: '127.0.0.1:1'}\n"
                               "failure: {heartbeat: 1ms, watchdog: 1ms}\n"
                               "limits: {memory: 8Mbit}\n"
                               "listen: {client: 1, admin: 2}\n";
    static const char *const lines[] = {"m:1: unknown key", "m:2: shards",    "m:4: initial",
                                        "m:4: initial",     "m:6: memory",    "m:7: client",
                                        "m:7: admin",       "m:5: heartbeat", "m:5: watchdog"};
    struct config c;
    struct config_errors d;
    char *rest = d.text, *line;
    size_t count = 0;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &d), ERR_INVALID);
    cr_assert_null(c.initial);
    for (; (line = strsep(&rest, "\n")); count++)
        cr_assert(count < 9 && strncmp(line, lines[count], strlen(lines[count])) == 0, "%zu: %s", count,
                  line);
    cr_assert_eq(count, 9);
}

/* Each row has a file and the start of the expected first error. */
static const struct {
    const char *text;
    const char *error;
} refusals[] = {
    {"", "m:1: the file is empty, expected keys with values"},
    {"# nothing\n", "m:1: the file is empty"},
    {"- a\n", "m:1: a list is not valid, expected keys with values"},
    {"node: [\n", "m:2: not valid YAML ("},
    {"node: n1\n\tdata: x\n", "m:2: not valid YAML ("},
    {"node: \x01\n", "m:1: not valid YAML (control characters"},
    {LEAST "---\nnode: n2\n", "m:5: the file has a second YAML document, expected only one"},
    {LEAST "colour: red\n",
     "m:4: unknown key 'colour', expected one of node, data, run, upgrade_from, upgrade_grace, upgrade_trial, listen, "
     "advertise, shards, cluster, failure, limits, tls, sandbox, insecure, log"},
    {LEAST "listen:\n  clint: 127.0.0.1:1\n",
     "m:5: listen: unknown key 'clint', expected one of client, cluster, admin"},
    {LEAST "node: n1\n", "m:4: duplicate key 'node', already defined in line 1"},
    {LEAST "limits: {memory: 1GiB, memory: 1GiB}\n",
     "m:4: limits: duplicate key 'memory', already defined in line 4"},
    {"data: /d\ncluster: {name: c, initial: {n1: 127.0.0.1:1}}\n",
     "m:1: required key 'node' is missing, expected this node's name in the cluster"},
    {"data: /d\ncluster: {join: ['127.0.0.1:1']}\n", "m:1: required key 'node' is missing"},
    {LEAST "log: loud\n", "m:4: level: 'loud' is not valid, expected debug, info, warn or error"},
    {LEAST "log: { format: xml }\n", "m:4: format: 'xml' is not valid, expected text or json"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n",
     "m:4: expected 'initial' to form a new cluster or 'join' to join a running one"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  initial: {n1: 127.0.0.1:1}\n  join: ['127.0.0.1:1']\n",
     "m:6: 'initial' and 'join' are both set, expected only one of them"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  initial: {n2: 127.0.0.1:1}\n",
     "m:5: this node, 'n1', is missing in 'initial'; add it with its cluster address"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  initial: {n1: 127.0.0.1:1, n1: 127.0.0.1:2}\n",
     "m:5: initial: duplicate key 'n1'"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  join: {a: b}\n",
     "m:5: join: a mapping is not valid, expected a list of addresses: [host:port"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  join: []\n", "m:5: join: 0 addresses, expected 1 to"},
    {"node: n 1\ndata: /d\n", "m:1: node: 'n 1' is not a valid name, expected 1 to 64 characters from A-Z"},
    {"node: {a: b}\n", "m:1: node: a mapping is not a valid name"},
    {"node:\n", "m:1: node: an empty value is not a valid name"},
    {"log:\n\tlevel: warn\n",
     "m:2: not valid YAML (found character that cannot start any token); indent with spaces"},
    {"data: null\n", "m:1: data: 'null' is not a valid path"},
    {"data: ~\n", "m:1: data: '~' is not a valid path"},
    {"data: ~ann/mq\n", "m:1: data: '~ann/mq' is not a valid path"},
    {"data: ${NOT_SET}/mq\n", "m:1: data: the environment variable NOT_SET is not set"},
    {"data: ${HOME\n", "m:1: data: '${HOME' is not valid"},
    {"data: ''\n", "m:1: data: an empty value is not a valid path"},
    {LEAST "shards: 0\n", "m:4: shards: '0' is not a valid number of shards, expected auto or 1 to 64"},
    {LEAST "shards: 65\n", "m:4: shards: '65' is not a valid number"},
    {LEAST "shards: 2x\n", "m:4: shards: '2x' is not a valid number"},
    {LEAST "shards: many\n", "m:4: shards: 'many' is not a valid number"},
    {LEAST "tls: {mode: require}\n", "m:4: 'tls' has no 'folder', expected the folder with"},
    {LEAST "tls: {folder: f, mode: on}\n", "m:4: mode: 'on' is not valid, expected allow, prefer or require"},
    {LEAST "tls: {folder: f, clients: {key: k}}\n",
     "m:4: 'clients' is incomplete, expected both 'certificate' and 'key'"},
    {LEAST "insecure: maybe\n", "m:4: insecure: 'maybe' is not valid, expected true or false"},
    {LEAST "listen: {client: 127.0.0.1}\n",
     "m:4: client: '127.0.0.1' is not a valid address, expected host:port"},
    {LEAST "listen: {client: '127.0.0.1:0'}\n", "m:4: client: '127.0.0.1:0' is not a valid address"},
    {LEAST "listen: {client: '127.0.0.1:65536'}\n", "m:4: client: '127.0.0.1:65536' is not a valid address"},
    {LEAST "listen: {client: '::1:7400'}\n", "m:4: client: '::1:7400' is not a valid address"},
    {LEAST "listen: 7400\n", "m:4: listen: '7400' is not valid, expected keys with values"},
    {LEAST "listen:\n  client: 0.0.0.0:7400\n",
     "m:5: 0.0.0.0:7400 is not a loopback address, so it needs 'tls' in mode require"},
    {LEAST "tls: {folder: /k, mode: prefer}\nlisten: {client: 10.0.0.1:7400}\n",
     "m:5: 10.0.0.1:7400 is not a loopback address"},
    {LEAST "insecure: true\nlisten: {amqp_plain: 0.0.0.0:5672}\n", "m:5: 'amqp_plain' demands logins, so it needs 'tls'"},
    {LEAST "tls: {folder: /k, mode: prefer}\nlisten: {admin_plain: 127.0.0.1:80}\n", "m:5: 'admin_plain' demands logins"},
    {LEAST "tls: {folder: /k}\nlisten: {admin_plain: 0.0.0.0:7480}\n", "m:5: admin and admin_plain port are both 7480"},
    {LEAST "advertise: {admin: ['a:1', 'mq*']}\n", "m:4: admin: 'mq*' is not valid, expected a host name"},
    {LEAST "insecure: true\nlisten:\n  cluster: 0.0.0.0:7410\n",
     "m:6: 0.0.0.0:7410 is a wildcard address, to which nobody can connect from outside; add 'advertise: { "
     "cluster: HOST:7410 }' with this node's own address"},
    {LEAST "insecure: true\nadvertise: { admin: '[::]:7480' }\n",
     "m:5: [::]:7480 is a wildcard address, expected"},
    {"node: n1\ndata: /d\ncluster:\n  name: c\n  initial: {n1: 127.0.0.1:1, n2: 10.0.0.2:1}\n",
     "m:5: 10.0.0.2:1 is not a loopback address"},
    {LEAST "failure: {heartbeat: 5}\n",
     "m:4: heartbeat: '5' is not a duration, expected a number with a unit (ms, s, m, h or d), like 500ms"},
    {LEAST "failure: {heartbeat: 1ms}\n", "m:4: heartbeat is 1ms, expected 10ms to 10s"},
    {LEAST "failure: {timeout: 150ms}\n", "m:4: timeout is 150ms, expected 200ms to"},
    {LEAST "limits: {message: 8Mbit}\n",
     "m:4: message: '8Mbit' is not a size, expected a number of bytes or one with KiB, MiB or GiB"},
    {LEAST "limits: {message: 18MiB}\n", "m:4: message is 18MiB, expected 1KiB to 17MiB"},
    {LEAST "limits: {segment: 256MiB, message: 25MiB}\n", "m:4: message is 25MiB, expected 1KiB to 24MiB"},
    {LEAST "limits: {memory: 1MiB}\n", "m:4: memory is 1MiB, expected 64MiB to"},
    {LEAST "listen: {admin: '127.0.0.1:7400'}\n",
     "m:4: client and admin port are both 7400, expected different ports"},
    {LEAST "shards: 4\nlisten:\n  cluster: 127.0.0.1:7396\n",
     "m:6: client port 7400 is not available: ports 7396 to 7400 are for the cluster port and its 4 shards"},
    {LEAST "listen: {cluster: '127.0.0.1:65535'}\n",
     "m:4: cluster port 65535 is too high: 1 shards use the ports after it, up to 65536"},
    {"node: n1\ndata: /d\nshards: 2\ncluster:\n  name: c\n  initial: {n1: 127.0.0.1:7410, n2: "
     "127.0.0.1:7411}\n",
     "m:1: node n2 has port 7411, but ports 7410 to 7412 belong to this node's cluster port and its 2"},
    {LEAST "run: /0123456789012345678901234567890123456789012345678901234567890123456789012345678\n",
     "m:4: the run folder's path of 80 bytes is too long for local sockets; set 'run' to a path of at most "
     "78 bytes"},
};

Test(config, errors_name_the_line_and_the_expected_value) {
    for (size_t i = 0; i < sizeof refusals / sizeof refusals[0]; i++) {
        struct config c;
        struct config_errors d;
        cr_expect_eq(config_parse("m", refusals[i].text, strlen(refusals[i].text), &c, &d), ERR_INVALID, "%s",
                     refusals[i].text);
        cr_expect(strncmp(d.text, refusals[i].error, strlen(refusals[i].error)) == 0,
                  "got:      %s\nexpected: %s", d.text, refusals[i].error);
        cr_expect_null(c.initial);
        cr_expect_null(c.join);
    }
}

Test(config, tls_settings_are_read) {
    static const char text[] = "node: n1\ndata: /d\n"
                               "tls: {folder: /k/n1, mode: prefer, clients: {certificate: /c, key: /s}}\n";
    struct config c;
    struct config_errors e;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &e), ERR_OK, "%s", e.text);
    cr_assert_str_eq(c.tls_folder, "/k/n1");
    cr_assert_eq(c.tls_mode, TLS_PREFER);
    cr_assert_str_eq(c.tls_certificate, "/c");
    cr_assert_str_eq(c.tls_key, "/s");
    config_free(&c);
}

Test(config, insecure_allows_other_addresses_than_loopback) {
    static const char text[] = "node: n1\ndata: /d\ninsecure: true\nlisten: {client: 0.0.0.0:7400}\n"
                               "advertise: {client: mq.example:17400}\n"
                               "cluster: {name: c, initial: {n1: 'host-1.example:7410'}}\n";
    struct config c;
    struct config_errors d;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &d), ERR_OK, "%s", d.text);
    cr_assert(config_insecure(&c));
    cr_assert_str_eq(c.advertise_client.text, "mq.example:17400");
    cr_assert_str_eq(c.advertise_cluster.text, c.listen_cluster.text);
    cr_assert_eq(config_check_ports(&c, 60, NULL), ERR_OK);
    cr_assert_eq(config_check_ports(&c, CONFIG_SHARDS_MAX + 6, NULL), ERR_INVALID);
    config_free(&c);
}

Test(config, tls_allows_other_addresses_than_loopback) {
    static const char text[] = "node: n1\ndata: /d\ntls: {folder: /k}\nlisten: {client: 10.0.0.1:7400}\n";
    struct config c;
    struct config_errors d;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &d), ERR_OK, "%s", d.text);
    cr_assert_not(config_insecure(&c));
    config_free(&c);
}

/* As in containers, where each node listens on all addresses with the same ports. */
Test(config, nodes_on_other_hosts_may_use_the_same_ports) {
    static const char text[] = "node: n1\ndata: /d\ninsecure: true\nlisten: {cluster: 0.0.0.0:7410}\n"
                               "advertise: {cluster: mq1:7410}\n"
                               "cluster: {name: c, initial: {n1: 'mq1:7410', n2: 'mq2:7410'}}\n";
    struct config c;
    struct config_errors d;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &d), ERR_OK, "%s", d.text);
    config_free(&c);
}

Test(config, a_missing_advertise_is_no_conflict_with_other_nodes) {
    static const char text[] = "node: n1\ndata: /d\ninsecure: true\nlisten: {cluster: 0.0.0.0:7410}\n"
                               "cluster: {name: c, initial: {n1: 'mq1:7410', n2: 'mq2:7410'}}\n";
    struct config c;
    struct config_errors d;
    cr_assert_neq(config_parse("m", text, strlen(text), &c, &d), ERR_OK);
    cr_assert(strstr(d.text, "add 'advertise") && !strstr(d.text, "n2 has port"), "%s", d.text);
}

static struct config_errors notes;

static struct config parsed(const char *text) {
    struct config c;
    cr_assert_eq(config_parse("m", text, strlen(text), &c, &notes), ERR_OK, "%s", notes.text);
    return c;
}

/* Apart from settings that no process has to be replaced for. */
static void expect_same(struct config a, struct config b) {
    cr_expect_eq(config_changes(&a, &b), 0);
    cr_expect(a.shards == b.shards && a.insecure == b.insecure && strcmp(a.upgrade_from, b.upgrade_from) == 0);
    config_free(&a);
    config_free(&b);
}

Test(config, values_as_people_type_them) {
    expect_same(
        parsed("data: /d\nsandbox: No\nshards: Auto\nlimits: { memory: 1.5GiB, message: 10MB }\n"
               "failure: { replace_after: 1h30m }\nlog: WARNING\nlisten:\ntls: ~\ncluster:\n# name: x\n"),
        parsed("data: /d\nsandbox: false\nlimits: { memory: 1536MiB, message: 10000000 }\n"
               "failure: { replace_after: 90m }\n"));
}

Test(config, the_environment_can_replace_the_file) {
    static const char *const members[] = {"n1=a:1,n2=[::1]:2", "{ n1: a:1, n2: '[::1]:2' }",
                                          "{\"n1\":\"a:1\",\"n2\":\"[::1]:2\"}"};
    static const char file[] = "node: n1\ndata: /d\nzone: east\nadvertise: {admin: ['a:80', b, 'c:1']}\n"
                               "tls: {folder: /k, min_version: 1.2, clients: {key: /s, certificate: /c}}\n"
                               "cluster: {initial: {n1: 'a:1', n2: '[::1]:2'}}\n";
    struct config expected[] = {parsed(file), parsed(file), parsed(file)};
    cr_assert_str_eq(expected[0].admin_names[1], "c");
    cr_assert(expected[0].tls_allow_1_2);
    static char set[][48] = {"MAILROOMD_NODE= n1\n",
                             "MAILROOMD_DATA=/d",
                             "MAILROOMD_ZONE=east",
                             "MAILROOMD_RUN=",
                             "MAILROOMD_ADVERTISE_ADMIN=a:80, b,c",
                             "MAILROOMD_TLS_FOLDER=/k",
                             "MAILROOMD_TLS_MIN_VERSION=1.2",
                             "MAILROOMD_TLS_CLIENTS_KEY=/s",
                             "MAILROOMD_TLS_CLIENTS_CERTIFICATE=/c",
                             "MAILROOMD_LOG_LEVEL=debug"};
    for (size_t i = 0; i < sizeof set / sizeof *set; i++)
        putenv(set[i]);
    for (size_t i = 0; i < 3; i++) {
        setenv("MAILROOMD_CLUSTER_INITIAL", members[i], 1);
        expect_same(expected[i], parsed(i ? "node: other\nlog: info\ntls:\n" : ""));
    }
}

Test(config, a_wrong_variable_is_named) {
    setenv("MAILROOMD_LIMIT_MEMORY", "1GiB", 1);
    struct config c = parsed(LEAST);
    config_free(&c);
    cr_assert_eq(config_parse_for(CONFIG_TO_START, "m", LEAST, strlen(LEAST), &c, &notes), ERR_INVALID);
    cr_assert(strstr(notes.text, "MAILROOMD_LIMIT_MEMORY names no key"));
    setenv("MAILROOMD_LIMITS_MEMORY", "1MiB", 1);
    cr_assert_eq(config_parse("m", LEAST, strlen(LEAST), &c, &notes), ERR_INVALID);
    cr_assert(strstr(notes.text, "MAILROOMD_LIMITS_MEMORY: memory is 1MiB, expected"), "%s", notes.text);
}

Test(config, values_can_refer_to_variables) {
    setenv("HOME", "/h", 1);
    setenv("POD", "p-0", 1);
    expect_same(parsed("node: ${POD}\ndata: ~/mq\nrun: $HOME/run\nshards: ${NOT_SET:-3}\nlog: warn\n"
                       "cluster: {initial: {'${POD}': 'localhost:${NOT_SET:-7410}'}}\n"),
                parsed("node: p-0\ndata: /h/mq\nrun: /h/run\nshards: 3\n"
                       "cluster: {initial: {p-0: 'localhost:7410'}}\n"));
}

Test(config, an_existing_folder_named_tilde_stays_in_use) {
    char folder[] = "/tmp/mailroom-config-XXXXXX";
    cr_assert(mkdtemp(folder) && chdir(folder) == 0 && mkdir("~", 0700) == 0 && mkdir("~/mq", 0700) == 0);
    struct config c = parsed("data: ~/mq\n");
    cr_expect_str_eq(c.data, "~/mq");
    cr_expect(strstr(notes.warnings, "m:1: data: '~/mq' exists"));
    config_free(&c);
    cr_assert(rmdir("~/mq") == 0 && rmdir("~") == 0 && rmdir(folder) == 0);
}

static struct machine share_with(const char *groups, const char *files) {
    char root[] = "/tmp/mailroom-config-XXXXXX", script[1024];
    cr_assert(mkdtemp(root));
    snprintf(script, sizeof script,
             "set -e; cd %s; mkdir -p proc/self sys/fs/cgroup; echo '%s' > proc/self/cgroup; "
             "cd sys/fs/cgroup; mkdir -p a/b memory cpu,cpuacct; %s",
             root, groups, files);
    cr_assert_eq(system(script), 0);
    struct machine m = machine_share(root);
    snprintf(script, sizeof script, "rm -r %s", root);
    cr_assert_eq(system(script), 0);
    return m;
}

Test(config, the_lowest_limit_of_the_cgroups_counts) {
    struct machine m = share_with("0::/a/b", "echo max > a/b/memory.max; echo 5000 > a/memory.max; "
                                             "echo 9000 > memory.max; echo 50000 100000 > a/b/cpu.max");
    cr_assert(m.cores == 1 && m.memory_bytes == 5000);
    m = share_with("4:memory:/not/visible\n2:cpu,cpuacct:/",
                   "echo 7000 > memory/memory.limit_in_bytes; cd cpu,*; echo 9 > cpu.cfs_quota_us; "
                   "echo 9 > cpu.cfs_period_us");
    cr_assert(m.cores == 1 && m.memory_bytes == 7000);
    m = share_with("0::/", "echo max 100000 > cpu.max; echo max > memory.max");
    cr_assert(m.cores == machine_share("/nowhere").cores && m.memory_bytes == UINT64_MAX);
}

Test(config, the_memory_of_a_small_machine_counts_like_a_cgroups_limit) {
    const char *small = "printf 'MemTotal:  483328 kB\\nMemFree: 9 kB\\n' > ../../../proc/meminfo";
    char files[200];
    cr_assert_eq(share_with("0::/", small).memory_bytes, 472 * MIB);
    snprintf(files, sizeof files, "%s; echo 999999999999 > memory.max", small);
    cr_assert_eq(share_with("0::/", files).memory_bytes, 472 * MIB);
    snprintf(files, sizeof files, "%s; echo 5000 > memory.max", small);
    cr_assert_eq(share_with("0::/", files).memory_bytes, 5000);
}

/* The parser must return an error or a complete configuration for any truncated file. */
Test(config, a_truncated_file_is_harmless) {
    for (size_t size = 0; size <= strlen(whole); size++) {
        struct config c;
        struct config_errors d;
        if (config_parse("m", whole, size, &c, &d) == ERR_OK)
            config_free(&c);
        else
            cr_assert(strncmp(d.text, "m:", 2) == 0, "%s", d.text);
    }
}
