// SPDX-License-Identifier: Apache-2.0
/* At Ctrl-C, a terminal discards the output that it has not shown yet. */
#ifndef MAILROOM_CLI_TERMINAL_H
#define MAILROOM_CLI_TERMINAL_H

#include <stdbool.h>

/* Turns the discarding of standard output off or on. False: nothing was changed, because the terminal is
 * set so already, the output is no terminal, or this process is in the background. */
bool terminal_keep_output(bool keeps);

#endif
