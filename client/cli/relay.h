// SPDX-License-Identifier: Apache-2.0
/* Finds out whether standard output goes to a program that reads ahead for a reader somewhere else. */
#ifndef MAILROOM_CLI_RELAY_H
#define MAILROOM_CLI_RELAY_H

/* Returns the name of that program for a message, or NULL if the output is local. */
const char *relay_of_output(void);

#endif
