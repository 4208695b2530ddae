// SPDX-License-Identifier: Apache-2.0
/* The certificate of the HTTP server. GnuTLS requests it for each connection, so a new one is used at
 * once. */
#ifndef MAILROOM_ADMIN_HTTP_TLS_H
#define MAILROOM_ADMIN_HTTP_TLS_H

#include <gnutls/abstract.h>
#include <stdbool.h>

#include "admin/http/http.h"

const char *http_tls_priorities(void);
/* A gnutls_certificate_retrieve_function3. */
int http_tls_find(gnutls_session_t session, const struct gnutls_cert_retr_st *info, gnutls_pcert_st **chain,
                  unsigned *chain_size, gnutls_ocsp_data_st **ocsp, unsigned *ocsp_size,
                  gnutls_privkey_t *private_key, unsigned *flags);

#endif
