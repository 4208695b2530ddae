// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/rng.h"
#include "cluster/metadata/metadata.h"
#include "cluster/metadata/metadata_private.h"
#include "fixture.h"
#include "fixture_v1.h"
#include "fixture_v2.h"
#include "fixture_v3.h"
#include "tests/world/story.h"

#define STORY(suite, name, open) STORY_IN(struct metadata, m, metadata_free, suite, name, open)

static const unsigned three[] = {1, 2, 3};

static struct metadata *formed(unsigned nodes) {
    struct metadata *m = metadata_new();
    cr_assert_eq(fixture_form(m, nodes, 2).code, ERR_OK);
    return m;
}

static struct replica_record record_of(const struct metadata *m, uint64_t partition) {
    const struct metadata_partition *p = metadata_partition(m, partition);
    cr_assert_not_null(p);
    return p->record;
}

static enum err change(struct metadata *m, uint64_t partition, uint64_t base, const struct replica_record *r,
                       bool lossy) {
    struct record_change one = {.partition = partition, .base_version = base, .record = *r, .lossy = lossy};
    struct command c = {.type = COMMAND_RECORDS, .records = {.count = 1, .changes = &one}};
    return fixture_apply(m, &c, NULL).code;
}

STORY(metadata, a_cluster_forms_only_once, formed(3)) {
    cr_expect_str_eq(metadata_cluster(m), "demo");
    cr_expect_eq(metadata_cluster_id(m), 77);
    cr_expect_eq(metadata_nodes_count(m), 3);
    cr_expect_eq(fixture_form(m, 3, 2).code, ERR_EXISTS);
    int shard;
    cr_expect_str_eq(metadata_node_of(m, shard_of(2, 1), &shard)->info.name, "n2");
    cr_expect_eq(shard, 1);
    cr_expect_null(metadata_node_of(m, 4242, &shard));
}

STORY(metadata, a_copied_data_folder_is_refused, formed(3)) {
    struct command c = {.type = COMMAND_NODE_SET, .node = fixture_node(4, 2)};
    c.node.shards[1] = shard_of(1, 1);
    cr_expect_eq(fixture_apply(m, &c, NULL).code, ERR_EXISTS);
}

STORY(metadata, an_id_is_applied_once_also_after_a_checkpoint_until_it_is_forgotten, formed(3)) {
    struct placing p = fixture_placing(3, three);
    struct command deletion = {.type = COMMAND_MAILBOX_DELETE, .id = 7, .mailbox.name = "orders"};
    struct command refused = {.type = COMMAND_MAILBOX_DELETE, .id = 8, .mailbox.name = "orders"};
    struct metadata_changes changes = {0};
    struct encoder checkpoint = {0};
    fixture_create(m, "orders", NULL, &p, 1);
    cr_expect_eq(fixture_apply(m, &deletion, NULL).code, ERR_OK);
    cr_expect_eq(fixture_apply(m, &refused, NULL).code, ERR_NOT_FOUND);
    fixture_create(m, "orders", NULL, &p, 1);
    metadata_encode(m, &checkpoint);
    struct decoder d = decoder_of(checkpoint.data, checkpoint.size);
    cr_assert(metadata_restore(m, &d, &changes));
    for (uint64_t i = 2; i < METADATA_REQUESTS_MAX; i++)
        fixture_apply(m, &(struct command){.type = COMMAND_BALANCING, .id = 100 + i}, NULL);
    cr_expect_eq(fixture_apply(m, &deletion, NULL).code, ERR_OK);
    cr_expect_eq(fixture_apply(m, &refused, NULL).code, ERR_NOT_FOUND);
    cr_expect_not_null(metadata_mailbox_named(m, "orders"));
    fixture_apply(m, &(struct command){.type = COMMAND_BALANCING, .id = 9}, NULL);
    cr_expect_not(metadata_request_result(m, deletion.id, &(struct metadata_result){0}));
    metadata_changes_free(&changes);
    encoder_free(&checkpoint);
}

STORY(metadata, a_repeated_create_succeeds_only_with_the_same_settings, formed(3)) {
    struct placing p = fixture_placing(3, three);
    struct metadata_result first = fixture_create(m, "orders", NULL, &p, 1);
    cr_assert_eq(first.code, ERR_OK);
    struct metadata_result again = fixture_create(m, "orders", NULL, &p, 1);
    cr_expect_eq(again.code, ERR_OK);
    cr_expect_eq(again.id, first.id);
    struct mailbox_settings other;
    settings_default(&other);
    other.ttl = 5 * USEC_S;
    struct metadata_result refused = fixture_create(m, "orders", &other, &p, 1);
    cr_expect_eq(refused.code, ERR_EXISTS);
    cr_expect_not_null(strstr(refused.text, "ttl"), "%s", refused.text);
    const struct metadata_mailbox *b = metadata_mailbox_named(m, "orders");
    cr_expect_eq(b->subscriptions_count, 1);
    cr_expect_str_eq(b->subscriptions[0].name, "default");
    cr_expect_eq(record_of(m, b->partitions[0]).epoch, 1);
    cr_expect_eq(record_of(m, b->partitions[0]).leader, shard_of(1, 0));
}

STORY(metadata, names_and_limits_are_checked, formed(3)) {
    struct placing p = fixture_placing(3, three);
    cr_expect_eq(fixture_create(m, "no spaces", NULL, &p, 1).code, ERR_INVALID);
    struct mailbox_settings s;
    settings_default(&s);
    s.replicas = 8;
    cr_expect_eq(fixture_create(m, "many", &s, &p, 1).code, ERR_INVALID);
    p.set.members[1] = 999999; /* an unknown member */
    cr_expect_eq(fixture_create(m, "lost", NULL, &p, 1).code, ERR_STALE);
    cr_expect_eq(metadata_mailboxes_count(m), 0);
    cr_expect_eq(metadata_partitions_count(m), 0);
}

STORY(metadata, dead_letter_mailboxes_form_cycles_only_after_the_upgrade, metadata_new()) {
    fixture_form_at(m, 3, 2, STORED_USERS);
    struct placing p = fixture_placing(3, three);
    struct mailbox_settings s;
    settings_default(&s);
    strcpy(s.dead_letter, "a");
    cr_expect_eq(fixture_create(m, "a", &s, &p, 1).code, ERR_INVALID);
    strcpy(s.dead_letter, "b");
    cr_expect_eq(fixture_create(m, "a", &s, &p, 1).code, ERR_OK, "a target that does not exist yet");
    strcpy(s.dead_letter, "c");
    cr_expect_eq(fixture_create(m, "b", &s, &p, 1).code, ERR_OK);
    strcpy(s.dead_letter, "a");
    cr_expect_eq(fixture_create(m, "c", &s, &p, 1).code, ERR_INVALID, "a -> b -> c -> a");
    cr_expect_eq(fixture_create(m, "c", NULL, &p, 1).code, ERR_OK);
    struct command update = {.type = COMMAND_MAILBOX_UPDATE,
                             .mailbox_update = {.name = "c", .fields = SETTINGS_DEAD_LETTER, .settings = s}};
    cr_expect_eq(fixture_apply(m, &update, NULL).code, ERR_INVALID);
    fixture_apply(m, &(struct command){.type = COMMAND_LEVEL, .level = STORED_MAILBOX_LIFETIMES}, NULL);
    cr_expect_eq(fixture_apply(m, &update, NULL).code, ERR_OK);
}

STORY(metadata, a_new_dead_letter_mailbox_changes_the_mailboxes_that_name_it, formed(3)) {
    struct placing p[2] = {fixture_placing(3, three), fixture_placing(3, three)};
    struct mailbox_settings s;
    settings_default(&s);
    strcpy(s.dead_letter, "dead");
    fixture_create(m, "orders", &s, p, 1);
    const struct metadata_mailbox *orders = metadata_mailbox_named(m, "orders");
    uint64_t version = record_of(m, orders->partitions[0]).version;
    fixture_create(m, "dead", NULL, p, 2);
    cr_expect_gt(record_of(m, orders->partitions[0]).version, version);
}

STORY(metadata, a_record_that_is_based_on_an_outdated_one_is_refused, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct replica_record r = record_of(m, 1);
    uint64_t base = r.version;
    r.epoch = 2;
    r.leader = shard_of(2, 0);
    cr_expect_eq(change(m, 1, base, &r, false), ERR_OK);
    r.epoch = 3;
    cr_expect_eq(change(m, 1, base, &r, false), ERR_STALE, "its base is outdated");
    r.epoch = 2;
    cr_expect_eq(change(m, 1, base + 1, &r, false), ERR_STALE, "the epoch does not increase");
    r.epoch = 3;
    r.leader = shard_of(1, 1);
    cr_expect_eq(change(m, 1, base + 1, &r, false), ERR_STALE, "the leader is in no set");
    cr_expect_eq(record_of(m, 1).epoch, 2);
    cr_expect_eq(record_of(m, 1).version, base + 1);
}

/* From set P to set S: first activating(P, S), then S alone after the report of that epoch. */
STORY(metadata, a_replica_set_changes_only_through_an_activating_epoch, formed(4)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct replica_record r = record_of(m, 1), direct = r;
    direct.epoch = 2;
    direct.current.members[2] = shard_of(4, 0);
    cr_expect_eq(change(m, 1, r.version, &direct, false), ERR_STALE, "S without P");
    struct replica_record activating = direct;
    activating.activating = true;
    activating.previous = r.current;
    cr_expect_eq(change(m, 1, r.version, &activating, false), ERR_OK);
    direct.epoch = 3;
    cr_expect_eq(change(m, 1, r.version + 1, &direct, false), ERR_STALE, "S alone without the report");
    cr_expect_eq(metadata_drops_count(m), 0);

    struct command done = {.type = COMMAND_ACTIVATED,
                           .partition = {.partition = 1, .base_version = r.version + 1, .epoch = 1}};
    cr_expect_eq(fixture_apply(m, &done, NULL).code, ERR_STALE, "the report of another epoch");
    done.partition.epoch = 2;
    cr_expect_eq(fixture_apply(m, &done, NULL).code, ERR_OK);
    struct replica_record s = record_of(m, 1);
    cr_expect_not(s.activating);
    cr_expect_eq(s.epoch, 2);
    cr_expect(replica_set_has(&s.current, shard_of(4, 0)));
    cr_assert_eq(metadata_drops_count(m), 1, "the removed member must delete its data");
    cr_expect_eq(metadata_drop_at(m, 0)->member, shard_of(3, 0));
}

STORY(metadata, an_activating_epoch_may_return_to_the_old_set, formed(4)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct replica_record r = record_of(m, 1), activating = r, back = r;
    activating.epoch = 2;
    activating.activating = true;
    activating.previous = r.current;
    activating.current.members[2] = shard_of(4, 0);
    cr_assert_eq(change(m, 1, r.version, &activating, false), ERR_OK);
    back.epoch = 3;
    cr_expect_eq(change(m, 1, r.version + 1, &back, false), ERR_OK);
    cr_assert_eq(metadata_drops_count(m), 1);
    cr_expect_eq(metadata_drop_at(m, 0)->member, shard_of(4, 0));
    struct command learn = {.type = COMMAND_LEARNERS,
                            .partition = {.partition = 1,
                                          .base_version = r.version + 2,
                                          .learners = {.count = 1, .members = {shard_of(4, 0)}}}};
    cr_expect_eq(fixture_apply(m, &learn, NULL).code, ERR_BUSY, "not before the old data is dropped");
    struct drop_done done = {.partition = 1, .member = shard_of(4, 0)};
    struct command dropped = {.type = COMMAND_DROPPED, .dropped = {.count = 1, .done = &done}};
    fixture_apply(m, &dropped, NULL);
    cr_expect_eq(fixture_apply(m, &learn, NULL).code, ERR_OK);
}

STORY(metadata, a_recovery_with_data_loss_may_choose_any_set, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct replica_record r = record_of(m, 1);
    uint64_t base = r.version;
    r.epoch = 5;
    r.current = (struct replica_set){.count = 1, .members = {shard_of(2, 0)}};
    r.leader = shard_of(2, 0);
    cr_expect_eq(change(m, 1, base, &r, false), ERR_STALE);
    cr_expect_eq(change(m, 1, base, &r, true), ERR_OK);
    cr_expect_eq(metadata_drops_count(m), 2);
}

STORY(metadata, a_deleted_mailbox_leaves_drops_and_its_ids_are_never_reused, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    cr_expect_eq(fixture_delete(m, "orders").code, ERR_OK);
    cr_expect_eq(fixture_delete(m, "orders").code, ERR_NOT_FOUND);
    cr_expect_eq(metadata_partitions_count(m), 0);
    cr_expect_eq(metadata_drops_count(m), 3);
    cr_expect(metadata_drop_at(m, 0)->removed);
    fixture_create(m, "orders", NULL, &p, 1);
    cr_expect_eq(metadata_mailbox_named(m, "orders")->id, 2);
    cr_expect_eq(metadata_mailbox_named(m, "orders")->partitions[0], 2);
}

STORY(metadata, former_members_also_delete_the_data_of_a_deleted_mailbox, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct replica_record r = record_of(m, 1);
    uint64_t base = r.version;
    r.epoch = 5;
    r.current = (struct replica_set){.count = 1, .members = {shard_of(2, 0)}};
    r.leader = shard_of(2, 0);
    cr_assert_eq(change(m, 1, base, &r, true), ERR_OK);
    cr_assert_eq(metadata_drops_count(m), 2);
    cr_expect_not(metadata_drop_at(m, 0)->removed);
    cr_expect_eq(fixture_delete(m, "orders").code, ERR_OK);
    cr_assert_eq(metadata_drops_count(m), 3);
    for (size_t i = 0; i < 3; i++) {
        cr_expect(metadata_drop_at(m, i)->removed);
        cr_expect_gt(metadata_drop_at(m, i)->epoch, 1000,
                     "above every epoch that a member may have promised");
    }
}

STORY(metadata, a_crash_counts_once_for_each_epoch_and_release_resets_the_count, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    for (uint64_t epoch = 1; epoch <= 3; epoch++) {
        struct command c = {.type = COMMAND_CRASHES,
                            .crashes = {.partition = 1, .number = epoch, .crashes = 1}};
        cr_expect_not(metadata_quarantined(metadata_partition(m, 1)));
        fixture_apply(m, &c, NULL);
        fixture_apply(m, &c, NULL); /* applied twice */
    }
    cr_expect(metadata_quarantined(metadata_partition(m, 1)));
    struct command release = {.type = COMMAND_RELEASE, .mailbox = {.name = "orders"}};
    fixture_apply(m, &release, NULL);
    cr_expect_not(metadata_quarantined(metadata_partition(m, 1)));
}

STORY(metadata, the_number_of_replicas_grows_with_the_cluster, formed(1)) {
    struct mailbox_settings s;
    settings_default(&s);
    cr_expect_eq(metadata_replicas(m, &s), 1);
    fixture_node_set(m, 2, 2);
    cr_expect_eq(metadata_replicas(m, &s), 2);
    s.durability = DURABILITY_NONE;
    cr_expect_eq(metadata_replicas(m, &s), 1, "a second replica would only add pauses");
    fixture_node_set(m, 3, 2);
    cr_expect_eq(metadata_replicas(m, &s), 3);
    s.replicas = 5;
    cr_expect_eq(metadata_replicas(m, &s), 3);
}

STORY(metadata, a_node_with_replicas_cannot_leave, formed(4)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct command leave = {.type = COMMAND_NODE_STATE, .node_state = {.name = "n1", .state = NODE_LEFT}};
    cr_expect_eq(fixture_apply(m, &leave, NULL).code, ERR_UNSAFE);
    strcpy(leave.node_state.name, "n4");
    cr_expect_eq(fixture_apply(m, &leave, NULL).code, ERR_OK);
    cr_expect_null(metadata_node_of(m, shard_of(4, 0), &(int){0}));
}

static enum err replace_node(struct metadata *m, unsigned old, unsigned new) {
    struct command leave = {.type = COMMAND_NODE_STATE, .node_state = {.state = NODE_LEFT}};
    snprintf(leave.node_state.name, sizeof leave.node_state.name, "n%u", old);
    cr_assert_eq(fixture_apply(m, &leave, NULL).code, ERR_OK);
    return fixture_node_set(m, new, 1).code;
}

/* Such as machines that get a new name at each start. */
STORY(metadata, the_number_of_node_names_over_time_is_unlimited, formed(3)) {
    enum { NAMES = METADATA_NODES_MAX + 10 };
    cr_assert_eq(fixture_node_set(m, 4, 1).code, ERR_OK);
    cr_assert_eq(replace_node(m, 3, 5), ERR_OK); /* removed first, although its entry is not the first */
    for (unsigned i = 5; i <= METADATA_NODES_MAX; i++)
        cr_assert_eq(replace_node(m, i == 5 ? 1 : i - 1, i + 1), ERR_OK, "node %u", i + 1);
    cr_expect_null(metadata_node_named(m, "n3"));
    cr_expect_eq(metadata_node_named(m, "n1")->state, NODE_LEFT);
    for (unsigned i = METADATA_NODES_MAX + 1; i < NAMES; i++)
        cr_assert_eq(replace_node(m, i, i + 1), ERR_OK, "node %u", i + 1);
    cr_expect_eq(metadata_nodes_count(m), METADATA_NODES_MAX);
    cr_expect_eq(metadata_nodes_in(m), 4);
    cr_expect_eq(metadata_node_named(m, "n2")->state, NODE_ALIVE);
    cr_expect_str_eq(metadata_node_of(m, shard_of(NAMES, 0), NULL)->info.name, "n1034");
}

STORY(metadata, a_full_cluster_does_not_take_back_a_removed_node, formed(3)) {
    for (unsigned i = 4; i <= CLUSTER_NODES_MAX; i++)
        cr_assert_eq(fixture_node_set(m, i, 1).code, ERR_OK);
    cr_assert_eq(replace_node(m, 4, CLUSTER_NODES_MAX + 1), ERR_OK);
    cr_expect_eq(fixture_node_set(m, 4, 1).code, ERR_FULL);
    cr_expect_eq(fixture_node_set(m, 5, 1).code, ERR_OK, "its node has restarted");
}

/* Its copy of the metadata would differ. */
STORY(metadata, an_earlier_release_limits_the_number_of_node_names, metadata_new()) {
    cr_assert_eq(fixture_form_at(m, 3, 1, STORED_OPERATION_IDS).code, ERR_OK);
    for (unsigned i = 3; i < METADATA_NODES_MAX; i++)
        cr_assert_eq(replace_node(m, i, i + 1), ERR_OK, "node %u", i + 1);
    cr_expect_eq(replace_node(m, METADATA_NODES_MAX, METADATA_NODES_MAX + 1), ERR_FULL);
}

/* ---- random commands ---- */

static struct command random_command(struct rng *r, struct metadata *m, struct placing *placing,
                                     struct record_change *change_at) {
    struct command c = {.type = COMMAND_MAILBOX_CREATE};
    char name[16];
    snprintf(name, sizeof name, "m%u", (unsigned)rng_below(r, 12));
    const struct metadata_partition *p = metadata_partition_next(m, rng_below(r, 40));
    switch (rng_below(r, 9)) {
    case 0:
    case 1:
        strcpy(c.mailbox_create.name, name);
        settings_default(&c.mailbox_create.settings);
        snprintf(c.mailbox_create.settings.dead_letter, 16, "m%u", (unsigned)rng_below(r, 12));
        c.mailbox_create.count = 1 + (uint32_t)rng_below(r, 3);
        c.mailbox_create.settings.partitions = c.mailbox_create.count;
        c.mailbox_create.placing = placing;
        break;
    case 2:
        c.type = COMMAND_MAILBOX_DELETE;
        strcpy(c.mailbox.name, name);
        break;
    case 3:
        c.type = rng_below(r, 2) ? COMMAND_SUBSCRIPTION_CREATE : COMMAND_SUBSCRIPTION_DELETE;
        strcpy(c.subscription.mailbox, name);
        snprintf(c.subscription.name, 16, "s%u", (unsigned)rng_below(r, 4));
        break;
    case 4:
        c.type = COMMAND_NODE_SET;
        c.node = fixture_node(1 + (unsigned)rng_below(r, 6), 2);
        break;
    case 5:
        c.type = COMMAND_MAILBOX_UPDATE;
        strcpy(c.mailbox_update.name, name);
        c.mailbox_update.fields = (uint32_t)rng_below(r, 256);
        settings_default(&c.mailbox_update.settings);
        c.mailbox_update.settings.max_messages = rng_below(r, 100);
        break;
    case 6:
        c.type = COMMAND_EXCHANGE;
        c.exchange.action = (enum exchange_action)rng_below(r, 4);
        c.exchange.auto_delete = rng_below(r, 2);
        snprintf(c.exchange.exchange, 16, "x%u", (unsigned)rng_below(r, 3));
        strcpy(c.exchange.binding.mailbox, name);
        break;
    default:
        c.type = COMMAND_RECORDS;
        c.records.changes = change_at;
        c.records.count = p ? 1 : 0;
        if (p) {
            *change_at = (struct record_change){
                .partition = p->id, .base_version = p->record.version - rng_below(r, 2), .record = p->record};
            change_at->record.epoch += rng_below(r, 3);
            change_at->record.leader = p->record.current.members[rng_below(r, p->record.current.count)];
        }
    }
    return c;
}

static void expect_same_bytes(const struct metadata *a, const struct metadata *b, uint64_t seed) {
    struct encoder ea = {0}, eb = {0};
    metadata_encode(a, &ea);
    metadata_encode(b, &eb);
    cr_assert_eq(ea.size, eb.size, "seed %llu", (unsigned long long)seed);
    cr_assert_eq(memcmp(ea.data, eb.data, ea.size), 0, "seed %llu", (unsigned long long)seed);
    encoder_free(&ea);
    encoder_free(&eb);
}

static struct metadata *restored(const struct metadata *m) {
    struct encoder e = {0};
    metadata_encode(m, &e);
    struct decoder d = decoder_of(e.data, e.size);
    struct metadata *copy = metadata_new();
    struct metadata_changes changes = {0};
    cr_assert(metadata_restore(copy, &d, &changes));
    cr_assert(changes.everything);
    metadata_changes_free(&changes);
    encoder_free(&e);
    return copy;
}

/* One state machine applies all commands. The other is sometimes replaced by a copy restored from a
 * checkpoint of the first. */
Test(metadata, equal_commands_lead_to_equal_states_also_after_a_restore) {
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct rng r = {seed};
        struct metadata *a = formed(3), *b = formed(3);
        struct placing placing[3] = {fixture_placing(3, three), fixture_placing(2, three),
                                     fixture_placing(1, three)};
        for (int i = 0; i < 150; i++) {
            struct record_change at;
            struct command c = random_command(&r, a, placing, &at);
            struct metadata_result ra = fixture_apply(a, &c, NULL), rb = fixture_apply(b, &c, NULL);
            cr_assert_eq(ra.code, rb.code);
            cr_assert_str_eq(ra.text, rb.text);
            if (rng_below(&r, 20) == 0) {
                metadata_free(b);
                b = restored(a);
            }
        }
        expect_same_bytes(a, b, seed);
        metadata_free(a);
        metadata_free(b);
    }
}

/* `made`: index of the entry that created the subscription; missing in format 1. */
static void expect_read(const uint8_t *bytes, size_t size, uint64_t made) {
    struct metadata *old = metadata_new(), *m = metadata_new();
    struct metadata_changes changes = {0};
    struct placing p = fixture_placing(3, three);
    struct decoder d = decoder_of(bytes, size);
    cr_assert(metadata_restore(old, &d, &changes));
    fixture_form_at(m, 3, 2, LEVEL_FIRST);
    fixture_create(m, "orders", NULL, &p, 1);
    metadata_mailbox_named(m, "orders")->subscriptions[0].made = made;
    expect_same_bytes(old, m, 0);
    metadata_changes_free(&changes);
    metadata_free(old);
    metadata_free(m);
}

Test(metadata, checkpoints_of_earlier_formats_can_be_restored) {
    expect_read(fixture_v1_metadata, sizeof fixture_v1_metadata, 0);
    expect_read(fixture_v2_metadata, sizeof fixture_v2_metadata, 2);
    expect_read(fixture_v3_metadata, sizeof fixture_v3_metadata, 2);
}

/* This allows a downgrade to the previous release. */
Test(metadata, the_previous_format_is_written_until_all_nodes_are_upgraded) {
    struct metadata *m = metadata_new();
    struct placing p = fixture_placing(3, three);
    struct encoder before = {0}, after = {0};
    fixture_form_at(m, 3, 2, LEVEL_FIRST);
    fixture_create(m, "orders", NULL, &p, 1);
    metadata_encode(m, &before);
    cr_assert_eq(before.size, sizeof fixture_v2_metadata);
    cr_expect_eq(memcmp(before.data, fixture_v2_metadata, before.size), 0);
    struct command c = {.type = COMMAND_LEVEL, .level = RELEASE_LEVEL};
    cr_expect_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    metadata_encode(m, &after);
    cr_expect_eq(after.data[0], METADATA_FORMAT);
    struct metadata *copy = restored(m);
    cr_expect_eq(metadata_level(copy), RELEASE_LEVEL);
    c.level = LEVEL_FIRST;
    fixture_apply(copy, &c, NULL);
    cr_expect_eq(metadata_level(copy), RELEASE_LEVEL, "the level never decreases");
    encoder_free(&before);
    encoder_free(&after);
    metadata_free(m);
    metadata_free(copy);
}

STORY(metadata, users_are_changed_and_stored, formed(3)) {
    struct user_key key = {.key = {7}, .label = "first"};
    struct user_rule rule = {.rights = RIGHT_PUBLISH, .pattern = "orders.*"};
    struct command c = {
        .type = COMMAND_USER,
        .user.user = {.name = "web", .keys_count = 1, .rules_count = 1, .keys = &key, .rules = &rule}};
    struct metadata_changes changes = {0};
    cr_assert_eq(fixture_apply(m, &c, &changes).code, ERR_OK);
    cr_assert(changes.users);
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_STALE, "a change is applied only once");
    struct metadata *copy = restored(m);
    const struct user *web = users_find(metadata_users(copy), "web");
    cr_assert_not_null(web);
    cr_assert(user_has_key(web, key.key, 0));
    cr_assert(user_has_rule(web, RIGHT_PUBLISH, "orders.eu"));
    metadata_changes_free(&changes);
    metadata_free(copy);
}

STORY(metadata, bindings_are_deleted_with_their_mailbox, formed(3)) {
    struct placing p = fixture_placing(3, three);
    struct command c = {.type = COMMAND_EXCHANGE, .exchange = {.exchange = "news", .type = EXCHANGE_FANOUT}};
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    c.exchange.action = EXCHANGE_BIND;
    strcpy(c.exchange.binding.mailbox, "orders");
    cr_expect_eq(fixture_apply(m, &c, NULL).code, ERR_NOT_FOUND, "the mailbox does not exist");
    fixture_create(m, "orders", NULL, &p, 1);
    cr_expect_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    struct metadata *copy = restored(m);
    cr_assert_eq(metadata_exchanges(copy)->count, 1);
    cr_expect_eq(metadata_exchanges(copy)->bindings_count, 1);
    fixture_delete(copy, "orders");
    cr_expect_eq(metadata_exchanges(copy)->bindings_count, 0);
    metadata_free(copy);
}

static enum err create_with_bytes(struct metadata *m, const char *name, uint64_t bytes) {
    struct placing p = fixture_placing(3, three);
    struct mailbox_settings s;
    settings_default(&s);
    s.max_bytes = bytes;
    return fixture_create(m, name, &s, &p, 1).code;
}

STORY(metadata, a_rule_limits_the_mailboxes_that_match_it, formed(3)) {
    struct user_rule rules[] = {
        {.rights = RIGHT_MANAGE, .pattern = "team1.*", .mailboxes_max = 2, .bytes_max = 1000}};
    struct command c = {.type = COMMAND_USER, .user.user = {.name = "ann", .rules_count = 1, .rules = rules}};
    struct command update = {.type = COMMAND_MAILBOX_UPDATE,
                             .mailbox_update = {.name = "team1.a", .fields = SETTINGS_MAX_BYTES}};
    settings_default(&update.mailbox_update.settings);
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    cr_expect_eq(create_with_bytes(m, "team2.a", 0), ERR_OK);
    cr_expect_eq(create_with_bytes(m, "team1.a", 0), ERR_INVALID);
    cr_expect_eq(create_with_bytes(m, "team1.a", 600), ERR_OK);
    cr_expect_eq(create_with_bytes(m, "team1.b", 600), ERR_FULL);
    cr_expect_eq(create_with_bytes(m, "team1.b", 100), ERR_OK);
    cr_expect_eq(create_with_bytes(m, "team1.c", 100), ERR_FULL, "the third one");
    update.mailbox_update.settings.max_bytes = 901;
    cr_expect_eq(fixture_apply(m, &update, NULL).code, ERR_FULL);
    update.mailbox_update.settings.max_bytes = 900;
    cr_expect_eq(fixture_apply(m, &update, NULL).code, ERR_OK);
}

/* A node that has not yet learnt of the cluster's level sends no names, and the table's defaults. */
STORY(metadata, a_creation_without_names_accepts_a_new_default, formed(3)) {
    struct placing p = fixture_placing(3, three);
    struct command c = {.type = COMMAND_MAILBOX_CREATE,
                        .mailbox_create = {.name = "q", .count = 1, .placing = &p, .has_names = true}};
    settings_default(&c.mailbox_create.settings);
    c.mailbox_create.settings.route = ROUTE_KEY;
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    cr_expect_eq(create_with_bytes(m, "q", 0), ERR_OK);
    cr_expect_eq(create_with_bytes(m, "q", 600), ERR_EXISTS);
}

static enum err create_temporary(struct metadata *m, const char *name, enum durability durability,
                                 uint64_t bytes, const char *replaces) {
    struct placing p = fixture_placing(3, three);
    struct command c = {.type = COMMAND_MAILBOX_CREATE, .mailbox_create = {.count = 1, .placing = &p}};
    struct mailbox_settings *s = &c.mailbox_create.settings;
    settings_default(s);
    strcpy(s->owner, "0123456789abcdef0123456789abcdef");
    s->durability = durability;
    s->max_bytes = bytes;
    strcpy(c.mailbox_create.name, name);
    strcpy(c.mailbox_create.replaces, replaces);
    return fixture_apply(m, &c, NULL).code;
}

STORY(metadata, a_replacement_gets_only_the_place_that_it_frees, formed(3)) {
    struct user_rule rules[] = {{.rights = RIGHT_MANAGE, .pattern = "team1.*", .mailboxes_max = 1}};
    struct command c = {.type = COMMAND_USER, .user.user = {.name = "ann", .rules_count = 1, .rules = rules}};
    cr_assert_eq(create_temporary(m, "team1.spare", DURABILITY_NONE, 100, ""), ERR_OK);
    cr_assert_eq(create_temporary(m, "team1.stored", DURABILITY_WRITTEN, 100, ""), ERR_OK);
    cr_assert_eq(create_temporary(m, "team2.spare", DURABILITY_NONE, 100, ""), ERR_OK);
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);

    cr_expect_eq(create_temporary(m, "team1.a", DURABILITY_WRITTEN, 100, "team2.spare"), ERR_FULL);
    cr_expect_eq(create_temporary(m, "team1.a", DURABILITY_WRITTEN, 100, "team1.stored"), ERR_FULL);
    cr_expect_eq(create_temporary(m, "team1.a", DURABILITY_WRITTEN, 101, "team1.spare"), ERR_FULL);
    cr_expect_eq(metadata_partitions_count(m), 3, "a refusal deletes nothing");

    cr_expect_eq(create_temporary(m, "team1.a", DURABILITY_WRITTEN, 100, "team1.spare"), ERR_OK);
    cr_expect_null(metadata_mailbox_named(m, "team1.spare"));
    cr_expect_eq(create_temporary(m, "team1.b", DURABILITY_WRITTEN, 100, "team1.spare"), ERR_FULL);
}

STORY(metadata, a_truncated_checkpoint_is_refused_and_leaves_no_metadata, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct encoder e = {0};
    metadata_encode(m, &e);
    for (size_t cut = 0; cut < e.size; cut++) {
        struct decoder d = decoder_of(e.data, cut);
        struct metadata_changes changes = {0};
        cr_assert_not(metadata_restore(m, &d, &changes), "cut at %zu", cut);
        cr_assert_eq(metadata_partitions_count(m), 0);
        metadata_changes_free(&changes);
    }
    encoder_free(&e);
}

STORY(metadata, a_recreated_subscription_has_a_new_id, formed(3)) {
    struct placing p = fixture_placing(3, three);
    fixture_create(m, "orders", NULL, &p, 1);
    struct command c = {.type = COMMAND_SUBSCRIPTION_CREATE,
                        .subscription = {.mailbox = "orders", .name = "audit", .from = 1}};
    const struct metadata_mailbox *b = metadata_mailbox_named(m, "orders");
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    uint64_t made = b->subscriptions[0].made;
    cr_expect_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    cr_expect_eq(b->subscriptions[0].made, made, "it existed already");
    c.type = COMMAND_SUBSCRIPTION_DELETE;
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    c.type = COMMAND_SUBSCRIPTION_CREATE;
    cr_assert_eq(fixture_apply(m, &c, NULL).code, ERR_OK);
    cr_expect_gt(b->subscriptions[0].made, made);
}

STORY(metadata, changes_list_only_changed_items, formed(3)) {
    struct placing p[2] = {fixture_placing(3, three), fixture_placing(3, three)};
    fixture_create(m, "orders", NULL, p, 2);
    fixture_create(m, "other", NULL, p, 1);
    struct metadata_changes changes = {0};
    struct command c = {.type = COMMAND_SUBSCRIPTION_CREATE,
                        .subscription = {.mailbox = "orders", .name = "audit", .from = 1}};
    cr_expect_eq(fixture_apply(m, &c, &changes).code, ERR_OK);
    cr_expect_eq(changes.mailboxes_count, 1);
    cr_expect_eq(changes.partitions_count, 2);
    cr_expect_eq(changes.nodes_count, 0);
    metadata_changes_clear(&changes);
    cr_expect_eq(fixture_apply(m, &c, &changes).code, ERR_OK, "again");
    cr_expect_eq(changes.mailboxes_count + changes.partitions_count, 0);
    metadata_changes_free(&changes);
}

STORY(metadata, a_lifetime_ends_only_that_mailbox_in_that_epoch, formed(3)) {
    struct placing p = fixture_placing(3, three);
    struct mailbox_settings s;
    settings_default(&s);
    s.auto_delete = true;
    struct command end = {.type = COMMAND_MAILBOX_END,
                          .lifetime = {.mailbox = fixture_create(m, "a", &s, &p, 1).id, .epoch = 2}};
    cr_expect_eq(fixture_apply(m, &end, NULL).code, ERR_STALE);
    end.lifetime.epoch = 1;
    strcpy(end.lifetime.name, "b");
    cr_expect_eq(fixture_apply(m, &end, NULL).code, ERR_NOT_FOUND, "rights were checked for another name");
    end.lifetime.name[0] = 0;
    cr_expect_eq(fixture_apply(m, &end, NULL).code, ERR_OK);
    fixture_create(m, "a", &s, &p, 1);
    cr_expect_eq(fixture_apply(m, &end, NULL).code, ERR_NOT_FOUND);
    cr_expect_eq(metadata_mailboxes_count(m), 1);
}

STORY(metadata, the_leader_records_a_lingering_and_a_creation_ends_it, metadata_new()) {
    struct placing p = fixture_placing(3, three);
    struct metadata_changes changes = {0};
    struct encoder e = {0};
    struct mailbox_settings s;
    settings_default(&s);
    s.auto_delete = true;
    fixture_form_at(m, 3, 2, RELEASE_LEVEL);
    uint64_t id = fixture_create(m, "a", &s, &p, 1).id;
    struct command linger = {.type = COMMAND_MAILBOX_LINGERING, .lifetime = {id, .epoch = 2, .lingering = 1}};
    fixture_apply(m, &(struct command){.type = COMMAND_MAILBOX_USED, .lifetime.mailbox = id}, NULL);
    cr_expect_eq(fixture_apply(m, &linger, NULL).code, ERR_STALE);
    linger.lifetime.epoch = 1;
    cr_expect_eq(fixture_apply(m, &linger, NULL).code, ERR_OK);
    metadata_encode(m, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(metadata_restore(m, &d, &changes));
    cr_expect_eq(metadata_mailbox(m, id)->lingering, 1);
    cr_expect(metadata_mailbox(m, id)->used);
    fixture_create(m, "a", &s, &p, 1);
    fixture_apply(m, &linger, NULL); /* a late copy */
    cr_expect_eq(metadata_mailbox(m, id)->lingering, 2);
    cr_expect_not(metadata_mailbox(m, id)->used);
    metadata_changes_free(&changes);
    encoder_free(&e);
}

STORY(metadata, a_checkpoint_keeps_pauses_use_and_the_age_of_users, metadata_new()) {
    struct placing p = fixture_placing(3, three);
    const struct command commands[] = {
        {.type = COMMAND_USER, .user = {.user.name = "old"}},
        {.type = COMMAND_LEVEL, .level = STORED_MAILBOX_LIFETIMES},
        {.type = COMMAND_USER, .user = {.version = 1, .user = {.name = "old", .observe = true}}},
        {.type = COMMAND_USER, .user = {.version = 2, .user.name = "new"}},
        {.type = COMMAND_BALANCING, .paused = true},
        {.type = COMMAND_MAILBOX_USED, .lifetime.mailbox = 1},
        {.type = COMMAND_SUBSCRIPTION_PAUSE,
         .subscription = {.mailbox = "a", .name = "default", .value = 1}}};
    struct metadata_changes changes = {0};
    struct encoder e = {0};
    fixture_form_at(m, 3, 2, STORED_USERS);
    fixture_create(m, "a", NULL, &p, 1);
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++)
        cr_assert_eq(fixture_apply(m, &commands[i], NULL).code, ERR_OK);
    metadata_encode(m, &e);
    struct decoder d = decoder_of(e.data, e.size);
    cr_assert(metadata_restore(m, &d, &changes));
    cr_expect(metadata_balancing_paused(m));
    cr_expect(metadata_mailbox(m, 1)->used && metadata_mailbox(m, 1)->subscriptions[0].paused);
    cr_expect(users_find(metadata_users(m), "old")->before_jobs);
    cr_expect_not(users_find(metadata_users(m), "new")->before_jobs);
    encoder_free(&e);
}
