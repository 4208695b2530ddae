// SPDX-License-Identifier: Apache-2.0
/* Promotion and fencing among controllers. n1 is the site east, and the other three are west. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "world.h"

enum { EAST, WEST, WEST_ALL = 14 };

static bool is_open[HOSTS_MAX][HOSTS_MAX];
static int frames_left; /* negative: no limit */

static bool lets_pass(struct world *w, int from, int to) {
    if (!is_open[from][to] || w->hosts[to].wires[from].closed || !frames_left)
        return false;
    frames_left--;
    return true;
}

static Mr__Identity identity_of(struct host *h, const Mr__Identity *caller) {
    Mr__Identity who = *NEW(identity, .node = h->config.node, .role = "controller", .member = h->core.self,
                            .cluster_id = metadata_cluster_id(h->core.metadata));
    fence_identity(&h->core, caller, &who);
    return who;
}

static bool meets(struct host *h, const Mr__Identity *who) {
    return fence_met(&(struct controller_link){.controller = &h->core, .link = &h->sink}, who);
}

static void hang_up(struct world *w, int a, int b) {
    if (!is_open[a][b])
        return;
    is_open[a][b] = is_open[b][a] = false;
    controller_link_remove(&w->hosts[a].links[b]);
    controller_link_remove(&w->hosts[b].links[a]);
}

static bool greets(struct host *from, struct host *to, const Mr__Identity *caller) {
    Mr__Identity who = identity_of(from, caller);
    bool fits = meets(to, &who);
    controller_sent(&from->core);
    return fits;
}

static void dial(struct world *w, int a, int b) {
    struct host *from = &w->hosts[a], *to = &w->hosts[b];
    if (from->wires[b].closed || to->wires[a].closed)
        hang_up(w, a, b);
    if (a == b || is_open[a][b] || !from->up || !to->up || w->cut[a] || w->cut[b] || !frames_left)
        return;
    bool fits = greets(from, to, NULL);
    Mr__Identity hello = identity_of(from, NULL);
    fits &= greets(to, from, &hello);
    controller_sent(&from->core);
    if (!fits)
        return;
    world_link(w, a, b, to->core.self);
    world_link(w, b, a, from->core.self);
    is_open[a][b] = is_open[b][a] = from->links[b].remote = to->links[a].remote = true;
}

/* The shards have no logs. */
static void run(struct world *w, usec_t how_long) {
    for (usec_t until = w->now + how_long; w->now < until && frames_left;) {
        for (int i = 0; i < HOSTS_MAX * HOSTS_MAX; i++)
            dial(w, i / HOSTS_MAX, i % HOSTS_MAX);
        for (struct host *h = w->hosts; h < w->hosts + HOSTS_MAX; h++)
            for (struct shard_peer *s = h->up ? h->core.shards : NULL; s; s = s->next)
                s->inventory.complete = true;
        world_run(w, 20 * USEC_MS);
    }
}

static void start(struct world *w, unsigned hosts) {
    for (int i = 0; i < HOSTS_MAX; i++) {
        if (!(hosts >> i & 1) || w->hosts[i].up)
            continue;
        w->cut[i] = true;
        world_start(w, i);
        w->cut[i] = false;
        world_shard(w, i, 1001 + (member_t)i);
    }
}

static void stop(struct world *w, unsigned hosts) {
    for (int i = 0; i < HOSTS_MAX; i++) {
        for (int k = 0; hosts >> i & 1 && k < HOSTS_MAX; k++)
            hang_up(w, i, k);
        if (hosts >> i & 1)
            world_kill(w, i);
    }
}

static struct world *two_sites(void) {
    static struct config_address seed = {.text = "n1:7410"};
    struct world *w = world_new(HOSTS_MAX);
    memset(is_open, 0, sizeof is_open);
    frames_left = -1;
    w->lets_pass = lets_pass;
    for (int i = 0; i < HOSTS_MAX; i++) {
        struct config *config = &w->hosts[i].config;
        strcpy(config->site, i == EAST ? "east" : "west");
        config->initial_count = i == EAST;
        config->join_count = i != EAST;
        config->join = &seed;
    }
    start(w, 1 << EAST | WEST_ALL);
    run(w, 2 * USEC_S);
    cr_assert_eq(metadata_nodes_in(w->hosts[WEST].core.metadata), HOSTS_MAX);
    return w;
}

static void create(struct world *w, const char *name) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE};
    strcpy(c.mailbox_create.name, name);
    settings_default(&c.mailbox_create.settings);
    world_request(&w->hosts[EAST], 1, &c, USEC_S);
    run(w, 200 * USEC_MS);
}

static void promote(struct host *h) {
    h->answers_count = 0;
    promotion_request(&h->gateway, &(struct request_terms){FROM_GATEWAY, h->gateway.id, 1},
                      NEW(site_change, .site = h->config.site, .accept_loss = true));
    world_run(h->world, 0);
}

static uint32_t generation_of(const struct host *h) {
    return h->core.fence.record.generation;
}

static void expect_promoted(struct world *w, unsigned hosts) {
    struct encoder first = {0};
    for (int i = 0; i < HOSTS_MAX; i++) {
        struct controller *c = &w->hosts[i].core;
        struct encoder e = {0};
        if (!(hosts >> i & 1))
            continue;
        cr_assert(controller_confirmed(c) && metadata_sites(c->metadata)->generation, "n%d", i + 1);
        cr_assert_str_eq(metadata_sites(c->metadata)->active, c->config->site);
        metadata_encode(c->metadata, first.size ? &e : &first);
        cr_assert(!e.size || (e.size == first.size && memcmp(e.data, first.data, e.size) == 0), "n%d", i + 1);
        encoder_free(&e);
    }
    encoder_free(&first);
}

/* Only n4 knows the mailbox "late", so its proposal differs from those of the others. */
static struct world *lost_east(void) {
    struct world *w = two_sites();
    w->cut[1] = w->cut[2] = true;
    create(w, "late");
    stop(w, 1 << EAST);
    w->cut[1] = w->cut[2] = false;
    run(w, 300 * USEC_MS);
    return w;
}

Test(promotion, the_longest_log_wins_whichever_node_is_asked) {
    struct world *w = lost_east();
    promote(&w->hosts[1]);
    promote(&w->hosts[2]);
    run(w, 2 * USEC_S);
    expect_promoted(w, WEST_ALL);
    cr_expect(metadata_mailbox_named(w->hosts[1].core.metadata, "late"));
    world_free(w);
}

Test(promotion, a_majority_continues_after_a_failure_at_any_frame) {
    bool finished = false, outcomes[2] = {0};
    for (int frames = 1; !finished; frames++) {
        struct world *w = lost_east();
        stop(w, 1 << 2); /* the two majorities share only n2 */
        promote(&w->hosts[3]);
        frames_left = frames;
        run(w, 2 * USEC_S);
        finished = !fence_frozen(&w->hosts[1].core);
        bool stored_by_two = w->hosts[1].core.fence.record.ballot.accepted;
        stop(w, 1 << 1 | 1 << 3);
        frames_left = -1;
        start(w, 1 << 1 | 1 << 2);
        run(w, 3 * USEC_S);
        expect_promoted(w, 1 << 1 | 1 << 2);
        start(w, WEST_ALL);
        run(w, USEC_S);
        expect_promoted(w, WEST_ALL);
        cr_assert(!stored_by_two || metadata_mailbox_named(w->hosts[2].core.metadata, "late"));
        outcomes[metadata_mailboxes_count(w->hosts[3].core.metadata)] = true;
        world_free(w);
    }
    cr_expect(outcomes[0] && outcomes[1]);
}

Test(promotion, a_lone_promise_ends_when_the_others_hear_the_active_site) {
    struct world *w = lost_east();
    promote(&w->hosts[3]);
    cr_assert(fence_frozen(&w->hosts[3].core));
    stop(w, 1 << 3);
    start(w, 1 << EAST);
    run(w, USEC_S);
    start(w, 1 << 3);
    run(w, USEC_S);
    cr_expect(controller_confirmed(&w->hosts[3].core) && !w->hosts[EAST].core.superseded[0]);
    stop(w, 1 << EAST);
    run(w, 3 * USEC_S);
    for (int i = WEST; i < HOSTS_MAX; i++)
        cr_expect_eq(generation_of(&w->hosts[i]), 0);
    world_free(w);
}

static bool only_n4_hears_east(struct world *w, int from, int to) {
    return (from != EAST || to == 3) && lets_pass(w, from, to);
}

Test(promotion, is_refused_while_another_node_hears_the_leader) {
    struct world *w = two_sites();
    w->lets_pass = only_n4_hears_east;
    run(w, 5 * USEC_S);
    promote(&w->hosts[1]);
    run(w, USEC_S);
    cr_expect(strstr(w->hosts[1].answers[0].text, "node n4 hears node n1"));
    cr_expect_eq(generation_of(&w->hosts[1]), 0);
    world_free(w);
}

Test(promotion, of_two_sites_that_were_promoted_in_a_switch_one_gives_way) {
    struct world *w = two_sites();
    struct host *east = &w->hosts[EAST];
    struct encoder e = {0};
    uint64_t index;
    create(w, "never-moves");
    command_encode(&(struct command){.type = COMMAND_SITE_SWITCH, .site.name = "west"}, &e);
    struct body *command = encoder_body(&e);
    cr_assert_eq(group_propose(&east->core, command, &index), ERR_OK);
    body_drop(command);
    run(w, USEC_S);
    promote(east);
    run(w, USEC_S);
    cr_expect_eq(east->answers[0].code, ERR_UNSAFE);

    w->cut[EAST] = true;
    run(w, 5 * USEC_S);
    promote(east);
    promote(&w->hosts[WEST]);
    run(w, 2 * USEC_S);
    expect_promoted(w, 1 << EAST);
    expect_promoted(w, WEST_ALL);
    cr_expect_str_eq(controllers_named(&east->core, "n2")->address, "n2:7410");
    greets(east, &w->hosts[WEST], NULL); /* the others learn it from n2 */
    greets(&w->hosts[WEST], east, NULL);
    run(w, USEC_S);
    stop(w, WEST_ALL);
    start(w, WEST_ALL);
    for (int i = 0; i < HOSTS_MAX; i++)
        cr_expect_eq(w->hosts[i].core.superseded[0] != 0, i != EAST, "n%d", i + 1);
    world_free(w);
}

Test(promotion, only_a_member_with_a_certificate_can_announce_a_generation) {
    struct world *w = two_sites();
    struct host *east = &w->hosts[EAST];
    Mr__Identity member = identity_of(&w->hosts[WEST], NULL);
    controller_sent(&w->hosts[WEST].core);
    member.generation = 1;
    member.announced = NEW(generation, .number = 1, .controllers = &member.member, .n_controllers = 1);
    Mr__Identity stranger = member, gateway = member, newcomer = member;
    stranger.node = "n9";
    gateway.role = "gateway";
    newcomer.cluster_id = 0;
    cr_expect(!meets(east, &stranger) && !meets(east, &gateway) && !meets(east, &newcomer));
    east->core.keys = &(struct key_texts){0}; /* the links of this world have no certificates */
    cr_expect(!meets(east, &member) && !fence_superseded(&east->core));
    east->core.keys = NULL;
    cr_expect(!meets(east, &member) && fence_superseded(&east->core));
    world_free(w);
}
