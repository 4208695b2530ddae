// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_CLI_EXPLAIN_H
#define MAILROOM_CLI_EXPLAIN_H

#include <stdio.h>

#include "client/json/declared.h"

/* The text of `mailroom explain`. */
void explanation_print(FILE *to, const mr_explanation *e, struct declared_names *names);

#endif
