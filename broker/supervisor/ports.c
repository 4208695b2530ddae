// SPDX-License-Identifier: Apache-2.0
#include "supervisor/ports.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "config/address.h"

enum { PORTS_RETRY_MS = 50, TCP_STATE_LISTEN = 10 /* in /proc/net/tcp */ };

/* ---- the process that uses a port ---- */

/* digits: an address of /proc/net/tcp or tcp6, which has words of 32 bits in this machine's byte order. */
static bool overlaps(const char *digits, const char *host) {
    struct in6_addr a = {0};
    char text[INET6_ADDRSTRLEN] = "";
    int words =
        sscanf(digits, "%8x%8x%8x%8x", &a.s6_addr32[0], &a.s6_addr32[1], &a.s6_addr32[2], &a.s6_addr32[3]);
    if (words == 1 || IN6_IS_ADDR_V4MAPPED(&a))
        inet_ntop(AF_INET, &a.s6_addr32[words == 1 ? 0 : 3], text, sizeof text);
    else
        inet_ntop(AF_INET6, &a, text, sizeof text);
    return address_hosts_overlap(text, host);
}

/* The socket that listens on the port, at this address or at all; 0: not found. */
static unsigned long listening_inode(const char *table, const char *host, unsigned port) {
    char line[512], digits[33];
    unsigned long found = 0, inode;
    FILE *f = fopen(table, "re");
    while (f && !found && fgets(line, sizeof line, f)) {
        unsigned at, state;
        if (sscanf(line, " %*d: %32[0-9A-F]:%x %*s %x %*s %*s %*s %*s %*s %lu", digits, &at, &state,
                   &inode) == 4 &&
            at == port && state == TCP_STATE_LISTEN && overlaps(digits, host))
            found = inode;
    }
    if (f)
        fclose(f);
    return found;
}

static bool has_socket(const char *pid, unsigned long inode) {
    char path[300], socket_name[64], target[64];
    snprintf(path, sizeof path, "/proc/%.20s/fd", pid);
    snprintf(socket_name, sizeof socket_name, "socket:[%lu]", inode);
    DIR *dir = opendir(path);
    bool has = false;
    for (struct dirent *entry; dir && !has && (entry = readdir(dir));) {
        ssize_t n = readlinkat(dirfd(dir), entry->d_name, target, sizeof target - 1);
        target[n > 0 ? n : 0] = 0;
        has = strcmp(target, socket_name) == 0;
    }
    if (dir)
        closedir(dir);
    return has;
}

/* " by NAME (pid N)", or "" if the process is not visible. */
static void name_port_user(const char *host, unsigned port, char *out, size_t size) {
    unsigned long inode = listening_inode("/proc/net/tcp", host, port);
    out[0] = 0;
    if (!inode)
        inode = listening_inode("/proc/net/tcp6", host, port);
    DIR *dir = inode ? opendir("/proc") : NULL;
    for (struct dirent *entry; dir && !out[0] && (entry = readdir(dir));) {
        char path[64], name[32] = "";
        if (atoi(entry->d_name) <= 0 || !has_socket(entry->d_name, inode))
            continue;
        snprintf(path, sizeof path, "/proc/%.20s/comm", entry->d_name);
        FILE *f = fopen(path, "re");
        if (f && fgets(name, sizeof name, f))
            name[strcspn(name, "\n")] = 0;
        if (f)
            fclose(f);
        snprintf(out, size, " by %s (pid %.20s)", name, entry->d_name);
    }
    if (dir)
        closedir(dir);
}

/* ---- checks ---- */

enum { LOOKUP_FAILED = -1 };

/* Returns 0, LOOKUP_FAILED or an errno value.
 * The socket is bound but does not listen, so nobody can connect. */
static int try_port(const char *host, unsigned port) {
    char service[16];
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *address;
    int on = 1, error = 0;
    snprintf(service, sizeof service, "%u", port);
    if (getaddrinfo(host, service, &hints, &address) != 0)
        return LOOKUP_FAILED;
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, address->ai_addr, address->ai_addrlen) != 0)
        error = errno;
    if (fd >= 0)
        close(fd);
    freeaddrinfo(address);
    return error;
}

static enum err wait_port(const struct config_address *address, unsigned port, const char *setting,
                          int *left_ms, struct err_detail *detail) {
    char holder[96] = "";
    int error;
    while ((error = try_port(address->host, port)) != 0 && *left_ms > 0) {
        poll(NULL, 0, PORTS_RETRY_MS); /* there is no event when a port becomes free */
        *left_ms -= PORTS_RETRY_MS;
    }
    if (error == 0)
        return ERR_OK;
    if (error == LOOKUP_FAILED)
        return err_set(detail, ERR_BUSY, "cannot listen on %.80s port %u (%s): the lookup of that name fails",
                       address->host, port, setting);
    if (error == EADDRINUSE)
        name_port_user(address->host, port, holder, sizeof holder);
    return err_set(detail, ERR_BUSY, "cannot listen on %.80s port %u (%s): %s%s", address->host, port,
                   setting, error == EADDRINUSE ? "in use" : strerror(error), holder);
}

/* A port that the configuration lacks is skipped. */
static enum err wait_address(const struct config_address *address, const char *setting, int *left_ms,
                             struct err_detail *detail) {
    return address->text[0] ? wait_port(address, address->port, setting, left_ms, detail) : ERR_OK;
}

static enum err wait_child(const struct config *config, const char *role, unsigned index, int *left_ms,
                           struct err_detail *detail) {
    const struct config_address *cluster = &config->listen_cluster;
    char setting[64];
    if (strcmp(role, "gateway") == 0)
        return wait_address(&config->listen_client, "listen.client", left_ms, detail);
    if (strcmp(role, "admin") == 0) {
        enum err e = wait_address(&config->listen_admin, "listen.admin", left_ms, detail);
        return e ? e : wait_address(&config->listen_admin_plain, "listen.admin_plain", left_ms, detail);
    }
    if (strcmp(role, "amqp") == 0) {
        enum err e = wait_address(&config->listen_amqp, "listen.amqp", left_ms, detail);
        return e ? e : wait_address(&config->listen_amqp_plain, "listen.amqp_plain", left_ms, detail);
    }
    if (strcmp(role, "controller") == 0)
        return wait_port(cluster, cluster->port, "listen.cluster", left_ms, detail);
    snprintf(setting, sizeof setting, "shard %u, after the port of listen.cluster", index);
    return wait_port(cluster, cluster->port + 1 + index, setting, left_ms, detail);
}

/* Of a name's addresses, take one that this host has, and a loopback address only if there is no other. */
static void look_up(struct config_address *address) {
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE}, *found;
    char host[sizeof address->host] = "";
    int best = -1;
    if (address_is_wildcard(address->host) && try_port(address->host, 0) == EAFNOSUPPORT)
        strcpy(address->host, "0.0.0.0"); /* on a kernel without IPv6, these are all addresses */
    if (!address->host[0] || getaddrinfo(address->host, NULL, &hints, &found) != 0)
        return; /* ports_wait_child reports it */
    for (const struct addrinfo *a = found; a; a = a->ai_next) {
        if (getnameinfo(a->ai_addr, a->ai_addrlen, host, sizeof host, NULL, 0, NI_NUMERICHOST) != 0)
            continue;
        /* 127.0.0.1 before ::1, which nng cannot dial on a host with only IPv4 */
        int rank = try_port(host, 0) != 0       ? 0
                   : !address_is_loopback(host) ? 3
                                                : 1 + (a->ai_family == AF_INET);
        if (rank > best) {
            best = rank;
            memcpy(address->host, host, sizeof host);
        }
    }
    freeaddrinfo(found);
}

#define LISTENERS(config)                                                                                    \
    {                                                                                                        \
        &(config)->listen_client, &(config)->listen_cluster, &(config)->listen_admin,                        \
            &(config)->listen_amqp, &(config)->listen_amqp_plain, &(config)->listen_admin_plain              \
    }
enum { LISTENERS_COUNT = 6 };

/* Each name once, because a lookup can take many seconds. */
void ports_look_up(struct config *config) {
    const struct config before = *config;
    const struct config_address *named[] = LISTENERS(&before);
    struct config_address *all[] = LISTENERS(config);
    for (size_t i = 0; i < LISTENERS_COUNT; i++) {
        size_t same = 0;
        while (strcmp(named[same]->host, named[i]->host) != 0)
            same++;
        if (same < i)
            memcpy(all[i]->host, all[same]->host, sizeof all[i]->host);
        else
            look_up(all[i]);
    }
}

static void log_names(const struct config *config, const struct config *numeric) {
    static const char *const keys[] = {"client", "cluster", "admin", "amqp", "amqp_plain", "admin_plain"};
    const struct config_address *named[] = LISTENERS(config), *bound[] = LISTENERS(numeric);
    for (size_t i = 0; i < LISTENERS_COUNT; i++)
        if (address_is_loopback(bound[i]->host) && !address_is_loopback(named[i]->host))
            log_warn("listen.%s: %s is the loopback address %s here (see /etc/hosts), so other hosts cannot "
                     "connect; listen on 0.0.0.0 and put the name into 'advertise'",
                     keys[i], named[i]->host, bound[i]->host);
        else if (strcmp(named[i]->host, bound[i]->host) != 0)
            log_info("listen.%s: %s has the address %s", keys[i], named[i]->host, bound[i]->host);
}

bool ports_has_listener(const struct config_address *a) {
    return listening_inode("/proc/net/tcp", a->host, a->port) || listening_inode("/proc/net/tcp6", a->host, a->port);
}

void ports_drop_amqp(struct config *config) {
    char holder[96] = "";
    const struct config_address *a = &config->listen_amqp;
    if (!config->amqp_default_port || !a->text[0] || try_port(a->host, a->port) == 0)
        return;
    name_port_user(a->host, a->port, holder, sizeof holder);
    log_warn("AMQP is off, because port %u is in use%s; 'listen: { amqp: HOST:PORT }' chooses another one",
             a->port, holder);
    config->listen_amqp = (struct config_address){0};
}

enum err ports_wait_child(const struct config *config, const char *role, unsigned index,
                          struct err_detail *detail) {
    int left_ms = PORTS_WAIT_MS;
    return wait_child(config, role, index, &left_ms, detail);
}

enum err ports_wait(const struct config *named, struct err_detail *detail) {
    struct config numeric = *named, *config = &numeric;
    ports_look_up(config);
    log_names(named, config);
    int left_ms = PORTS_WAIT_MS;
    enum err e = wait_child(config, "gateway", 0, &left_ms, detail);
    if (!e)
        e = wait_child(config, "controller", 0, &left_ms, detail);
    for (unsigned i = 0; !e && i < config->shards; i++)
        e = wait_child(config, "shard", i, &left_ms, detail);
    if (!e)
        e = wait_child(config, "admin", 0, &left_ms, detail);
    return e || !config->listen_amqp.text[0] ? e : wait_child(config, "amqp", 0, &left_ms, detail);
}
