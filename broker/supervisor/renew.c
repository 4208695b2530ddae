// SPDX-License-Identifier: Apache-2.0
/*
 * Renews TLS keys without a restart. After a SIGHUP, or when the files of `tls` have changed, the
 * supervisor reads them again. It does not parse them: a separate process checks them. If they are valid,
 * all children get new keys; otherwise the old ones stay.
 */
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "supervisor/supervisor_private.h"

#define RENEW_LOOK_US (1 * USEC_S)

static _Noreturn void check(const struct supervisor *s, pid_t parent) {
    struct err_detail why;
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent)
        _exit(1);
    enum err e = s->o->check_keys(s->o->config, s->o->keys, &s->renewal.keys, &why);
    if (e)
        log_error("new certificates refused, the old ones stay in use: %s", why.text);
    _exit(e != ERR_OK);
}

void renew_keys(struct supervisor *s) {
    struct renewal *r = &s->renewal;
    struct err_detail why;
    pid_t parent = getpid();
    r->again = r->checker > 0;
    if (r->again)
        return;
    r->tried = keys_stamp(s->o->config);
    if (keys_read(s->o->config, &r->keys, &why) != ERR_OK) {
        log_error("new certificates refused, the old ones stay in use: %s", why.text);
        next_start_doubt(s);
        return;
    }
    r->checker = fork();
    if (r->checker == 0)
        check(s, parent);
    if (r->checker > 0)
        return;
    log_error("cannot start a process that checks new certificates: %s", strerror(errno));
    r->checker = 0;
    keys_close(&r->keys);
}

/* The files are usually copied one by one, so they must be the same at two looks. */
static void look_at_files(struct supervisor *s) {
    struct renewal *r = &s->renewal;
    if (!s->o->keys || !s->o->config->tls_folder[0] || r->checker || supervisor_now() < r->look_at)
        return;
    uint64_t before = r->seen;
    r->look_at = supervisor_now() + RENEW_LOOK_US;
    r->seen = keys_stamp(s->o->config);
    if (r->seen == before && r->seen != r->tried && r->seen != s->o->keys->stamp)
        renew_keys(s);
}

void renew_retry(struct supervisor *s) {
    s->renewal.tried = 0;
}

void renew_turn(struct supervisor *s) {
    struct renewal *r = &s->renewal;
    siginfo_t info = {0};
    look_at_files(s);
    if (!r->checker || waitid(P_PID, (id_t)r->checker, &info, WEXITED | WNOHANG) != 0 || info.si_pid == 0)
        return;
    r->checker = 0;
    if (info.si_code == CLD_EXITED && info.si_status == 0) {
        keys_close(s->o->keys);
        *s->o->keys = r->keys;
        for (unsigned i = 0; i < s->o->children_count; i++)
            s->processes[i].keys_pending = keys_of(s->o->keys, s->o->children[i].role) >= 0;
        log_info("new certificates are in use");
    } else {
        keys_close(&r->keys);
        next_start_doubt(s);
    }
    if (r->again)
        renew_keys(s);
}
