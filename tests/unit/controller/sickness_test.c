// SPDX-License-Identifier: Apache-2.0
/* Which node the controllers find sick, and for how long. */
#include <criterion/criterion.h>

#include "world.h"

#define MS(n) ((usec_t)(n)*USEC_MS)
#define S(n)  ((usec_t)(n)*USEC_S)

enum { NOBODY = -1, GAP_MS = 210, SHORT_GAP_MS = 110, FIRST_MEMBER = 1001 };

static unsigned ailing;   /* hosts, as bits */
static int gap_ms;        /* of each second, in which their frames are lost */
static bool only_inbound; /* the frames that they send pass */

static bool lets_pass(struct world *w, int from, int to) {
    bool is_hit = ailing & 1u << to || (ailing & 1u << from && !only_inbound);
    return !is_hit || w->now % USEC_S >= MS(gap_ms) || w->now % USEC_S < MS(10);
}

static struct world *formed(int count) {
    struct world *w = world_new(count);
    ailing = 0;
    gap_ms = GAP_MS;
    only_inbound = false;
    w->lets_pass = lets_pass;
    world_form(w);
    for (int i = 0; i < count; i++)
        on_behind(&shards_find(&w->hosts[i].core, 0, 0, true)->link, NEW(behind), NULL);
    world_run(w, S(6));
    return w;
}

static int follower(struct world *w, int rank) {
    return (world_leader(w)->index + rank) % w->count;
}

static int named_by(const struct world *w, int host) {
    const struct metadata_node *n = sickness_node(&w->hosts[host].core);
    return n ? n->info.name[1] - '1' : NOBODY;
}

static void expect_named(const struct world *w, int sick) {
    for (int i = 0; i < w->count; i++)
        if (w->hosts[i].up)
            cr_assert_eq(named_by(w, i), sick, "n%d names n%d", i + 1, named_by(w, i) + 1);
}

static void expect_nobody_for(struct world *w, usec_t time) {
    for (usec_t until = w->now + time; w->now < until; world_run(w, MS(100)))
        expect_named(w, NOBODY);
}

static void fall_sick(struct world *w, int host) {
    ailing = 1u << host;
    world_run(w, S(12));
    expect_named(w, host);
}

static usec_t time_to_recover(struct world *w) {
    usec_t began = w->now;
    ailing = 0;
    while (named_by(w, world_leader(w)->index) != NOBODY && w->now < began + S(300))
        world_run(w, USEC_S);
    return w->now - began;
}

Test(sickness, a_sick_controller_gives_up_its_role) {
    struct world *w = formed(3);
    int sick = world_leader(w)->index;
    fall_sick(w, sick);
    world_run(w, S(3));
    cr_expect_neq(world_leader(w)->index, sick);
    world_free(w);
}

Test(sickness, a_node_that_only_hears_badly_is_found) {
    struct world *w = formed(3);
    only_inbound = true;
    fall_sick(w, follower(w, 1));
    world_free(w);
}

Test(sickness, a_relapse_doubles_the_time) {
    struct world *w = formed(3);
    int sick = follower(w, 1);
    fall_sick(w, sick);
    usec_t first = time_to_recover(w);
    cr_expect(first > S(30) && first < S(45), "%lld", (long long)first);
    fall_sick(w, sick);
    usec_t second = time_to_recover(w);
    cr_expect(second > S(60) && second < S(75), "%lld", (long long)second);
    world_free(w);
}

Test(sickness, of_two_sick_nodes_none_is_named) {
    struct world *w = formed(4);
    ailing = 1u << follower(w, 1) | 1u << follower(w, 2);
    expect_nobody_for(w, S(30));
    world_free(w);
}

Test(sickness, the_verdict_yields_to_a_drain) {
    struct world *w = formed(3);
    struct command drain = {.type = COMMAND_NODE_STATE, .node_state.state = NODE_DRAINING};
    strcpy(drain.node_state.name, w->hosts[follower(w, 2)].config.node);
    fall_sick(w, follower(w, 1));
    world_request(world_leader(w), 1, &drain, S(2));
    world_run(w, S(3));
    expect_nobody_for(w, S(10));
    world_run(w, S(60));
    cr_expect_not_null(sickness_needed_node(&world_leader(w)->core), "the evidence stays visible");
    ailing = 0;
    world_run(w, S(60));
    cr_expect_null(sickness_needed_node(&world_leader(w)->core));
    world_free(w);
}

Test(sickness, the_key_of_one_node_turns_it_off) {
    for (int rank = 0; rank < 3; rank++) {
        struct world *w = formed(4);
        w->hosts[follower(w, rank)].config.avoid_sick_nodes = false;
        ailing = 1u << follower(w, 1);
        expect_nobody_for(w, S(20));
        world_free(w);
    }
}

Test(sickness, the_busiest_node_may_be_a_little_late) {
    struct world *w = formed(3);
    int busy = follower(w, 1);
    gap_ms = SHORT_GAP_MS;
    ailing = 1u << busy;
    for (int i = 0; i < w->count; i++)
        usage_shard(control_usage(w->hosts[i].core.control), FIRST_MEMBER + (member_t)busy)->load = 50000;
    expect_nobody_for(w, S(20));
    for (int i = 0; i < w->count; i++)
        usage_shard(control_usage(w->hosts[i].core.control), FIRST_MEMBER + (member_t)busy)->load = 0;
    fall_sick(w, busy);
    world_free(w);
}
