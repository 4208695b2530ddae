// SPDX-License-Identifier: Apache-2.0
/*
 * Real nodes for the cluster tests: processes of mailroomd on free loopback ports, with data in a temporary
 * folder, and killed with real signals.
 *
 * Each wait is for an event (UNTIL). After CLUSTER_WAIT_MS, the test fails and names the event. No node
 * outlives its test, even if the test crashes. The folder is deleted if the test passes.
 */
#ifndef MAILROOM_TESTS_CLUSTER_H
#define MAILROOM_TESTS_CLUSTER_H

#include <mailroom.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { CLUSTER_NODES_MAX = 5, CLUSTER_WAIT_MS = 30000 };

struct cluster_node {
    char name[16];
    int client_port, cluster_port, admin_port;
    pid_t pid; /* 0: not running */
    bool joins;
    char config[256], data[256], log_path[256];
};

struct cluster {
    char folder[128];
    int shards;
    const char *extra; /* see cluster_options */
    const char *tls;   /* see cluster_options; may be changed before cluster_configure */
    const char *program;
    int count;       /* nodes of `initial` */
    int nodes_count; /* including nodes that joined later */
    struct cluster_node nodes[CLUSTER_NODES_MAX];
    char allowed[512]; /* of cluster_allow, as words for the shell */
};

struct cluster_options {
    int nodes;           /* 0 means 3 */
    bool no_nodes;       /* only create the folder: the test starts processes itself */
    int shards;          /* for each node; 0 means 1 */
    const char *extra;   /* more lines of configuration, or NULL */
    const char *tls;     /* TLS mode, or NULL. Clients get their credentials through the environment */
    const char *program; /* variable with the path of another mailroomd, or NULL */
    bool at_once;        /* do not wait until the nodes are alive */
};

/* Writes the configurations, starts all nodes, and waits until they are alive. */
struct cluster *cluster_start(const struct cluster_options *options);
/* Creates certificates for all nodes in FOLDER/secure. */
void cluster_certify(struct cluster *c);
/* Whether later clients and commands use TLS and credentials. */
void cluster_credentials(struct cluster *c, bool use);
/* Stops all nodes with SIGTERM, which must end with exit code 0, and deletes the folder. Fails if a process
 * has crashed, or a replica was erased or quarantined. */
void cluster_end(struct cluster *c);
/* This mishap does not fail the test: a regular expression for a name of support/mishaps.py. */
void cluster_allow(struct cluster *c, const char *mishap);
/* Waits until every node reports all nodes as alive. */
void cluster_wait_alive(struct cluster *c);
void node_start(struct cluster *c, int i);
/* Sends the signal and waits until all processes of the node have ended. */
void node_kill(struct cluster *c, int i, int signal);
/* Kills a node, starts it again, and waits until all nodes are alive. */
void node_restart(struct cluster *c, int i, int signal);
/* For all nodes: kills those that run, one after the other; starts those that do not run. */
void nodes_kill(struct cluster *c, int signal);
void nodes_start(struct cluster *c);
/* Waits until the node ends by itself. Returns its exit code. */
int node_exit(struct cluster *c, int i);
/* Starts another node, which joins through node 0. Returns its index. */
int node_join(struct cluster *c);
/* Deletes the data of a stopped node. */
void node_wipe(struct cluster *c, int i);
/* For stopped nodes: node_change_ports gives one node other ports, cluster_configure writes the current
 * ports into all configurations. */
void node_change_ports(struct cluster *c, int i);
void cluster_configure(struct cluster *c);
/* Index of the node with this name; -1: none. */
int node_index(const struct cluster *c, const char *name);
/* Pid of a process of node i, from the cluster's status. role: for example "shard/0". */
pid_t node_process(struct cluster *c, int i, const char *role);

/* Connects to a port of this machine. */
int dial(int port);
/* Requests a page from the admin port of node i, without TLS. Returns the connection; the caller reads and
 * closes it. */
int node_request(const struct cluster *c, int i, const char *path);
/* Head and body of a page from the admin port of node i. NULL: no reply. Valid until the next call. */
const char *node_page(const struct cluster *c, int i, const char *path);
bool page_has(const struct cluster *c, int i, const char *path, const char *text);
/* The sum of a metric over all running nodes, for lines whose labels contain `label`. */
double sum_metric(const struct cluster *c, const char *metric, const char *label);

/* "127.0.0.1:PORT" of node i; i < 0: of all nodes, separated by commas. Valid until the next call. */
const char *cluster_servers(const struct cluster *c, int i);
mr_client *cluster_client(struct cluster *c, int i);

/* Evaluates the condition until it is true. After CLUSTER_WAIT_MS, the test fails and names it. */
#define UNTIL(c, condition)                                                                                  \
    for (int64_t until_ = clock_ms() + CLUSTER_WAIT_MS; !(condition);)                                       \
    cluster_pause((c), until_, #condition)
void cluster_pause(struct cluster *c, int64_t end, const char *condition);
int64_t clock_ms(void);

/* The cluster's status. Each condition includes the previous one. */
bool nodes_alive(mr_client *client, int alive);       /* exactly `alive` nodes are alive */
bool all_have_leaders(mr_client *client, int alive);  /* no partition is without a leader */
bool all_have_replicas(mr_client *client, int alive); /* no partition has too few replicas */
bool is_balanced(mr_client *client, int alive);       /* leaders and replicas differ by at most 1 or 10 % */

/* Reads the counters of `mailbox show` and checks for each partition that they add up to the published
 * messages. Returns the sums over all partitions of the subscription. */
struct totals {
    uint64_t published, ready, leased, delayed, dying, acked, dead, expired, dropped, purged;
    uint64_t messages;
};
struct totals totals_of(mr_client *client, const char *mailbox, const char *subscription);
/* Exactly `count` messages were published, and all are acked. */
void expect_acked(mr_client *client, const char *mailbox, uint64_t count);

/* The caller frees it with mr_info_free. */
const mr_mailbox_info *show_mailbox(mr_client *client, const char *mailbox);
/* Index of the node that leads the first partition. */
int leader_of(struct cluster *c, mr_client *client, const char *mailbox);

/* Calls of the client library that must succeed. */
void create_mailbox(mr_client *client, const char *name); /* with default settings */
void publish_text(mr_client *client, const char *mailbox, const char *text);
void publish_numbers(mr_client *client, const char *mailbox, int count); /* the texts "0", "1", ... */
mr_consumer *open_consumer(mr_client *client, const char *mailbox, uint32_t credit);
mr_message *next_message(mr_consumer *consumer);
int number_of(const mr_message *m); /* of publish_numbers */
/* Waits for the confirmation and frees the message. */
void settle(mr_message *m, int kind, int64_t delay_ms);
/* Both wait until all settlements are confirmed. */
void flush_consumer(mr_consumer *consumer);
void close_consumer(mr_consumer *consumer);

#endif
