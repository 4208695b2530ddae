// SPDX-License-Identifier: Apache-2.0
/*
 * This process is the parent of the node and of the command. It learns that the node is ready as systemd
 * does, by $NOTIFY_SOCKET.
 *
 * The ports stay bound, without listening, until the end. The node can still listen on them, but the kernel
 * gives them to no other program. So any number of these nodes can start at once.
 */
#include "supervisor/throwaway.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/now.h"
#include "base/text.h"
#include "base/units.h"

#define START_USEC (60 * USEC_S)
#define STOP_USEC  (10 * USEC_S)

enum { PORT_CLIENT, PORT_ADMIN, PORT_AMQP, PORT_CLUSTER, PORT_SHARD, PORTS };
enum { PAIR_ATTEMPTS = 100 };
enum { TMPDIR_BYTES_MAX = 48 }; /* the paths of the node's sockets are limited */
enum { EXIT_CANNOT_RUN = 126, EXIT_NOT_FOUND = 127, EXIT_SIGNAL = 128 };

struct process {
    pid_t pid; /* 0: it does not run */
    int code;
};

struct throwaway {
    char folder[TMPDIR_BYTES_MAX + 24];
    struct sockaddr_un notify_address;
    int holders[PORTS];
    unsigned ports[PORTS];
    int notify, signals;
    sigset_t mask_before;
    pid_t own_pid;
    struct process node, command;
    bool is_ready;
    int interruption; /* a signal that came while no command ran */
};

static bool fail(const char *what) {
    fprintf(stderr, "mailroomd: %s: %s\n", what, strerror(errno));
    return false;
}

/* ---- ports and folder ---- */

/* port 0: any. The option comes after the bind, which would otherwise succeed on another holder's port. */
static bool hold_port(struct throwaway *t, int which, unsigned port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    socklen_t size = sizeof address;
    int on = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (fd < 0)
        return false;
    if (bind(fd, (struct sockaddr *)&address, size) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
        close(fd);
        return false;
    }
    t->holders[which] = fd;
    t->ports[which] = ntohs(address.sin_port);
    return true;
}

/* The shard listens on the port after the cluster's. */
static bool hold_ports(struct throwaway *t) {
    bool has_ports =
        hold_port(t, PORT_CLIENT, 0) && hold_port(t, PORT_ADMIN, 0) && hold_port(t, PORT_AMQP, 0);
    for (int i = 0; has_ports && i < PAIR_ATTEMPTS && hold_port(t, PORT_CLUSTER, 0); i++) {
        unsigned next = t->ports[PORT_CLUSTER] + 1;
        if (next <= UINT16_MAX && hold_port(t, PORT_SHARD, next))
            return true;
        close(t->holders[PORT_CLUSTER]);
    }
    return fail("cannot get free ports on 127.0.0.1");
}

static bool make_folder(struct throwaway *t) {
    const char *parent = getenv("TMPDIR");
    if (!parent || !parent[0])
        parent = "/tmp";
    if (parent[0] != '/' || strlen(parent) > TMPDIR_BYTES_MAX || strchr(parent, '$')) {
        fprintf(stderr,
                "mailroomd: warning: the node is in /tmp, because TMPDIR is no absolute path of at most %d "
                "bytes without '$'\n",
                TMPDIR_BYTES_MAX);
        parent = "/tmp";
    }
    snprintf(t->folder, sizeof t->folder, "%s/mailroom-XXXXXX", parent);
    return mkdtemp(t->folder) || fail(parent);
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *place) {
    if (remove(path) != 0)
        fail(path);
    return 0;
}

/* ---- the environment ---- */

/* The other variables could lead the node into a real cluster, or to its files. */
static bool is_inherited(const char *entry) {
    static const char *const sections[] = {"MAILROOMD_AMQP_", "MAILROOMD_FAILURE_", "MAILROOMD_LIMITS_",
                                           "MAILROOMD_LOG", "MAILROOMD_SANDBOX="};
    for (size_t i = 0; i < sizeof sections / sizeof *sections; i++)
        if (text_starts_with(entry, sections[i]))
            return true;
    return !text_starts_with(entry, "MAILROOMD_") || !strchr(entry, '=');
}

static void set_address(const char *variable, const char *scheme, unsigned port) {
    char text[64];
    snprintf(text, sizeof text, "%s127.0.0.1:%u", scheme, port);
    setenv(variable, text, 1);
}

static void configure_node(const struct throwaway *t) {
    for (size_t i = 0; environ[i];) {
        if (is_inherited(environ[i])) {
            i++;
            continue;
        }
        char *name = strndup(environ[i], strcspn(environ[i], "="));
        if (!name || unsetenv(name) != 0)
            _exit(EXIT_FAILURE);
        free(name);
    }
    char data[sizeof t->folder + 8];
    snprintf(data, sizeof data, "%s/data", t->folder);
    setenv("MAILROOMD_DATA", data, 1);
    setenv("MAILROOMD_SHARDS", "1", 1);
    setenv("MAILROOMD_PROCESSES_GATEWAY", "1", 1);
    setenv("MAILROOMD_PROCESSES_AMQP", "1", 1);
    set_address("MAILROOMD_LISTEN_CLIENT", "", t->ports[PORT_CLIENT]);
    set_address("MAILROOMD_LISTEN_CLUSTER", "", t->ports[PORT_CLUSTER]);
    set_address("MAILROOMD_LISTEN_ADMIN", "", t->ports[PORT_ADMIN]);
    set_address("MAILROOMD_LISTEN_AMQP", "", t->ports[PORT_AMQP]);
    setenv("NOTIFY_SOCKET", t->notify_address.sun_path, 1);
}

static void configure_command(const struct throwaway *t) {
    set_address("MAILROOM_SERVER", "", t->ports[PORT_CLIENT]);
    set_address("MAILROOM_AMQP_URL", "amqp://", t->ports[PORT_AMQP]);
    set_address("MAILROOM_ADMIN_URL", "http://", t->ports[PORT_ADMIN]);
    unsetenv("MAILROOM_CREDENTIALS");
    unsetenv("MAILROOM_PASSWORD");
}

/* ---- events ---- */

static bool open_events(struct throwaway *t) {
    sigset_t watched;
    sigemptyset(&watched);
    for (const int *number = (const int[]){SIGCHLD, SIGTERM, SIGINT, SIGHUP, SIGQUIT, 0}; *number; number++)
        sigaddset(&watched, *number);
    signal(SIGCHLD, SIG_DFL); /* if the caller ignores it, no exit code is kept */
    sigprocmask(SIG_BLOCK, &watched, &t->mask_before);
    t->signals = signalfd(-1, &watched, SFD_CLOEXEC | SFD_NONBLOCK);
    return t->signals >= 0 || fail("signalfd");
}

static bool open_notify(struct throwaway *t) {
    struct sockaddr_un *address = &t->notify_address;
    address->sun_family = AF_UNIX;
    snprintf(address->sun_path, sizeof address->sun_path, "%s/ready", t->folder);
    t->notify = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (t->notify < 0 || bind(t->notify, (struct sockaddr *)address, sizeof *address) != 0)
        return fail(address->sun_path);
    return true;
}

static void reap(struct process *p) {
    int status;
    if (!p->pid || waitpid(p->pid, &status, WNOHANG) != p->pid)
        return;
    p->pid = 0;
    p->code = WIFSIGNALED(status) ? EXIT_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
}

static void on_signal(struct throwaway *t, const struct signalfd_siginfo *info) {
    int number = (int)info->ssi_signo;
    bool has_reached_command = info->ssi_code == SI_KERNEL && number != SIGHUP; /* a key of the terminal */
    if (number == SIGCHLD) {
        reap(&t->node);
        reap(&t->command);
    } else if (!t->command.pid) {
        t->interruption = number;
    } else if (!has_reached_command) {
        kill(t->command.pid, number);
    }
}

/* False: the deadline has passed. */
static bool take_events(struct throwaway *t, usec_t deadline) {
    struct pollfd watched[] = {{.fd = t->signals, .events = POLLIN}, {.fd = t->notify, .events = POLLIN}};
    struct signalfd_siginfo info;
    char text[16];
    usec_t now = monotonic_us();
    if (now >= deadline)
        return false;
    poll(watched, 2, deadline == USEC_NEVER ? -1 : (int)((deadline - now) / USEC_MS) + 1);
    while (read(t->signals, &info, sizeof info) == sizeof info)
        on_signal(t, &info);
    for (ssize_t size; (size = recv(t->notify, text, sizeof text - 1, 0)) >= 0;) {
        text[size] = 0;
        t->is_ready |= strcmp(text, "READY=1") == 0;
    }
    return true;
}

/* ---- the two processes ---- */

/* Like fork. The child gets SIGTERM if this process is killed. */
static pid_t start(struct throwaway *t, struct process *p) {
    pid_t pid = fork();
    if (pid < 0)
        fail("cannot start a process");
    if (pid > 0)
        p->pid = pid;
    if (pid != 0)
        return pid;
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != t->own_pid)
        _exit(EXIT_FAILURE);
    sigprocmask(SIG_SETMASK, &t->mask_before, NULL);
    return 0;
}

/* In a session of its own, the node outlasts Ctrl-C, so the command can still finish its calls. */
static void become_node(struct throwaway *t) {
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    setsid();
    dup2(nothing, STDIN_FILENO);
    dup2(nothing, STDOUT_FILENO);
    close(nothing);
    close(t->signals);
    close(t->notify);
    for (int i = 0; i < PORTS; i++)
        close(t->holders[i]);
    configure_node(t);
}

static bool await_node(struct throwaway *t) {
    usec_t deadline = monotonic_us() + START_USEC;
    while (t->node.pid && !t->is_ready && !t->interruption)
        if (!take_events(t, deadline)) {
            fprintf(stderr, "mailroomd: the node was not ready within %d s\n", (int)(START_USEC / USEC_S));
            return false;
        }
    if (!t->node.pid)
        fputs("mailroomd: the node did not start, so the command was not run\n", stderr);
    return t->node.pid && !t->interruption;
}

static int run_command(struct throwaway *t, char *const *command) {
    pid_t pid = start(t, &t->command);
    if (pid < 0)
        return EXIT_FAILURE;
    if (pid == 0) {
        configure_command(t);
        execvp(command[0], command);
        int code = errno == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN;
        fail(command[0]);
        _exit(code);
    }
    while (t->command.pid)
        take_events(t, USEC_NEVER);
    if (t->node.pid || !t->node.code)
        return t->command.code;
    fprintf(stderr, "mailroomd: the node has failed during the command (exit code %d)\n", t->node.code);
    return t->command.code ? t->command.code : EXIT_FAILURE;
}

static void stop_node(struct throwaway *t) {
    usec_t deadline = monotonic_us() + STOP_USEC;
    if (t->node.pid)
        kill(t->node.pid, SIGTERM);
    while (t->node.pid && take_events(t, deadline))
        continue;
    if (!t->node.pid)
        return;
    kill(t->node.pid, SIGKILL);
    waitpid(t->node.pid, NULL, 0);
}

int throwaway_run(char *const *command, int (*run_node)(void *ctx), void *ctx) {
    enum { OPEN_FOLDERS = 16 };
    struct throwaway t = {.own_pid = getpid()};
    int code = EXIT_FAILURE;
    if (!open_events(&t) || !hold_ports(&t) || !make_folder(&t))
        return code;
    pid_t pid = open_notify(&t) ? start(&t, &t.node) : -1;
    if (pid == 0) {
        become_node(&t);
        return run_node(ctx);
    }
    if (pid > 0 && await_node(&t))
        code = run_command(&t, command);
    else if (t.interruption)
        code = EXIT_SIGNAL + t.interruption;
    stop_node(&t);
    nftw(t.folder, remove_entry, OPEN_FOLDERS, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
    return code;
}
