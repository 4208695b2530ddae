// SPDX-License-Identifier: Apache-2.0
#include "supervisor/roles.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/log.h"

enum { BOARD_WAIT_MS = 50 };

static const struct board *own_board;
static char run_folder[CHILD_PATH_BYTES];

void roles_path(const char *run, const char *role, unsigned index, uint32_t instance,
                char out[CHILD_PATH_BYTES]) {
    if (snprintf(out, CHILD_PATH_BYTES, "%.*s/%s-%u.%u.sock",
                 CONFIG_IPC_PATH_BYTES_MAX - CONFIG_IPC_NAME_BYTES_MAX, run, role, index, instance) < 0)
        out[0] = 0;
}

void roles_open(const struct board *board, const char *run) {
    own_board = board;
    snprintf(run_folder, sizeof run_folder, "%s", run);
}

/* The supervisor may lose its core in the middle of a write. If that lasts, the view is empty, and the
 * connection is dialled again. */
static void look(struct board_view *view) {
    for (int waited = 0; waited < BOARD_WAIT_MS; waited++, poll(NULL, 0, 1))
        if (board_read(own_board, view))
            return;
    view->processes_count = 0;
}

static const struct board_process *find(const struct board_view *view, pid_t pid) {
    for (unsigned i = 0; i < view->processes_count && pid > 0; i++)
        if (view->processes[i].pid == pid)
            return &view->processes[i];
    return NULL;
}

const char *roles_of(pid_t pid) {
    static const char *const others[] = {"controller", "gateway", "shard", "admin"};
    struct board_view view;
    look(&view);
    const struct board_process *p = find(&view, pid);
    for (size_t i = 0; p && i < sizeof others / sizeof *others; i++)
        if (strcmp(p->role, others[i]) == 0)
            return others[i];
    return p && child_is_amqp(p->role) ? "amqp" : "";
}

bool roles_may_listen(pid_t pid, const char *path) {
    char given[CHILD_PATH_BYTES];
    struct board_view view;
    look(&view);
    for (const struct board_process *p = view.processes; p < view.processes + view.processes_count; p++) {
        roles_path(run_folder, p->role, p->index, p->instance, given);
        if (!p->pid || strcmp(given, path) != 0)
            continue;
        if (p->pid != pid)
            log_event(LOG_WARN, EVENT_CONNECTION_REFUSED, path,
                      "no connection with %s: pid %d listens there, expected the %s with pid %d", path, pid,
                      p->role, p->pid);
        return p->pid == pid;
    }
    return false; /* the socket's process has just ended */
}

static bool has_state(const struct board_process *p, enum child_state state) {
    return strcmp(p->state, child_state_text(state)) == 0;
}

bool roles_gateway_url(unsigned choice, char *out, size_t size) {
    const struct board_process *ready[TREE_CHILDREN_MAX], *chosen = NULL;
    char path[CHILD_PATH_BYTES];
    struct board_view view;
    unsigned count = 0;
    look(&view);
    for (const struct board_process *p = view.processes; p < view.processes + view.processes_count; p++) {
        if (!p->pid || strcmp(p->role, "gateway") != 0)
            continue;
        if (has_state(p, CHILD_READY))
            ready[count++] = p;
        else if (!has_state(p, CHILD_STOPPING))
            chosen = p;
    }
    if (count)
        chosen = ready[choice % count];
    if (!chosen || !find(&view, getpid()))
        return false;
    roles_path(run_folder, chosen->role, chosen->index, chosen->instance, path);
    snprintf(out, size, "ipc://%s", path);
    return true;
}

/* nng has no call that returns a stream's descriptor, and two local connections between the same processes
 * look alike. So mailroomd has its own getsockopt, which sees the descriptor when nng asks for the peer. */
static _Thread_local int asked_socket = -1;

int getsockopt_noted(int fd, int level, int name, void *value, socklen_t *size) __asm__("getsockopt");

__attribute__((visibility("default"))) int getsockopt_noted(int fd, int level, int name, void *value,
                                                            socklen_t *size) {
    if (level == SOL_SOCKET && name == SO_PEERCRED)
        asked_socket = fd;
    return (int)syscall(SYS_getsockopt, fd, level, name, value, size);
}

int roles_asked_socket(void) {
    return asked_socket;
}
