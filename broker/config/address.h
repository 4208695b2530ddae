// SPDX-License-Identifier: Apache-2.0
/* Addresses of the configuration, as text. Host names are not resolved. */
#ifndef MAILROOM_BASE_ADDRESS_H
#define MAILROOM_BASE_ADDRESS_H

#include "config/config.h"

/* "host:port", an IPv6 host in brackets, port 1 to 65535. */
bool address_parse(const char *text, struct config_address *out);
/* An IPv4 or IPv6 address, not a name. */
bool address_is_numeric(const char *host);
bool address_is_loopback(const char *host);
bool address_is_local(const char *peer); /* the same for "host:port" */
/* 0.0.0.0 or ::, which is good for listening only. */
bool address_is_wildcard(const char *host);
/* The network of a peer ("host:port"), to which connection limits apply: its IPv4 address, or the first 64
 * bits of an IPv6 address, because one customer often has all addresses with this prefix. 0: not an address.
 */
uint64_t address_network(const char *peer);
/* "host:port" at which processes of this machine can reach a listener; `above` is added to its port. */
void address_local(const struct config_address *listen, unsigned above, char *out, size_t size);
/* Case does not matter, and a * in the pattern stands for one part of the name, between dots. */
bool address_name_matches(const char *pattern, const char *name);
/* Would listeners on both hosts conflict if they had the same port? */
bool address_hosts_overlap(const char *a, const char *b);

#endif
