// SPDX-License-Identifier: Apache-2.0
#include "admin/http/tls.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/xalloc.h"
#include "wire/tls.h"

enum { CHAIN_MAX = 8 }; /* certificates from the server's to its authority's */

/* Static, because GnuTLS passes no context to its callback. A process has one HTTP server. */
static struct shown {
    struct certificate_pair texts;
    gnutls_x509_crt_t parsed; /* NULL: there is none */
} nodes, operators;
static bool allows_1_2, always_operators;

void http_tls_configure(bool allow_1_2, bool always) {
    allows_1_2 = allow_1_2;
    always_operators = always;
}

const char *http_tls_priorities(void) {
    return allows_1_2 ? TLS_PRIORITIES_1_2 : "NORMAL:-VERS-ALL:+VERS-TLS1.3";
}

static void renew(struct shown *s, const struct tls_texts *texts) {
    struct err_detail why;
    struct tls_keys *keys = tls_keys_new(texts, &why);
    if (!keys && s->parsed) {
        log_error("the new certificate is not used: %s", why.text);
        return;
    }
    tls_keys_drop(keys);
    certificate_pair_free(&s->texts);
    if (s->parsed)
        gnutls_x509_crt_deinit(s->parsed);
    s->texts = (struct certificate_pair){xstrdup(texts->certificate), xstrdup(texts->key)};
    s->parsed = certificate_of_text(texts->certificate);
}

void http_tls_renew(const struct key_texts *texts) {
    renew(&nodes, &(struct tls_texts){texts->authorities, texts->certificate, texts->key});
    if (texts->clients_key && texts->clients_key[0])
        renew(&operators,
              &(struct tls_texts){texts->authorities, texts->clients_certificate, texts->clients_key});
}

int http_tls_find(gnutls_session_t session, const struct gnutls_cert_retr_st *info, gnutls_pcert_st **chain,
                  unsigned *chain_size, gnutls_ocsp_data_st **ocsp, unsigned *ocsp_size,
                  gnutls_privkey_t *private_key, unsigned *flags) {
    bool asked = always_operators || certificate_is_asked(session, operators.parsed, nodes.parsed);
    const struct shown *s = asked && operators.parsed ? &operators : &nodes;
    char *certificate = s->texts.certificate, *key = s->texts.key;
    gnutls_datum_t certificate_text = {(unsigned char *)certificate, (unsigned)strlen(certificate)};
    gnutls_datum_t key_text = {(unsigned char *)key, (unsigned)strlen(key)};
    gnutls_pcert_st *own = gnutls_calloc(CHAIN_MAX, sizeof *own);
    unsigned count = CHAIN_MAX;
    if (!own ||
        gnutls_pcert_list_import_x509_raw(own, &count, &certificate_text, GNUTLS_X509_FMT_PEM, 0) != 0) {
        gnutls_free(own);
        return -1;
    }
    *chain = own;
    *chain_size = count;
    *ocsp = NULL;
    *ocsp_size = 0;
    *flags = GNUTLS_CERT_RETR_DEINIT_ALL;
    return gnutls_privkey_init(private_key) == 0 &&
                   gnutls_privkey_import_x509_raw(*private_key, &key_text, GNUTLS_X509_FMT_PEM, NULL, 0) == 0
               ? 0
               : -1;
}
