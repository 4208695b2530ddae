// SPDX-License-Identifier: Apache-2.0
/*
 * TLS 1.3 for one connection, with GnuTLS: it converts between ciphertext and plaintext. It has no
 * socket and no thread; link_tls.c moves the bytes. Used by one thread at a time.
 *
 * Call tls_handshake until TLS_DONE, then tls_write and tls_read. After each call, send what is in
 * tls_out: handshake messages, new keys, or an alert with the reason for a refusal.
 *
 * Both sides must offer the protocol "mailroom/1" (ALPN; not with TLS_SERVER_OPEN). There are no session
 * tickets, no resumption and no early data: each connection checks the peer's certificate.
 *
 * The client's handshake is done before the server has checked the client's certificate. If the server
 * refuses it, the first tls_read reports this.
 */
#ifndef MAILROOM_WIRE_TLS_H
#define MAILROOM_WIRE_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/certificate.h"
#include "base/err.h"

enum {
    TLS_RECORD_BYTES_MAX = 16384,    /* plaintext per record; full records cost the least CPU per byte */
    TLS_OVERHEAD_BYTES_MAX = 64,     /* per record */
    TLS_HANDSHAKE_BYTES_MAX = 16384, /* per message, such as a chain of certificates */
    TLS_BINDING_BYTES = 32
};

/* For GnuTLS. Version 1.2 also has only forward secrecy and authenticated ciphers. */
#define TLS_CIPHERS    "-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:+CHACHA20-POLY1305"
#define TLS_GROUPS     "-GROUP-ALL:+GROUP-X25519:+GROUP-SECP256R1:+GROUP-SECP384R1:+GROUP-SECP521R1:+GROUP-X448"
#define TLS_PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:" TLS_CIPHERS ":" TLS_GROUPS
#define TLS_PRIORITIES_1_2                                                                                   \
    "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:" TLS_CIPHERS ":-KX-ALL:+ECDHE-ECDSA:+ECDHE-RSA:"            \
    "-GROUP-DH-ALL:-SIGN-RSA-SHA1:-SIGN-ECDSA-SHA1"

/* ---- keys ---- */

/* A certificate with its private key, and the authorities that must have signed the peers'
 * certificates. Connections hold a reference, so the owner can replace the keys and drop his. Any
 * thread. */
struct tls_keys;

/* As PEM. */
struct tls_texts {
    const char *authorities; /* NULL: those that the system trusts */
    const char *certificate; /* with its chain; NULL: none, for clients */
    const char *key;
    bool allows_1_2; /* TLS 1.2 too; only for TLS_SERVER_OPEN */
};

/* NULL and ERR_INVALID: a text is not PEM, or the key does not belong to the certificate. */
struct tls_keys *tls_keys_new(const struct tls_texts *texts, struct err_detail *detail);
struct tls_keys *tls_keys_keep(struct tls_keys *keys);
void tls_keys_drop(struct tls_keys *keys); /* NULL is allowed */
/* Make a server with `keys` use the certificate of `others`, except for clients that ask for the first one:
 * by its host name, or by trusting only other authorities. Call it before the first connection. Takes
 * ownership of the caller's reference to `others`. */
void tls_keys_unnamed(struct tls_keys *keys, struct tls_keys *others);
/* The contents of our certificate. */
const struct certificate *tls_keys_certificate(const struct tls_keys *keys);
/* ERR_UNTRUSTED: a peer with the same authorities would not accept our certificate.
 * ERR_UNAVAILABLE: it is not valid yet, which may be the fault of the clock. */
enum err tls_keys_check(const struct tls_keys *keys, struct err_detail *detail);

/* ---- connections ---- */

struct tls;

enum tls_side {
    TLS_CLIENT,
    TLS_SERVER,         /* the peer must have a certificate */
    TLS_SERVER_FOR_ALL, /* the peer may have no certificate */
    TLS_SERVER_OPEN     /* the same for other protocols than ours: without ALPN */
};

/* For the side that dials: the expected owner of the peer's certificate. */
struct tls_expect {
    const char *cluster; /* checked against the identity in the certificate, like role */
    const char *role;
    const char *host; /* not NULL: check this host name instead */
    bool either;      /* check `host` only if the certificate has no identity */
};

enum tls_step {
    TLS_DONE,
    TLS_WANT,  /* needs more bytes from the peer: tls_feed */
    TLS_END,   /* the peer has ended the connection */
    TLS_FAILED /* the connection cannot be used any more; see tls_failure */
};

/* A growing buffer. The owner empties it by setting size to 0. */
struct tls_bytes {
    uint8_t *data;
    size_t size, capacity;
};

/* expect: only for TLS_CLIENT; copied. */
struct tls *tls_new(struct tls_keys *keys, enum tls_side side, const struct tls_expect *expect);
void tls_free(struct tls *tls); /* NULL is allowed */

/* Bytes from the peer. They must stay valid until they are all read, or until the next tls_feed. */
void tls_feed(struct tls *tls, const void *data, size_t size);
/* Bytes that were fed but not read yet. */
size_t tls_unread(const struct tls *tls);
enum tls_step tls_handshake(struct tls *tls);
/* Read at most *size bytes into `to`; *size becomes their number. */
enum tls_step tls_read(struct tls *tls, void *to, size_t *size);
/* Encrypt everything into tls_out. False: TLS_FAILED. */
bool tls_write(struct tls *tls, const void *from, size_t size);
/* Put the notice into tls_out that nothing more is written. */
void tls_end(struct tls *tls);
struct tls_bytes *tls_out(struct tls *tls);

/* After TLS_FAILED. ERR_UNTRUSTED: one side does not accept the other's certificate. */
const struct err_detail *tls_failure(const struct tls *tls);
/* The owner of the peer's certificate; all fields are empty if it has none. */
const struct identity *tls_peer(const struct tls *tls);
/* A value that only the two ends of this connection know (RFC 9266). Valid after the handshake. */
void tls_binding(const struct tls *tls, uint8_t out[TLS_BINDING_BYTES]);

#endif
