// SPDX-License-Identifier: Apache-2.0
/* Commands for virtual hosts at the controllers. */
#include <criterion/criterion.h>
#include <string.h>

#include "world.h"

static const struct answer *create(struct world *w) {
    struct vhost v = vhost_named("shop");
    struct host *leader = world_leader(w);
    leader->answers_count = 0;
    world_request(leader, 1, &(struct command){.type = COMMAND_VHOST_CREATE, .vhost.item = &v}, 0);
    world_run(w, USEC_S);
    cr_assert_eq(leader->answers_count, 1);
    return &leader->answers[0];
}

Test(controller_vhosts, a_deletion_outlasts_a_late_declaration_and_its_controller) {
    struct world *w = world_new(3);
    struct vhost v = vhost_named("shop");
    world_form(w);
    create(w);
    struct host *leader = world_leader(w);
    world_request(leader, 2, &(struct command){.type = COMMAND_VHOST_DELETE, .vhost.item = &v}, 0);
    world_run(w, 50 * USEC_MS);
    world_request(leader, 3, &(struct command){.type = COMMAND_EXCHANGE, .exchange.exchange = "vh.shop.x"},
                  0);
    world_run(w, 50 * USEC_MS);
    world_kill(w, leader->index);
    world_run(w, 3 * USEC_S);
    cr_expect_null(metadata_vhost(world_leader(w)->core.metadata, v.prefix));
    world_free(w);
}
