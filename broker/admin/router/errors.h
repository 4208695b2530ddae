// SPDX-License-Identifier: Apache-2.0
/* Converts a failed call to the cluster into an HTTP response. */
#ifndef MAILROOM_ADMIN_ERRORS_H
#define MAILROOM_ADMIN_ERRORS_H

#include "client/include/mailroom.h"

#define ERROR_NEEDS_LOGIN "changes need a login, and this node has none: set up tls, or use the command line"

void error_of(mr_error *error, int code, const char *format, ...) __attribute__((format(printf, 3, 4)));
unsigned error_status(const mr_error *error);
/* {"error":{...}}, malloc'ed. */
char *error_json(const mr_error *error);

#endif
