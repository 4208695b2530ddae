// SPDX-License-Identifier: Apache-2.0
/* Invalid configurations and arguments: a clear error, the correct exit code, and no changes on the disk. */
#include <criterion/criterion.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster_story.h"
#include "shell.h"

STORY(errors, a_configuration_error_names_the_file_line_and_expected_value, .no_nodes = true) {
    SHELL(c, 0,
          "printf '%%s\\n' 'data: new' 'cluster: { initial: { n1: 127.0.0.1:7410 } }' "
          "'failure:' '  heartbeat: soon' > c.yaml");
    SHELL(c, 2, "$MAILROOMD --check-config c.yaml");
    EXPECT_ERROR(":4: heartbeat");
    EXPECT_ERROR("soon");
    EXPECT_ERROR(":1: required key 'node' is missing");
    SHELL(c, 2, "$MAILROOMD --config c.yaml");
    EXPECT_ERROR("c.yaml:4: heartbeat");
    SHELL(c, 0, "test ! -e new"); /* no data folder is created */
}

static void check_config(int code, const char *data, const char *words) {
    SHELL(c, code, "printf 'data: %s\\nshards: 2\\n' > c.yaml && $MAILROOMD --check-config c.yaml 2>&1",
          data);
    EXPECT_WORDS(words);
}

/* --check-config reports the same errors as a start, and changes no file. */
STORY(errors, a_configuration_is_checked_against_its_data_folder, .no_nodes = true) {
    check_config(0, "new/data", "valid");
    EXPECT_WORDS("node n1");
    EXPECT_WORDS("new/data");
    SHELL(c, 0, "test ! -e new");
    check_config(1, "c.yaml/data", "c.yaml"); /* a file is in the way */
    SHELL(c, 0, "mkdir old && echo 3 > old/shards");
    check_config(2, "old", "shards is 2");
    EXPECT_WORDS("created with 3");
}

/* Another process listens on the port for `ms` milliseconds; 0: until it is killed. */
static pid_t occupy(int port, int ms) {
    int ready[2];
    cr_assert_eq(pipe(ready), 0);
    pid_t pid = fork();
    if (pid == 0) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)); /* old connections may remain */
        for (int i = 0; bind(fd, (struct sockaddr *)&address, sizeof address) != 0 && i < 10000; i++)
            poll(NULL, 0, 1); /* the previous process is still ending */
        if (listen(fd, 1) != 0 || write(ready[1], "", 1) != 1)
            _exit(1);
        close(ready[1]);
        poll(NULL, 0, ms ? ms : -1);
        _exit(0);
    }
    char byte;
    close(ready[1]);
    cr_assert_eq(read(ready[0], &byte, 1), 1, "port %d cannot be occupied", port);
    close(ready[0]);
    return pid;
}

STORY(errors, a_port_in_use_is_reported_in_one_line, .nodes = 1) {
    const struct cluster_node *n = &c->nodes[0];
    const struct {
        int port;
        const char *setting;
    } ports[] = {{n->client_port, "listen.client"}, {n->cluster_port + 1, "shard 0"}};
    char address[32], holder[32];
    node_kill(c, 0, SIGTERM);
    for (int i = 0; i < 2; i++) {
        pid_t pid = occupy(ports[i].port, 0);
        snprintf(address, sizeof address, "127.0.0.1 port %d", ports[i].port);
        snprintf(holder, sizeof holder, "(pid %d)", pid);
        SHELL(c, 1, "timeout 20 $MAILROOMD --config n1.yaml 2>&1");
        EXPECT_WORDS(address);
        EXPECT_WORDS(ports[i].setting);
        EXPECT_WORDS(holder);
        cr_expect_eq(strcspn(shell_output(), "\n"), strlen(shell_output()) - 1, "more than one line: %s",
                     shell_output());
        shell_stop(pid, SIGKILL);
    }
    pid_t pid = occupy(n->client_port, 500); /* the node must wait for a port that is free again soon */
    node_start(c, 0);
    cluster_wait_alive(c);
    waitpid(pid, NULL, 0);
}

/* A process dies, and another program uses its port before it restarts. */
STORY(errors, a_node_that_loses_a_port_ends_with_the_reason, .nodes = 1) {
    const struct cluster_node *n = &c->nodes[0];
    char expected[128];
    pid_t gateway = node_process(c, 0, "gateway"), supervisor = n->pid;
    cluster_allow(c, "n1 gateway exit 69");
    kill(supervisor, SIGSTOP); /* so that it does not restart the gateway first */
    kill(gateway, SIGKILL);
    pid_t pid = occupy(n->client_port, 0);
    kill(supervisor, SIGCONT);
    cr_expect_eq(node_exit(c, 0), 1);
    snprintf(expected, sizeof expected, "127.0.0.1 port %d (listen.client): in use by errors_test (pid %d)",
             n->client_port, pid);
    SHELL(c, 0, "grep 'node stops' n1.log");
    EXPECT_WORDS(expected);
    SHELL(c, 0, "test $(grep -c 'gateway.*restart . of at most' n1.log) -le 2");
    shell_stop(pid, SIGKILL);
    node_start(c, 0);
    cluster_wait_alive(c);
}

STORY(errors, argument_errors_name_the_argument_and_the_expected_value, .no_nodes = true) {
    static const struct {
        int code;
        const char *arguments, *words[3];
    } errors[] = {
        {2, "fly", {"fly"}},
        {2, "mailbox create", {"NAME"}},
        {2, "mailbox create 'a b'", {"a b"}},
        {2, "mailbox create x --partitions many", {"--partitions", "many"}},
        {2, "mailbox create x --durability often", {"--durability", "often", "synced"}},
        {2, "--timeout soon mailbox list", {"--timeout", "soon"}},
        {3, "--server 127.0.0.1:1 --timeout 300ms mailbox list", {"127.0.0.1:1"}},
    };
    for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
        SHELL(c, errors[i].code, "mailroom %s", errors[i].arguments);
        for (int k = 0; k < 3 && errors[i].words[k]; k++)
            EXPECT_ERROR(errors[i].words[k]);
    }
}

STORY(errors, a_refused_request_names_the_reason, .nodes = 1) {
    SHELL(c, 1, "mailroom mailbox show nowhere");
    EXPECT_ERROR("nowhere");
    SHELL(c, 0, "mailroom mailbox create here");
    SHELL(c, 0, "mailroom mailbox create here"); /* again with the same settings */
    SHELL(c, 1, "mailroom mailbox create here --partitions 2");
    EXPECT_ERROR("here");
    SHELL(c, 1, "mailroom consume here --subscription none --wait 1s");
    EXPECT_ERROR("none");
}
