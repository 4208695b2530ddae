// SPDX-License-Identifier: Apache-2.0
/*
 * Whether the nodes have memory for a new mailbox, subscription, exchange or binding, and whether its virtual
 * host stays within its share (model/vhost_share.h). Only the leading controller checks, before it proposes
 * the command, so commands in flight can exceed these bounds a little.
 */
#ifndef MAILROOM_CONTROLLER_CAPACITY_H
#define MAILROOM_CONTROLLER_CAPACITY_H

#include "base/err.h"

struct command;
struct controller;

/* ERR_FULL: a node lacks memory. ERR_LIMIT: the host has its share. A command that adds nothing always
 * passes. */
enum err capacity_check(struct controller *c, const struct command *command, struct err_detail *detail);

#endif
