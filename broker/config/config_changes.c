// SPDX-License-Identifier: Apache-2.0
/* Which processes use which setting. One that is missing here concerns all of them. */
#include <string.h>

#include "config/config.h"

struct use {
    size_t offset, size;
    unsigned effects;
};

#define USE(field, effects)                                                                                  \
    { offsetof(struct config, field), sizeof((struct config *)0)->field, effects }

/* An amqp process gets its limits and the watchdog's time from the supervisor (struct child_terms). */
static const struct use uses[] = {
    USE(zone, CONFIG_CONTROLLER),
    USE(site, CONFIG_CONTROLLER),
    USE(upgrade_from, 0),
    USE(upgrade_grace, 0),
    USE(upgrade_trial, CONFIG_CONTROLLER),
    USE(shards, 0), /* the data folder fixes it */
    USE(log, 0),    /* all read it from the board */
    USE(listen_client, CONFIG_GATEWAY | CONFIG_ADMIN | CONFIG_AMQP | CONFIG_CONNECTIONS),
    USE(listen_cluster, CONFIG_CONTROLLER | CONFIG_SHARD | CONFIG_ADMIN),
    USE(listen_admin, CONFIG_ADMIN),
    USE(listen_amqp, CONFIG_AMQP),
    USE(listen_amqp_plain, CONFIG_AMQP),
    USE(listen_admin_plain, CONFIG_ADMIN),
    USE(amqp_default_port, 0),
    USE(gateways, CONFIG_CONTROLLER | CONFIG_GATEWAY),
    USE(amqp_processes, CONFIG_AMQP),
    USE(share_core, 0),
    USE(publish_timeout, CONFIG_AMQP),
    USE(consumer_timeout, CONFIG_GATEWAY | CONFIG_SHARD),
    USE(amqp_heartbeat, CONFIG_AMQP),
    USE(close_when_cut_off, 0),
    USE(tls_always, CONFIG_ADMIN | CONFIG_AMQP),
    USE(listen_admin_insecure, CONFIG_ADMIN),
    USE(rabbitmq_version, CONFIG_ADMIN | CONFIG_AMQP),
    USE(advertise_client, CONFIG_CONTROLLER | CONFIG_ADMIN),
    USE(advertise_cluster, CONFIG_CONTROLLER | CONFIG_ADMIN),
    USE(advertise_admin, CONFIG_CONTROLLER | CONFIG_ADMIN),
    USE(open_start_page, CONFIG_ADMIN),
    USE(admin_names, CONFIG_ADMIN),
    USE(admin_names_count, CONFIG_ADMIN),
    USE(initial_count, CONFIG_CONTROLLER),
    USE(join_count, CONFIG_CONTROLLER),
    USE(heartbeat, CONFIG_CONTROLLER),
    USE(timeout, CONFIG_CONTROLLER | CONFIG_GATEWAY | CONFIG_SHARD),
    USE(replace_after, CONFIG_CONTROLLER),
    USE(rebuild_grace, CONFIG_CONTROLLER),
    USE(avoid_sick_nodes, CONFIG_CONTROLLER),
    USE(watchdog, CONFIG_ROLES & ~CONFIG_AMQP),
    USE(message_bytes_max, CONFIG_GATEWAY),
    USE(memory_bytes_max, CONFIG_CONTROLLER | CONFIG_GATEWAY | CONFIG_SHARD),
    USE(segment_bytes, CONFIG_SHARD),
    USE(scrub_rate, CONFIG_CONTROLLER | CONFIG_SHARD),
    USE(scrub_rest, CONFIG_CONTROLLER | CONFIG_SHARD),
    USE(tls_certificate, CONFIG_GATEWAY | CONFIG_ADMIN | CONFIG_AMQP),
    USE(tls_key, CONFIG_GATEWAY | CONFIG_ADMIN | CONFIG_AMQP),
    USE(insecure, 0),
};

/* Equal values have equal bytes, because both come from config_parse. */
static bool differ(const void *a, const void *b, size_t size) {
    return size && memcmp(a, b, size) != 0;
}

unsigned config_changes(const struct config *from, const struct config *to) {
    struct config rest = *from;
    unsigned effects = config_insecure(from) != config_insecure(to) ? CONFIG_CONTROLLER : 0;
    if (config_has_plain_ports(from) != config_has_plain_ports(to))
        effects |= CONFIG_CONTROLLER;
    if (from->listen_amqp.text[0] && !to->listen_amqp.text[0])
        effects |= CONFIG_CONNECTIONS;
    for (const struct use *u = uses; u < uses + sizeof uses / sizeof *uses; u++) {
        if (differ((const char *)from + u->offset, (const char *)to + u->offset, u->size))
            effects |= u->effects;
        memcpy((char *)&rest + u->offset, (const char *)to + u->offset, u->size);
    }
    if (!(effects & CONFIG_CONTROLLER) && /* so the counts are equal */
        (differ(from->initial, to->initial, to->initial_count * sizeof *to->initial) ||
         differ(from->join, to->join, to->join_count * sizeof *to->join)))
        effects |= CONFIG_CONTROLLER;
    rest.initial = to->initial;
    rest.join = to->join;
    return differ(&rest, to, sizeof rest) ? CONFIG_ROLES | CONFIG_CONNECTIONS : effects;
}

unsigned config_role(const char *role) {
    static const char *const roles[] = {"controller", "gateway", "shard", "admin", "amqp"};
    for (unsigned i = 0; i < sizeof roles / sizeof *roles; i++)
        if (strcmp(role, roles[i]) == 0)
            return 1u << i;
    return 0;
}
