// SPDX-License-Identifier: Apache-2.0
/* Rules that concern several keys. They are not checked if one of these keys has an error itself. */
#include <stdio.h>
#include <string.h>

#include "base/xalloc.h"
#include "config/address.h"
#include "config/config_private.h"
#include "config/machine.h"

#define MESSAGE_BYTES_ROOMY (17 * MIB)  /* RabbitMQ's largest body, with room for headers */
#define MEMORY_BYTES_ROOMY  (512 * MIB) /* from here on, that is the default of limits.message */

/* The line of section.key, or of the section if the key is missing. */
static size_t line_at(struct reader *r, const char *section, const char *key) {
    const yaml_node_t *root = yaml_document_get_root_node(&r->document);
    const yaml_node_t *in = config_find(r, root, section);
    const yaml_node_t *at = key ? config_find(r, in, key) : in;
    return line_of(at ? at : in ? in : root);
}

static enum err check_members(struct reader *r) {
    struct config *c = r->out;
    if (!config_find(r, yaml_document_get_root_node(&r->document), "cluster")) {
        /* it forms its own cluster; the default name must never change, so it cannot be the host name */
        if (!c->node[0])
            strcpy(c->node, "n1");
        c->initial = xcalloc(1, sizeof *c->initial);
        c->initial_count = 1;
        strcpy(c->initial[0].name, c->node);
        c->initial[0].address = c->advertise_cluster.text[0] ? c->advertise_cluster : c->listen_cluster;
        if (!c->listen_amqp.text[0]) {
            address_parse(c->tls_folder[0] ? "127.0.0.1:5671" : "127.0.0.1:5672", &c->listen_amqp);
            c->amqp_default_port = c->listen_amqp.port;
        }
        return ERR_OK;
    }
    if (c->initial && c->join)
        return config_refuse(r, line_at(r, "cluster", "join"),
                             "'initial' and 'join' are both set, expected only one of them");
    if (!c->initial && !c->join)
        return config_refuse(r, line_at(r, "cluster", NULL),
                             "expected 'initial' to form a new cluster or 'join' to join a running one");
    if (!c->node[0])
        return config_refuse(r, line_at(r, "node", NULL),
                             "required key 'node' is missing, expected this node's name in the cluster");
    for (size_t i = 0; i < c->initial_count; i++)
        if (strcmp(c->initial[i].name, c->node) == 0)
            return ERR_OK;
    if (c->join)
        return ERR_OK;
    return config_refuse(r, line_at(r, "cluster", "initial"),
                         "this node, '%s', is missing in 'initial'; add it with its cluster address",
                         c->node);
}

static bool secured(const struct config *c) {
    return c->tls_folder[0] && c->tls_mode == TLS_REQUIRE;
}

bool config_insecure(const struct config *c) {
    const struct config_address *all[] = {&c->listen_client, &c->listen_cluster, &c->listen_admin,
                                          &c->listen_amqp};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (all[i]->text[0] && !secured(c) && !address_is_loopback(all[i]->host))
            return true;
    return false;
}

static enum err check_host(struct reader *r, size_t line, const struct config_address *a) {
    const struct config *c = r->out;
    if (secured(c) || c->insecure || address_is_loopback(a->host))
        return ERR_OK;
    return config_refuse(r, line,
                         "%.100s is not a loopback address, so it needs 'tls' in mode require (see 'mailroom "
                         "certificate create --help'), or 'insecure: true' in a network that you trust",
                         a->text);
}

static enum err check_advertised(struct reader *r, const char *key, const struct config_address *listen,
                                 struct config_address *advertise) {
    if (address_is_wildcard(advertise->host))
        return config_refuse(
            r, line_at(r, "advertise", key),
            "%.100s is a wildcard address, expected one that other nodes and clients can connect to",
            advertise->text);
    if (advertise->text[0])
        return ERR_OK;
    *advertise = *listen;
    if (!address_is_wildcard(listen->host))
        return ERR_OK;
    return config_refuse(
        r, line_at(r, "listen", key),
        "%.100s is a wildcard address, to which nobody can connect from outside; add 'advertise: { %s: "
        "HOST:%u }' with this node's own address",
        listen->text, key, listen->port);
}

/* `advertise` defaults to `listen`. */
static enum err check_advertise(struct reader *r) {
    struct config *c = r->out;
    enum err client = check_advertised(r, "client", &c->listen_client, &c->advertise_client);
    enum err cluster = check_advertised(r, "cluster", &c->listen_cluster, &c->advertise_cluster);
    enum err admin = check_advertised(r, "admin", &c->listen_admin, &c->advertise_admin);
    return client ? client : cluster ? cluster : admin;
}

static enum err check_hosts(struct reader *r) {
    const struct config *c = r->out;
    enum err e = check_host(r, line_at(r, "listen", "client"), &c->listen_client);
    if (!e)
        e = check_host(r, line_at(r, "listen", "cluster"), &c->listen_cluster);
    if (!e)
        e = check_host(r, line_at(r, "listen", "admin"), &c->listen_admin);
    if (!e && c->listen_amqp.text[0])
        e = check_host(r, line_at(r, "listen", "amqp"), &c->listen_amqp);
    for (size_t i = 0; !e && i < c->initial_count; i++)
        e = check_host(r, line_at(r, "cluster", "initial"), &c->initial[i].address);
    for (size_t i = 0; !e && i < c->join_count; i++)
        e = check_host(r, line_at(r, "cluster", "join"), &c->join[i]);
    return e;
}

static enum err check_insecure_port(struct reader *r) {
    struct config *c = r->out;
    if (!c->listen_admin_insecure.text[0])
        return ERR_OK;
    if (!c->insecure || c->tls_folder[0])
        return config_refuse(r, line_at(r, "listen", "admin_insecure"),
                             "'admin_insecure' has no logins, so it needs 'insecure: true' and no 'tls'");
    c->listen_admin_plain = c->listen_admin_insecure;
    return ERR_OK;
}

static enum err check_plain_ports(struct reader *r) {
    const struct config *c = r->out;
    const char *key = c->listen_amqp_plain.text[0] ? "amqp_plain" : "admin_plain";
    if (secured(c) || !config_has_plain_ports(c))
        return ERR_OK;
    return config_refuse(r, line_at(r, "listen", key),
                         "'%s' demands logins, so it needs 'tls' in mode require; for a port without logins, "
                         "use '%.*s'",
                         key, (int)strcspn(key, "_"), key);
}

struct range {
    const char *key;
    usec_t value;
    usec_t least;
    usec_t most;
};

static enum err check_durations(struct reader *r) {
    const struct config *c = r->out;
    const usec_t day = 86400 * USEC_S;
    const struct range ranges[] = {
        {"heartbeat", c->heartbeat, 10 * USEC_MS, 10 * USEC_S},
        {"timeout", c->timeout, 2 * c->heartbeat, 10 * 60 * USEC_S},
        {"replace_after", c->replace_after, c->timeout, 365 * day},
        {"rebuild_grace", c->rebuild_grace, 0, 365 * day},
        {"watchdog", c->watchdog, 100 * USEC_MS, 10 * 60 * USEC_S},
    };
    enum err result = ERR_OK;
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        char has[32], least[32], most[32];
        if (ranges[i].value >= ranges[i].least && ranges[i].value <= ranges[i].most)
            continue;
        result =
            config_refuse(r, line_at(r, "failure", ranges[i].key), "%s is %s, expected %s to %s",
                          ranges[i].key, duration_format(ranges[i].value, has),
                          duration_format(ranges[i].least, least), duration_format(ranges[i].most, most));
    }
    return result;
}

static enum err check_size(struct reader *r, const char *key, uint64_t value, uint64_t least, uint64_t most) {
    char has[32], low[32], high[32];
    if (value >= least && value <= most)
        return ERR_OK;
    return config_refuse(r, line_at(r, "limits", key), "%s is %s, expected %s to %s", key,
                         size_format(value, has), size_format(least, low), size_format(most, high));
}

/* By default, half of the memory is left for the page cache and for what the limit does not count. */
static void fit_memory(struct reader *r, bool given, uint64_t least) {
    uint64_t *memory = &r->out->memory_bytes_max, allowed = machine_share("").memory_bytes;
    char has[32], most[32];
    if (!given && *memory > allowed / 2)
        *memory = allowed / 2 > least ? allowed / 2 : least;
    if (*memory > allowed)
        config_warn(r, line_at(r, "limits", "memory"),
                    "memory is %s, but the machine or its cgroup has only %s: the kernel may kill processes "
                    "of this node",
                    size_format(*memory, has), size_format(allowed, most));
}

/* A segment must have room for several of the largest messages; otherwise its space cannot be reclaimed. And
 * a message must fit into a frame between two nodes. */
static enum err check_sizes(struct reader *r) {
    struct config *c = r->out;
    uint64_t largest =
        c->segment_bytes / 4 < CONFIG_MESSAGE_BYTES_MAX ? c->segment_bytes / 4 : CONFIG_MESSAGE_BYTES_MAX;
    const yaml_node_t *root = yaml_document_get_root_node(&r->document);
    bool given = config_find(r, config_find(r, root, "limits"), "message");
    uint64_t least = c->message_bytes_max > 16 * MIB ? 4 * c->message_bytes_max : 64 * MIB;
    fit_memory(r, config_find(r, config_find(r, root, "limits"), "memory"), least);
    if (largest >= 16 * MIB && largest < MESSAGE_BYTES_ROOMY)
        largest = MESSAGE_BYTES_ROOMY;
    if (!given && c->memory_bytes_max >= MEMORY_BYTES_ROOMY)
        c->message_bytes_max = MESSAGE_BYTES_ROOMY;
    if (!given && c->message_bytes_max > largest)
        c->message_bytes_max = largest;
    enum err e = check_size(r, "segment", c->segment_bytes, 256 * KIB, GIB);
    if (!e)
        e = check_size(r, "message", c->message_bytes_max, 1 * KIB, largest);
    enum err memory = check_size(r, "memory", c->memory_bytes_max, e ? 64 * MIB : least, 1024 * 1024 * GIB);
    return e ? e : memory;
}

/* Only a warning: a running cluster no longer reads `initial`, and an address may be translated. */
static void check_own_port(struct reader *r) {
    const struct config *c = r->out;
    for (size_t i = 0; i < c->initial_count; i++) {
        unsigned port = c->initial[i].address.port;
        bool is_own = strcmp(c->initial[i].name, c->node) == 0;
        if (is_own && port == c->listen_client.port && port != c->advertise_cluster.port)
            config_warn(r, line_at(r, "cluster", "initial"),
                        "'initial' names the client port %u of %.64s, expected cluster ports such as %u", port,
                        c->node, (unsigned)c->advertise_cluster.port);
    }
}

static enum err check_ports(struct reader *r) {
    struct err_detail d;
    const struct config *c = r->out;
    check_own_port(r);
    for (size_t i = 0; i < c->initial_count; i++)
        if (strcmp(c->initial[i].name, c->node) != 0 &&
            c->initial[i].address.port == c->advertise_cluster.port &&
            strcmp(c->initial[i].address.host, c->advertise_cluster.host) == 0)
            return config_refuse(r, line_at(r, "node", NULL),
                                 "this is node %.64s, but its cluster address %.80s is that of %.64s in "
                                 "cluster.initial; check 'advertise' and 'listen'",
                                 c->node, c->advertise_cluster.text, c->initial[i].name);
    if (config_check_ports(r->out, r->out->shards ? r->out->shards : 1, &d) == ERR_OK)
        return ERR_OK;
    return config_refuse(r, line_at(r, "listen", "cluster"), "%.200s", d.text);
}

static enum err check_run(struct reader *r) {
    struct config *c = r->out;
    if (!c->data[0])
        return config_refuse(
            r, line_at(r, "data", NULL),
            "required key 'data' is missing, expected a path (there is no default without a home folder)");
    if (!c->run[0])
        snprintf(c->run, sizeof c->run, "%.*s/run", CONFIG_PATH_BYTES_MAX - 4, c->data);
    size_t most = CONFIG_IPC_PATH_BYTES_MAX - CONFIG_IPC_NAME_BYTES_MAX;
    if (strlen(c->run) <= most)
        return ERR_OK;
    return config_refuse(
        r, line_at(r, "run", NULL),
        "the run folder's path of %zu bytes is too long for local sockets; set 'run' to a path of "
        "at most %zu bytes",
        strlen(c->run), most);
}

static enum err check_tls(struct reader *r) {
    const struct config *c = r->out;
    if (c->site[0] && !secured(c))
        return config_refuse(r, line_at(r, "site", NULL),
                             "'site' needs 'tls' in mode require (see 'mailroom certificate create')");
    if (!config_find(r, yaml_document_get_root_node(&r->document), "tls"))
        return ERR_OK;
    if (!c->tls_folder[0])
        return config_refuse(
            r, line_at(r, "tls", NULL),
            "'tls' has no 'folder', expected the folder with this node's certificates, as 'mailroom "
            "certificate create' makes them");
    if (!c->tls_certificate[0] != !c->tls_key[0])
        return config_refuse(r, line_at(r, "tls", "clients"),
                             "'clients' is incomplete, expected both 'certificate' and 'key'");
    return ERR_OK;
}

enum err config_check_rules(struct reader *r) {
    static const struct {
        enum err (*check)(struct reader *r);
        unsigned sections; /* that the rule uses */
    } rules[] = {{check_members, SECTION_NODE | SECTION_LISTEN | SECTION_CLUSTER},
                 {check_hosts, SECTION_LISTEN | SECTION_CLUSTER | SECTION_INSECURE},
                 {check_plain_ports, SECTION_LISTEN | SECTION_TLS},
                 {check_insecure_port, SECTION_LISTEN | SECTION_TLS | SECTION_INSECURE},
                 {check_advertise, SECTION_LISTEN | SECTION_ADVERTISE},
                 {check_durations, SECTION_FAILURE},
                 {check_sizes, SECTION_LIMITS},
                 {check_ports, SECTION_NODE | SECTION_LISTEN | SECTION_SHARDS | SECTION_CLUSTER},
                 {check_run, SECTION_DATA | SECTION_RUN},
                 {check_tls, SECTION_TLS}};
    enum err result = ERR_OK;
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        enum err e = rules[i].sections & r->wrong ? ERR_OK : rules[i].check(r);
        result = e ? e : result;
    }
    return result;
}
