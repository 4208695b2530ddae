// SPDX-License-Identifier: Apache-2.0
/* How soon each controller notices a silent shard, which pauses it tolerates, and how many pings that takes.
 */
#include <criterion/criterion.h>

#include "world.h"

#define MS(n) ((usec_t)(n)*USEC_MS)

enum {
    ALL = 7,          /* hosts, as bits */
    SUSPECT_MS = 500, /* the world's failure timeout */
    DEAD_MS = 750,    /* one and a half of it */
    BEAT_MS = 50,     /* with that timeout */
    PING_MS = 150,    /* likewise */
    PHASES_MS = 500,  /* faults begin at many moments of this time */
    FIRST_MEMBER = 1001
};

static int victim, leader, other; /* hosts; the victim's shard fails */
static unsigned deaf;             /* the hosts that get no answer from that shard */

static bool answers(const struct host *h, member_t member) {
    return member != FIRST_MEMBER + (member_t)victim || !(deaf & 1u << h->index);
}

static struct world *at_rest(int count, int phase_ms) {
    struct world *w = world_new(count);
    deaf = 0;
    w->shard_answers = answers;
    world_form(w);
    for (int i = 0; i < count; i++)
        on_behind(&shards_find(&w->hosts[i].core, 0, 0, true)->link, NEW(behind), NULL);
    world_run(w, MS(6000 + phase_ms));
    leader = world_leader(w)->index;
    victim = (leader + 1) % count;
    other = (leader + 2) % count;
    return w;
}

static enum detector_health seen_by(const struct world *w, int host, int shard_host) {
    return detector_member(w->hosts[host].core.detector, FIRST_MEMBER + (member_t)shard_host);
}

static void expect_everywhere(const struct world *w, enum detector_health health) {
    for (int i = 0; i < w->count; i++)
        cr_assert_eq(seen_by(w, i, victim), health, "n%d: %s", i + 1,
                     detector_health_name(seen_by(w, i, victim)));
}

static void run_with_all_shards_up(struct world *w, usec_t time) {
    for (usec_t until = w->now + time; w->now < until; world_run(w, WORLD_STEP_US))
        for (int host = 0; host < w->count; host++)
            for (int shard = 0; shard < w->count; shard++)
                cr_assert_eq(seen_by(w, host, shard), DETECTOR_UP);
}

static unsigned pings_in_9_s(struct world *w, int host) {
    unsigned before = w->hosts[host].sent[FRAME_PING];
    run_with_all_shards_up(w, MS(9000));
    return w->hosts[host].sent[FRAME_PING] - before;
}

Test(pings, only_the_leader_pings_at_the_full_rate) {
    struct world *w = at_rest(3, 0);
    cr_expect_eq(pings_in_9_s(w, leader), 3 * 9000 / PING_MS);
    cr_expect_eq(pings_in_9_s(w, other), 2 * 9000 / (3 * PING_MS));
    world_free(w);
}

Test(pings, a_lone_controller_slows_down_until_it_has_work) {
    struct world *w = at_rest(1, 0);
    cr_expect_leq(pings_in_9_s(w, leader), 28);
    struct command create = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create.name = "jobs"};
    settings_default(&create.mailbox_create.settings);
    create.mailbox_create.settings.replicas = 1;
    world_request(&w->hosts[0], 1, &create, USEC_S);
    cr_expect_eq(controller_beat_interval(&w->hosts[0].core), MS(BEAT_MS));
    world_free(w);
}

Test(pings, every_controller_notices_a_frozen_shard_in_time) {
    for (int count = 1; count <= 3; count += 2) {
        for (int phase = 0; phase < PHASES_MS; phase += 15) {
            struct world *w = at_rest(count, phase);
            deaf = ALL;
            world_run(w, MS(SUSPECT_MS));
            for (int i = 0; i < count; i++)
                cr_assert_neq(seen_by(w, i, victim), DETECTOR_UP);
            world_run(w, MS(DEAD_MS - SUSPECT_MS));
            expect_everywhere(w, DETECTOR_DEAD);
            deaf = 0;
            world_run(w, WORLD_STEP_US);
            expect_everywhere(w, DETECTOR_UP);
            world_free(w);
        }
    }
}

Test(pings, a_cut_port_is_noticed_in_time_by_those_that_it_affects) {
    for (int phase = 0; phase < PHASES_MS; phase += 15) {
        for (unsigned paths = 1; paths <= 3; paths++) {
            struct world *w = at_rest(3, phase);
            deaf = (paths & 1) << leader | (paths >> 1) << other;
            world_run(w, MS(DEAD_MS));
            for (int i = 0; i < 3; i++)
                cr_assert_eq(seen_by(w, i, victim), deaf & 1u << i ? DETECTOR_DEAD : DETECTOR_UP);
            world_free(w);
        }
    }
}

static bool avoids_cut_pair(struct world *w, int from, int to) {
    return from != victim || to != other;
}

Test(pings, the_leader_does_not_hide_a_cut_between_two_other_nodes) {
    for (int phase = 0; phase < PHASES_MS; phase += 15) {
        struct world *w = at_rest(3, phase);
        const struct controller *c = &w->hosts[other].core;
        uint32_t node = metadata_node_named(c->metadata, w->hosts[victim].config.node)->id;
        deaf = 1u << other;
        w->lets_pass = avoids_cut_pair;
        world_run(w, MS(SUSPECT_MS));
        cr_assert_eq(detector_node(c->detector, node), DETECTOR_SUSPECT);
        world_run(w, MS(DEAD_MS - SUSPECT_MS));
        cr_assert_eq(detector_node(c->detector, node), DETECTOR_DEAD);
        world_free(w);
    }
}

Test(pings, a_shard_that_pauses_for_a_failure_timeout_is_dead_for_nobody) {
    for (int phase = 0; phase < PHASES_MS; phase += 15) {
        struct world *w = at_rest(3, phase);
        deaf = ALL;
        world_run(w, MS(DEAD_MS - PING_MS) - WORLD_STEP_US);
        for (int i = 0; i < 3; i++)
            cr_assert(detector_usable(seen_by(w, i, victim)));
        world_free(w);
    }
}

Test(pings, no_shard_is_suspected_when_a_controller_falls_silent) {
    for (int phase = 0; phase < PHASES_MS; phase += 35) {
        for (int host = 0; host < 3; host++) {
            struct world *w = at_rest(3, phase);
            w->cut[host] = true;
            run_with_all_shards_up(w, MS(2000));
            world_free(w);
        }
    }
}
