// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/map.h"

#include <criterion/criterion.h>
#include <string.h>

static struct map map;
static char removed_names[256];

static void removed(void *ctx, struct map_mailbox *box) {
    strcat(removed_names, box->name);
    strcat(removed_names, " ");
}

static struct map_mailbox *put_mailbox(uint64_t id, const char *name, uint32_t partitions) {
    struct mailbox_settings s;
    settings_default(&s);
    s.partitions = partitions;
    return map_mailbox_put(&map, id, name, &s);
}

static bool put_partition(struct map_mailbox *box, uint32_t number, uint64_t epoch, uint64_t leader) {
    uint64_t replicas[] = {11, 12, 13};
    struct map_partition_news news = {box->id * 100 + number, number, leader, epoch, "ok", replicas, 3};
    return map_partition_put(&map, box, &news);
}

Test(map, the_leader_with_the_higher_epoch_is_used) {
    struct map_mailbox *box = put_mailbox(1, "orders", 1);
    cr_assert(put_partition(box, 0, 5, 11));
    struct map_partition *p = box->partitions[0];
    cr_assert_not(put_partition(box, 0, 5, 11), "unchanged");
    cr_assert_eq(map_led(&map, 100, 6, 12), p);
    cr_assert_not(put_partition(box, 0, 5, 11), "the map is outdated");
    cr_assert_eq(p->leader, 12);
    cr_assert_null(map_led(&map, 100, 5, 11), "an outdated leader");
    cr_assert(put_partition(box, 0, 7, 13));
    cr_assert_eq(p->leader, 13);
    cr_assert_eq(p->replica_count, 3);
    map_free(&map);
}

Test(map, a_leader_that_stepped_down_is_not_used_in_that_epoch) {
    struct map_mailbox *box = put_mailbox(1, "orders", 1);
    put_partition(box, 0, 5, 11);
    cr_assert_not(map_not_leading(&map, 100, 12), "it was not the leader");
    cr_assert(map_not_leading(&map, 100, 11));
    cr_assert_eq(box->partitions[0]->leader, 0);
    cr_assert_not(put_partition(box, 0, 5, 11));
    cr_assert_eq(box->partitions[0]->leader, 0);
    cr_assert(put_partition(box, 0, 6, 11));
    cr_assert_eq(box->partitions[0]->leader, 11);
    map_free(&map);
}

/* A record has the state of the time when it was written. Shards may have returned since. */
Test(map, the_state_of_a_partition_follows_its_shards) {
    struct map_mailbox *box = put_mailbox(1, "orders", 1);
    uint64_t replicas[] = {11, 12, 13};
    struct map_partition_news news = {100, 0, 11, 5, "no-majority", replicas, 3};
    cr_assert(map_partition_put(&map, box, &news));
    cr_expect_str_eq(map_state(&map, box->partitions[0]), "no-majority");
    map_shard_put(&map, 11, "n1", 0, "127.0.0.1:7411", true);
    map_shard_put(&map, 12, "n2", 0, "127.0.0.1:7511", true);
    cr_expect_str_eq(map_state(&map, box->partitions[0]), "ok");
    map_shard_put(&map, 11, "n1", 0, "127.0.0.1:7411", false);
    cr_expect_str_eq(map_state(&map, box->partitions[0]), "no-majority");
    map_shard_put(&map, 13, "n3", 0, "127.0.0.1:7611", true);
    cr_expect_str_eq(map_state(&map, box->partitions[0]), "electing");
    map_free(&map);
}

Test(map, only_a_leader_of_a_later_epoch_ends_a_quarantine) {
    struct map_mailbox *box = put_mailbox(1, "orders", 1);
    uint64_t replicas[] = {11, 12, 13};
    struct map_partition_news news = {100, 0, 11, 5, "quarantined", replicas, 3};
    map_partition_put(&map, box, &news);
    cr_expect(map_quarantined(map_led(&map, 100, 5, 11)), "a late report from before the quarantine");
    cr_expect_not(map_quarantined(map_led(&map, 100, 6, 12)));
    news.epoch = 6;
    map_partition_put(&map, box, &news);
    cr_expect(map_quarantined(box->partitions[0]), "the new leader has crashed too");
    map_free(&map);
}

Test(map, a_shard_may_lead_before_the_map_names_the_partition) {
    cr_assert_not_null(map_led(&map, 100, 3, 12));
    struct map_mailbox *box = put_mailbox(1, "orders", 2);
    cr_assert_not(map_mailbox_whole(box));
    cr_assert_not(put_partition(box, 0, 3, 12));
    cr_assert_eq(box->partitions[0]->leader, 12);
    cr_assert(put_partition(box, 1, 1, 11));
    cr_assert(map_mailbox_whole(box));
    map_free(&map);
}

Test(map, a_complete_map_removes_all_other_mailboxes) {
    put_mailbox(1, "orders", 1);
    put_mailbox(2, "mails", 1);
    map_begin(&map);
    put_mailbox(2, "mails", 1);
    removed_names[0] = 0;
    map_end(&map, removed, NULL);
    cr_assert_str_eq(removed_names, "orders ");
    cr_assert_null(map_find(&map, "orders"));
    cr_assert_not_null(map_find(&map, "mails"));
    cr_assert(map.known);
    map_free(&map);
}

Test(map, not_found_is_reported_only_with_a_confirmed_map) {
    char text[ERR_DETAIL_BYTES];
    struct map_mailbox *box = put_mailbox(1, "orders", 2);
    map_subscription_put(box, "default");
    put_partition(box, 0, 1, 11);
    map.confirmed = true;
    cr_expect_eq(map_missing(&map, "orders", NULL, text), ERR_UNAVAILABLE, "one partition is not known yet");
    put_partition(box, 1, 1, 11);
    cr_expect_eq(map_missing(&map, "orders", "default", text), ERR_OK);
    cr_expect_eq(map_missing(&map, "orders", "audit", text), ERR_NOT_FOUND);
    cr_expect_eq(map_missing(&map, "mails", "default", text), ERR_NOT_FOUND);
    map.confirmed = false;
    cr_expect_eq(map_missing(&map, "orders", "default", text), ERR_OK);
    cr_expect_eq(map_missing(&map, "orders", "audit", text), ERR_UNAVAILABLE);
    cr_expect(strstr(text, "'audit'"));
    cr_expect_eq(map_missing(&map, "mails", "default", text), ERR_UNAVAILABLE);
    cr_expect(strstr(text, "'mails'"));
    map_free(&map);
}

Test(map, a_recreated_mailbox_is_another_mailbox) {
    struct map_mailbox *old = put_mailbox(1, "orders", 1);
    struct map_mailbox *new = put_mailbox(5, "orders", 3);
    cr_assert_eq(map_find(&map, "orders"), new);
    map_remove(&map, old);
    cr_assert_eq(map_find(&map, "orders"), new);
    cr_assert_null(put_mailbox(5, "orders", 4), "the number of partitions is fixed");
    cr_assert_null(put_mailbox(6, "no spaces", 1));
    map_free(&map);
}

Test(map, a_replaced_disk_is_another_member) {
    map_shard_put(&map, 11, "n1", 0, "127.0.0.1:7411", true);
    map_shard_put(&map, 12, "n1", 1, "127.0.0.1:7412", true);
    map_shard_put(&map, 99, "n1", 0, "127.0.0.1:7411", true);
    cr_assert_null(map_find_shard(&map, 11));
    cr_assert_not_null(map_find_shard(&map, 12));
    cr_assert_str_eq(map_find_shard(&map, 99)->address, "127.0.0.1:7411");
    map_free(&map);
}

Test(map, the_version_of_loads_changes_only_if_a_load_changes) {
    struct map_mailbox *box = put_mailbox(1, "orders", 1);
    put_partition(box, 0, 1, 11);
    box->settings.route = ROUTE_LEAST_LOADED;
    map_load(&map, 100, 50);
    uint64_t version = box->loads_version;
    map_load(&map, 100, 50);
    cr_assert_eq(box->loads_version, version);
    map_load(&map, 100, 51);
    cr_assert_neq(box->loads_version, version);
    map_load(&map, 12345, 51);
    map_free(&map);
}

Test(map, the_load_of_a_slow_leader_includes_measured_publish_times) {
    struct map_mailbox *box = put_mailbox(1, "orders", 2);
    put_partition(box, 0, 1, 11);
    put_partition(box, 1, 1, 12);
    box->settings.route = ROUTE_LEAST_LOADED;
    map_load(&map, 100, 300);
    map_measure(&map, 100, 2000);
    cr_assert_eq(map_partition_load(box->partitions[0]), 300,
                 "the measured time is within the reported load");
    map_measure(&map, 100, 90000);
    uint64_t version = box->loads_version;
    cr_assert_eq(map_partition_load(box->partitions[0]), 90000);
    map_measure(&map, 100, 400);
    cr_assert_eq(map_partition_load(box->partitions[0]), 90000, "one fast answer does not reset it");
    map_cool(&map);
    cr_assert_eq(map_partition_load(box->partitions[0]), 90000, "it was measured again in this interval");
    cr_assert_eq(box->loads_version, version);
    for (int i = 0; i < 28; i++)
        map_cool(&map);
    cr_assert_lt(map_partition_load(box->partitions[0]), 50000);
    cr_assert_neq(box->loads_version, version);
    for (int i = 0; i < 250; i++)
        map_cool(&map);
    cr_assert_eq(map_partition_load(box->partitions[0]), 300, "the measured time has expired");
    cr_assert_eq(map_partition_load(box->partitions[1]), 0);
    cr_assert_null(map.slow);
    map_free(&map);
}
