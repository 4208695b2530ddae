// SPDX-License-Identifier: Apache-2.0
/* mailroom certificate show: prints a certificate from a file or of a running node. */
#include <errno.h>
#include <gnutls/gnutls.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/certificate.h"
#include "base/marked_text.h"
#include "client/cli/cli.h"

static int show(const struct cli *cli, gnutls_x509_crt_t crt) {
    struct certificate c;
    char date[2][CERTIFICATE_DATE_BYTES], host[CERTIFICATE_HOST_BYTES], issuer[256] = "";
    size_t size = sizeof issuer;
    json_t *hosts = json_array();
    certificate_read(crt, &c);
    gnutls_x509_crt_get_issuer_dn(crt, issuer, &size);
    for (unsigned i = 0; certificate_host(crt, i, host); i++)
        json_array_append_new(hosts, json_string(host));
    certificate_date(c.from, date[0]);
    certificate_date(c.until, date[1]);
    if (cli->json)
        return json_print(json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:o}", "cluster", c.identity.cluster,
                                    "node", c.identity.node, "role", c.identity.role, "issuer", issuer,
                                    "from", date[0], "until", date[1], "hosts", hosts));
    if (c.identity.node[0])
        printf("node     %s\nrole     %s\ncluster  %s\n", c.identity.node, c.identity.role,
               c.identity.cluster);
    for (size_t i = 0; i < json_array_size(hosts); i++)
        printf("host     %s\n", json_string_value(json_array_get(hosts, i)));
    printf("issuer   %s\nvalid    from %s until %s\n", issuer, date[0], date[1]);
    json_decref(hosts);
    return EXIT_DONE;
}

/* ---- from a file ---- */

static int from_file(const struct cli *cli, const char *path, gnutls_x509_crt_t *out) {
    gnutls_datum_t text;
    if (gnutls_load_file(path, &text) < 0)
        return cli_failed(cli, MR_EIO, "cannot read %.400s: %s", path, strerror(errno));
    char *decoded = marked_text_decode(text.data, &(size_t){text.size}, NULL);
    *out = certificate_of_text(decoded ? decoded : "");
    free(decoded);
    gnutls_free(text.data);
    return *out ? EXIT_DONE
                : cli_failed(cli, MR_EINVALID, "%.400s has no certificate, expected a file in PEM format",
                             path);
}

/* ---- from a node ---- */

/* "HOST:PORT" or "[V6]:PORT". */
static bool split(const char *address, char host[256], const char **port) {
    bool bracket = *address == '[';
    const char *colon = strrchr(address, ':');
    size_t size = colon ? (size_t)(colon - address) : 0;
    if (size <= 2u * bracket || size > 255 || (bracket && colon[-1] != ']'))
        return false;
    snprintf(host, 256, "%.*s", (int)size - 2 * bracket, address + bracket);
    *port = colon + 1;
    return **port && (*port)[strspn(*port, "0123456789")] == 0;
}

static int dial(const struct cli *cli, const char *address, const char *host, const char *port, int *out) {
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found, *a;
    struct timeval limit = {cli->timeout_ms / 1000, cli->timeout_ms % 1000 * 1000};
    int fd = -1, rc = getaddrinfo(host, port, &hints, &found);
    if (rc != 0)
        return cli_failed(cli, MR_EINVALID, "%.200s: %s", address, gai_strerror(rc));
    for (a = found; a && fd < 0; a = a->ai_next) {
        fd = socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit); /* applies to connect, too */
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
        if (connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
            int error = errno;
            close(fd);
            errno = error;
            fd = -1;
        }
    }
    freeaddrinfo(found);
    *out = fd;
    return fd >= 0
               ? EXIT_DONE
               : cli_failed(cli, errno == EINPROGRESS ? MR_ETIMEOUT : MR_EIO, "cannot connect to %.200s: %s",
                            address, errno == EINPROGRESS ? "no answer in time" : strerror(errno));
}

/* Accept any certificate, because it is only printed. */
static int handshake(const struct cli *cli, const char *address, int fd, gnutls_x509_crt_t *out) {
    static gnutls_datum_t protocols[] = {{(unsigned char *)"mailroom/1", 10},
                                         {(unsigned char *)"http/1.1", 8}};
    gnutls_certificate_credentials_t none;
    gnutls_session_t session;
    unsigned count = 0;
    int rc;
    gnutls_certificate_allocate_credentials(&none);
    gnutls_init(&session, GNUTLS_CLIENT);
    gnutls_set_default_priority(session);
    gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, none);
    gnutls_alpn_set_protocols(session, protocols, 2, 0);
    gnutls_transport_set_int(session, fd);
    gnutls_handshake_set_timeout(session, (unsigned)cli->timeout_ms);
    do
        rc = gnutls_handshake(session);
    while (rc == GNUTLS_E_INTERRUPTED);
    const gnutls_datum_t *chain = rc < 0 ? NULL : gnutls_certificate_get_peers(session, &count);
    gnutls_x509_crt_init(out);
    if (rc == 0 && (!count || gnutls_x509_crt_import(*out, chain, GNUTLS_X509_FMT_DER) < 0))
        rc = GNUTLS_E_NO_CERTIFICATE_FOUND;
    gnutls_deinit(session);
    gnutls_certificate_free_credentials(none);
    if (rc == 0)
        return EXIT_DONE;
    gnutls_x509_crt_deinit(*out);
    return cli_failed(cli, MR_EPROTOCOL, "%.200s does not answer with TLS: %s", address, gnutls_strerror(rc));
}

static int from_node(const struct cli *cli, const char *address, gnutls_x509_crt_t *out) {
    char host[256];
    const char *port;
    int fd = -1, code;
    if (!split(address, host, &port))
        return args_wrong(cli, address, "expected an existing file or HOST:PORT");
    code = dial(cli, address, host, port, &fd);
    if (code != EXIT_DONE)
        return code;
    code = handshake(cli, address, fd, out);
    close(fd);
    return code;
}

static int run(struct cli *cli, char **argv) {
    static struct positionals p;
    gnutls_x509_crt_t crt;
    int code = args_exactly(cli, NULL, argv, &p, 1, "FILE or HOST:PORT");
    if (code != EXIT_DONE)
        return code;
    bool file = access(p.items[0], F_OK) == 0 || !strchr(p.items[0], ':');
    code = file ? from_file(cli, p.items[0], &crt) : from_node(cli, p.items[0], &crt);
    if (code != EXIT_DONE)
        return code;
    code = show(cli, crt);
    gnutls_x509_crt_deinit(crt);
    return code;
}

const struct command command_certificate_show = {
    "certificate show", "FILE|HOST:PORT",
    "show the owner of a certificate and when it expires\n"
    "With HOST:PORT, shows the certificate that a running node uses there.\n",
    run};
