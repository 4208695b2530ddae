// SPDX-License-Identifier: Apache-2.0
#include "base/certificate.h"

#include <arpa/inet.h>
#include <gnutls/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/xalloc.h"

enum {
    DAY_S = 86400,
    SERIAL_BYTES = 16,
    KEY_ID_BYTES_MAX = 64,
    COMMON_NAME_BYTES = 65 /* the standard's limit */
};

/* These GnuTLS calls fail only without memory or random numbers. */
#define MUST(call) CHECK((call) >= 0)

/* --- creating ------------------------------------------------------------- */

static gnutls_x509_privkey_t new_key(void) {
    gnutls_x509_privkey_t key;
    MUST(gnutls_x509_privkey_init(&key));
    MUST(gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA, GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1),
                                      0));
    return key;
}

static gnutls_x509_crt_t new_certificate(gnutls_x509_privkey_t key, const char *name, int64_t from,
                                         int64_t until) {
    gnutls_x509_crt_t crt;
    uint8_t serial[SERIAL_BYTES], id[KEY_ID_BYTES_MAX];
    size_t id_size = sizeof id;
    int64_t now = time(NULL);
    MUST(gnutls_x509_crt_init(&crt));
    MUST(gnutls_x509_crt_set_version(crt, 3));
    MUST(gnutls_rnd(GNUTLS_RND_NONCE, serial, sizeof serial));
    serial[0] = (serial[0] & 0x7f) | 0x40; /* makes it a positive number of full length */
    MUST(gnutls_x509_crt_set_serial(crt, serial, sizeof serial));
    MUST(gnutls_x509_crt_set_dn_by_oid(crt, GNUTLS_OID_X520_COMMON_NAME, 0, name, (unsigned)strlen(name)));
    MUST(gnutls_x509_crt_set_activation_time(crt, from ? from : now - CERTIFICATE_EARLIER_S));
    MUST(gnutls_x509_crt_set_expiration_time(crt, until));
    MUST(gnutls_x509_crt_set_key(crt, key));
    MUST(gnutls_x509_crt_get_key_id(crt, 0, id, &id_size));
    MUST(gnutls_x509_crt_set_subject_key_id(crt, id, id_size));
    return crt;
}

static void export_pair(gnutls_x509_crt_t crt, gnutls_x509_privkey_t key, struct certificate_pair *out) {
    gnutls_datum_t text;
    MUST(gnutls_x509_crt_export2(crt, GNUTLS_X509_FMT_PEM, &text));
    out->certificate = xstrdup((char *)text.data);
    gnutls_free(text.data);
    MUST(gnutls_x509_privkey_export2_pkcs8(key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN, &text));
    out->key = xstrdup((char *)text.data);
    gnutls_memset(text.data, 0, text.size);
    gnutls_free(text.data);
}

/* Signs the certificate with the digest that suits the issuer's key, writes it out, and frees it with its key. */
static enum err finish(gnutls_x509_crt_t crt, gnutls_x509_privkey_t key, gnutls_x509_crt_t issuer,
                       gnutls_x509_privkey_t issuer_key, struct certificate_pair *out,
                       struct err_detail *detail) {
    uint8_t id[KEY_ID_BYTES_MAX];
    size_t id_size = sizeof id;
    if (gnutls_x509_crt_get_subject_key_id(issuer, id, &id_size, NULL) >= 0)
        MUST(gnutls_x509_crt_set_authority_key_id(crt, id, id_size));
    int rv = gnutls_x509_crt_sign2(crt, issuer, issuer_key, GNUTLS_DIG_UNKNOWN, 0);
    if (rv >= 0)
        export_pair(crt, key, out);
    gnutls_x509_crt_deinit(crt);
    gnutls_x509_privkey_deinit(key);
    return rv < 0 ? err_set(detail, ERR_INVALID, "the authority cannot sign: %s", gnutls_strerror(rv)) : ERR_OK;
}

enum err certificate_authority(const char *cluster, struct certificate_pair *out, struct err_detail *detail) {
    char name[COMMON_NAME_BYTES];
    if (!name_valid(cluster))
        return err_set(detail, ERR_INVALID, TEXT_BAD_NAME, "cluster", cluster, NAME_BYTES_MAX);
    snprintf(name, sizeof name, "%.48s authority", cluster);
    gnutls_x509_privkey_t key = new_key();
    gnutls_x509_crt_t crt =
        new_certificate(key, name, 0, time(NULL) + (int64_t)CERTIFICATE_AUTHORITY_DAYS * DAY_S);
    MUST(gnutls_x509_crt_set_basic_constraints(crt, 1, 0));
    MUST(gnutls_x509_crt_set_key_usage(crt, GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN));
    return finish(crt, key, crt, key, out, detail);
}

static void describe(gnutls_x509_crt_t crt, const struct certificate_subject *subject) {
    char uri[IDENTITY_URI_BYTES];
    identity_format(&subject->identity, uri);
    MUST(gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_URI, uri, (unsigned)strlen(uri),
                                              GNUTLS_FSAN_APPEND));
    for (unsigned i = 0; i < CERTIFICATE_HOSTS_MAX && subject->hosts[i]; i++) {
        const char *host = subject->hosts[i];
        uint8_t address[sizeof(struct in6_addr)];
        unsigned size = 0;
        if (inet_pton(AF_INET, host, address) == 1)
            size = sizeof(struct in_addr);
        else if (inet_pton(AF_INET6, host, address) == 1)
            size = sizeof(struct in6_addr);
        if (size)
            MUST(gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_IPADDRESS, address, size,
                                                      GNUTLS_FSAN_APPEND));
        else
            MUST(gnutls_x509_crt_set_subject_alt_name(crt, GNUTLS_SAN_DNSNAME, host, (unsigned)strlen(host),
                                                      GNUTLS_FSAN_APPEND));
    }
    MUST(gnutls_x509_crt_set_basic_constraints(crt, 0, -1));
    MUST(gnutls_x509_crt_set_key_usage(crt, GNUTLS_KEY_DIGITAL_SIGNATURE));
    MUST(gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_SERVER, 0));
    MUST(gnutls_x509_crt_set_key_purpose_oid(crt, GNUTLS_KP_TLS_WWW_CLIENT, 0));
}

static gnutls_datum_t datum(const char *text) {
    return (gnutls_datum_t){(unsigned char *)(uintptr_t)text, (unsigned)strlen(text)};
}

/* The caller frees *crt and *key, also after an error. */
static enum err read_authority(const struct certificate_pair *authority, gnutls_x509_crt_t *crt,
                               gnutls_x509_privkey_t *key, struct err_detail *detail) {
    gnutls_datum_t certificate = datum(authority->certificate), secret = datum(authority->key);
    uint8_t id[2][KEY_ID_BYTES_MAX] = {0};
    size_t size[2] = {KEY_ID_BYTES_MAX, KEY_ID_BYTES_MAX};
    MUST(gnutls_x509_crt_init(crt));
    MUST(gnutls_x509_privkey_init(key));
    int rv = gnutls_x509_crt_import(*crt, &certificate, GNUTLS_X509_FMT_PEM);
    if (rv < 0)
        return err_set(detail, ERR_INVALID, "the authority's certificate cannot be read: %s",
                       gnutls_strerror(rv));
    rv = gnutls_x509_privkey_import(*key, &secret, GNUTLS_X509_FMT_PEM);
    if (rv < 0)
        return err_set(detail, ERR_INVALID, "the authority's key cannot be read: %s", gnutls_strerror(rv));
    if (gnutls_x509_crt_get_key_id(*crt, 0, id[0], &size[0]) < 0 ||
        gnutls_x509_privkey_get_key_id(*key, 0, id[1], &size[1]) < 0 ||
        memcmp(id[0], id[1], sizeof id[0]) != 0)
        return err_set(detail, ERR_INVALID, "the authority's key does not belong to its certificate");
    return ERR_OK;
}

enum err certificate_sign(const struct certificate_pair *authority, const struct certificate_subject *subject,
                          struct certificate_pair *out, struct err_detail *detail) {
    gnutls_x509_crt_t issuer;
    gnutls_x509_privkey_t issuer_key;
    enum err e = read_authority(authority, &issuer, &issuer_key, detail);
    if (!e) {
        char name[COMMON_NAME_BYTES];
        int64_t until = subject->until ? subject->until : time(NULL) + (int64_t)CERTIFICATE_NODE_DAYS * DAY_S;
        snprintf(name, sizeof name, "%.48s %s", subject->identity.node, subject->identity.role);
        gnutls_x509_privkey_t key = new_key();
        gnutls_x509_crt_t crt = new_certificate(key, name, subject->from, until);
        describe(crt, subject);
        e = finish(crt, key, issuer, issuer_key, out, detail);
    }
    gnutls_x509_crt_deinit(issuer);
    gnutls_x509_privkey_deinit(issuer_key);
    return e;
}

void certificate_pair_free(struct certificate_pair *pair) {
    if (pair->key)
        gnutls_memset(pair->key, 0, strlen(pair->key));
    free(pair->certificate);
    free(pair->key);
    *pair = (struct certificate_pair){0};
}

/* --- reading -------------------------------------------------------------- */

void certificate_read(gnutls_x509_crt_t from, struct certificate *out) {
    char text[IDENTITY_URI_BYTES];
    unsigned found = 0;
    *out = (struct certificate){.from = gnutls_x509_crt_get_activation_time(from),
                                .until = gnutls_x509_crt_get_expiration_time(from)};
    for (unsigned i = 0;; i++) {
        size_t size = sizeof text;
        int kind = gnutls_x509_crt_get_subject_alt_name(from, i, text, &size, NULL);
        if (kind < 0 && kind != GNUTLS_E_SHORT_MEMORY_BUFFER)
            break;
        struct identity one;
        if (kind == GNUTLS_SAN_URI && identity_parse(text, size, &one) && found++ == 0)
            out->identity = one;
    }
    /* a certificate with two identities has none: its owner must not be able to choose */
    if (found != 1)
        out->identity = (struct identity){0};
}

gnutls_x509_crt_t certificate_of_text(const char *pem) {
    gnutls_datum_t text = datum(pem);
    gnutls_x509_crt_t crt;
    MUST(gnutls_x509_crt_init(&crt));
    if (gnutls_x509_crt_import(crt, &text, GNUTLS_X509_FMT_PEM) >= 0)
        return crt;
    gnutls_x509_crt_deinit(crt);
    return NULL;
}

struct bundle {
    gnutls_x509_crt_t *items;
    unsigned count;
};

static struct bundle bundle_of(const char *pem) {
    gnutls_datum_t text = datum(pem);
    struct bundle b = {0};
    if (gnutls_x509_crt_list_import2(&b.items, &b.count, &text, GNUTLS_X509_FMT_PEM, 0) < 0)
        return (struct bundle){0};
    return b;
}

static void bundle_free(struct bundle b) {
    for (unsigned i = 0; i < b.count; i++)
        gnutls_x509_crt_deinit(b.items[i]);
    gnutls_free(b.items);
}

/* Two authorities can have one name, so only the signature tells them apart. */
static bool has_signed(gnutls_x509_crt_t issuer, gnutls_x509_crt_t crt) {
    enum { TIMELESS = GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS };
    unsigned status = 0;
    if (!gnutls_x509_crt_check_issuer(crt, issuer))
        return false;
    gnutls_x509_crt_verify(crt, &issuer, 1, TIMELESS | GNUTLS_VERIFY_DO_NOT_ALLOW_SAME, &status);
    return !(status & GNUTLS_CERT_SIGNATURE_FAILURE);
}

/* An authority may have several certificates for one key: returns the one that ends last. NULL: there is none. */
static gnutls_x509_crt_t issuer_in(struct bundle b, gnutls_x509_crt_t crt) {
    gnutls_x509_crt_t best = NULL;
    for (unsigned i = 0; i < b.count; i++) {
        if (!has_signed(b.items[i], crt))
            continue;
        if (!best || gnutls_x509_crt_get_expiration_time(b.items[i]) > gnutls_x509_crt_get_expiration_time(best))
            best = b.items[i];
    }
    return best;
}

struct path_end certificate_path_end(const char *chain, const char *authorities) {
    enum { DEPTH_MAX = 16 };
    struct bundle own = bundle_of(chain), trusted = bundle_of(authorities);
    struct path_end end = {0};
    gnutls_x509_crt_t crt = own.count ? own.items[0] : NULL;
    bool is_trusted = false;
    for (int depth = 0; crt && depth < DEPTH_MAX; depth++) {
        int64_t until = gnutls_x509_crt_get_expiration_time(crt);
        if (!end.until || until < end.until)
            end = (struct path_end){until, is_trusted};
        if (has_signed(crt, crt))
            break;
        gnutls_x509_crt_t issuer = issuer_in(trusted, crt);
        is_trusted |= issuer != NULL;
        crt = is_trusted ? issuer : issuer_in(own, crt);
    }
    bundle_free(own);
    bundle_free(trusted);
    return end;
}

bool certificate_host(gnutls_x509_crt_t from, unsigned i, char out[CERTIFICATE_HOST_BYTES]) {
    for (unsigned at = 0;; at++) {
        char value[CERTIFICATE_HOST_BYTES] = "";
        size_t size = sizeof value - 1;
        int kind = gnutls_x509_crt_get_subject_alt_name(from, at, value, &size, NULL);
        if (kind < 0 && kind != GNUTLS_E_SHORT_MEMORY_BUFFER)
            return false;
        if ((kind != GNUTLS_SAN_DNSNAME && kind != GNUTLS_SAN_IPADDRESS) || i-- > 0)
            continue;
        if (kind == GNUTLS_SAN_DNSNAME)
            memcpy(out, value, sizeof value);
        else if (!inet_ntop(size == 4 ? AF_INET : AF_INET6, value, out, CERTIFICATE_HOST_BYTES))
            return false;
        return true;
    }
}

const char *certificate_date(int64_t seconds, char out[CERTIFICATE_DATE_BYTES]) {
    struct tm parts;
    time_t t = seconds;
    gmtime_r(&t, &parts);
    strftime(out, CERTIFICATE_DATE_BYTES, "%Y-%m-%d %H:%M UTC", &parts);
    return out;
}

bool certificate_is_asked(gnutls_session_t session, gnutls_x509_crt_t operators, gnutls_x509_crt_t own) {
    char name[CERTIFICATE_HOST_BYTES];
    size_t size = sizeof name;
    unsigned kind;
    return operators && gnutls_server_name_get(session, name, &size, &kind, 0) == 0 &&
           (gnutls_x509_crt_check_hostname(operators, name) || !gnutls_x509_crt_check_hostname(own, name));
}
