// SPDX-License-Identifier: Apache-2.0
/*
 * How a process of a node uses TLS, according to `tls` in the configuration:
 *
 *   mode      accepts connections      connects
 *   allow     with and without TLS     without TLS
 *   prefer    with and without TLS     with TLS
 *   require   with TLS                 with TLS
 *
 * Without `tls`, nothing is encrypted.
 */
#ifndef MAILROOM_WIRE_SECURITY_H
#define MAILROOM_WIRE_SECURITY_H

#include "config/config.h"
#include "config/first_end.h"
#include "config/key_texts.h"
#include "wire/frames.h"
#include "wire/link.h"
#include "wire/tls.h"

/* Log a warning each day from this time before a certificate expires. */
enum { SECURITY_WARN_DAYS = 30 };

/* Zeroed: no TLS. */
struct security {
    struct tls_expect peers;
    struct link_security nodes;   /* for links to other nodes */
    struct link_security clients; /* for the gateway's links with clients */
    struct first_ends ends;
    struct first_end end;         /* the earlier of them */
    int64_t warn_at;              /* seconds since 1970 */
};

/* Load one set of keys: "cluster" or "gateway". ERR_INVALID: they cannot be read or belong to another
 * node; nothing changed. A later call replaces the keys; open links stay. texts: NULL without `tls`. */
enum err security_load(struct security *s, const struct config *config, const char *set,
                       const struct key_texts *texts, struct err_detail *detail);
/* The same for new keys of a running process; errors are logged. */
void security_renew(struct security *s, const struct config *config, const char *set,
                    const struct key_texts *texts);
/* A check before the start. ERR_INVALID as above; ERR_UNTRUSTED: other nodes would not accept the
 * certificates now. */
enum err security_check(const struct config *config, const char *set, const struct key_texts *texts,
                        struct err_detail *detail);
/* ERR_UNTRUSTED: the certificate of tls.clients has expired. The node can run with it. */
enum err security_check_clients(const struct key_texts *texts, struct err_detail *detail);
/* The keys of the AMQP port; NULL: see *detail. */
struct tls_keys *security_amqp_keys(const struct config *config, const struct key_texts *texts,
                                    struct err_detail *detail);
/* All links that use it must have ended. */
void security_close(struct security *s);

/* For the options of links; NULL: no TLS. */
const struct link_security *security_of_nodes(const struct security *s);
const struct link_security *security_of_clients(const struct security *s);

/* Call this regularly: it updates the counter of the remaining time, and warns before certificates expire. */
void security_remind(struct security *s);
bool security_ends_soon(struct first_end end); /* within SECURITY_WARN_DAYS */

/* Check the peer's HELLO or WELCOME against its certificate, or on a local socket against its role. False:
 * they contradict, and the link was refused. TCP without TLS has neither: true. */
bool security_vouches(struct link *link, const Mr__Identity *who);

#endif
