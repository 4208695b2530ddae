// SPDX-License-Identifier: Apache-2.0
#include <netdb.h>
#include <stdio.h>

#include "wire/link_private.h"

/* nng passes even numeric addresses to getaddrinfo with AI_ADDRCONFIG. */
enum { NO_SUCH_FAMILY = NNG_ESYSERR + EAI_ADDRFAMILY };

const char *wire_text(int nng_error) {
    return nng_error == NO_SUCH_FAMILY ? "this host has no IPv6 address besides ::1; use an IPv4 address"
                                       : nng_strerror(nng_error);
}

bool wire_mapped_url(int nng_error, const char *url, char out[LINK_PEER_BYTES]) {
    char host[16], port[6];
    if (nng_error != NO_SUCH_FAMILY || sscanf(url, "tcp://%15[0-9.]:%5[0-9]", host, port) != 2)
        return false;
    snprintf(out, LINK_PEER_BYTES, "tcp://[::ffff:%s]:%s", host, port);
    return true;
}

bool wire_loopback_url(int nng_error, const char *url, char out[LINK_PEER_BYTES]) {
    char port[6];
    if (nng_error != NO_SUCH_FAMILY || sscanf(url, "tcp://[::]:%5[0-9]", port) != 1)
        return false;
    snprintf(out, LINK_PEER_BYTES, "tcp://127.0.0.1:%s", port);
    return true;
}

/* NNG_ENOENT: an ipc path does not exist, so nothing listens there. */
enum link_cause wire_cause(int nng_error) {
    switch (nng_error) {
    case NNG_ECONNREFUSED:
    case NNG_ENOENT:
        return LINK_END_REFUSED;
    case NNG_ETIMEDOUT:
        return LINK_END_TIMEOUT;
    case NNG_ECLOSED:
    case NNG_ECONNSHUT:
    case NNG_ECONNRESET:
    case NNG_ECONNABORTED:
        return LINK_END_PEER;
    default:
        return LINK_END_FAILED;
    }
}

enum err wire_code(int nng_error) {
    switch (nng_error) {
    case NNG_ETIMEDOUT:
        return ERR_TIMEOUT;
    case NNG_EPEERAUTH:
    case NNG_ECRYPTO:
    case NNG_EPERM:
        return ERR_DENIED;
    case NNG_EADDRINVAL:
    case NNG_EINVAL:
    case NNG_ENOTSUP:
        return ERR_INVALID;
    case NNG_ENOMEM:
    case NNG_ENOFILES:
        return ERR_UNAVAILABLE;
    default:
        return ERR_CLOSED;
    }
}
