// SPDX-License-Identifier: Apache-2.0
/*
 * The sandbox: a process gives up rights that it does not need. An attacker who controls it cannot read
 * keys or data of other processes, start programs, or reach other processes except over the network.
 * It keeps
 *
 *   - its memory and descriptors, and new TCP and local connections;
 *   - the files named here (Landlock);
 *   - the system calls listed in sandbox.c (seccomp): others return ENOSYS, refused arguments EPERM;
 *   - of root's capabilities, those for ports below 1024 and for these files of other users.
 *
 * It dumps no core, and only root can attach a debugger.
 */
#ifndef MAILROOM_SUPERVISOR_SANDBOX_H
#define MAILROOM_SUPERVISOR_SANDBOX_H

#include <stdbool.h>

enum { SANDBOX_PATHS_MAX = 4 };

/* Paths of files, or of folders with all their contents. Without any, the process cannot open files at
 * all. */
struct sandbox_rights {
    const char *reads[SANDBOX_PATHS_MAX];
    const char *writes[SANDBOX_PATHS_MAX]; /* folders only */
    const char *listens_in;                /* a folder in which it may only create sockets */
    bool looks_up;                         /* resolves host names, which reads /etc and asks DNS servers */
    bool sets_alarms;                      /* calls alarm */
};

/* For main, before the process starts a thread, because running threads would stay outside. Parts that
 * the kernel does not support are skipped with a warning. The metric `sandboxed` is 1 if nothing was
 * skipped. */
void sandbox_enter(const struct sandbox_rights *rights);
/* From now on, no thread of a sandboxed process can listen on a further port or path, where it could take the
 * place of another process. */
void sandbox_forbid_listening(void);

#endif
