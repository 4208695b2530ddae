// SPDX-License-Identifier: Apache-2.0
#include "wire/tls.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/codec.h"
#include "base/xalloc.h"

/* GnuTLS does not count references to credentials and priorities, so this struct must outlive all
 * sessions. */
struct tls_keys {
    atomic_int refs;
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priority;
    struct certificate own;
    gnutls_x509_crt_t *chain; /* our certificate first */
    unsigned chain_count;
    bool allows_1_2;
    struct tls_keys *unnamed; /* for clients that do not name a host; NULL: use the same for all */
};

struct tls {
    gnutls_session_t session;
    struct tls_keys *keys;
    enum tls_side side;
    char cluster[NAME_BYTES_MAX + 1], role[IDENTITY_ROLE_BYTES_MAX + 1], host[256]; /* expected */
    const uint8_t *in; /* [in, in + in_size) was fed but not read yet */
    size_t in_size;
    bool either;  /* see tls_expect */
    bool foreign; /* the client trusts no authority of keys->unnamed */
    bool heard;   /* the first byte was checked */
    struct tls_bytes out;
    struct identity peer;
    struct err_detail failure;
    gnutls_alert_description_t alert; /* for a certificate that this side refuses */
    bool refused;
};

/* --- why a certificate is refused ------------------------------------------- */

/* Why GnuTLS refuses a certificate, as text, and the matching alert. */
static gnutls_alert_description_t explain_refusal(unsigned status, const struct certificate *c, char *text,
                                                  size_t size) {
    char date[CERTIFICATE_DATE_BYTES];
    if (status & GNUTLS_CERT_EXPIRED) {
        if (c->until < time(NULL))
            snprintf(text, size, "it expired on %s", certificate_date(c->until, date));
        else
            snprintf(text, size, "its authority's certificate has expired");
        return GNUTLS_A_CERTIFICATE_EXPIRED;
    }
    if (status & GNUTLS_CERT_NOT_ACTIVATED) {
        snprintf(text, size, "it is valid from %s on only (compare the clocks)",
                 certificate_date(c->from, date));
        return GNUTLS_A_CERTIFICATE_EXPIRED;
    }
    if (status & (GNUTLS_CERT_SIGNER_NOT_FOUND | GNUTLS_CERT_SIGNER_NOT_CA)) {
        snprintf(text, size, "it was signed by another authority");
        return GNUTLS_A_UNKNOWN_CA;
    }
    gnutls_datum_t words;
    if (gnutls_certificate_verification_status_print(status, GNUTLS_CRT_X509, &words, 0) < 0)
        return GNUTLS_A_BAD_CERTIFICATE;
    snprintf(text, size, "%s", (char *)words.data);
    gnutls_free(words.data);
    return GNUTLS_A_BAD_CERTIFICATE;
}

/* --- keys ------------------------------------------------------------------- */

static gnutls_datum_t datum(const char *text) {
    return (gnutls_datum_t){(unsigned char *)(uintptr_t)text, (unsigned)strlen(text)};
}

static void free_chain(gnutls_x509_crt_t *chain, unsigned count) {
    for (unsigned i = 0; i < count; i++)
        gnutls_x509_crt_deinit(chain[i]);
    gnutls_free(chain);
}

static enum err load(struct tls_keys *keys, const struct tls_texts *texts, struct err_detail *detail) {
    int rv;
    if (texts->authorities) {
        gnutls_datum_t authorities = datum(texts->authorities);
        rv = gnutls_certificate_set_x509_trust_mem(keys->credentials, &authorities, GNUTLS_X509_FMT_PEM);
    } else {
        rv = gnutls_certificate_set_x509_system_trust(keys->credentials);
    }
    if (rv <= 0)
        return err_set(detail, ERR_INVALID, "no authority's certificate found, as in ca.crt: %s",
                       rv ? gnutls_strerror(rv) : "expected PEM text");
    if (!texts->certificate)
        return ERR_OK;
    gnutls_datum_t certificate = datum(texts->certificate), key = datum(texts->key);
    rv = gnutls_certificate_set_x509_key_mem2(keys->credentials, &certificate, &key, GNUTLS_X509_FMT_PEM,
                                              NULL, 0);
    if (rv == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
        return err_set(detail, ERR_INVALID, "the key does not belong to the certificate");
    if (rv < 0)
        return err_set(detail, ERR_INVALID, "certificate or key cannot be read: %s", gnutls_strerror(rv));
    CHECK(gnutls_certificate_get_x509_crt(keys->credentials, 0, &keys->chain, &keys->chain_count) == 0);
    certificate_read(keys->chain[0], &keys->own);
    return ERR_OK;
}

struct tls_keys *tls_keys_new(const struct tls_texts *texts, struct err_detail *detail) {
    struct tls_keys *keys = xcalloc(1, sizeof *keys);
    keys->refs = 1;
    CHECK(gnutls_certificate_allocate_credentials(&keys->credentials) == 0);
    keys->allows_1_2 = texts->allows_1_2;
    const char *priorities = texts->allows_1_2 ? TLS_PRIORITIES_1_2 : TLS_PRIORITIES;
    CHECK(gnutls_priority_init(&keys->priority, priorities, NULL) == 0);
    if (load(keys, texts, detail) == ERR_OK)
        return keys;
    tls_keys_drop(keys);
    return NULL;
}

struct tls_keys *tls_keys_keep(struct tls_keys *keys) {
    atomic_fetch_add_explicit(&keys->refs, 1, memory_order_relaxed);
    return keys;
}

void tls_keys_drop(struct tls_keys *keys) {
    if (!keys || atomic_fetch_sub_explicit(&keys->refs, 1, memory_order_acq_rel) != 1)
        return;
    gnutls_certificate_free_credentials(keys->credentials);
    gnutls_priority_deinit(keys->priority);
    free_chain(keys->chain, keys->chain_count);
    tls_keys_drop(keys->unnamed);
    free(keys);
}

void tls_keys_unnamed(struct tls_keys *keys, struct tls_keys *others) {
    keys->unnamed = others;
}

const struct certificate *tls_keys_certificate(const struct tls_keys *keys) {
    return &keys->own;
}

enum err tls_keys_check(const struct tls_keys *keys, struct err_detail *detail) {
    gnutls_x509_trust_list_t authorities;
    char text[160] = "";
    unsigned status = GNUTLS_CERT_INVALID, count = keys->chain_count;
    gnutls_certificate_get_trust_list(keys->credentials, &authorities);
    if (count)
        gnutls_x509_trust_list_verify_crt2(authorities, keys->chain, count, NULL, 0, 0, &status, NULL);
    if (!status)
        return ERR_OK;
    explain_refusal(status, &keys->own, text, sizeof text);
    bool early = (status & ~(unsigned)GNUTLS_CERT_INVALID) == GNUTLS_CERT_NOT_ACTIVATED;
    return err_set(detail, early ? ERR_UNAVAILABLE : ERR_UNTRUSTED, "%s", text);
}

/* --- the peer's certificate --------------------------------------------------- */

static int refuse(struct tls *t, gnutls_alert_description_t alert, const char *who, const char *why) {
    err_set(&t->failure, ERR_UNTRUSTED, "the peer's certificate %s is not accepted: %s", who, why);
    t->alert = alert;
    t->refused = true;
    return -1;
}

/* GnuTLS calls this during the handshake; non-zero aborts it. */
static int verify(gnutls_session_t session) {
    struct tls *t = gnutls_session_get_ptr(session);
    gnutls_typed_vdata_st wanted[] = {
        {GNUTLS_DT_KEY_PURPOSE_OID,
         (unsigned char *)(t->side == TLS_CLIENT ? GNUTLS_KP_TLS_WWW_SERVER : GNUTLS_KP_TLS_WWW_CLIENT), 0},
        {GNUTLS_DT_DNS_HOSTNAME, (unsigned char *)t->host, 0}};
    struct certificate c = {0};
    char who[2 * NAME_BYTES_MAX + 64], why[2 * NAME_BYTES_MAX + 64] = "it cannot be checked";
    unsigned status = 0, count = 0;
    gnutls_x509_crt_t crt;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &count);
    if (count && gnutls_x509_crt_init(&crt) >= 0) {
        if (gnutls_x509_crt_import(crt, &chain[0], GNUTLS_X509_FMT_DER) == 0)
            certificate_read(crt, &c);
        gnutls_x509_crt_deinit(crt);
    }
    if (c.identity.node[0])
        snprintf(who, sizeof who, "of node %s (%s) of cluster %s", c.identity.node, c.identity.role,
                 c.identity.cluster);
    else
        snprintf(who, sizeof who, "without the identity of a node");
    bool by_host = t->host[0] && !(t->either && c.identity.node[0]);
    if (gnutls_certificate_verify_peers(session, wanted, by_host ? 2 : 1, &status) < 0)
        return refuse(t, GNUTLS_A_BAD_CERTIFICATE, who, why);
    if (status)
        return refuse(t, explain_refusal(status, &c, why, sizeof why), who, why);
    t->peer = c.identity;
    if (t->side != TLS_CLIENT || by_host ||
        (strcmp(c.identity.cluster, t->cluster) == 0 && strcmp(c.identity.role, t->role) == 0))
        return 0;
    snprintf(why, sizeof why, "expected role %s of cluster %s", t->role, t->cluster);
    return refuse(t, GNUTLS_A_ACCESS_DENIED, who, why);
}

/* --- bytes -------------------------------------------------------------------- */

static ssize_t pull(gnutls_transport_ptr_t ptr, void *to, size_t size) {
    struct tls *t = ptr;
    if (!t->in_size) {
        gnutls_transport_set_errno(t->session, EAGAIN);
        return -1;
    }
    size_t n = size < t->in_size ? size : t->in_size;
    memcpy(to, t->in, n);
    t->in += n;
    t->in_size -= n;
    return (ssize_t)n;
}

static int pull_timeout(gnutls_transport_ptr_t ptr, unsigned ms) {
    return ((struct tls *)ptr)->in_size > 0;
}

static ssize_t push(gnutls_transport_ptr_t ptr, const giovec_t *iov, int count) {
    struct tls_bytes *out = &((struct tls *)ptr)->out;
    size_t sum = 0;
    for (int i = 0; i < count; i++)
        sum += iov[i].iov_len;
    xgrow(&out->data, &out->capacity, out->size + sum, 1);
    for (int i = 0; i < count; i++) {
        memcpy(out->data + out->size, iov[i].iov_base, iov[i].iov_len);
        out->size += iov[i].iov_len;
    }
    return (ssize_t)sum;
}

void tls_feed(struct tls *tls, const void *data, size_t size) {
    tls->in = data;
    tls->in_size = size;
}

size_t tls_unread(const struct tls *tls) {
    return tls->in_size;
}

struct tls_bytes *tls_out(struct tls *tls) {
    return &tls->out;
}

/* --- failures ------------------------------------------------------------------- */

static enum err alert_code(gnutls_alert_description_t alert) {
    switch (alert) {
    case GNUTLS_A_BAD_CERTIFICATE:
    case GNUTLS_A_UNSUPPORTED_CERTIFICATE:
    case GNUTLS_A_CERTIFICATE_REVOKED:
    case GNUTLS_A_CERTIFICATE_EXPIRED:
    case GNUTLS_A_CERTIFICATE_UNKNOWN:
    case GNUTLS_A_UNKNOWN_CA:
    case GNUTLS_A_ACCESS_DENIED:
    case GNUTLS_A_CERTIFICATE_REQUIRED:
        return ERR_UNTRUSTED;
    default:
        return ERR_PROTOCOL;
    }
}

/* rv: a fatal result of a gnutls call. Sends an alert unless the peer sent one. */
static enum tls_step fail(struct tls *t, int rv) {
    if (rv == GNUTLS_E_FATAL_ALERT_RECEIVED) {
        gnutls_alert_description_t alert = gnutls_alert_get(t->session);
        const char *name = gnutls_alert_get_name(alert);
        if (alert == GNUTLS_A_CERTIFICATE_EXPIRED)
            name = "it has expired, or the clocks differ";
        else if (alert == GNUTLS_A_UNKNOWN_CA)
            name = "it was signed by another authority";
        if (alert_code(alert) == ERR_UNTRUSTED && alert != GNUTLS_A_CERTIFICATE_REQUIRED)
            err_set(&t->failure, ERR_UNTRUSTED, "the peer does not accept this side's certificate: %s", name);
        else
            err_set(&t->failure, alert_code(alert), "the peer ended the TLS connection: %s", name);
        return TLS_FAILED;
    }
    if (t->refused)
        gnutls_alert_send(t->session, GNUTLS_AL_FATAL, t->alert);
    else
        gnutls_alert_send_appropriate(t->session, rv);
    if (rv == GNUTLS_E_CERTIFICATE_REQUIRED || rv == GNUTLS_E_NO_CERTIFICATE_FOUND)
        err_set(&t->failure, ERR_UNTRUSTED, "the peer has no certificate");
    else if (rv == GNUTLS_E_RECEIVED_DISALLOWED_NAME)
        err_set(&t->failure, ERR_PROTOCOL, "the client asks for a host name that is not valid. " TLS_NAME_RULE);
    else if (t->side == TLS_SERVER_OPEN && !t->keys->allows_1_2 &&
             (rv == GNUTLS_E_NO_CIPHER_SUITES || rv == GNUTLS_E_UNSUPPORTED_VERSION_PACKET))
        err_set(&t->failure, ERR_PROTOCOL,
                "the client offers no cipher of TLS 1.3; for TLS 1.2, set 'tls.min_version: 1.2'");
    else if (!t->refused)
        err_set(&t->failure, ERR_PROTOCOL, "TLS: %s", gnutls_strerror(rv));
    return TLS_FAILED;
}

/* --- which certificate a server shows ------------------------------------------- */

enum { EXTENSION_AUTHORITIES = 47 /* RFC 8446, 4.2.4 */, AUTHORITIES_BYTES_MAX = 8192 };

/* The client names the authorities that it trusts; none if they are too many. */
static int send_authorities(gnutls_session_t session, gnutls_buffer_t out) {
    const struct tls *t = gnutls_session_get_ptr(session);
    gnutls_x509_trust_list_t authorities;
    gnutls_x509_trust_list_iter_t at = NULL;
    gnutls_x509_crt_t crt;
    gnutls_datum_t name;
    struct encoder e = {0};
    encode_u16(&e, 0);
    gnutls_certificate_get_trust_list(t->keys->credentials, &authorities);
    while (gnutls_x509_trust_list_iter_get_ca(authorities, &at, &crt) == 0) {
        if (gnutls_x509_crt_get_raw_dn(crt, &name) == 0) {
            encode_u16(&e, __builtin_bswap16((uint16_t)name.size));
            encode_raw(&e, name.data, name.size);
            gnutls_free(name.data);
        }
        gnutls_x509_crt_deinit(crt);
    }
    gnutls_x509_trust_list_iter_deinit(at);
    put_u16(e.data, __builtin_bswap16((uint16_t)(e.size - 2)));
    int rv = e.size <= AUTHORITIES_BYTES_MAX ? gnutls_buffer_append_data(out, e.data, e.size) : 0;
    encoder_free(&e);
    return rv;
}

/* The names are only a hint, so they are searched, not parsed. */
static int receive_authorities(gnutls_session_t session, const unsigned char *names, size_t size) {
    struct tls *t = gnutls_session_get_ptr(session);
    const struct tls_keys *own = t->keys->unnamed;
    gnutls_datum_t issuer;
    t->foreign = true;
    for (unsigned i = 0; i < own->chain_count; i++)
        if (gnutls_x509_crt_get_raw_issuer_dn(own->chain[i], &issuer) == 0) {
            t->foreign &= !memmem(names, size, issuer.data, issuer.size);
            gnutls_free(issuer.data);
        }
    return 0;
}

static void use_authorities(struct tls *t, gnutls_ext_recv_func receive, gnutls_ext_send_func send) {
    gnutls_session_ext_register(t->session, "authorities", EXTENSION_AUTHORITIES, GNUTLS_EXT_MANDATORY, receive,
                                send, NULL, NULL, NULL, GNUTLS_EXT_FLAG_CLIENT_HELLO | GNUTLS_EXT_FLAG_TLS);
}

/* GnuTLS calls this after the client's first message. */
static int choose_certificate(gnutls_session_t session) {
    const struct tls *t = gnutls_session_get_ptr(session);
    if (t->foreign || certificate_is_asked(session, t->keys->chain[0], t->keys->unnamed->chain[0]))
        return 0;
    return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, t->keys->unnamed->credentials);
}

/* --- connections ---------------------------------------------------------------- */

struct tls *tls_new(struct tls_keys *keys, enum tls_side side, const struct tls_expect *peer) {
    static const gnutls_datum_t protocol = {(unsigned char *)"mailroom/1", 10};
    struct tls *t = xcalloc(1, sizeof *t);
    unsigned flags = GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS;
    flags |=
        side == TLS_CLIENT ? GNUTLS_CLIENT | GNUTLS_FORCE_CLIENT_CERT | GNUTLS_KEY_SHARE_TOP : GNUTLS_SERVER;
    t->keys = tls_keys_keep(keys);
    t->side = side;
    CHECK(gnutls_init(&t->session, flags) == 0);
    CHECK(gnutls_priority_set(t->session, keys->priority) == 0);
    CHECK(gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, keys->credentials) == 0);
    if (side != TLS_SERVER_OPEN)
        CHECK(gnutls_alpn_set_protocols(t->session, &protocol, 1, GNUTLS_ALPN_MANDATORY) == 0);
    gnutls_handshake_set_max_packet_length(t->session, TLS_HANDSHAKE_BYTES_MAX);
    gnutls_handshake_set_timeout(t->session, GNUTLS_INDEFINITE_TIMEOUT); /* the owner enforces deadlines */
    gnutls_session_set_ptr(t->session, t);
    gnutls_session_set_verify_function(t->session, verify);
    gnutls_transport_set_ptr(t->session, t);
    gnutls_transport_set_pull_function(t->session, pull);
    gnutls_transport_set_pull_timeout_function(t->session, pull_timeout);
    gnutls_transport_set_vec_push_function(t->session, push);
    if (side != TLS_CLIENT && keys->unnamed) {
        use_authorities(t, receive_authorities, NULL);
        gnutls_handshake_set_post_client_hello_function(t->session, choose_certificate);
    }
    if (side == TLS_SERVER) {
        gnutls_certificate_server_set_request(t->session, GNUTLS_CERT_REQUIRE);
        gnutls_certificate_send_x509_rdn_sequence(t->session, 1); /* peers have only one certificate */
    }
    if (!peer)
        return t;
    snprintf(t->host, sizeof t->host, "%s", peer->host ? peer->host : "");
    snprintf(t->cluster, sizeof t->cluster, "%s", peer->cluster ? peer->cluster : "");
    snprintf(t->role, sizeof t->role, "%s", peer->role ? peer->role : "");
    t->either = peer->either;
    if (t->either)
        use_authorities(t, NULL, send_authorities);
    else if (t->host[0] && !strchr(t->host, '_')) /* see TLS_NAME_RULE */
        gnutls_server_name_set(t->session, GNUTLS_NAME_DNS, t->host, strlen(t->host));
    return t;
}

void tls_free(struct tls *tls) {
    if (!tls)
        return;
    gnutls_deinit(tls->session);
    tls_keys_drop(tls->keys);
    free(tls->out.data);
    free(tls);
}

/* GnuTLS also returns GNUTLS_E_AGAIN after a record without data, such as a key update, with input left. */
static bool goes_on(const struct tls *t, ssize_t rv, size_t *unread) {
    bool more = t->in_size > 0 && t->in_size < *unread;
    *unread = t->in_size;
    return rv == GNUTLS_E_INTERRUPTED || rv == GNUTLS_E_WARNING_ALERT_RECEIVED || (rv == GNUTLS_E_AGAIN && more);
}

enum tls_step tls_handshake(struct tls *t) {
    enum { CONTENT_ALERT = 21, CONTENT_HANDSHAKE = 22 };
    if (t->in_size && !t->heard && *t->in != CONTENT_ALERT && *t->in != CONTENT_HANDSHAKE) {
        err_set(&t->failure, ERR_PROTOCOL, "the peer does not use TLS");
        return TLS_FAILED;
    }
    t->heard |= t->in_size > 0;
    int rv;
    size_t unread = SIZE_MAX;
    do
        rv = gnutls_handshake(t->session);
    while (goes_on(t, rv, &unread));
    if (rv == GNUTLS_E_AGAIN)
        return TLS_WANT;
    gnutls_datum_t protocol;
    if (rv == 0 && t->side != TLS_SERVER_OPEN && gnutls_alpn_get_selected_protocol(t->session, &protocol) < 0)
        rv = GNUTLS_E_NO_APPLICATION_PROTOCOL; /* a peer that offers no protocol gets this far */
    return rv < 0 ? fail(t, rv) : TLS_DONE;
}

enum tls_step tls_read(struct tls *t, void *to, size_t *size) {
    ssize_t rv;
    size_t unread = SIZE_MAX;
    do
        rv = gnutls_record_recv(t->session, to, *size);
    while (goes_on(t, rv, &unread));
    *size = rv > 0 ? (size_t)rv : 0;
    if (rv > 0)
        return TLS_DONE;
    if (rv == GNUTLS_E_AGAIN)
        return TLS_WANT;
    return rv == 0 ? TLS_END : fail(t, (int)rv);
}

bool tls_write(struct tls *t, const void *from, size_t size) {
    const uint8_t *at = from;
    while (size) {
        ssize_t rv = gnutls_record_send(t->session, at, size);
        if (rv < 0) {
            fail(t, (int)rv);
            return false;
        }
        at += rv;
        size -= (size_t)rv;
    }
    return true;
}

void tls_end(struct tls *t) {
    gnutls_bye(t->session, GNUTLS_SHUT_WR);
}

const struct err_detail *tls_failure(const struct tls *tls) {
    return &tls->failure;
}

const struct identity *tls_peer(const struct tls *tls) {
    return &tls->peer;
}

void tls_binding(const struct tls *tls, uint8_t out[TLS_BINDING_BYTES]) {
    gnutls_datum_t value;
    CHECK(gnutls_session_channel_binding(tls->session, GNUTLS_CB_TLS_EXPORTER, &value) == 0);
    CHECK(value.size == TLS_BINDING_BYTES);
    memcpy(out, value.data, value.size);
    gnutls_free(value.data);
}
