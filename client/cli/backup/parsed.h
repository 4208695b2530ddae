// SPDX-License-Identifier: Apache-2.0
/* Sound lines in a compact form in memory, so that a restore or an import can store them later. */
#ifndef MAILROOM_CLI_BACKUP_PARSED_H
#define MAILROOM_CLI_BACKUP_PARSED_H

#include "base/codec.h"
#include "client/json/record.h"

void parsed_add(struct encoder *lines, const struct record *line);
/* The record points into the decoder's bytes, and needs no record_free. False: the end. */
bool parsed_next(struct decoder *lines, struct record *out);

#endif
