// SPDX-License-Identifier: Apache-2.0
#include "cluster.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "shell.h"

enum { POLL_MS = 20, REQUEST_MS = 2000, LOG_TAIL_BYTES = 6000, PORTS_A_NODE = 16, EXIT_MS = 20000 };

int64_t clock_ms(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

/* ---- ports ---- */

static bool port_free(int port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    bool is_free = bind(fd, (struct sockaddr *)&address, sizeof address) == 0;
    close(fd);
    return is_free;
}

static bool block_free(int base) {
    for (int i = 0; i < CLUSTER_NODES_MAX * PORTS_A_NODE; i++)
        if (!port_free(base + i))
            return false;
    return true;
}

/* Keeps tests that run at the same time out of this block, until this process ends. */
static bool block_claim(int base) {
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "mailroom-test-ports-%d", base);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (bind(fd, (struct sockaddr *)&name, sizeof name) == 0)
        return true;
    close(fd);
    return false;
}

/* Finds a block of free ports below the range that the system uses for outgoing connections. */
static int find_ports(void) {
    int size = CLUSTER_NODES_MAX * PORTS_A_NODE;
    int blocks = (30000 - 20000) / size;
    for (int i = 0; i < blocks; i++) {
        int base = 20000 + (int)((unsigned)(getpid() + i) % (unsigned)blocks) * size;
        if (block_claim(base) && block_free(base))
            return base;
    }
    cr_assert(false, "no free block of ports");
    return 0;
}

/* ---- configuration ---- */

static void write_config(struct cluster *c, struct cluster_node *n) {
    FILE *f = fopen(n->config, "w");
    cr_assert(f);
    fprintf(f, "node: %s\ndata: %s\n", n->name, n->data);
    fprintf(f, "listen: { client: 127.0.0.1:%d, cluster: 127.0.0.1:%d, admin: 127.0.0.1:%d }\n",
            n->client_port, n->cluster_port, n->admin_port);
    fprintf(f, "shards: %d\n", c->shards);
    fprintf(f, "cluster:\n  name: test\n");
    if (n->joins) {
        fprintf(f, "  join: [ 127.0.0.1:%d ]\n", c->nodes[0].cluster_port);
    } else {
        fprintf(f, "  initial: {");
        for (int i = 0; i < c->count; i++)
            fprintf(f, "%s %s: 127.0.0.1:%d", i ? "," : "", c->nodes[i].name, c->nodes[i].cluster_port);
        fprintf(f, " }\n");
    }
    if (c->tls)
        fprintf(f, "tls: { folder: %s/secure/%s, mode: %s }\n", c->folder, n->name, c->tls);
    fprintf(f, "%s", c->extra ? c->extra : "");
    fclose(f);
}

void cluster_configure(struct cluster *c) {
    for (int i = 0; i < c->nodes_count; i++)
        write_config(c, &c->nodes[i]);
}

void node_change_ports(struct cluster *c, int i) {
    struct cluster_node *n = &c->nodes[i];
    int by = n->client_port % PORTS_A_NODE < PORTS_A_NODE / 2 ? PORTS_A_NODE / 2 : -PORTS_A_NODE / 2;
    n->client_port += by;
    n->admin_port += by;
    n->cluster_port += by;
    write_config(c, n);
}

static void node_init(struct cluster *c, int i, int base) {
    struct cluster_node *n = &c->nodes[i];
    snprintf(n->name, sizeof n->name, "n%d", i + 1);
    char path[sizeof n->data]; /* gcc warns of an overlap if this is copied within *c */
    snprintf(path, sizeof path, "%s/%s", c->folder, n->name);
    snprintf(n->config, sizeof n->config, "%.250s.yaml", path);
    snprintf(n->data, sizeof n->data, "%s", path);
    snprintf(n->log_path, sizeof n->log_path, "%.251s.log", path);
    n->client_port = base + i * PORTS_A_NODE;
    n->admin_port = n->client_port + 1;
    n->cluster_port = n->client_port + 2;
}

/* ---- processes ---- */

void node_start(struct cluster *c, int i) {
    struct cluster_node *n = &c->nodes[i];
    const char *program = getenv(c->program);
    cr_assert(program, "%s is not set: run this by `meson test`", c->program);
    cr_assert_eq(n->pid, 0, "%s is already running", n->name);
    /* A test may stop the node before the program is loaded. The signal then waits for the supervisor. */
    sigset_t term, before;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &term, &before);
    n->pid = fork();
    if (n->pid) {
        pthread_sigmask(SIG_SETMASK, &before, NULL);
        cr_assert(n->pid > 0);
        return;
    }
    int fd = open(n->log_path, O_WRONLY | O_CREAT | O_APPEND, 0600);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    dup2(fd, STDERR_FILENO);
    dup2(fd, STDOUT_FILENO);
    execl(program, "mailroomd", "--config", n->config, (char *)NULL);
    _exit(127);
}

void nodes_start(struct cluster *c) {
    for (int i = 0; i < c->nodes_count; i++)
        if (!c->nodes[i].pid)
            node_start(c, i);
}

static void print_log(const struct cluster_node *n) {
    char tail[LOG_TAIL_BYTES + 1];
    FILE *f = fopen(n->log_path, "r");
    if (!f)
        return;
    fseek(f, 0, SEEK_END);
    long size = ftell(f);
    fseek(f, size > LOG_TAIL_BYTES ? size - LOG_TAIL_BYTES : 0, SEEK_SET);
    size_t got = fread(tail, 1, LOG_TAIL_BYTES, f);
    tail[got] = 0;
    fprintf(stderr, "---- end of %s ----\n%s\n", n->log_path, tail);
    fclose(f);
}

static void fail_with_logs(struct cluster *c, const char *what) {
    for (int i = 0; i < c->nodes_count; i++)
        print_log(&c->nodes[i]);
    cr_assert(false, "waited more than %d ms for: %s (the folder %s was not deleted)", CLUSTER_WAIT_MS, what,
              c->folder);
}

/* Returns the exit status of a process. Fails after EXIT_MS. */
static int wait_exit(struct cluster *c, pid_t pid, const char *what) {
    int status;
    int64_t end = clock_ms() + EXIT_MS;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (clock_ms() > end)
            fail_with_logs(c, what);
        poll(NULL, 0, 1);
    }
    return status;
}

static bool all_processes_ended(const struct cluster_node *n) {
    return port_free(n->client_port) && port_free(n->cluster_port) && port_free(n->cluster_port + 1);
}

void node_kill(struct cluster *c, int i, int signal_number) {
    struct cluster_node *n = &c->nodes[i];
    cr_assert(n->pid > 0, "%s is not running", n->name);
    kill(n->pid, signal_number);
    int status = wait_exit(c, n->pid, "the exit of a node");
    n->pid = 0;
    if (signal_number == SIGTERM)
        cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0, "%s: SIGTERM: status %x, expected exit 0",
                  n->name, status);
    else
        cr_assert(status == 0 || (WIFSIGNALED(status) && WTERMSIG(status) == signal_number),
                  "%s had ended by itself: status %x", n->name, status);
    UNTIL(c, all_processes_ended(n));
}

void nodes_kill(struct cluster *c, int signal_number) {
    for (int i = 0; i < c->nodes_count; i++)
        if (c->nodes[i].pid)
            node_kill(c, i, signal_number);
}

void node_restart(struct cluster *c, int i, int signal_number) {
    node_kill(c, i, signal_number);
    node_start(c, i);
    cluster_wait_alive(c);
}

int node_exit(struct cluster *c, int i) {
    int status = wait_exit(c, c->nodes[i].pid, "a node to end by itself");
    c->nodes[i].pid = 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* ---- waiting ---- */

void cluster_pause(struct cluster *c, int64_t end, const char *condition) {
    if (clock_ms() > end)
        fail_with_logs(c, condition);
    poll(NULL, 0, POLL_MS);
}

static const mr_cluster_info *status_of(mr_client *client) {
    const mr_cluster_info *info = NULL;
    mr_error error;
    return mr_cluster_status(client, REQUEST_MS, &info, &error) == MR_OK ? info : NULL;
}

static bool alive_count_is(const mr_cluster_info *info, int alive) {
    int n = 0;
    for (size_t i = 0; i < info->nodes_count; i++)
        n += strcmp(info->nodes[i]->state, "alive") == 0;
    return n == alive && info->controller[0];
}

#define STATUS_CONDITION(name, expression)                                                                   \
    bool name(mr_client *client, int alive) {                                                                \
        const mr_cluster_info *info = status_of(client);                                                     \
        bool holds = info && alive_count_is(info, alive) && (expression);                                    \
        mr_info_free(info);                                                                                  \
        return holds;                                                                                        \
    }

static bool spread_is_even(const mr_cluster_info *info) {
    uint32_t leaders_min = UINT32_MAX, leaders_max = 0, replicas_min = UINT32_MAX, replicas_max = 0;
    for (size_t i = 0; i < info->nodes_count; i++) {
        const mr_node_info *n = info->nodes[i];
        if (strcmp(n->state, "alive") != 0)
            continue;
        leaders_min = n->leaders < leaders_min ? n->leaders : leaders_min;
        leaders_max = n->leaders > leaders_max ? n->leaders : leaders_max;
        replicas_min = n->replicas < replicas_min ? n->replicas : replicas_min;
        replicas_max = n->replicas > replicas_max ? n->replicas : replicas_max;
    }
    uint32_t leaders_slack = leaders_max / 10 > 1 ? leaders_max / 10 : 1;
    uint32_t replicas_slack = replicas_max / 10 > 1 ? replicas_max / 10 : 1;
    return leaders_max - leaders_min <= leaders_slack && replicas_max - replicas_min <= replicas_slack;
}

STATUS_CONDITION(nodes_alive, true)
STATUS_CONDITION(all_have_leaders, info->without_leader == 0)
STATUS_CONDITION(all_have_replicas, info->without_leader == 0 && info->under_replicated == 0)
STATUS_CONDITION(is_balanced,
                 info->without_leader == 0 && info->under_replicated == 0 && spread_is_even(info))

/* ---- starting and stopping ---- */

void cluster_wait_alive(struct cluster *c) {
    for (int i = 0; i < c->nodes_count; i++) {
        mr_client *client = cluster_client(c, i);
        UNTIL(c, nodes_alive(client, c->nodes_count));
        mr_client_close(client, REQUEST_MS, NULL);
    }
}

void cluster_certify(struct cluster *c) {
    char nodes[32 * CLUSTER_NODES_MAX];
    size_t n = 0;
    for (int i = 0; i < CLUSTER_NODES_MAX; i++)
        n += (size_t)snprintf(nodes + n, sizeof nodes - n, " --node n%d=127.0.0.1", i + 1);
    SHELL(c, 0, "mailroom certificate create secure --cluster test%s", nodes);
}

void cluster_credentials(struct cluster *c, bool use) {
    char path[160];
    snprintf(path, sizeof path, "%s/secure/admin.credentials", c->folder);
    if (use)
        setenv("MAILROOM_CREDENTIALS", path, 1);
    else
        unsetenv("MAILROOM_CREDENTIALS");
}

struct cluster *cluster_start(const struct cluster_options *options) {
    struct cluster *c = calloc(1, sizeof *c);
    const char *tmp = getenv("TMPDIR");
    signal(SIGPIPE, SIG_IGN);
    snprintf(c->folder, sizeof c->folder, "%s/mailroom-test-XXXXXX", tmp ? tmp : "/tmp");
    cr_assert(mkdtemp(c->folder));
    c->shards = options->shards ? options->shards : 1;
    c->extra = options->extra;
    c->program = options->program ? options->program : "MAILROOMD";
    c->count = c->nodes_count = options->no_nodes ? 0 : options->nodes ? options->nodes : 3;
    int base = find_ports();
    for (int i = 0; i < CLUSTER_NODES_MAX; i++)
        node_init(c, i, base);
    c->tls = options->tls;
    if (c->tls) {
        cluster_certify(c);
        cluster_credentials(c, true);
    }
    cluster_configure(c);
    nodes_start(c);
    if (!options->at_once)
        cluster_wait_alive(c);
    return c;
}

int node_join(struct cluster *c) {
    int i = c->nodes_count++;
    cr_assert(i < CLUSTER_NODES_MAX);
    c->nodes[i].joins = true;
    write_config(c, &c->nodes[i]);
    node_start(c, i);
    return i;
}

static void remove_folder(const char *folder) {
    pid_t pid = fork();
    int status;
    if (pid == 0) {
        execlp("rm", "rm", "-rf", "--", folder, (char *)NULL);
        _exit(127);
    }
    waitpid(pid, &status, 0);
}

void node_wipe(struct cluster *c, int i) {
    cr_assert_eq(c->nodes[i].pid, 0, "%s is running", c->nodes[i].name);
    remove_folder(c->nodes[i].data);
}

void cluster_allow(struct cluster *c, const char *mishap) {
    size_t used = strlen(c->allowed), room = sizeof c->allowed - used;
    cr_assert_lt((size_t)snprintf(c->allowed + used, room, " '%s'", mishap), room);
}

void cluster_end(struct cluster *c) {
    nodes_kill(c, SIGTERM);
    shell_reap();
    int code = shell(c, "/usr/bin/python3 -IS \"$MAILROOM_SOURCE/tests/support/mishaps.py\" .%s", c->allowed);
    cr_assert_eq(code, 0, "%s(the folder %s was not deleted)", shell_errors(), c->folder);
    remove_folder(c->folder);
    free(c);
}

int node_index(const struct cluster *c, const char *name) {
    for (int i = 0; i < c->nodes_count; i++)
        if (strcmp(c->nodes[i].name, name) == 0)
            return i;
    return -1;
}

pid_t node_process(struct cluster *c, int i, const char *role) {
    mr_client *client = cluster_client(c, i);
    const mr_cluster_info *info = status_of(client);
    pid_t pid = 0;
    cr_assert(info);
    for (size_t k = 0; k < info->nodes_count; k++)
        for (size_t p = 0; p < info->nodes[k]->processes_count; p++)
            if (strcmp(info->nodes[k]->name, c->nodes[i].name) == 0 &&
                strcmp(info->nodes[k]->processes[p]->role, role) == 0)
                pid = info->nodes[k]->processes[p]->pid;
    mr_info_free(info);
    mr_client_close(client, REQUEST_MS, NULL);
    cr_assert(pid > 0, "%s has no process %s", c->nodes[i].name, role);
    return pid;
}

/* -1: refused. */
static int connect_to(int port) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (connect(fd, (struct sockaddr *)&to, sizeof to) == 0)
        return fd;
    close(fd);
    return -1;
}

int dial(int port) {
    int fd = connect_to(port);
    cr_assert_geq(fd, 0, "port %d: %s", port, strerror(errno));
    return fd;
}

int node_request(const struct cluster *c, int i, const char *path) {
    struct timeval wait = {.tv_sec = CLUSTER_WAIT_MS / 1000};
    int fd = connect_to(c->nodes[i].admin_port);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait);
    if (fd >= 0)
        dprintf(fd, "GET %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", path);
    return fd;
}

/* The same over HTTPS, as the first administrator. */
static FILE *request_with_curl(const struct cluster *c, int i, const char *path) {
    char command[1024];
    snprintf(command, sizeof command,
             "cd %s/secure && curl --silent --include --max-time %d --cacert ca.crt "
             "--user \"admin:$(sed -n 's/^secret //p' admin.credentials)\" 'https://127.0.0.1:%d%s'",
             c->folder, CLUSTER_WAIT_MS / 1000, c->nodes[i].admin_port, path);
    return popen(command, "r");
}

const char *node_page(const struct cluster *c, int i, const char *path) {
    static char reply[1 << 20];
    bool tls = c->tls && strcmp(c->tls, "require") == 0;
    FILE *from = tls ? request_with_curl(c, i, path) : fdopen(node_request(c, i, path), "r");
    if (!from)
        return NULL;
    size_t size = fread(reply, 1, sizeof reply - 1, from);
    bool whole = !ferror(from);
    whole = (tls ? pclose(from) : fclose(from)) == 0 && whole;
    reply[size] = 0;
    return size && whole ? reply : NULL;
}

bool page_has(const struct cluster *c, int i, const char *path, const char *text) {
    const char *page = node_page(c, i, path);
    return page && strstr(page, text);
}

double sum_metric(const struct cluster *c, const char *metric, const char *label) {
    double all = 0;
    for (int i = 0; i < c->nodes_count; i++) {
        const char *at = c->nodes[i].pid ? node_page(c, i, "/metrics") : NULL;
        while (at && (at = strchr(at, '\n'))) {
            at++;
            size_t size = strcspn(at, "\n");
            const char *found = memmem(at, size, label, strlen(label));
            if (strncmp(at, metric, strlen(metric)) == 0 && at[strlen(metric)] == '{' && found)
                all += atof(memrchr(at, ' ', size));
        }
    }
    return all;
}

const char *cluster_servers(const struct cluster *c, int i) {
    static char text[512];
    if (i >= 0) {
        snprintf(text, sizeof text, "127.0.0.1:%d", c->nodes[i].client_port);
        return text;
    }
    size_t n = 0;
    for (int k = 0; k < c->nodes_count; k++)
        n += (size_t)snprintf(text + n, sizeof text - n, "%s127.0.0.1:%d", k ? "," : "",
                              c->nodes[k].client_port);
    return text;
}

mr_client *cluster_client(struct cluster *c, int i) {
    mr_client *client;
    mr_error error;
    mr_client_options options = {
        .struct_size = sizeof options, .servers = cluster_servers(c, i), .timeout_ms = 30000};
    int code = mr_client_open(&options, &client, &error);
    cr_assert_eq(code, MR_OK, "%s", error.text);
    return client;
}

/* ---- mailboxes ---- */

static void add_totals(struct totals *t, const mr_subscription_state *s, const char *mailbox,
                       uint32_t partition) {
    uint64_t sum = s->ready + s->leased + s->delayed + s->dying + s->acked + s->dead + s->expired +
                   s->dropped + s->purged;
    cr_assert_eq(s->published, sum, "%s/%u %s: published %llu, in all states %llu", mailbox, partition,
                 s->name, (unsigned long long)s->published, (unsigned long long)sum);
    t->published += s->published;
    t->ready += s->ready;
    t->leased += s->leased;
    t->delayed += s->delayed;
    t->dying += s->dying;
    t->acked += s->acked;
    t->dead += s->dead;
    t->expired += s->expired;
    t->dropped += s->dropped;
    t->purged += s->purged;
}

/* While a partition has no leader, it shows no subscriptions. */
static bool all_shown(const mr_mailbox_info *info) {
    for (size_t i = 0; i < info->partitions_count; i++)
        if (info->partitions[i]->subscriptions_count == 0)
            return false;
    return true;
}

const mr_mailbox_info *show_mailbox(mr_client *client, const char *mailbox) {
    const mr_mailbox_info *info;
    mr_error error;
    int code = mr_mailbox_show(client, mailbox, CLUSTER_WAIT_MS, &info, &error);
    cr_assert_eq(code, MR_OK, "mailbox show %s: %s", mailbox, error.text);
    return info;
}

static const mr_mailbox_info *show_led(mr_client *client, const char *mailbox) {
    int64_t end = clock_ms() + CLUSTER_WAIT_MS;
    for (;;) {
        const mr_mailbox_info *info = show_mailbox(client, mailbox);
        if (all_shown(info))
            return info;
        mr_info_free(info);
        cr_assert_lt(clock_ms(), end, "mailbox show %s: a partition without a leader", mailbox);
        poll(NULL, 0, POLL_MS);
    }
}

struct totals totals_of(mr_client *client, const char *mailbox, const char *subscription) {
    struct totals t = {0};
    const mr_mailbox_info *info = show_led(client, mailbox);
    for (size_t i = 0; i < info->partitions_count; i++) {
        const mr_partition_info *p = info->partitions[i];
        t.messages += p->messages;
        for (size_t k = 0; k < p->subscriptions_count; k++)
            if (strcmp(p->subscriptions[k]->name, subscription) == 0)
                add_totals(&t, p->subscriptions[k], mailbox, p->partition);
    }
    mr_info_free(info);
    return t;
}

void expect_acked(mr_client *client, const char *mailbox, uint64_t count) {
    struct totals t = totals_of(client, mailbox, "default");
    cr_assert_eq(t.published, count, "%s: %llu published", mailbox, (unsigned long long)t.published);
    cr_assert_eq(t.acked, count, "%s: %llu acked", mailbox, (unsigned long long)t.acked);
}

int leader_of(struct cluster *c, mr_client *client, const char *mailbox) {
    const mr_mailbox_info *info = show_mailbox(client, mailbox);
    int i = node_index(c, info->partitions[0]->leader);
    mr_info_free(info);
    return i;
}

void create_mailbox(mr_client *client, const char *name) {
    mr_error error;
    int code = mr_mailbox_create(client, name, NULL, CLUSTER_WAIT_MS, &error);
    cr_assert_eq(code, MR_OK, "mailbox create %s: %s", name, error.text);
}

void publish_text(mr_client *client, const char *mailbox, const char *text) {
    mr_error error;
    mr_publication m = {.struct_size = sizeof m, .payload = text, .payload_size = strlen(text)};
    int code = mr_publish(client, mailbox, &m, CLUSTER_WAIT_MS, NULL, &error);
    cr_assert_eq(code, MR_OK, "publish: %s", error.text);
}

void publish_numbers(mr_client *client, const char *mailbox, int count) {
    char text[32];
    for (int i = 0; i < count; i++) {
        snprintf(text, sizeof text, "%d", i);
        publish_text(client, mailbox, text);
    }
}

mr_consumer *open_consumer(mr_client *client, const char *mailbox, uint32_t credit) {
    mr_consumer *consumer;
    mr_error error;
    mr_consumer_options options = {.struct_size = sizeof options, .credit = credit};
    int code = mr_consumer_open(client, mailbox, &options, CLUSTER_WAIT_MS, &consumer, &error);
    cr_assert_eq(code, MR_OK, "%s: %s", mailbox, error.text);
    return consumer;
}

mr_message *next_message(mr_consumer *consumer) {
    mr_message *m;
    mr_error error;
    int code = mr_consumer_next(consumer, CLUSTER_WAIT_MS, &m, &error);
    cr_assert_eq(code, MR_OK, "%s", error.text);
    return m;
}

int number_of(const mr_message *m) {
    size_t size;
    const char *payload = mr_message_payload(m, &size);
    char text[32];
    snprintf(text, sizeof text, "%.*s", (int)size, payload);
    return atoi(text);
}

void settle(mr_message *m, int kind, int64_t delay_ms) {
    mr_error error;
    int code = mr_settle(m, kind, delay_ms, CLUSTER_WAIT_MS, &error);
    cr_assert_eq(code, MR_OK, "message %llu: %s", (unsigned long long)mr_message_offset(m), error.text);
    mr_message_free(m);
}

void flush_consumer(mr_consumer *consumer) {
    mr_error error;
    cr_assert_eq(mr_consumer_flush(consumer, CLUSTER_WAIT_MS, &error), MR_OK, "%s", error.text);
}

void close_consumer(mr_consumer *consumer) {
    mr_error error;
    cr_assert_eq(mr_consumer_close(consumer, CLUSTER_WAIT_MS, &error), MR_OK, "%s", error.text);
}
