// SPDX-License-Identifier: Apache-2.0
#include <stdint.h>
#include <string.h>

#include "config/address.h"

/* own: the cluster address. The shards use the ports after it. */
static bool in_cluster_range(const struct config_address *own, const struct config_address *a,
                             unsigned shards) {
    return address_hosts_overlap(own->host, a->host) && a->port >= own->port && a->port <= own->port + shards;
}

enum err config_check_ports(const struct config *c, unsigned shards, struct err_detail *detail) {
    unsigned last = c->listen_cluster.port + shards;
    if (last > UINT16_MAX)
        return err_set(
            detail, ERR_INVALID,
            "cluster port %u is too high: %u shards use the ports after it, up to %u, expected at most 65535",
            c->listen_cluster.port, shards, last);
    static const char *const names[] = {"client", "admin", "amqp", "amqp_plain", "admin_plain"};
    const struct config_address *others[] = {&c->listen_client, &c->listen_admin, &c->listen_amqp,
                                             &c->listen_amqp_plain, &c->listen_admin_plain};
    for (unsigned i = 0; i < sizeof others / sizeof *others; i++) {
        if (!others[i]->text[0])
            continue;
        if (in_cluster_range(&c->listen_cluster, others[i], shards))
            return err_set(
                detail, ERR_INVALID,
                "%s port %u is not available: ports %u to %u are for the cluster port and its %u shards",
                names[i], others[i]->port, c->listen_cluster.port, last, shards);
        for (unsigned k = 0; k < i; k++)
            if (others[k]->port == others[i]->port && address_hosts_overlap(others[k]->host, others[i]->host))
                return err_set(detail, ERR_INVALID, "%s and %s port are both %u, expected different ports",
                               names[k], names[i], others[i]->port);
    }
    /* A wildcard cannot be advertised, which is reported elsewhere. It says nothing about other nodes. */
    for (size_t i = 0; i < c->initial_count && !address_is_wildcard(c->advertise_cluster.host); i++)
        if (strcmp(c->initial[i].name, c->node) != 0 &&
            in_cluster_range(&c->advertise_cluster, &c->initial[i].address, shards))
            return err_set(
                detail, ERR_INVALID,
                "node %.64s has port %u, but ports %u to %u belong to this node's cluster port and its %u "
                "shards",
                c->initial[i].name, c->initial[i].address.port, c->listen_cluster.port, last, shards);
    return ERR_OK;
}
