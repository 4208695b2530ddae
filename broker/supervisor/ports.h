// SPDX-License-Identifier: Apache-2.0
/* Checks that the configured ports are free before any child starts. So a port in use gives one clear
 * error, instead of children that fail one after the other. */
#ifndef MAILROOM_SUPERVISOR_PORTS_H
#define MAILROOM_SUPERVISOR_PORTS_H

#include "config/config.h"
#include "base/err.h"

enum { PORTS_WAIT_MS = 3000 };

/* Try all ports of the node (config->shards must be set) for up to PORTS_WAIT_MS, because the other
 * process may be about to end. ERR_BUSY: *detail has the address, the setting, the reason and, if
 * visible, the process that uses the port. */
enum err ports_wait(const struct config *config, struct err_detail *detail);
/* The same for the port of one process that restarts while the node runs. */
enum err ports_wait_child(const struct config *config, const char *role, unsigned index,
                          struct err_detail *detail);

/* Whether a program listens there. Binds nothing, so a program that is starting is not disturbed. */
bool ports_has_listener(const struct config_address *address);
/* If only the default asks for AMQP and its port is in use, log this and switch AMQP off. */
void ports_drop_amqp(struct config *config);

/* Replace the host names in `listen` by addresses: most processes cannot resolve names in their sandbox. */
void ports_look_up(struct config *config);

#endif
