// SPDX-License-Identifier: Apache-2.0
/*
 * Whether a node without `cluster` and `listen.amqp` serves AMQP's default port does not depend on which
 * broker of the host starts first. The node decides once, and keeps "on" or "off" in the data folder's file
 * port-5672 (with TLS, port-5671).
 *
 * These functions clear listen_amqp to turn AMQP off. They ignore a port that the configuration names.
 */
#ifndef MAILROOM_SUPERVISOR_DEFAULT_PORT_H
#define MAILROOM_SUPERVISOR_DEFAULT_PORT_H

#include "base/err.h"
#include "config/config.h"

/* Fails if the stored decision cannot be read. Decides nothing. */
enum err default_port_check(const struct config *config, struct err_detail *detail);

/* For a start: applies the stored decision. Without one, AMQP is on if the port is free. */
enum err default_port_choose(struct config *config, struct err_detail *detail);

/* For a reload or an upgrade in place: AMQP stays as it is, unless the default port is new in `next`.
 * now: the configuration in use; NULL while a failed change is undone. serves: the node has listen.amqp. */
enum err default_port_follow(struct config *now, struct config *next, bool serves, struct err_detail *detail);

/* Stores the decision if there is none. A failure is only logged, because a node must start on a full
 * disk. */
void default_port_remember(const struct config *config);

#endif
