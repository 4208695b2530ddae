// SPDX-License-Identifier: Apache-2.0
/*
 * mailroom certificate: creates a cluster's own authority and the certificates of its nodes. Uses only
 * files.
 *
 *   DIR/ca.crt, ca.key       the authority; the key is only needed to sign
 *   DIR/admin.credentials    for the clients of the first administrator
 *   DIR/administrators       his public key (model/login.h)
 *   DIR/NODE/                tls.folder of a node: ca.crt, administrators; cluster.*, gateway.*, admin.*
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/certificate.h"
#include "base/marked_text.h"
#include "base/xalloc.h"
#include "client/cli/cli.h"
#include "model/login.h"

enum { NODES_MAX = 128, PATH_BYTES = 1200, FILE_BYTES_MAX = 256 * 1024 };

#define FIRST_ADMINISTRATOR "admin"

static const char *const roles[] = {"cluster", "gateway", "admin"};
enum { ROLES = sizeof roles / sizeof roles[0] };

struct node_hosts {
    char name[NAME_BYTES_MAX + 1];
    char hosts[CERTIFICATE_HOSTS_MAX][CERTIFICATE_HOST_BYTES];
    unsigned count;
};

struct nodes {
    struct node_hosts *items;
    size_t count, capacity;
};

/* --- files -------------------------------------------------------------------- */

/* Write the whole file or nothing, also across a power failure. Only its owner can read it. */
static int write_file(const struct cli *cli, const char *folder, const char *name, const char *text) {
    char path[PATH_BYTES], temporary[PATH_BYTES + 8];
    size_t size = strlen(text);
    snprintf(path, sizeof path, "%.900s/%.200s", folder, name);
    snprintf(temporary, sizeof temporary, "%s.new", path);
    int fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    errno = ENOSPC; /* if only a part is written */
    bool written = fd >= 0 && write(fd, text, size) == (ssize_t)size && fsync(fd) == 0;
    if (written && close(fd) == 0 && (errno = rename_durably(temporary, path)) == 0)
        return EXIT_DONE;
    int code = cli_failed(cli, MR_EIO, "cannot write %.400s: %s", path, strerror(errno));
    if (fd >= 0)
        unlink(temporary); /* it may contain a key */
    if (fd >= 0 && !written)
        close(fd);
    return code;
}

/* malloc'ed; NULL: see errno. */
static char *read_file(const char *folder, const char *name) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%.900s%s%.200s", folder, name[0] ? "/" : "", name);
    FILE *f = fopen(path, "re");
    if (!f)
        return NULL;
    char *text = xcalloc(FILE_BYTES_MAX + 1, 1);
    size_t size = fread(text, 1, FILE_BYTES_MAX, f);
    bool fine = !ferror(f);
    fclose(f);
    errno = fine ? ENODATA : EIO;
    char *decoded = fine && size ? marked_text_decode(text, &size, NULL) : NULL;
    explicit_bzero(text, FILE_BYTES_MAX);
    free(text);
    return decoded;
}

static int make_folder(const struct cli *cli, const char *path) {
    if (mkdir(path, 0700) == 0)
        return EXIT_DONE;
    return cli_failed(cli, errno == EEXIST ? MR_EEXISTS : MR_EIO, "cannot create folder %.400s: %s", path,
                      strerror(errno));
}

static int read_authority(const struct cli *cli, const char *dir, struct certificate_pair *out) {
    *out = (struct certificate_pair){read_file(dir, "ca.crt"), NULL};
    if (!out->certificate)
        return cli_failed(cli, MR_EIO, "cannot read %.400s/ca.crt: %s", dir, strerror(errno));
    out->key = read_file(dir, "ca.key");
    if (out->key)
        return EXIT_DONE;
    int code =
        cli_failed(cli, MR_EIO, "cannot read %.300s/ca.key, which is needed to create certificates: %s", dir,
                   strerror(errno));
    certificate_pair_free(out);
    return code;
}

static void warn_of_authority(const char *dir, const char *authorities) {
    char date[CERTIFICATE_DATE_BYTES];
    int64_t until = certificate_path_end(authorities, authorities).until;
    if (until >= time(NULL) + (int64_t)CERTIFICATE_NODE_DAYS * 86400)
        return;
    fprintf(stderr,
            "warning: the authority in %s/ca.crt ends on %s, and the new certificates end with it. Replace it: "
            "see --authority in 'mailroom certificate renew --help'\n",
            dir, certificate_date(until, date));
}

/* --- nodes ---------------------------------------------------------------------- */

/* Turns "HOST:PORT" and "[IPV6]:PORT" into the host, which is what a client compares. */
static void drop_port(char *address) {
    char *bracket = strchr(address, ']'), *colon = strchr(address, ':');
    uint64_t port;
    if (address[0] == '[' && bracket) {
        *bracket = 0;
        memmove(address, address + 1, strlen(address));
    } else if (colon && number_parse(colon + 1, &port)) {
        *colon = 0;
    }
}

/* "n1=10.0.0.1,n1.example" */
static bool parse_node(void *out, const char *value) {
    struct nodes *nodes = out;
    const char *equals = strchr(value, '=');
    size_t size = equals ? (size_t)(equals - value) : 0;
    if (!size || size > NAME_BYTES_MAX || nodes->count == NODES_MAX)
        return false;
    xgrow(&nodes->items, &nodes->capacity, nodes->count + 1, sizeof *nodes->items);
    struct node_hosts *n = &nodes->items[nodes->count++];
    *n = (struct node_hosts){0};
    memcpy(n->name, value, size);
    for (const char *at = equals + 1;; at++) {
        size = strcspn(at, ",");
        if (!size || size >= CERTIFICATE_HOST_BYTES || n->count == CERTIFICATE_HOSTS_MAX - 1)
            return false;
        memcpy(n->hosts[n->count], at, size);
        drop_port(n->hosts[n->count]);
        if (!n->hosts[n->count++][0])
            return false;
        at += size;
        if (!*at)
            return name_valid(n->name);
    }
}

static struct certificate_subject subject_of(const char *cluster, const struct node_hosts *node,
                                             const char *role) {
    struct certificate_subject s = {0};
    unsigned count = 0;
    snprintf(s.identity.cluster, sizeof s.identity.cluster, "%s", cluster);
    snprintf(s.identity.node, sizeof s.identity.node, "%s", node->name);
    snprintf(s.identity.role, sizeof s.identity.role, "%s", role);
    for (; count < node->count; count++)
        s.hosts[count] = node->hosts[count];
    if (strcmp(role, "admin") == 0 && count < CERTIFICATE_HOSTS_MAX)
        s.hosts[count] = "localhost"; /* the dashboard is often opened on the node itself */
    return s;
}

/* Write a node's three key pairs, the authorities and the administrators to DIR/NODE. */
static int write_node(const struct cli *cli, const char *dir, const char *cluster,
                      const struct node_hosts *node, const struct certificate_pair *authority) {
    char folder[PATH_BYTES], name[32];
    struct err_detail why;
    int code = EXIT_DONE;
    snprintf(folder, sizeof folder, "%.900s/%s", dir, node->name);
    for (int i = 0; i < ROLES && code == EXIT_DONE; i++) {
        struct certificate_subject subject = subject_of(cluster, node, roles[i]);
        struct certificate_pair own;
        if (certificate_sign(authority, &subject, &own, &why) != ERR_OK)
            return cli_failed(cli, (int)why.code, "%s", why.text);
        snprintf(name, sizeof name, "%s.key", roles[i]);
        code = write_file(cli, folder, name, own.key);
        snprintf(name, sizeof name, "%s.crt", roles[i]);
        if (code == EXIT_DONE)
            code = write_file(cli, folder, name, own.certificate);
        certificate_pair_free(&own);
    }
    if (code == EXIT_DONE)
        code = write_file(cli, folder, "ca.crt", authority->certificate);
    if (code != EXIT_DONE)
        return code;
    char *administrators = read_file(dir, "administrators"); /* folders of earlier releases have none */
    code = write_file(cli, folder, "administrators", administrators ? administrators : "");
    free(administrators);
    return code;
}

static int add_node(const struct cli *cli, const char *dir, const char *cluster,
                    const struct node_hosts *node, const struct certificate_pair *authority) {
    char folder[PATH_BYTES];
    snprintf(folder, sizeof folder, "%.900s/%s", dir, node->name);
    for (size_t i = 0; i < node->count; i++)
        if (strchr(node->hosts[i], '_'))
            cli_warn(cli, "%s: " TLS_NAME_RULE, node->hosts[i]);
    int code = make_folder(cli, folder);
    return code == EXIT_DONE ? write_node(cli, dir, cluster, node, authority) : code;
}

/* Read the cluster's name and the node's hosts from its certificate. */
static bool read_node(const char *dir, const char *name, struct node_hosts *out,
                      struct certificate *certificate) {
    char file[NAME_BYTES_MAX + 16];
    snprintf(file, sizeof file, "%.128s/cluster.crt", name);
    char *text = read_file(dir, file);
    gnutls_x509_crt_t crt = text ? certificate_of_text(text) : NULL;
    free(text);
    if (!crt)
        return false;
    certificate_read(crt, certificate);
    *out = (struct node_hosts){0};
    snprintf(out->name, sizeof out->name, "%s", certificate->identity.node);
    while (out->count < CERTIFICATE_HOSTS_MAX - 1 &&
           certificate_host(crt, out->count, out->hosts[out->count]))
        out->count++;
    gnutls_x509_crt_deinit(crt);
    return out->name[0] && strcmp(out->name, name) == 0;
}

/* The names of the folders that belong to nodes; malloc'ed, sorted. */
static int list_nodes(const struct cli *cli, const char *dir, struct dirent ***out) {
    int count = scandir(dir, out, NULL, alphasort);
    return count < 0 ? -cli_failed(cli, MR_EIO, "cannot read folder %.400s: %s", dir, strerror(errno))
                     : count;
}

/* --- create, add ------------------------------------------------------------------ */

/* The first administrator's public key. */
static int write_administrators(const struct cli *cli, const char *dir, const struct login_secret *secret) {
    char text[256], key[LOGIN_TEXT_BYTES];
    uint8_t bytes[USER_KEY_BYTES];
    login_public(secret, bytes);
    login_key_text(bytes, key);
    snprintf(text, sizeof text,
             "# users that may do everything, whatever the cluster's list of users says\n%s %s\n",
             FIRST_ADMINISTRATOR, key);
    return write_file(cli, dir, "administrators", text);
}

static int write_credentials(const struct cli *cli, const char *dir, const char *cluster,
                             const struct nodes *nodes, const char *authority,
                             const struct login_secret *secret) {
    size_t size = strlen(authority) + 512 + nodes->count * (CERTIFICATE_HOST_BYTES + 1), at;
    char *text = xmalloc(size), key[LOGIN_TEXT_BYTES];
    login_secret_text(secret, key);
    at = (size_t)snprintf(text, size,
                          "# for 'mailroom --credentials FILE'. Keep it secret.\n"
                          "cluster %s\nuser %s\nsecret %s\nservers ",
                          cluster, FIRST_ADMINISTRATOR, key);
    explicit_bzero(key, sizeof key);
    for (size_t i = 0; i < nodes->count; i++) {
        size_t same = 0;
        while (strcmp(nodes->items[same].hosts[0], nodes->items[i].hosts[0]) != 0)
            same++;
        if (same == i)
            at += (size_t)snprintf(text + at, size - at, "%s%s", i ? "," : "", nodes->items[i].hosts[0]);
    }
    snprintf(text + at, size - at, "\n%s", authority);
    int code = write_file(cli, dir, "admin.credentials", text);
    explicit_bzero(text, size);
    free(text);
    return code;
}

static int create_all(const struct cli *cli, const char *dir, const char *cluster,
                      const struct nodes *nodes) {
    struct certificate_pair authority;
    struct login_secret secret;
    struct err_detail why;
    int code = make_folder(cli, dir);
    if (code != EXIT_DONE)
        return code;
    if (certificate_authority(cluster, &authority, &why) != ERR_OK)
        return cli_failed(cli, (int)why.code, "%s", why.text);
    code = write_file(cli, dir, "ca.crt", authority.certificate);
    if (code == EXIT_DONE)
        code = write_file(cli, dir, "ca.key", authority.key);
    login_secret_create(&secret);
    if (code == EXIT_DONE)
        code = write_administrators(cli, dir, &secret);
    for (size_t i = 0; i < nodes->count && code == EXIT_DONE; i++)
        code = add_node(cli, dir, cluster, &nodes->items[i], &authority);
    if (code == EXIT_DONE)
        code = write_credentials(cli, dir, cluster, nodes, authority.certificate, &secret);
    login_secret_wipe(&secret);
    certificate_pair_free(&authority);
    if (code != EXIT_DONE || cli->json)
        return code == EXIT_DONE ? cli_done(cli, "folder", dir) : code;
    printf("Copy %s/NODE to each node and name it in its configuration: 'tls: { folder: ... }'.\n"
           "Clients need %s/admin.credentials.\n"
           "Keep %s/ca.key secret, on a machine without a node: with it, anyone can impersonate a node.\n"
           "You need it only to create certificates.\n",
           dir, dir, dir);
    return EXIT_DONE;
}

static int run_create(struct cli *cli, char **argv) {
    static struct positionals p;
    struct nodes nodes = {0};
    const char *cluster = NULL;
    const struct arg args[] = {
        {"--cluster", ARG_TEXT, &cluster, .expected = "the cluster's name"},
        {"--node", ARG_CUSTOM, &nodes, .expected = "NAME=HOST[,HOST...]", .parse_custom = parse_node},
        {.kind = ARG_END}};
    int code = args_exactly(cli, args, argv, &p, 1, "DIR");
    if (code == EXIT_DONE && (!cluster || !nodes.count))
        code =
            args_wrong(cli, "missing options", "expected --cluster NAME and --node NAME=HOST for each node");
    if (code == EXIT_DONE)
        code = args_name(cli, "--cluster", cluster);
    if (code == EXIT_DONE)
        code = create_all(cli, p.items[0], cluster, &nodes);
    free(nodes.items);
    return code;
}

/* The name of the cluster that DIR belongs to, from the certificate of its first node. */
static int read_cluster(const struct cli *cli, const char *dir, char out[NAME_BYTES_MAX + 1]) {
    struct dirent **entries;
    struct node_hosts node;
    struct certificate certificate;
    int count = list_nodes(cli, dir, &entries);
    out[0] = 0;
    if (count < 0)
        return -count;
    for (int i = 0; i < count; i++) {
        if (!out[0] && read_node(dir, entries[i]->d_name, &node, &certificate))
            name_copy(out, certificate.identity.cluster);
        free(entries[i]);
    }
    free(entries);
    return out[0] ? EXIT_DONE
                  : cli_failed(cli, MR_ENOTFOUND, "%.400s has no node's folder with a certificate", dir);
}

static int run_add(struct cli *cli, char **argv) {
    static struct positionals p;
    struct nodes nodes = {0};
    struct certificate_pair authority = {0};
    char cluster[NAME_BYTES_MAX + 1];
    const struct arg args[] = {
        {"--node", ARG_CUSTOM, &nodes, .expected = "NAME=HOST[,HOST...]", .parse_custom = parse_node},
        {.kind = ARG_END}};
    int code = args_exactly(cli, args, argv, &p, 1, "DIR");
    if (code == EXIT_DONE && !nodes.count)
        code = args_wrong(cli, "missing option", "expected --node NAME=HOST");
    if (code == EXIT_DONE)
        code = read_cluster(cli, p.items[0], cluster);
    if (code == EXIT_DONE)
        code = read_authority(cli, p.items[0], &authority);
    for (size_t i = 0; i < nodes.count && code == EXIT_DONE; i++)
        code = add_node(cli, p.items[0], cluster, &nodes.items[i], &authority);
    if (code == EXIT_DONE)
        warn_of_authority(p.items[0], authority.certificate);
    certificate_pair_free(&authority);
    free(nodes.items);
    return code == EXIT_DONE ? cli_done(cli, "folder", p.items[0]) : code;
}

/* --- renew -------------------------------------------------------------------------- */

static int renew_nodes(const struct cli *cli, const char *dir, const char *only,
                       const struct certificate_pair *authority) {
    struct dirent **entries;
    int count = list_nodes(cli, dir, &entries), code = EXIT_DONE, renewed = 0;
    if (count < 0)
        return -count;
    for (int i = 0; i < count; i++) {
        struct node_hosts node;
        struct certificate old;
        bool wanted = !only || strcmp(only, entries[i]->d_name) == 0;
        if (code == EXIT_DONE && wanted && read_node(dir, entries[i]->d_name, &node, &old)) {
            code = write_node(cli, dir, old.identity.cluster, &node, authority);
            renewed++;
        }
        free(entries[i]);
    }
    free(entries);
    if (code == EXIT_DONE && !renewed)
        return cli_failed(cli, MR_ENOTFOUND, "%.300s has no folder of node '%.100s' with a certificate", dir,
                          only ? only : "NAME");
    return code;
}

static void need_issuers(const char *dir, const char *node, const gnutls_x509_crt_t *authorities,
                         unsigned count, bool *needed) {
    for (int i = 0; i < ROLES; i++) {
        char file[NAME_BYTES_MAX + 16];
        snprintf(file, sizeof file, "%.128s/%s.crt", node, roles[i]);
        char *text = read_file(dir, file);
        gnutls_x509_crt_t crt = text ? certificate_of_text(text) : NULL;
        for (unsigned k = 0; crt && k < count; k++)
            needed[k] |= gnutls_x509_crt_check_issuer(crt, authorities[k]) != 0;
        gnutls_x509_crt_deinit(crt);
        free(text);
    }
}

/* The first authority in ca.crt signs. An older one is kept while any node still has a certificate
 * from it: during a renewal, nodes must accept both. */
static int drop_authorities(const struct cli *cli, const char *dir, char **pem) {
    gnutls_datum_t text = {(unsigned char *)*pem, (unsigned)strlen(*pem)}, one;
    gnutls_x509_crt_t *authorities;
    struct dirent **entries;
    unsigned count;
    int nodes = list_nodes(cli, dir, &entries);
    if (nodes < 0)
        return -nodes;
    if (gnutls_x509_crt_list_import2(&authorities, &count, &text, GNUTLS_X509_FMT_PEM, 0) < 0)
        count = 0; /* certificate_sign reports the error */
    bool *needed = xcalloc(count + 1, sizeof *needed);
    needed[0] = true;
    for (int i = 0; i < nodes; i++) {
        need_issuers(dir, entries[i]->d_name, authorities, count, needed);
        free(entries[i]);
    }
    free(entries);
    char *kept = xcalloc(text.size + 1, 1), *end = kept;
    for (unsigned i = 0; i < count; i++) {
        if (needed[i] && gnutls_x509_crt_export2(authorities[i], GNUTLS_X509_FMT_PEM, &one) >= 0) {
            end = stpcpy(end, (char *)one.data);
            gnutls_free(one.data);
        }
        gnutls_x509_crt_deinit(authorities[i]);
    }
    if (count) {
        gnutls_free(authorities);
        free(*pem);
        *pem = kept;
    } else {
        free(kept);
    }
    free(needed);
    return EXIT_DONE;
}

/* For clients: write them to DIR/ca.crt and admin.credentials. */
static int write_authorities(const struct cli *cli, const char *dir, const char *pem) {
    int code = write_file(cli, dir, "ca.crt", pem);
    char *old = code == EXIT_DONE ? read_file(dir, "admin.credentials") : NULL;
    if (!old)
        return code; /* the file may have been moved */
    char *from = strstr(old, "-----BEGIN");
    size_t head = from ? (size_t)(from - old) : strlen(old), size = head + strlen(pem) + 1;
    char *text = xmalloc(size);
    memcpy(text, old, head);
    strcpy(text + head, pem);
    code = write_file(cli, dir, "admin.credentials", text);
    explicit_bzero(text, size);
    explicit_bzero(old, head);
    free(text);
    free(old);
    return code;
}

/* Put a new authority before the old ones. All nodes must accept it before it signs their certificates. */
static int renew_authority(const struct cli *cli, const char *dir) {
    char cluster[NAME_BYTES_MAX + 1], folder[PATH_BYTES];
    struct certificate_pair new = {0};
    struct dirent **entries;
    struct err_detail why;
    int code = read_cluster(cli, dir, cluster);
    char *old = code == EXIT_DONE ? read_file(dir, "ca.crt") : NULL;
    if (code == EXIT_DONE && !old)
        code = cli_failed(cli, MR_EIO, "cannot read %.400s/ca.crt: %s", dir, strerror(errno));
    if (code == EXIT_DONE && certificate_authority(cluster, &new, &why) != ERR_OK)
        code = cli_failed(cli, (int)why.code, "%s", why.text);
    if (code == EXIT_DONE) {
        new.certificate = xrealloc(new.certificate, strlen(new.certificate) + strlen(old) + 1);
        strcat(new.certificate, old);
        code = write_file(cli, dir, "ca.key", new.key);
    }
    if (code == EXIT_DONE)
        code = write_authorities(cli, dir, new.certificate);
    int count = code == EXIT_DONE ? list_nodes(cli, dir, &entries) : 0;
    for (int i = 0; i < count; i++) {
        struct node_hosts node;
        struct certificate certificate;
        snprintf(folder, sizeof folder, "%.900s/%.200s", dir, entries[i]->d_name);
        if (code == EXIT_DONE && read_node(dir, entries[i]->d_name, &node, &certificate))
            code = write_file(cli, folder, "ca.crt", new.certificate);
        free(entries[i]);
    }
    if (count > 0)
        free(entries);
    certificate_pair_free(&new);
    free(old);
    if (code == EXIT_DONE && !cli->json)
        printf(
            "1. Copy %s/NODE to each node: the nodes accept both CAs.\n"
            "2. Put the certificates in %s/ca.crt into the credentials files of clients.\n"
            "3. Run 'mailroom certificate renew %s' and copy the folders again: the new CA is in "
            "use.\n"
            "The old one is accepted until the renewal after that.\n",
            dir, dir, dir);
    return code;
}

static int renew(const struct cli *cli, const char *dir, const char *only) {
    struct certificate_pair authority;
    int code = read_authority(cli, dir, &authority);
    if (code != EXIT_DONE)
        return code;
    code = drop_authorities(cli, dir, &authority.certificate);
    if (code == EXIT_DONE)
        code = renew_nodes(cli, dir, only, &authority);
    if (code == EXIT_DONE)
        code = write_authorities(cli, dir, authority.certificate);
    if (code == EXIT_DONE)
        warn_of_authority(dir, authority.certificate);
    certificate_pair_free(&authority);
    return code;
}

static int run_renew(struct cli *cli, char **argv) {
    static struct positionals p;
    const char *only = NULL;
    bool authority = false;
    const struct arg args[] = {{"--node", ARG_TEXT, &only, .expected = "a node's name"},
                               {"--authority", ARG_FLAG, &authority},
                               {.kind = ARG_END}};
    int code = args_exactly(cli, args, argv, &p, 1, "DIR");
    if (code == EXIT_DONE && only && authority)
        code = args_wrong(cli, "--authority", "is for all nodes, expected no --node");
    if (code == EXIT_DONE)
        code = authority ? renew_authority(cli, p.items[0]) : renew(cli, p.items[0], only);
    return code == EXIT_DONE ? cli_done(cli, "folder", p.items[0]) : code;
}

const struct command command_certificate_create = {
    "certificate create", "DIR --cluster NAME --node NAME=HOST[,HOST...] ...",
    "create the certificates of a new cluster\n"
    "DIR is created with a CA, a folder for each node, and a credentials file for clients.\n"
    "HOST is a name or an address of the node, without a port.\n",
    run_create};
const struct command command_certificate_add = {
    "certificate add", "DIR --node NAME=HOST[,HOST...]",
    "create the certificates of another node\nNeeds DIR/ca.key.\n", run_add};
const struct command command_certificate_renew = {
    "certificate renew", "DIR [--node NAME | --authority]",
    "replace the certificates of all nodes, or of one\n"
    "They are valid for a year. Copy the folder to the node, which reads it by itself:\n"
    "connections stay open. Needs DIR/ca.key.\n"
    "  --authority  create a new CA, for example if DIR/ca.key was leaked. The nodes'\n"
    "               certificates stay; the next renewal replaces them.\n",
    run_renew};
