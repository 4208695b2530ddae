// SPDX-License-Identifier: Apache-2.0
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "base/units.h"
#include "client/cli/cli.h"
#include "model/status/states.h"

enum { STATUS_POLL_MS = 50, STATUS_REPLY_MS = 1000, CERTIFICATE_WARN_DAYS = 30 };

/* "waiting for n2, n3 (its data folder is not empty)" */
static void waiting_text(const mr_cluster_info *c, char *out, size_t size) {
    snprintf(out, size, "waiting for ");
    for (size_t i = 0; i < c->waiting_count; i++) {
        const mr_waiting_info *w = c->waiting[i];
        text_append(out, size, w->reason[0] ? "%s%s (%s)" : "%s%s", i ? ", " : "", w->name, w->reason);
    }
}

static double gib(uint64_t bytes) {
    return (double)bytes / GIB;
}

const char *node_usage_text(const mr_node_info *n, char out[NODE_USAGE_BYTES]) {
    out[0] = 0;
    if ((n->disk_free_bytes || n->disk_used_bytes) && !state_is(n->state, STATE_DEAD))
        snprintf(out, NODE_USAGE_BYTES,
                 "load %" PRIu64 ", disk %.1f GiB free, memory %" PRIu64 " of %" PRIu64 " MiB", n->load,
                 gib(n->disk_free_bytes), n->memory_bytes / MIB, n->memory_limit_bytes / MIB);
    return out;
}

const char *node_backlog_text(const mr_node_info *n, char out[NODE_USAGE_BYTES]) {
    out[0] = 0;
    if (n->backlog_memory_limit_bytes)
        snprintf(out, NODE_USAGE_BYTES, ", backlog memory %" PRIu64 " of %" PRIu64 " MiB",
                 n->backlog_memory_bytes / MIB, n->backlog_memory_limit_bytes / MIB);
    return out;
}

static void print_warnings(const mr_cluster_info *c) {
    for (size_t i = 0; i < c->warnings_count; i++)
        print_line(stdout, "warning: %s", c->warnings[i]->text);
    if (c->trial[0])
        print_line(stdout, "%s", c->trial);
    if (c->balancing_paused)
        printf("balancing is paused: see 'mailroom cluster balance resume'\n");
}

static int status_text(const mr_cluster_info *c) {
    if (c->waiting_count) {
        char waiting[1024];
        waiting_text(c, waiting, sizeof waiting);
        printf("cluster %s is not ready yet: %s\n", c->cluster, waiting);
        print_warnings(c);
        return EXIT_DONE;
    }
    printf("cluster %s, controller %s\n", c->cluster, c->controller[0] ? c->controller : "none");
    printf("partitions: %" PRIu64 ", without leader %" PRIu64 ", under-replicated %" PRIu64
           ", quarantined %" PRIu64 "\n",
           c->partitions, c->without_leader, c->under_replicated, c->quarantined);
    if (c->sites)
        print_sites(c->sites);
    for (size_t i = 0; i < c->nodes_count; i++) {
        const mr_node_info *n = c->nodes[i];
        printf("%-12s %-9s %-21s leads %u, holds %u%s%s%s%s%s\n", n->name, n->state, n->address, n->leaders,
               n->replicas, n->zone[0] ? ", zone " : "", n->zone, n->site[0] ? ", site " : "", n->site,
               n->stands_by ? " (standby)" : "");
        print_line(stdout, n->may_go ? "  may go" : "  may not go: %s", n->why_not);
        char usage[NODE_USAGE_BYTES], backlog[NODE_USAGE_BYTES];
        if (*node_usage_text(n, usage))
            printf("  %s, journals %.1f GiB%s\n", usage, gib(n->disk_used_bytes), node_backlog_text(n, backlog));
        for (size_t k = 0; k < n->processes_count; k++) {
            const mr_process_info *p = n->processes[k];
            printf("  %-12s pid %-8d %-10s restarts %u, %s", p->role, p->pid, p->state, p->restarts,
                   p->version);
            if (strncmp(p->role, "amqp-old", 8) == 0)
                printf(", connections %" PRIu64, p->connections);
            putchar('\n');
        }
    }
    for (size_t i = 0; i < c->nodes_count; i++)
        if (c->nodes[i]->insecure)
            printf("%s is insecure: programs on other hosts can connect without encryption or login\n",
                   c->nodes[i]->name);
        else if (c->nodes[i]->plain_ports)
            printf("%s has plain ports: they demand logins, but passwords and messages are not encrypted\n",
                   c->nodes[i]->name);
    for (size_t i = 0; i < c->nodes_count; i++) {
        int64_t left = c->nodes[i]->certificate_s;
        const char *file = c->nodes[i]->certificate_file;
        char text[32];
        if (left && left < CERTIFICATE_WARN_DAYS * 86400)
            printf("the certificate of %s expires in %s: see 'mailroom certificate renew --help'%s%s\n",
                   c->nodes[i]->name, duration_about(left * USEC_S, text), file[0] ? ". Its file is " : "",
                   file);
    }
    for (size_t i = 0; i < c->operations_count; i++)
        printf("operation %" PRIu64 ": %s\n", c->operations[i]->id, c->operations[i]->text);
    print_warnings(c);
    return EXIT_DONE;
}

/* Its first start of a process is not over, so a port may still be closed. */
static bool is_starting(const mr_node_info *n) {
    for (size_t i = 0; i < n->processes_count && state_is(n->state, STATE_ALIVE); i++)
        if (!n->processes[i]->restarts &&
            (state_is(n->processes[i]->state, STATE_STARTING) || state_is(n->processes[i]->state, STATE_RESTARTING)))
            return true;
    return false;
}

/* A new cluster needs some milliseconds to detect which of its nodes are alive. */
static bool is_formed(const mr_cluster_info *c) {
    bool formed = !c->waiting_count && c->nodes_count && c->controller[0];
    for (size_t i = 0; i < c->nodes_count; i++)
        formed = formed && !state_is(c->nodes[i]->state, STATE_SUSPECT) && !is_starting(c->nodes[i]);
    return formed;
}

/* With `wait`, repeat until the cluster has formed or --timeout has passed. The last request may have too
 * little time for a reply; then the one before it tells what is missing. */
static int cluster_status(struct cli *cli, bool wait, const mr_cluster_info **info, mr_error *error) {
    int64_t end = now_ms() + cli->timeout_ms, left = cli->timeout_ms;
    char waiting[MR_ERROR_TEXT_BYTES - 64] = "";
    int code;
    while ((code = mr_cluster_status(cli->client, left, info, error)) == MR_OK && wait && !is_formed(*info)) {
        if ((*info)->waiting_count)
            waiting_text(*info, waiting, sizeof waiting);
        else
            strcpy(waiting, "waiting for a controller, or for a node to start");
        mr_info_free(*info);
        poll(NULL, 0, STATUS_POLL_MS);
        if ((left = end - now_ms()) <= 0) {
            code = MR_ETIMEOUT;
            break;
        }
    }
    if (code == MR_ETIMEOUT && waiting[0] && left < STATUS_REPLY_MS) {
        *error = (mr_error){.code = code, .advice = MR_RETRYABLE};
        snprintf(error->text, sizeof error->text, "the cluster was not ready in time: %s", waiting);
    }
    return code;
}

static int status(struct cli *cli, char **argv) {
    bool wait = false;
    const struct arg args[] = {{"--wait", ARG_FLAG, &wait}, {.kind = ARG_END}};
    struct positionals p;
    int code = cli_begin(cli, args, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    const mr_cluster_info *info;
    mr_error error;
    if (cluster_status(cli, wait, &info, &error) != MR_OK)
        return cli_fail(cli, &error);
    code = cli->json ? json_print(json_cluster(info)) : status_text(info);
    mr_info_free(info);
    return code;
}

static int balance(struct cli *cli, char **argv) {
    bool paused = cli->command == &command_balance_pause;
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_cluster_balancing_pause(cli->client, paused, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    return cli_done(cli, "balancing", paused ? "paused" : "resumed");
}

static int finish_upgrade(struct cli *cli, char **argv) {
    struct positionals p;
    mr_error error;
    int code = cli_begin(cli, NULL, argv, &p, "");
    if (code != EXIT_DONE)
        return code;
    if (mr_cluster_finish_upgrade(cli->client, MR_TIMEOUT_DEFAULT, &error) != MR_OK)
        return cli_fail(cli, &error);
    if (!cli->json)
        puts("the upgrade is finished: new features work, and no node can go back");
    return cli_done(cli, "upgrade", "finished");
}

const struct command command_finish_upgrade = {
    "cluster finish-upgrade", "",
    "end the rollback window of an upgrade now\n"
    "New features work afterwards, and no node can roll back. All nodes must be up and upgraded.\n",
    finish_upgrade};
const struct command command_balance_pause = {
    "cluster balance pause", "",
    "stop moving leaders and replicas for balance\nFailovers, repairs and drains go on.\n", balance};
const struct command command_balance_resume = {"cluster balance resume", "", "balance the cluster again\n",
                                               balance};

const struct command command_cluster_status = {
    "cluster status", "[--wait]",
    "show the nodes, their processes and the partitions\n"
    "While a cluster forms, shows which nodes are missing.\n"
    "A node is safe to stop ('may go') if the controller and all partitions keep a majority without it.\n"
    "  --wait  wait until the cluster has formed and its processes have started, for at most --timeout\n",
    status};
