// SPDX-License-Identifier: Apache-2.0
/*
 * Creates, signs and reads the X.509 certificates of a cluster with GnuTLS. Each cluster has its own
 * authority, which signs the certificates of its nodes. Keys are P-256. All files are PEM.
 */
#ifndef MAILROOM_BASE_CERTIFICATE_H
#define MAILROOM_BASE_CERTIFICATE_H

#include <gnutls/x509.h>
#include <stdint.h>

#include "base/err.h"
#include "base/identity.h"

/* GnuTLS ends such a handshake, and lets no program replace its check. */
#define TLS_NAME_RULE "AMQP and HTTPS clients need a name without an underscore, or an address"

enum {
    CERTIFICATE_NODE_DAYS = 365,
    CERTIFICATE_AUTHORITY_DAYS = 3652,
    CERTIFICATE_EARLIER_S = 3600, /* valid from this time before its creation, because clocks differ */
    CERTIFICATE_HOSTS_MAX = 16,
    CERTIFICATE_HOST_BYTES = 256,
    CERTIFICATE_DATE_BYTES = 32
};

/* The contents of a certificate. */
struct certificate {
    struct identity identity; /* empty: it has none, or several */
    int64_t from, until;      /* seconds since 1970 */
};

/* A certificate and its private key, as PEM. */
struct certificate_pair {
    char *certificate; /* both malloc'ed */
    char *key;
};

/* The owner of a new certificate. */
struct certificate_subject {
    struct identity identity;
    const char *hosts[CERTIFICATE_HOSTS_MAX]; /* names and addresses; ends with NULL */
    int64_t from, until;                      /* 0: from now on, for CERTIFICATE_NODE_DAYS */
};

/* A new authority for `cluster`. */
enum err certificate_authority(const char *cluster, struct certificate_pair *out, struct err_detail *detail);
/* A new key and its certificate, signed by `authority`. ERR_INVALID: the authority's texts are not
 * PEM, or do not belong together. */
enum err certificate_sign(const struct certificate_pair *authority, const struct certificate_subject *subject,
                          struct certificate_pair *out, struct err_detail *detail);
void certificate_pair_free(struct certificate_pair *pair);

void certificate_read(gnutls_x509_crt_t from, struct certificate *out);
/* The first certificate of a PEM text; free it with gnutls_x509_crt_deinit. NULL: there is none. */
gnutls_x509_crt_t certificate_of_text(const char *pem);
struct path_end {
    int64_t until; /* 0: the chain has no certificate */
    bool is_in_authorities;
};
/* The earliest end on the way from the first certificate of `chain` to its root. Both texts are PEM. Certificates
 * that are not on that way do not count. */
struct path_end certificate_path_end(const char *chain, const char *authorities);
/* Host name or address number `i` of a certificate; false: there are not as many. */
bool certificate_host(gnutls_x509_crt_t from, unsigned i, char out[CERTIFICATE_HOST_BYTES]);
/* Should a server show the operator's certificate instead of the node's own? Yes if the client has named a
 * host (SNI), unless only the node's own is valid for that host. */
bool certificate_is_asked(gnutls_session_t session, gnutls_x509_crt_t operators, gnutls_x509_crt_t own);
/* "2027-01-31 12:00 UTC"; returns out. */
const char *certificate_date(int64_t seconds, char out[CERTIFICATE_DATE_BYTES]);

#endif
