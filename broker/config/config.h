// SPDX-License-Identifier: Apache-2.0
/*
 * The configuration file: one YAML mapping, read once at start. All errors are reported together, each with
 * file, line, and the expected value.
 *
 *   key             type                    default
 *   node            name                    n1 without `cluster`, else required
 *   zone            name                    none ("" here)
 *   site            name                    none ("" here)
 *   data            path                    $XDG_STATE_HOME/mailroom if that is set, else
 *                                           /var/lib/mailroom for root and
 *                                           ~/.local/state/mailroom for other users
 *   run             path                    <data>/run
 *   upgrade_from    path                    folder of the running binary ("" here)
 *   upgrade_grace   duration                1h
 *   upgrade_trial   duration                24h
 *   listen.client   host:port               127.0.0.1:7400
 *   listen.cluster  host:port               127.0.0.1:7410; shard i listens on port + 1 + i
 *   listen.admin    host:port               127.0.0.1:7480
 *   listen.amqp     host:port               none; 127.0.0.1:5672 for a node without `cluster`, if free at first
 *   listen.amqp_plain, listen.admin_plain   none; the same services with logins, but without TLS
 *   advertise.*     host:port               as listen.*: what other nodes and clients connect to;
 *                                           required where listen.* is a wildcard address
 *   advertise.admin also a list             its address, then more host names that the port answers to;
 *                                           * stands for one part of a name
 *   shards          auto, 1 .. 64           auto (0 here; see node_open)
 *   processes.gateway  auto, 1 .. 8         auto (0 here; see node_gateways)
 *   processes.amqp  auto, 1 .. 8            auto (0 here; see node_amqp_processes)
 *   processes.share_core  true, false       true (supervisor/core_rule.h)
 *   amqp.publish_timeout      duration      0s: a held publish waits without a limit
 *   amqp.consumer_timeout     duration      0s: QUEUE_ACK_TIMEOUT_US stays
 *   amqp.close_when_cut_off   duration      10s; 0s: the clients of a node that is cut off wait
 *   amqp.heartbeat            duration      60s
 *   open_start_page           true, false   false; true: "/" of the admin port needs no login
 *   amqp.rabbitmq_version  version, none    4.2.0: the version that is reported to clients
 *   cluster.name    name                    mailroom
 *   cluster.initial mapping name: host:port one of the two, not both
 *   cluster.join    list of host:port
 *   failure.*       durations               see config_defaults
 *   failure.avoid_sick_nodes  true, false   true: work leaves a sick node (controller/core/nodes/sickness.h)
 *   limits.*        sizes                   see config_defaults
 *   tls.folder      path                    without it there is no TLS; files: supervisor/keys.h
 *   tls.mode        allow, prefer, require  require; the others while a cluster moves to TLS:
 * peering/security.h tls.clients     certificate, key: paths gateway.crt, gateway.key of the folder
 *   tls.min_version 1.2, 1.3                1.3; for the AMQP and admin ports
 *   sandbox         true, false             true: processes can do only what they need (supervisor/sandbox.h)
 *   insecure        true, false             false: loopback addresses only
 *   log.level       debug, info, warn, error   info: less important lines are not written
 *   log.format      text, json              text; `log: warn` is short for `log: { level: warn }`
 *   log.shard, ...  as log.level            log.level; for one role (LOG_ROLES)
 *
 * Without `cluster` the node forms a cluster of its own, which others can join.
 * A name is [A-Za-z0-9._-]{1,64}. No host is looked up. The environment can set every key, and values can
 * refer to it (config_environment.c). The default of limits.memory follows the cgroup (machine.h).
 */
#ifndef MAILROOM_BASE_CONFIG_H
#define MAILROOM_BASE_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/log.h"
#include "base/units.h"
#include "config/failure_times.h"

#define CONFIG_TRIAL_US     (86400 * USEC_S)
#define CONFIG_TRIAL_US_MAX (36500 * CONFIG_TRIAL_US)

enum {
    CONFIG_NAME_BYTES_MAX = 64,
    CONFIG_PATH_BYTES_MAX = 1024,
    CONFIG_MESSAGE_BYTES_MAX = 24 * 1048576, /* fits into a frame: FRAME_BYTES_DEFAULT */
    CONFIG_HOST_BYTES_MAX = 255,
    CONFIG_SHARDS_MAX = 64,
    CONFIG_SHARDS_AUTO_MAX = 16,
    CONFIG_FRONTS_MAX = 8, /* gateways, and amqp processes */
    CONFIG_NODES_MAX = 128,
    CONFIG_ADMIN_NAMES_MAX = 8,
    CONFIG_WARNINGS_BYTES_MAX = 2048,
    CONFIG_FILE_BYTES_MAX = 1 << 20,
    CONFIG_ENTRIES_MAX = 2000, /* keys and items of lists; a file with all settings has less than half */
    CONFIG_DEPTH_MAX = 16,
    CONFIG_ERRORS_BYTES_MAX = 8192,  /* longer text is cut */
    CONFIG_IPC_PATH_BYTES_MAX = 107, /* sun_path is 108 bytes with its NUL */
    /* "/controller-0.4294967295.sock" */
    CONFIG_IPC_NAME_BYTES_MAX = 29
};

enum tls_mode { TLS_REQUIRE, TLS_PREFER, TLS_ALLOW };

struct config_address {
    char text[CONFIG_HOST_BYTES_MAX + 9]; /* as in the file: "127.0.0.1:7400", "[::1]:7400" */
    char host[CONFIG_HOST_BYTES_MAX + 1]; /* without brackets */
    uint16_t port;
};

struct config_node {
    char name[CONFIG_NAME_BYTES_MAX + 1];
    struct config_address address; /* its listen.cluster */
};

struct config {
    char node[CONFIG_NAME_BYTES_MAX + 1];
    char zone[CONFIG_NAME_BYTES_MAX + 1]; /* "" = none */
    char site[CONFIG_NAME_BYTES_MAX + 1]; /* "" = none */
    char data[CONFIG_PATH_BYTES_MAX + 1];
    char run[CONFIG_PATH_BYTES_MAX + 1];
    char upgrade_from[CONFIG_PATH_BYTES_MAX + 1]; /* "" = the running binary's folder */
    usec_t upgrade_trial;                         /* -1: not set */
    usec_t upgrade_grace;                         /* an old amqp process keeps its connections so long */
    struct config_address listen_client;
    struct config_address listen_cluster;
    struct config_address listen_admin;
    struct config_address listen_amqp;                           /* text "": there is no such port */
    struct config_address listen_amqp_plain, listen_admin_plain; /* likewise */
    struct config_address listen_admin_insecure; /* it is copied to listen_admin_plain */
    unsigned amqp_default_port;             /* not 0: listen_amqp is only the default, and may be turned off */
    struct config_address advertise_client; /* never a wildcard address */
    struct config_address advertise_cluster;
    struct config_address advertise_admin;
    char admin_names[CONFIG_ADMIN_NAMES_MAX][CONFIG_HOST_BYTES_MAX + 1]; /* more hosts of the admin port */
    size_t admin_names_count;
    unsigned shards;         /* 0: auto; never 0 in a child process */
    unsigned gateways;       /* 0: auto. A child gets the actual number */
    unsigned amqp_processes; /* 0: auto */
    bool open_start_page;
    usec_t publish_timeout; /* 0: none */
    usec_t consumer_timeout, amqp_heartbeat;
    usec_t close_when_cut_off; /* 0: never */
    char rabbitmq_version[32]; /* "" = report our own */
    uint64_t descriptors_max;  /* no key: the limit of a child process; 0 elsewhere */
    char cluster[CONFIG_NAME_BYTES_MAX + 1];
    struct config_node *initial; /* owned; NULL if `join` is set */
    size_t initial_count;
    struct config_address *join; /* owned; NULL if `initial` is set */
    size_t join_count;
    usec_t heartbeat;
    usec_t timeout;
    usec_t replace_after;
    usec_t rebuild_grace;
    usec_t watchdog;
    bool avoid_sick_nodes;
    uint64_t message_bytes_max;
    uint64_t memory_bytes_max;                  /* of the whole node */
    uint64_t segment_bytes;                     /* of a journal segment */
    uint64_t scrub_rate;                        /* bytes a second, for each journal; 0: off */
    usec_t scrub_rest;                          /* between two tours */
    char tls_folder[CONFIG_PATH_BYTES_MAX + 1]; /* "" = no TLS */
    enum tls_mode tls_mode;
    char tls_certificate[CONFIG_PATH_BYTES_MAX + 1]; /* of tls.clients; "" = as in the folder */
    char tls_key[CONFIG_PATH_BYTES_MAX + 1];
    bool tls_always;    /* tls.clients.always */
    bool tls_allow_1_2; /* tls.min_version is 1.2 */
    bool sandbox;
    bool share_core;
    bool insecure;
    struct log_settings log;
};

struct config_errors {
    size_t size;
    char text[CONFIG_ERRORS_BYTES_MAX];       /* lines "file:line: what was wrong, what was expected" */
    char warnings[CONFIG_WARNINGS_BYTES_MAX]; /* the same, about a configuration that is valid */
};

/* Parse `size` bytes of YAML. file_name is used in error texts. ERR_OK: free *out with
 * config_free. ERR_INVALID: *errors has one line per error, without the last newline, and *out is
 * empty. */
enum err config_parse(const char *file_name, const void *text, size_t size, struct config *out,
                      struct config_errors *errors);
/* A running node cannot change its environment or its folders, so only a start refuses doubtful ones. */
enum config_purpose { CONFIG_TO_CONTINUE, CONFIG_TO_ORDER, CONFIG_TO_START };
/* config_parse has the first purpose. The others choose where relative paths begin, also for later calls. */
enum err config_parse_for(enum config_purpose purpose, const char *file_name, const void *text, size_t size,
                          struct config *out, struct config_errors *errors);
void config_free(struct config *config);
static inline struct failure_times config_times(const struct config *config) {
    return failure_times(config->timeout);
}
/* Whether a variable MAILROOMD_... is set. */
bool config_in_environment(void);
/* Whether programs on other hosts can connect without TLS. */
bool config_insecure(const struct config *config);
/* Whether the node has ports that take logins without TLS. */
static inline bool config_has_plain_ports(const struct config *config) {
    return config->listen_amqp_plain.text[0] || config->listen_admin_plain.text[0];
}

enum amqp_port { AMQP_PORT_MAIN, AMQP_PORT_PLAIN, AMQP_PORTS };
/* port: an enum amqp_port. NULL: the node does not have it. */
static inline const struct config_address *config_amqp_port(const struct config *config, unsigned port) {
    const struct config_address *a =
        port == AMQP_PORT_PLAIN ? &config->listen_amqp_plain : &config->listen_amqp;
    return a->text[0] ? a : NULL;
}

/* The effects of a change of the configuration: new processes of a role, or the end of AMQP connections. */
enum config_effect {
    CONFIG_CONTROLLER = 1,
    CONFIG_GATEWAY = 2,
    CONFIG_SHARD = 4,
    CONFIG_ADMIN = 8,
    CONFIG_AMQP = 16,
    CONFIG_ROLES = 31,
    CONFIG_CONNECTIONS = 32
};
/* A set of enum config_effect. Both must come from config_parse. */
unsigned config_changes(const struct config *from, const struct config *to);
/* The effect that names a role; 0: none does. */
unsigned config_role(const char *role);

/* Check that the ports of a node with `shards` shards do not overlap. config_parse does this itself if
 * the file has the number. ERR_INVALID: the text has no file and line. */
enum err config_check_ports(const struct config *config, unsigned shards, struct err_detail *detail);

#endif
