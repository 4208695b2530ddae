// SPDX-License-Identifier: Apache-2.0
/*
 * A running node keeps its old certificates and configuration if it refuses new ones, but its next start
 * would need the refused files. So after a refusal, a separate process checks the files as a start does,
 * again and again until they are corrected. Meanwhile the controller shows the reason in `cluster status`.
 */
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "supervisor/supervisor_private.h"

#define NEXT_START_LOOK_US (2 * USEC_S)

enum { CHECK_S_MAX = 30 };

void next_start_doubt(struct supervisor *s) {
    s->next_start.is_doubted = s->o->check_start != NULL;
}

static _Noreturn void check(const struct supervisor *s, pid_t parent, int answer) {
    struct err_detail why;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        _exit(1);
    if (s->o->check_start(s->o->reload_from, &why) == ERR_OK)
        _exit(0);
    _exit(write(answer, why.text, strlen(why.text)) < 0);
}

static void begin_check(struct supervisor *s) {
    struct next_start *n = &s->next_start;
    pid_t parent = getpid();
    int ends[2];
    n->look_at = supervisor_now() + NEXT_START_LOOK_US;
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
        return;
    pid_t checker = fork();
    if (checker == 0)
        check(s, parent, ends[1]);
    close(ends[1]);
    if (checker < 0) {
        close(ends[0]);
        return;
    }
    n->checker = checker;
    n->checker_until = supervisor_now() + CHECK_S_MAX * USEC_S;
    n->answer = ends[0];
    n->is_doubted = false;
}

/* A checker that has crashed or hung leaves the verdict as it was. */
static void end_check(struct supervisor *s) {
    struct next_start *n = &s->next_start;
    siginfo_t info = {0};
    char text[sizeof n->obstacle] = "";
    if (waitid(P_PID, (id_t)n->checker, &info, WEXITED | WNOHANG) != 0 || info.si_pid == 0)
        return;
    bool has_answer = info.si_code == CLD_EXITED && info.si_status == 0;
    has_answer &= read(n->answer, text, sizeof text - 1) >= 0;
    close(n->answer);
    n->checker = 0;
    n->is_doubted |= !has_answer;
    if (!has_answer || strcmp(text, n->obstacle) == 0)
        return;
    strcpy(n->obstacle, text);
    if (text[0]) {
        log_warn("this node would not start again: %s", text);
        return;
    }
    log_info("this node can start again");
    renew_retry(s);
}

void next_start_turn(struct supervisor *s) {
    struct next_start *n = &s->next_start;
    if (n->checker && supervisor_now() >= n->checker_until)
        kill(n->checker, SIGKILL);
    if (n->checker)
        end_check(s);
    if (!n->checker && (n->is_doubted || n->obstacle[0]) && supervisor_now() >= n->look_at)
        begin_check(s);
}
