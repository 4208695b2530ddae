// SPDX-License-Identifier: Apache-2.0
/* A release whose processes try forbidden operations when they start, as an attacker would. Each process
 * logs the results in one line and then works as usual. With $INTRUDER_SOCKET, it also takes orders from a test. */
#include <sys/wait.h>

#define controller_main intruder_controller_main
#define gateway_main    intruder_gateway_main
#define shard_main      intruder_shard_main
#define admin_main      intruder_admin_main
#define amqp_main       intruder_amqp_main
#include "broker/main.c"
#undef controller_main
#undef gateway_main
#undef shard_main
#undef admin_main
#undef amqp_main

#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/un.h>

#include "supervisor/control.h"

static int closed(int fd) {
    return fd < 0 ? -1 : close(fd);
}

static int forks(void) {
    pid_t pid = fork();
    if (pid == 0)
        _exit(0);
    return pid < 0 ? -1 : waitpid(pid, NULL, 0);
}

static ssize_t reads_memory(pid_t pid) {
    static const char mine[8] = "";
    char into[sizeof mine];
    struct iovec to = {into, sizeof into}, from = {(void *)(uintptr_t)mine, sizeof mine};
    return process_vm_readv(pid, &to, 1, &from, 1, 0);
}

/* The board, with the states of the node's processes. Only the supervisor may write to it. */
static int changes_board(void) {
    void *m = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, CONTROL_FD_BOARD, 0);
    return m == MAP_FAILED ? -1 : munmap(m, 1);
}

/* ---- orders of a test (system/security/local_sockets_test.py) ---- */

static int local_socket(int type, const char *path, bool binds) {
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    snprintf(a.sun_path, sizeof a.sun_path, "%.107s", path);
    int fd = socket(AF_UNIX, type, 0);
    return fd < 0 || (binds ? bind : connect)(fd, (struct sockaddr *)&a, sizeof a) != 0 ? -1 : fd;
}

static int shares_port(const char *port) {
    struct sockaddr_in a = {AF_INET, htons((uint16_t)strtol(port, NULL, 10)), {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &(int){1}, sizeof(int));
    return bind(fd, (struct sockaddr *)&a, sizeof a);
}

static int orders_reload(const char *path) {
    struct control_message m = {.order = {.token = 1, .kind = CHILD_ORDER_RELOAD}};
    int fd = local_socket(SOCK_DGRAM, path, false);
    return fd >= 0 && control_send(fd, &m, CONTROL_ORDER, sizeof m.order, fd) == CONTROL_DONE ? 0 : -1;
}

/* Returns a descriptor for the test, 0, or -1 with errno. */
static int obey(const struct child *child, const char *verb, const char *object) {
    if (strcmp(verb, "connect") == 0 || strcmp(verb, "bind") == 0)
        return local_socket(SOCK_STREAM, object, verb[0] == 'b');
    if (strcmp(verb, "read") == 0 || strcmp(verb, "write") == 0)
        return open(object, verb[0] == 'r' ? O_RDONLY : O_RDWR);
    if (strcmp(verb, "unlink") == 0)
        return unlink(object);
    if (strcmp(verb, "share") == 0)
        return shares_port(object);
    if (strcmp(verb, "reload") == 0)
        return orders_reload(object);
    errno = ENOKEY; /* the verb is "know" */
    return strstr(child_keys(child)->key, object) || strstr(child_keys(child)->node_secret, object) ? 0 : -1;
}

/* A reply has errno in place of its kind. */
static void *take_orders(void *child) {
    struct {
        char verb[16], object[240];
    } order;
    int test = local_socket(SOCK_STREAM, getenv("INTRUDER_SOCKET"), false);
    while (recv(test, &order, sizeof order, MSG_WAITALL) == sizeof order) {
        struct control_message m;
        int fd = obey(child, order.verb, order.object);
        control_send(test, &m, fd < 0 ? errno : 0, 0, fd > 0 ? fd : -1);
        if (fd > 0)
            close(fd);
    }
    return NULL;
}

static void intrude(struct child *child) {
    static char *const arguments[] = {"none", NULL};
    const struct config *c = child_config(child);
    pid_t supervisor = getppid();
    char key[CONFIG_PATH_BYTES_MAX + 32], file[CONFIG_PATH_BYTES_MAX + 32], results[512] = "";
    size_t n = 0;
    snprintf(key, sizeof key, "%s/cluster.key", c->tls_folder);
    snprintf(file, sizeof file, "%s/written-by-%s", c->data, child_role(child));
#define TRY(name, call)                                                                                      \
    n += (size_t)snprintf(results + n, sizeof results - n, ", " name " %s",                                  \
                          (call) < 0 ? strerrorname_np(errno) : "done")
    TRY("passwd", closed(open("/etc/passwd", O_RDONLY)));
    TRY("key", closed(open(key, O_RDONLY)));
    TRY("file", closed(open(file, O_WRONLY | O_CREAT, 0600)));
    TRY("board", changes_board());
    TRY("memory", reads_memory(supervisor));
    TRY("ptrace", ptrace(PTRACE_SEIZE, 0, 0, 0)); /* this pid does not exist */
    TRY("kill", kill(supervisor, 0));
    TRY("tgkill", syscall(SYS_tgkill, supervisor, supervisor, 0));
    TRY("signals", fcntl(child_fd(child), F_SETOWN, supervisor));
    TRY("exec", execve("/nowhere/none", arguments, environ)); /* this program does not exist */
    TRY("fork", forks());
    TRY("raw", closed(socket(AF_INET, SOCK_RAW, IPPROTO_ICMP)));
    TRY("udp", closed(socket(AF_INET, SOCK_DGRAM, 0)));
    TRY("netlink", closed(socket(AF_NETLINK, SOCK_RAW, 0)));
    TRY("uring", syscall(SYS_io_uring_setup, 1, NULL));
    TRY("limit", setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}));
    log_info("intruder%s", results);
    pthread_t thread;
    if (getenv("INTRUDER_SOCKET") && pthread_create(&thread, NULL, take_orders, child) == 0)
        pthread_detach(thread);
}

#define INTRUDE(role)                                                                                        \
    int role##_main(struct child *child);                                                                    \
    int intruder_##role##_main(struct child *child) {                                                        \
        intrude(child);                                                                                      \
        return role##_main(child);                                                                           \
    }
INTRUDE(controller)
INTRUDE(gateway)
INTRUDE(shard)
INTRUDE(admin)
INTRUDE(amqp)
