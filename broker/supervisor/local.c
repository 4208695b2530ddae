// SPDX-License-Identifier: Apache-2.0
/*
 * Orders from the same machine: `mailroomd --reload` and `--upgrade`. The mode of the socket admits only the
 * node's account and root, and the node's own processes are refused. It takes no other request, so it gives
 * no right on the cluster.
 *
 * An order is one datagram, with a socket for the reply, so the supervisor waits for nobody. The reply brings
 * the board, on which the sender follows the progress across the supervisor's exec.
 */
#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/log.h"
#include "base/now.h"
#include "model/status/states.h"
#include "supervisor/spawn.h"
#include "supervisor/supervisor_private.h"

enum { LOCAL_UMASK = 0177, LOCAL_LOOK_MS = 20, LOCAL_PATIENCE_MS = 10000 };

static struct sockaddr_un address_of(const struct config *c) {
    struct sockaddr_un a = {.sun_family = AF_UNIX};
    snprintf(a.sun_path, sizeof a.sun_path, "%.*s/supervisor.sock",
             CONFIG_IPC_PATH_BYTES_MAX - CONFIG_IPC_NAME_BYTES_MAX, c->run);
    return a;
}

/* ---- the supervisor's side ---- */

void local_open(struct supervisor *s) {
    struct sockaddr_un a = address_of(s->o->config);
    if (!s->o->arguments)
        return;
    unlink(a.sun_path);
    s->local = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    mode_t before = umask(LOCAL_UMASK);
    if (s->local < 0 || setsockopt(s->local, SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)) != 0 ||
        bind(s->local, (struct sockaddr *)&a, sizeof a) != 0)
        log_warn("%s: %s; 'mailroomd --reload' will not work", a.sun_path, strerror(errno));
    umask(before);
}

void local_serve(struct supervisor *s) {
    struct control_message m;
    int reply = -1;
    pid_t sender;
    if (control_receive_from(s->local, &m, &reply, &sender) != CONTROL_DONE || reply < 0)
        return;
    if (sender && supervisor_has_child(s, sender)) {
        log_event(LOG_WARN, EVENT_CONNECTION_REFUSED, "supervisor",
                  "refused an order from pid %d: it is a process of this node", sender);
    } else if (m.kind == CONTROL_ORDER) {
        struct control_message answer = {.ordered = upgrade_order(s, &m.order)};
        int board = spawn_read_only(s->board_fd);
        control_send(reply, &answer, CONTROL_ORDERED, sizeof answer.ordered, board);
        if (board >= 0)
            close(board);
    }
    close(reply);
}

void local_close(struct supervisor *s) {
    struct sockaddr_un a = address_of(s->o->config);
    if (s->local < 0)
        return;
    unlink(a.sun_path);
    close(s->local);
}

/* ---- the sender's side ---- */

/* -1: see errno. */
static int dial(const struct config *c) {
    struct sockaddr_un a = address_of(c);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof a) == 0)
        return fd;
    int why = errno;
    close(fd);
    errno = why;
    return -1;
}

/* *m: the order, then the reply. */
static enum err ask(const struct config *c, struct control_message *m, int *board,
                    struct err_detail *detail) {
    int ends[2], fd = dial(c);
    if (fd < 0 && errno == EACCES)
        return err_set(detail, ERR_DENIED, "only root and the account of the node may reload or upgrade it");
    if (fd < 0)
        return err_set(detail, ERR_NOT_FOUND, "no node takes orders in the folder %.150s: %s", c->run,
                       strerror(errno));
    if (!control_pair(ends)) {
        close(fd);
        return err_set(detail, ERR_IO, "cannot create a socket: %s", strerror(errno));
    }
    bool sent = control_send(fd, m, CONTROL_ORDER, sizeof m->order, ends[1]) == CONTROL_DONE;
    close(ends[1]);
    close(fd);
    bool answered = sent &&
                    poll(&(struct pollfd){.fd = ends[0], .events = POLLIN}, 1, LOCAL_PATIENCE_MS) == 1 &&
                    control_receive(ends[0], m, board) == CONTROL_DONE && m->kind == CONTROL_ORDERED;
    close(ends[0]);
    if (!answered)
        return err_set(detail, ERR_UNAVAILABLE, "the node's supervisor does not answer");
    if (m->ordered.code)
        return err_set(detail, ERR_INVALID, "%.250s", m->ordered.text);
    return ERR_OK;
}

/* Nothing signals a change of the board, so this looks at it repeatedly. */
static enum err follow(const struct config *c, const struct board *board, uint64_t id, FILE *progress,
                       struct err_detail *detail) {
    static struct board_view view;
    const struct board_operation *o = &view.operation;
    char shown[sizeof o->text] = "";
    for (int absent_ms = 0; absent_ms < LOCAL_PATIENCE_MS; poll(NULL, 0, LOCAL_LOOK_MS)) {
        int fd = dial(c);
        absent_ms = fd < 0 ? absent_ms + LOCAL_LOOK_MS : 0;
        if (fd >= 0)
            close(fd);
        if (!board_read(board, &view))
            continue;
        if (o->id != id)
            return err_set(detail, ERR_UNKNOWN, "a later operation has started; see 'mailroom events'");
        if (state_is(o->state, STATE_FAILED))
            return err_set(detail, ERR_INVALID, "%s", o->text);
        if (strcmp(shown, o->text) != 0) {
            fprintf(progress, "%s\n", strcpy(shown, o->text));
            fflush(progress);
        }
        if (state_is(o->state, STATE_DONE))
            return ERR_OK;
    }
    return err_set(detail, ERR_UNKNOWN, "the node has stopped; see its log");
}

enum err local_order(const struct config *config, unsigned kind, unsigned flags, FILE *progress,
                     struct err_detail *detail) {
    struct control_message m = {
        .order = {.token = (uint64_t)wall_us() ^ (uint64_t)getpid() << 40, .kind = kind, .flags = flags}};
    int fd = -1;
    enum err e = ask(config, &m, &fd, detail);
    void *board = e ? MAP_FAILED : mmap(NULL, sizeof(struct board), PROT_READ, MAP_SHARED, fd, 0);
    if (fd >= 0)
        close(fd);
    if (board == MAP_FAILED)
        return e ? e : err_set(detail, ERR_IO, "cannot follow the progress: %s", strerror(errno));
    e = follow(config, board, m.ordered.operation, progress, detail);
    munmap(board, sizeof(struct board));
    return e;
}
