// SPDX-License-Identifier: Apache-2.0
/* From AMQP names to mailboxes and exchanges. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/level.h"
#include "base/rng.h"
#include "gateway/core/map.h"
#include "model/queue_names.h"

static struct map map = {.level = RELEASE_LEVEL};
static struct map_resolved resolved;

static struct map_mailbox *create(const char *name, const char *declared) {
    static uint64_t id;
    struct mailbox_settings settings = {.partitions = 1};
    snprintf(settings.declared_name, sizeof settings.declared_name, "%s", declared);
    struct map_mailbox *box = map_mailbox_put(&map, ++id, name, &settings);
    cr_assert(box, "'%s' is no name", name);
    return box;
}

static struct map_mailbox *declare(const char *address) {
    struct map_mailbox *box = map_resolve(&map, address, &resolved);
    return box ? box : create(resolved.mailbox, strchr(address, ':') + 1);
}

/* From pieces that make collisions likely. */
static void draw_name(struct rng *rng, char out[ROUTE_NAME_BYTES]) {
    static const char *const pieces[] = {"a",     ":", "_3a", "/",  "_2f",  "%61",
                                         "vh.a.", ".", "_2e", "_-", "\xc3", "_7fc3"};
    size_t size = rng_below(rng, 8) ? 0 : 122;
    memset(out, 'x', size);
    for (uint64_t n = 1 + rng_below(rng, 3); n > 0; n--)
        size += (size_t)snprintf(out + size, ROUTE_NAME_BYTES - size, "%s",
                                 pieces[rng_below(rng, sizeof pieces / sizeof *pieces)]);
}

Test(resolve, older_mailboxes_keep_every_name) {
    static const char *const names[] = {":a:b", ":a_3ab", ":%61_3ab", ":/queues/a_3ab", ":a_3ab/eu"};
    struct map_mailbox *older = create("a_3ab", "");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        cr_assert_eq(map_resolve(&map, names[i], &resolved), older, "%s", names[i]);
    cr_assert_str_eq(resolved.subscription, "eu");
}

Test(resolve, a_slash_names_only_a_subscription_that_exists) {
    struct map_mailbox *box = declare(":a"), *hosted = declare("vh.v.:a");
    map_subscription_put(box, "eu");
    map_subscription_put(hosted, "eu");
    cr_assert_eq(declare(":a/eu"), box);
    cr_assert_str_eq(declare(":a/us")->name, "a_2fus");
    cr_assert_eq(declare("vh.v.:a/eu"), hosted);
    cr_assert_neq(declare(":vh.v.a/eu"), hosted);
    cr_assert_neq(declare(":%76h.v.a/eu"), hosted);
}

Test(resolve, two_names_never_share_a_new_mailbox) {
    struct rng rng = {1};
    char name[ROUTE_NAME_BYTES], address[ROUTE_ADDRESS_BYTES];
    for (int i = 0; i < 10000; i++) {
        const char *prefix = i % 2 ? "vh.a." : "";
        draw_name(&rng, name);
        route_address(prefix, name, address);
        const struct map_mailbox *box = declare(address);
        cr_assert(strcmp(box->settings.declared_name, name) == 0 &&
                      route_prefix_size(box->name) == strlen(prefix),
                  "%s reaches %s", address, box->name);
        route_default_target(i % 2 ? "vh.a.amq.default" : "amq.default", name, address);
        cr_assert_eq(map_resolve(&map, address, &resolved), box, "%s", address);
    }
}

Test(resolve, virtual_hosts_and_exchanges_stay_distinct) {
    struct rng rng = {2};
    char name[ROUTE_NAME_BYTES], back[ROUTE_NAME_BYTES], mapped[2][NAME_BYTES_MAX + 1];
    for (int i = 0; i < 10000; i++) {
        draw_name(&rng, name);
        route_exchange_name("", name, mapped[0]);
        route_prefix(name, mapped[1]);
        route_exchange_declared(mapped[0], back);
        cr_assert(strlen(name) > 100 || strcmp(back, name) == 0, "%s came back as %s", name, back);
        cr_assert(!route_prefix_size(mapped[0]) && route_prefix_size(mapped[1]) == strlen(mapped[1]));
        for (int k = 0; k < 2 && mapped[k][0]; k++) { /* the map serves as a table of what was seen */
            const struct map_mailbox *seen = map_find(&map, mapped[k]);
            cr_assert_str_eq((seen ? seen : create(mapped[k], name))->settings.declared_name, name);
        }
    }
}

Test(resolve, a_stored_name_tells_its_virtual_host_and_queue) {
    struct rng rng = {3};
    char name[ROUTE_NAME_BYTES], back[ROUTE_NAME_BYTES], prefix[ROUTE_PREFIX_BYTES];
    char address[ROUTE_ADDRESS_BYTES];
    for (int i = 0; i < 10000; i++) {
        draw_name(&rng, name);
        route_prefix(name, prefix);
        route_address(prefix, name, address);
        const struct map_mailbox *box = declare(address);
        route_vhost(i % 2 ? box->name : prefix, back);
        cr_assert(strlen(name) > 100 ? strncmp(back, prefix + 3, strlen(prefix) - 4) == 0
                                     : strcmp(back, name) == 0,
                  "%s came back as %s", name, back);
        cr_assert_str_eq(route_queue_declared(box->name, box->settings.declared_name), name);
    }
    route_vhost("vh._2f.q", back);
    cr_assert_str_eq(back, "_2f");
    cr_assert_str_eq(route_queue_declared("vh.shop.queue_2024", ""), "queue_2024");
}
