// SPDX-License-Identifier: Apache-2.0
/*
 * The process mr-log, which alone writes to the node's standard error. The other processes get a pipe in its
 * place, which never blocks: base/log.h counts the lines that do not fit. The pipe keeps the order of all
 * lines, and outlasts a process that crashes.
 *
 * A thread could not do this job. While it waits for a frozen disk, its process can neither end nor exec.
 */
#ifndef MAILROOM_SUPERVISOR_LOG_WRITER_H
#define MAILROOM_SUPERVISOR_LOG_WRITER_H

#include <stdbool.h>
#include <stdio.h>

/* takes_over: continue with the pipe of log_writer_pass_on, if there is one, and replace its writer. At its
 * exit, the process waits up to two seconds for the last lines to be written. */
void log_writer_open(bool takes_over);
/* The running writer and all later ones enter the sandbox. The first writer starts before the configuration
 * is read, so it cannot know whether the sandbox is wanted. */
void log_writer_confine(void);
/* Once per turn: starts a writer if none runs. */
void log_writer_turn(void);
/* Before an exec: restores standard error. The writer goes on for the children that have the pipe. */
void log_writer_pass_on(void);
/* The stream for standard output: the pipe, if standard output is the same file as the log. */
FILE *log_writer_stdout(void);

#endif
