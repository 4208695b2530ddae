// SPDX-License-Identifier: Apache-2.0
#include "config/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool address_is_numeric(const char *host) {
    struct in6_addr any;
    return inet_pton(AF_INET, host, &any) == 1 || inet_pton(AF_INET6, host, &any) == 1;
}

bool address_is_loopback(const char *host) {
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, host, &four) == 1)
        return ntohl(four.s_addr) >> 24 == 127;
    if (inet_pton(AF_INET6, host, &six) == 1)
        return IN6_IS_ADDR_LOOPBACK(&six);
    return strcmp(host, "localhost") == 0;
}

bool address_is_wildcard(const char *host) {
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, host, &four) == 1)
        return four.s_addr == htonl(INADDR_ANY);
    return inet_pton(AF_INET6, host, &six) == 1 && IN6_IS_ADDR_UNSPECIFIED(&six);
}

bool address_name_matches(const char *pattern, const char *name) {
    for (; *pattern; pattern++) {
        size_t size = *pattern == '*' ? strcspn(name, ".")
                                      : tolower((unsigned char)*pattern) == tolower((unsigned char)*name);
        if (!size)
            return false;
        name += size;
    }
    return !*name;
}

void address_local(const struct config_address *listen, unsigned above, char *out, size_t size) {
    bool six = strchr(listen->host, ':');
    /* Not ::1, which nng refuses on a host with only IPv4. For ::, a link picks the family. */
    const char *host = !address_is_wildcard(listen->host) ? listen->host : six ? "::" : "127.0.0.1";
    snprintf(out, size, six ? "[%s]:%u" : "%s:%u", host, listen->port + above);
}

bool address_parse(const char *text, struct config_address *out) {
    const char *colon = strrchr(text, ':');
    size_t digits = colon ? strspn(colon + 1, "0123456789") : 0;
    if (digits == 0 || digits > 5 || colon[1 + digits] != 0)
        return false;
    long port = strtol(colon + 1, NULL, 10);
    if (port < 1 || port > UINT16_MAX)
        return false;
    out->port = (uint16_t)port;

    /* letters, digits, dots, dashes and underscores; an IPv6 address only between brackets */
    size_t size = (size_t)(colon - text);
    bool bracketed = size > 2 && text[0] == '[' && text[size - 1] == ']';
    if (bracketed)
        size -= 2;
    if (size == 0 || size > CONFIG_HOST_BYTES_MAX)
        return false;
    memcpy(out->host, bracketed ? text + 1 : text, size);
    out->host[size] = 0;
    bool valid =
        strspn(out->host, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-_") == size;
    struct in6_addr six;
    if (bracketed)
        valid = inet_pton(AF_INET6, out->host, &six) == 1;
    if (valid)
        strcpy(out->text, text);
    return valid;
}

uint64_t address_network(const char *peer) {
    struct config_address a;
    struct in_addr four;
    struct in6_addr six;
    uint64_t network = 0;
    if (!address_parse(peer, &a))
        return 0;
    if (inet_pton(AF_INET, a.host, &four) == 1)
        return four.s_addr;
    if (inet_pton(AF_INET6, a.host, &six) == 1)
        memcpy(&network, IN6_IS_ADDR_V4MAPPED(&six) ? &six.s6_addr[8] : &six.s6_addr[0], sizeof network);
    return network;
}

bool address_hosts_overlap(const char *a, const char *b) {
    return address_is_wildcard(a) || address_is_wildcard(b) || strcmp(a, b) == 0;
}

bool address_is_local(const char *peer) {
    struct config_address a;
    return address_parse(peer, &a) &&
           (address_is_loopback(a.host) || strncmp(a.host, "::ffff:127.", 11) == 0);
}
