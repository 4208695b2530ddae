// SPDX-License-Identifier: Apache-2.0
/*
 * Several gateways listen on one port with SO_REUSEPORT, and the kernel spreads the connections over them.
 * nng 1.5 can neither set that option nor take over a socket, so mailroomd has a bind of its own.
 */
#ifndef MAILROOM_WIRE_NNG_SHARED_PORT_H
#define MAILROOM_WIRE_NNG_SHARED_PORT_H

/* From now on, this process shares its TCP ports with others of the same account that do. */
void ports_share(void);

#endif
