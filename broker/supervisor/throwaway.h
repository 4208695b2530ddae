// SPDX-License-Identifier: Apache-2.0
/* mailroomd --throwaway: runs a command beside a new node, which has free ports and a temporary folder. */
#ifndef MAILROOM_SUPERVISOR_THROWAWAY_H
#define MAILROOM_SUPERVISOR_THROWAWAY_H

/* run_node is called in a child process, whose environment has the node's configuration. Returns the
 * command's exit code as a shell does, or 1 if only the node has failed. */
int throwaway_run(char *const *command, int (*run_node)(void *ctx), void *ctx);

#endif
