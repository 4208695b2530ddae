// SPDX-License-Identifier: Apache-2.0
#include "supervisor/spawn.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <unistd.h>

#include "supervisor/control.h"

enum { SPAWN_EXIT_EXEC = 127, SPAWN_FD_ABOVE = 64 };

int spawn_open_binary(void) {
    return open("/proc/self/exe", O_PATH | O_CLOEXEC);
}

int spawn_memory(const char *name, size_t size) {
    int fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0)
        return -1;
    if (ftruncate(fd, (off_t)size) == 0 &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0)
        return fd;
    close(fd);
    return -1;
}

int spawn_read_only(int memory) {
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", memory);
    return open(path, O_RDONLY | O_CLOEXEC);
}

/* Not fexecve, which Linux refuses for a close-on-exec descriptor if an emulator runs the program. */
void spawn_exec(int binary, char *const *arguments) {
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", binary);
    execv(path, arguments);
}

/* Two steps, because a source descriptor may have the number of another one's target. */
static bool place_descriptors(const struct spawn *s) {
    int board = spawn_read_only(s->board);
    int from[CONTROL_FDS_END - CONTROL_FD] = {s->control, s->config, s->counters, board, s->lock, s->keys};
    for (int i = 0; i < CONTROL_FDS_END - CONTROL_FD; i++)
        if (from[i] >= 0 && (from[i] = fcntl(from[i], F_DUPFD_CLOEXEC, SPAWN_FD_ABOVE)) < 0)
            return false;
    for (int i = 0; i < CONTROL_FDS_END - CONTROL_FD; i++) {
        int to = CONTROL_FD + i;
        if (from[i] >= 0 ? dup2(from[i], to) < 0 : (close(to) != 0 && errno != EBADF))
            return false;
    }
    return true;
}

/* GnuTLS would write session keys to the file in SSLKEYLOGFILE, and its other variables change what it
 * accepts. The client library within a node must not use the login of the operator's shell. */
static bool is_withheld(const char *variable) {
    static const char *const beginnings[] = {"SSLKEYLOGFILE=", "GNUTLS_", "MAILROOM_CREDENTIALS=",
                                             "MAILROOM_PASSWORD="};
    for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++)
        if (strncmp(variable, beginnings[i], strlen(beginnings[i])) == 0)
            return true;
    return false;
}

static void clean_environment(void) {
    char **to = environ;
    for (char **from = environ; *from; from++)
        if (!is_withheld(*from))
            *to++ = *from;
    *to = NULL;
}

static _Noreturn void exec_role(const struct spawn *s, pid_t supervisor) {
    char index[16];
    snprintf(index, sizeof index, "%u", s->index);
    char *const arguments[] = {"mailroomd", "--role", (char *)(uintptr_t)s->role, "--index", index, NULL};
    int binary = fcntl(s->binary, F_DUPFD_CLOEXEC, SPAWN_FD_ABOVE);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != supervisor)
        _exit(SPAWN_EXIT_EXEC);
    if (binary >= 0 && place_descriptors(s)) {
        sigset_t none;
        for (int i = 1; i < NSIG; i++)
            signal(i, SIG_DFL);
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        clean_environment();
        spawn_exec(binary, arguments);
    }
    dprintf(STDERR_FILENO, "mailroomd: cannot start %s: %s\n", s->role, strerror(errno));
    _exit(SPAWN_EXIT_EXEC);
}

static void set_token(void) {
    unsigned long long token;
    char text[2 * sizeof token + 1];
    if (getenv(CONTROL_TOKEN_VARIABLE) || getrandom(&token, sizeof token, 0) != sizeof token)
        return;
    snprintf(text, sizeof text, "%llx", token);
    setenv(CONTROL_TOKEN_VARIABLE, text, 0);
}

pid_t spawn_child(const struct spawn *s) {
    pid_t supervisor = getpid();
    set_token();
    pid_t pid = fork();
    if (pid == 0)
        exec_role(s, supervisor);
    return pid;
}
