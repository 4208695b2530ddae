// SPDX-License-Identifier: Apache-2.0
/* The controller's core: forming a cluster, voters, requests, records, upgrades. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "world.h"

static struct command mailbox(const char *name) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE};
    strcpy(c.mailbox_create.name, name);
    settings_default(&c.mailbox_create.settings);
    c.mailbox_create.settings.replicas = 1;
    return c;
}

static bool votes(const struct host *h, const struct host *who) {
    return replica_set_has(replica_voters(h->core.replica), who->core.self);
}

/* ---- forming ---- */

Test(controller_core, a_cluster_forms_when_the_last_node_answers_however_late) {
    struct world *w = world_new(3);
    for (int i = 0; i < 2; i++) {
        world_start(w, i);
        world_shard(w, i, 1001 + (member_t)i);
    }
    world_run(w, 5 * USEC_S);
    cr_expect(!world_formed(&w->hosts[0]), "one node of three is missing");
    world_start(w, 2);
    world_run(w, USEC_S);
    cr_expect(!world_formed(&w->hosts[0]), "n3 does not introduce itself before its shard is known");
    world_shard(w, 2, 1003);
    world_run(w, 2 * USEC_S);
    for (int i = 0; i < 3; i++) {
        cr_expect(world_formed(&w->hosts[i]), "n%d", i + 1);
        cr_expect_eq(metadata_cluster_id(w->hosts[i].core.metadata),
                     metadata_cluster_id(w->hosts[0].core.metadata));
        cr_expect(votes(&w->hosts[0], &w->hosts[i]), "n%d votes", i + 1);
    }
    world_free(w);
}

/* Node 2 has the data of another cluster, or other data. No cluster may form until its folder is empty. */
static void check_forming_without(bool empty, uint64_t cluster_id) {
    struct world *w = world_new(2);
    for (int i = 0; i < 2; i++)
        world_start(w, i);
    world_shard(w, 0, 1001);
    struct controller *c = &w->hosts[0].core;
    struct introduction in = {.empty = empty,
                              .level = RELEASE_LEVEL,
                              .cluster_id = cluster_id,
                              .node = {.name = "n2", .controller = w->hosts[1].core.self, .shards_count = 1}};
    in.node.shards[0] = 1002;
    forming_introduced(c, controllers_named(c, "n2"), &in);
    world_run(w, 3 * USEC_S);
    cr_expect(!world_formed(&w->hosts[0]));
    cr_expect(c->empty, "its own folder must not change");
    in.empty = true;
    in.cluster_id = 0;
    forming_introduced(c, controllers_named(c, "n2"), &in);
    world_run(w, USEC_S);
    cr_expect(world_formed(&w->hosts[0]), "with an empty folder the cluster forms");
    world_free(w);
}

Test(controller_core, a_folder_of_another_cluster_prevents_forming) {
    check_forming_without(true, 77);
}

Test(controller_core, a_folder_that_is_not_empty_prevents_forming) {
    check_forming_without(false, 0);
}

Test(controller_core, the_metadata_names_the_new_disk_of_a_shard) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    cr_assert_not_null(leader);
    int other = (leader->index + 1) % 3;
    world_shard(w, other, 2222);
    world_run(w, USEC_S);
    const struct metadata_node *n = metadata_node_named(leader->core.metadata, w->hosts[other].config.node);
    cr_expect_eq(n->info.shards[0], 2222);
    world_free(w);
}

/* The old node may still run when it is replaced, and reconnect before the new node sends anything. */
Test(controller_core, a_node_name_belongs_to_the_new_node_at_once) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    cr_assert_not_null(leader);
    struct controller *c = &leader->core;
    struct host *old = &w->hosts[(leader->index + 1) % 3];
    const char *name = old->config.node;
    world_kill(w, old->index);
    world_run(w, 2 * USEC_S);
    const struct metadata_node *n = metadata_node_named(c->metadata, name);
    struct introduction in = {.empty = true, .join = true, .level = RELEASE_LEVEL, .node = n->info};
    in.node.controller = 7777;
    struct peer *p = controllers_named(c, name);
    world_link(w, leader->index, old->index, 7777);
    forming_introduced(c, p, &in);
    for (int i = 0; i < 1000 && n->info.controller != 7777; i++) {
        world_run(w, WORLD_STEP_US);
        n = metadata_node_named(c->metadata, name);
    }
    cr_assert_eq(n->info.controller, 7777);
    cr_expect_eq(controllers_claim(c, name, old->core.self, 1, NULL), ERR_EXISTS);
    world_free(w);
}

/* A node restarts with another address, and its configuration has outdated addresses of the others. */
Test(controller_core, nodes_with_new_addresses_find_each_other) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    cr_assert_not_null(leader);
    struct host *moved = &w->hosts[(leader->index + 1) % 3], *other = &w->hosts[(leader->index + 2) % 3];
    struct peer *p = controllers_named(&other->core, moved->config.node);
    struct introduction in = p->introduction;
    strcpy(in.node.cluster_address, "127.0.0.1:1");
    in.node.starts++;
    forming_introduced(&other->core, p, &in); /* it reaches only this one */
    world_run(w, USEC_S);
    const struct metadata_node *n = metadata_node_named(leader->core.metadata, moved->config.node);
    cr_expect_str_eq(n->info.cluster_address, "127.0.0.1:1");
    world_kill(w, moved->index);
    world_start(w, moved->index);
    cr_expect_eq(metadata_nodes_count(moved->core.metadata), 3,
                 "it knows where it has found the others before");
    world_free(w);
}

/* It was sent on another connection before the newer one. */
Test(controller_core, an_introduction_that_arrives_late_is_ignored) {
    struct world *w = world_new(2);
    world_form(w);
    struct controller *c = &w->hosts[0].core;
    struct peer *p = controllers_named(c, w->hosts[1].config.node);
    struct introduction newest = p->introduction, late = newest;
    cr_assert_eq(newest.level, RELEASE_LEVEL);
    late.level = LEVEL_FIRST;
    late.number--;
    forming_introduced(c, p, &late);
    cr_expect_eq(p->introduction.level, RELEASE_LEVEL);
    late.number = newest.number + 1;
    forming_introduced(c, p, &late);
    cr_expect_eq(p->introduction.level, LEVEL_FIRST);
    late.node.starts--; /* an earlier process */
    late.level = RELEASE_LEVEL;
    late.number++;
    forming_introduced(c, p, &late);
    cr_expect_eq(p->introduction.level, LEVEL_FIRST);
    world_free(w);
}

/* The metadata may have forgotten that the node was removed. */
Test(controller_core, an_unknown_node_can_join_only_with_an_empty_folder) {
    struct world *w = world_new(4);
    for (int i = 0; i < 3; i++) {
        w->hosts[i].config.initial_count = 3;
        world_start(w, i);
        world_shard(w, i, 1001 + (member_t)i);
    }
    world_run(w, 2 * USEC_S);
    struct host *leader = world_leader(w);
    cr_assert_not_null(leader);
    struct controller *c = &leader->core;
    struct introduction in = {
        .join = true,
        .level = RELEASE_LEVEL,
        .node = {.name = "n4", .controller = 7777, .shards_count = 1, .shards = {1004}}};
    world_link(w, leader->index, 3, 7777);
    forming_introduced(c, controllers_named(c, "n4"), &in);
    world_run(w, 100 * USEC_MS);
    cr_expect_null(metadata_node_named(c->metadata, "n4"));
    in.empty = true;
    forming_introduced(c, controllers_named(c, "n4"), &in);
    world_run(w, 100 * USEC_MS);
    cr_expect_not_null(metadata_node_named(c->metadata, "n4"));
    world_free(w);
}

/* The link of a node that lost power may stay open for long. Without metadata, the failure detector does
 * not watch that node. */
Test(controller_core, a_node_can_reconnect_to_a_node_without_metadata) {
    struct world *w = world_new(2);
    world_start(w, 0);
    struct controller *c = &w->hosts[0].core;
    world_link(w, 0, 1, 7777);
    cr_expect_eq(controllers_claim(c, "n2", 7777, 2, NULL), ERR_EXISTS, "it is alive");
    world_run(w, 2 * USEC_S);
    cr_assert(controllers_named(c, "n2")->link);
    cr_expect_eq(controllers_claim(c, "n2", 7777, 2, NULL), ERR_OK);
    world_free(w);
}

Test(controller_core, refusals_of_its_name_count_from_the_first_one_also_just_after_a_boot) {
    struct world *w = world_new(2);
    world_start(w, 0);
    struct controller *c = &w->hosts[0].core;
    usec_t first = CONTROLLER_NAME_TAKEN_US - USEC_MS;
    usec_t wait = CONTROLLER_NAME_TAKEN_US + 3 * c->config->timeout;
    for (w->now = first; w->now < first + wait; w->now += 100 * USEC_MS)
        controllers_name_taken(c, "in use");
    cr_expect_str_empty(w->hosts[0].failure);
    controllers_name_taken(c, "in use");
    cr_expect_str_not_empty(w->hosts[0].failure);
    world_free(w);
}

/* Shards may wait before they reconnect to another shard. */
Test(controller_core, shards_learn_at_once_that_another_shard_has_returned) {
    struct world *w = world_new(3);
    world_form(w);
    struct controller *c = &w->hosts[0].core;
    struct shard_peer *s = shards_find(c, metadata_node_named(c->metadata, "n3")->id, 0, false);
    shards_down(s);
    shards_refused(s);
    world_run(w, USEC_S);
    uint64_t before = w->hosts[0].sent[FRAME_MEMBERS];
    shards_up(s, &w->hosts[0].sink, s->member, RELEASE_LEVEL);
    world_run(w, WORLD_STEP_US);
    cr_assert_eq(w->hosts[0].sent[FRAME_MEMBERS], before + 1);
    world_free(w);
}

/* ---- voters ---- */

Test(controller_core, a_voter_that_stays_dead_is_replaced) {
    struct world *w = world_new(4);
    world_form(w);
    struct host *leader = world_leader(w), *spare = NULL, *dead = NULL;
    cr_assert_not_null(leader);
    cr_assert_eq(replica_voters(leader->core.replica)->count, 3);
    for (int i = 0; i < 4; i++) {
        struct host *h = &w->hosts[i];
        if (!votes(leader, h))
            spare = h;
        else if (h != leader)
            dead = h;
    }
    cr_assert(spare && dead);
    member_t was = dead->core.self;
    world_kill(w, dead->index);
    world_run(w, USEC_S);
    cr_expect(!votes(leader, spare), "it may return");
    world_run(w, 4 * USEC_S);
    cr_expect(votes(leader, spare));
    cr_expect(!replica_set_has(replica_voters(leader->core.replica), was));
    cr_expect_eq(replica_voters(leader->core.replica)->count, 3);
    world_free(w);
}

/* The node counts as alive for a while because its shards still run. As a voter, it is dead. */
Test(controller_core, a_dead_controller_is_not_counted_when_another_voter_is_removed) {
    struct world *w = world_new(4);
    world_form(w);
    struct host *leader = world_leader(w), *spare = NULL, *dead = NULL, *leaving = NULL;
    cr_assert_not_null(leader);
    for (int i = 0; i < 4; i++) {
        struct host *h = &w->hosts[i];
        if (!votes(leader, h))
            spare = h;
        else if (h != leader)
            *(dead ? &leaving : &dead) = h;
    }
    cr_assert(spare && dead && leaving);
    world_kill(w, dead->index);
    world_shard(w, dead->index, 1001 + (member_t)dead->index);
    world_run(w, 100 * USEC_MS);
    uint32_t id = metadata_node_named(leader->core.metadata, dead->config.node)->id;
    cr_assert_eq(detector_node(leader->core.detector, id), DETECTOR_UP);
    struct command command = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_LEFT}};
    strcpy(command.node_state.name, leaving->config.node);
    world_request(leader, 1, &command, w->now + USEC_S);
    world_run(w, 2 * USEC_S);
    cr_expect_eq(world_leader(w), leader, "it still has a majority");
    cr_expect(votes(leader, spare));
    cr_expect_not(votes(leader, leaving));
    world_free(w);
}

static void propose(struct host *leader, const struct command *command) {
    struct encoder e = {0};
    uint64_t index;
    command_encode(command, &e);
    struct body *body = encoder_body(&e);
    cr_assert_eq(group_propose(&leader->core, body, &index), ERR_OK);
    body_drop(body);
}

/* The metadata keeps the names of removed nodes. */
Test(controller_core, a_new_node_can_vote_after_many_others_were_removed) {
    struct world *w = world_new(4);
    struct host *newest = &w->hosts[3];
    struct config_address seed = {.text = "n1:7410"};
    for (int i = 0; i < 3; i++) {
        w->hosts[i].config.initial_count = 3;
        world_start(w, i);
        world_shard(w, i, 1001 + (member_t)i);
    }
    world_run(w, 2 * USEC_S);
    struct host *leader = world_leader(w);
    cr_assert_not_null(leader);
    for (unsigned i = 0; i < CLUSTER_NODES_MAX; i++) {
        struct command add = {.type = COMMAND_NODE_SET,
                              .node = {.controller = 5000 + i, .shards_count = 1, .shards = {6000 + i}}};
        struct command removal = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_LEFT}};
        snprintf(add.node.name, sizeof add.node.name, "old%u", i);
        strcpy(removal.node_state.name, add.node.name);
        propose(leader, &add);
        propose(leader, &removal);
        world_run(w, WORLD_STEP_US);
    }
    newest->config.initial_count = 0;
    newest->config.join = &seed;
    newest->config.join_count = 1;
    world_start(w, 3);
    world_shard(w, 3, 1004);
    world_run(w, USEC_S);
    cr_assert_gt(metadata_node_named(leader->core.metadata, "n4")->id, CLUSTER_NODES_MAX);
    world_kill(w, (leader->index + 1) % 3);
    world_run(w, 5 * USEC_S);
    cr_expect(votes(leader, newest), "it must replace the dead voter");
    world_free(w);
}

/* ---- requests ---- */

/* Damage within a sealed segment is found only when the log is read. The controller must not vote with what
 * is left, as if nothing was missing. */
Test(controller_core, a_flipped_bit_anywhere_in_the_log_is_repaired) {
    struct world *w = world_new(3);
    struct rng rng = {1};
    world_form(w);
    struct host *h = world_leader(w) == &w->hosts[2] ? &w->hosts[1] : &w->hosts[2];
    uint64_t last = replica_last_index(h->core.replica);
    world_kill(w, h->index);
    world_start(w, h->index); /* seals the segment */
    world_kill(w, h->index);
    struct mem_disk *before = mem_disk_copy(h->disk);
    size_t size;
    const char *name = mem_disk_name(before, 0);
    for (size_t i = 0; !strstr(name, ".seg"); i++)
        name = mem_disk_name(before, i);
    mem_disk_bytes(before, name, &size);
    for (size_t at = 0; at < size && at < 2000; at += 11) {
        mem_disk_free(h->disk);
        h->disk = mem_disk_copy(before);
        mem_disk_flip_at(h->disk, &rng, name, at);
        world_start(w, h->index);
        world_run(w, 2 * USEC_S); /* it may need a snapshot */
        cr_assert_geq(replica_last_index(h->core.replica), last, "byte %zu of %s", at, name);
        cr_assert_not(replica_damaged(h->core.replica), "byte %zu of %s", at, name);
        world_kill(w, h->index);
    }
    mem_disk_free(before);
    world_free(w);
}

Test(controller_core, a_request_is_forwarded_to_the_leading_controller) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    struct host *follower = &w->hosts[(leader->index + 1) % 3];
    struct command create = mailbox("m");
    unsigned renewals = follower->sent[FRAME_PROPOSE];
    follower->core.lease_renew_at = USEC_NEVER;
    world_request(follower, 5, &create, 0);
    world_run(w, USEC_S);
    cr_assert_eq(follower->answers_count, 1);
    cr_expect_eq(follower->answers[0].number, 5);
    cr_expect_eq(follower->answers[0].code, ERR_OK, "%s", follower->answers[0].text);
    cr_expect_eq(follower->sent[FRAME_PROPOSE], renewals + 1);
    for (int i = 0; i < 3; i++)
        cr_expect_not_null(metadata_mailbox_named(w->hosts[i].core.metadata, "m"), "n%d", i + 1);
    world_free(w);
}

Test(controller_core, a_request_before_the_cluster_forms_names_the_missing_nodes) {
    struct world *w = world_new(3);
    world_start(w, 0);
    world_start(w, 1);
    for (int i = 0; i < 2; i++)
        world_shard(w, i, 1001 + (member_t)i);
    world_run(w, 100 * USEC_MS);
    struct host *h = &w->hosts[0];
    struct command create = mailbox("m");
    world_request(h, 1, &create, USEC_S);
    cr_assert_eq(h->answers_count, 1);
    cr_expect_eq(h->answers[0].code, ERR_UNAVAILABLE, "the client must retry");
    cr_expect_str_eq(h->answers[0].text, "the cluster is not ready yet, waiting for n3");
    world_free(w);
}

Test(controller_core, a_request_waits_for_a_leader_until_its_deadline) {
    struct world *w = world_new(3);
    world_form(w);
    world_kill(w, 1);
    world_kill(w, 2);
    world_run(w, 2 * USEC_S);
    struct host *h = &w->hosts[0];
    struct command create = mailbox("m");
    h->answers_count = 0;
    world_request(h, 1, &create, USEC_S);
    world_run(w, 900 * USEC_MS);
    cr_expect_eq(h->answers_count, 0);
    world_run(w, 300 * USEC_MS);
    cr_assert_eq(h->answers_count, 1);
    cr_expect_eq(h->answers[0].code, ERR_TIMEOUT);
    cr_expect_not_null(strstr(h->answers[0].text, "a majority of its nodes must be up"), "%s",
                       h->answers[0].text);
    world_free(w);
}

Test(controller_core, an_expired_request_is_not_forwarded) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    struct host *follower = &w->hosts[(leader->index + 1) % 3];
    struct command create = mailbox("late");
    follower->sent[FRAME_PROPOSE] = 0;
    w->cut[leader->index] = true; /* forwarded requests are lost */
    world_request(follower, 1, &create, 100 * USEC_MS);
    cr_expect_eq(follower->sent[FRAME_PROPOSE], 1);
    w->now += USEC_S; /* the process was suspended */
    requests_link_gone(&follower->core, follower->links[leader->index].id);
    requests_go(&follower->core);
    cr_expect_eq(follower->sent[FRAME_PROPOSE], 1);
    world_run(w, 200 * USEC_MS);
    cr_assert_eq(follower->answers_count, 1);
    cr_expect_eq(follower->answers[0].code, ERR_TIMEOUT);
    world_free(w);
}

Test(controller_core, a_request_to_a_node_ends_at_its_deadline) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *h = &w->hosts[0];
    Mr__NodeName name = MR__NODE_NAME__INIT;
    Mr__Request m = MR__REQUEST__INIT;
    m.request = 1;
    m.deadline_us = 100 * USEC_MS;
    m.what_case = MR__REQUEST__WHAT_NODE_DEATHS;
    m.node_deaths = &name;
    w->cut[1] = true;
    struct request_terms terms = {FROM_GATEWAY, h->gateway.id, m.request, m.deadline_us};
    requests_to_node(&h->gateway, &terms, "n2", &m);
    world_run(w, 50 * USEC_MS);
    cr_assert_eq(h->answers_count, 0);
    world_run(w, 150 * USEC_MS);
    cr_assert_eq(h->answers_count, 1);
    cr_expect_eq(h->answers[0].code, ERR_TIMEOUT);
    cr_expect_not_null(strstr(h->answers[0].text, "no reply from the node"), "%s", h->answers[0].text);
    world_free(w);
}

Test(controller_core, a_controller_that_does_not_lead_refuses_forwarded_requests) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    struct host *follower = &w->hosts[(leader->index + 1) % 3];
    struct command create = mailbox("m");
    struct encoder e = {0};
    command_encode(&create, &e);
    struct body *body = encoder_body(&e);
    requests_change(&follower->core, &(struct request_terms){FROM_CONTROLLER, follower->links[leader->index].id, 1, 0}, body);
    cr_expect_null(follower->core.requests, "it must be answered at once");
    uint64_t index;
    cr_expect_eq(group_propose(&follower->core, body, &index), ERR_NOT_LEADER);
    body_drop(body);
    world_run(w, USEC_S);
    cr_expect_null(metadata_mailbox_named(leader->core.metadata, "m"));
    world_free(w);
}

/* ---- records ---- */

Test(controller_core, a_record_that_is_based_on_an_outdated_one_is_refused) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    struct command create = mailbox("m");
    world_request(leader, 1, &create, 0);
    world_run(w, USEC_S);
    const struct metadata_partition *p = metadata_partition_next(leader->core.metadata, 0);
    cr_assert_not_null(p);
    uint64_t version = p->record.version;
    struct record_change change = {.partition = p->id, .base_version = version + 1, .record = p->record};
    change.record.epoch++;
    struct command records = {.type = COMMAND_RECORDS, .records = {.count = 1, .changes = &change}};
    world_request(leader, 2, &records, 0);
    world_run(w, USEC_S);
    cr_assert_eq(leader->answers_count, 2);
    cr_expect_eq(leader->answers[1].code, ERR_STALE, "%s", leader->answers[1].text);
    p = metadata_partition_next(leader->core.metadata, 0);
    cr_expect_eq(p->record.version, version);
    change.base_version = version;
    world_request(leader, 3, &records, 0);
    world_run(w, USEC_S);
    cr_assert_eq(leader->answers_count, 3);
    cr_expect_eq(leader->answers[2].code, ERR_OK, "based on the current record: %s", leader->answers[2].text);
    world_free(w);
}

/* ---- the map ---- */

Test(controller_core, a_large_map_is_sent_in_several_frames) {
    enum { MAILBOXES = 40 };
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    for (int i = 0; i < MAILBOXES; i++) {
        char name[16];
        snprintf(name, sizeof name, "m%d", i);
        struct command create = mailbox(name);
        create.mailbox_create.settings.partitions = MAILBOX_PARTITIONS_MAX;
        leader->answers_count = 0;
        world_request(leader, 1, &create, 0);
        world_run(w, WORLD_STEP_US);
    }
    leader->mailboxes_sent = leader->sent[FRAME_MAP] = 0;
    status_map(&leader->gateway);
    cr_expect_eq(leader->mailboxes_sent, MAILBOXES);
    cr_expect_gt(leader->sent[FRAME_MAP], 1);
    cr_expect_lt(leader->sent[FRAME_MAP], 10);
    world_free(w);
}

/* Creating their common dead-letter mailbox changes them all. The watchdog allows 2 s. */
Test(controller_core, a_change_of_many_mailboxes_is_sent_at_once) {
    enum { MAILBOXES = 200000 };
    struct world *w = world_new(1);
    world_form(w);
    struct host *h = &w->hosts[0];
    uint64_t *ids = calloc(MAILBOXES + 1, sizeof *ids);
    for (uint64_t i = 0; i < MAILBOXES; i++)
        ids[i] = 1000 + i;
    ids[MAILBOXES] = 1000;
    h->mailboxes_sent = 0;
    clock_t start = clock();
    status_map_changed(&h->core,
                       &(struct metadata_changes){.mailboxes = ids, .mailboxes_count = MAILBOXES + 1});
    cr_expect_lt((double)(clock() - start) / CLOCKS_PER_SEC, 2);
    cr_expect_eq(h->mailboxes_sent, MAILBOXES, "each once");
    free(ids);
    world_free(w);
}

/* ---- a restart ---- */

Test(controller_core, a_restarted_controller_has_the_committed_metadata) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w);
    struct host *again = &w->hosts[(leader->index + 1) % 3];
    struct command create = mailbox("m");
    world_request(leader, 1, &create, 0);
    world_run(w, USEC_S);
    world_kill(w, again->index);
    world_start(w, again->index);
    cr_expect(!again->core.empty);
    world_run(w, USEC_S);
    cr_expect_not_null(metadata_mailbox_named(again->core.metadata, "m"));
    cr_expect_eq(again->core.logs.starts, 2);
    world_free(w);
}

/* ---- two releases ---- */

Test(controller_core, the_new_level_is_refused_until_all_nodes_are_upgraded) {
    struct world *w = world_new(3);
    struct command drain = {
        .type = COMMAND_NODE_STATE, .id = 7, .node_state = {.name = "n2", .state = NODE_DRAINING}};
    w->hosts[2].level = LEVEL_OLDEST;
    world_form(w);
    struct host *leader = world_leader(w);
    cr_expect_eq(metadata_level(leader->core.metadata), LEVEL_OLDEST);
    world_request(leader, 1, &(struct command){.type = COMMAND_LEVEL, .level = RELEASE_LEVEL}, 0);
    cr_assert_eq(leader->answers_count, 1);
    cr_expect_eq(leader->answers[0].code, ERR_VERSION);
    cr_expect_not_null(strstr(leader->answers[0].text, "n3 runs an earlier release"), "%s",
                       leader->answers[0].text);
    world_kill(w, 2);
    world_run(w, USEC_S);
    leader = world_leader(w);
    cr_expect_eq(metadata_level(leader->core.metadata), LEVEL_OLDEST, "it may return with the old release");
    w->hosts[2].level = RELEASE_LEVEL;
    world_start(w, 2);
    world_shard(w, 2, 1003);
    world_run(w, USEC_S);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(metadata_level(w->hosts[i].core.metadata), RELEASE_LEVEL, "n%d", i + 1);
    unsigned before = leader->answers_count;
    world_request(leader, 2, &drain, 0);
    world_run(w, USEC_S);
    cr_assert_eq(leader->answers_count, before + 1);
    cr_expect_eq(leader->answers[before].code, ERR_OK, "%s", leader->answers[before].text);
    world_kill(w, 1);
    w->hosts[1].level = LEVEL_OLDEST;
    world_start(w, 1);
    cr_expect_not_null(strstr(w->hosts[1].failure, "too old"), "a node cannot be downgraded");
    world_free(w);
}

Test(controller_core, no_command_is_proposed_that_a_node_could_not_read) {
    struct world *w = world_new(3);
    world_form(w);
    struct body *unknown = body_copy("\x7f", 1);
    cr_expect_eq(group_propose(&world_leader(w)->core, unknown, &(uint64_t){0}), ERR_VERSION);
    body_drop(unknown);
    world_free(w);
}

Test(controller_core, every_node_stops_at_a_committed_command_that_it_cannot_read) {
    struct world *w = world_new(3);
    world_form(w);
    struct controller *c = &world_leader(w)->core;
    struct body *unknown = body_copy("\x7f", 1);
    uint64_t index;
    cr_assert_eq(replica_propose(c->replica, ENTRY_COMMAND, unknown, controller_now(c), &index, &c->replica_effects),
                 ERR_OK);
    body_drop(unknown);
    group_run(c);
    world_run(w, USEC_S);
    for (int i = 0; i < 3; i++) {
        cr_expect_not_null(strstr(w->hosts[i].failure, "cannot read the command in log entry"), "n%d", i + 1);
        cr_expect_eq(metadata_index(w->hosts[i].core.metadata), index - 1);
    }
    cr_expect_eq(group_apply_rest(c->logs.journal, c->metadata), ERR_VERSION, "nor does a recovery skip it");
    world_free(w);
}

/* During an upgrade, the controller of a node may be restarted before its shards. */
Test(controller_core, a_node_has_the_release_level_of_its_shards) {
    struct world *w = world_new(3);
    w->hosts[2].shard_level = LEVEL_OLDEST;
    world_form(w);
    world_run(w, USEC_S);
    cr_expect_eq(metadata_level(world_leader(w)->core.metadata), LEVEL_OLDEST);
    cr_expect_eq(w->hosts[0].sent_level, LEVEL_OLDEST);
    w->hosts[2].shard_level = 0;
    world_shard(w, 2, 1003);
    world_run(w, USEC_S);
    for (int i = 0; i < 3; i++)
        cr_expect_eq(w->hosts[i].sent_level, RELEASE_LEVEL, "the shard of n%d", i + 1);
    world_free(w);
}

Test(controller_core, a_dead_node_that_was_not_upgraded_can_be_removed) {
    struct world *w = world_new(3);
    struct command removal = {.type = COMMAND_NODE_STATE,
                              .node_state = {.name = "n3", .state = NODE_LEAVING}};
    w->hosts[2].level = LEVEL_OLDEST;
    world_form(w);
    struct host *leader = world_leader(w);
    world_kill(w, 2);
    world_run(w, USEC_S);
    leader = world_leader(w);
    unsigned before = leader->answers_count;
    world_request(leader, 2, &removal, 0);
    world_run(w, 2 * USEC_S);
    cr_assert_eq(leader->answers_count, before + 1);
    cr_expect_eq(leader->answers[before].code, ERR_OK, "%s", leader->answers[before].text);
    cr_expect_eq(metadata_level(leader->core.metadata), RELEASE_LEVEL);
    cr_expect_eq(metadata_node_named(leader->core.metadata, "n3")->state, NODE_LEFT);
    world_free(w);
}

/* ---- current metadata ---- */

Test(controller_core, an_exchange_is_confirmed_when_all_gateways_and_shards_have_it_or_no_lease) {
    struct world *w = world_new(3);
    struct host *h = &w->hosts[1];
    world_form(w);
    world_request(h, 1, &(struct command){.type = COMMAND_EXCHANGE, .exchange.exchange = "a"}, 0);
    for (int i = 0; i < 6; i++) {
        world_run(w, 10 * USEC_MS);
        cr_assert_eq(h->answers_count, 0);
        world_confirm(i < 3 ? &w->hosts[i].gateway : &shards_find(&w->hosts[i - 3].core, 0, 0, true)->link);
    }
    world_run(w, 0);
    cr_assert_eq(h->answers_count, 1);
    world_request(h, 2, &(struct command){.type = COMMAND_EXCHANGE, .exchange.exchange = "b"}, 0);
    world_run(w, h->core.lease_until - w->now - WORLD_STEP_US);
    cr_assert_eq(h->answers_count, 1, "its gateway may still route by the old table");
    world_run(w, config_times(h->core.config).routes_lease);
    cr_expect(h->answers_count == 2 && h->answers[1].code == ERR_OK);
    world_free(w);
}

/* Otherwise a message that is published after the reply could miss a new subscription, or a new limit. */
Test(controller_core, a_change_of_a_mailbox_is_confirmed_when_all_shards_have_it) {
    struct world *w = world_new(3);
    struct host *h = &w->hosts[1];
    struct command create = mailbox("q");
    const struct command changes[] = {
        {.type = COMMAND_SUBSCRIPTION_CREATE, .subscription = {.mailbox = "q", .name = "s"}},
        {.type = COMMAND_SUBSCRIPTION_PAUSE, .subscription = {.mailbox = "q", .name = "s", .value = 1}},
        {.type = COMMAND_SUBSCRIPTION_DELETE, .subscription = {.mailbox = "q", .name = "s"}},
        {.type = COMMAND_MAILBOX_UPDATE,
         .mailbox_update = {.name = "q", .fields = SETTINGS_MAX_MESSAGES, .settings.max_messages = 1}}};
    world_form(w);
    world_request(h, 1, &create, 0);
    world_run(w, 10 * USEC_MS);
    for (unsigned k = 0; k < sizeof changes / sizeof *changes; k++) {
        world_request(h, k + 2, &changes[k], 0);
        for (int i = 0; i < 6; i++) {
            world_run(w, CONTROLLER_CONFIRM_US / 8);
            cr_assert_eq(h->answers_count, k + 1, "change %u", k);
            world_confirm(i < 3 ? &w->hosts[i].gateway
                                : &shards_find(&w->hosts[i - 3].core, 0, 0, true)->link);
        }
        world_run(w, 0);
        cr_assert(h->answers_count == k + 2 && h->answers[k + 1].code == ERR_OK, "change %u", k);
    }
    world_free(w);
}

Test(controller_core, catching_up_needs_a_majority_but_no_timer) {
    struct world *w = world_new(3);
    world_form(w);
    struct host *leader = world_leader(w), *other = &w->hosts[(leader->index + 1) % 3];
    requests_catch_up(&other->core, &(struct request_terms){FROM_GATEWAY, other->gateway.id, 1, USEC_S});
    world_run(w, 0);
    cr_expect(other->answers_count == 1 && other->answers[0].code == ERR_OK);
    w->cut[leader->index] = true;
    world_run(w, 10 * USEC_MS);
    requests_catch_up(&leader->core, &(struct request_terms){FROM_GATEWAY, leader->gateway.id, 1, USEC_S});
    world_run(w, 2 * USEC_S);
    cr_expect(leader->answers_count == 1 && leader->answers[0].code == ERR_TIMEOUT);
    world_free(w);
}

Test(controller_core, a_clock_that_differs_is_reported) {
    struct world *w = world_new(3);
    Mr__ClusterStatus status = MR__CLUSTER_STATUS__INIT;
    w->hosts[2].clock_ahead = 90 * USEC_S;
    world_form(w);
    warnings_add(&w->hosts[0].core, NULL, &status);
    cr_assert_eq(status.n_warnings, 1);
    cr_expect(strstr(status.warnings[0]->text, "n3 is 90.0 s ahead"), "%s", status.warnings[0]->text);
    controller_sent(&w->hosts[0].core);
    world_free(w);
}
