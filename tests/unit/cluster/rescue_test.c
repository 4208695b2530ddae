// SPDX-License-Identifier: Apache-2.0
/* Which log continues when some nodes go on without the others. */
#include "cluster/metadata/rescue.h"

#include <criterion/criterion.h>

#include "fixture.h"

#define LOG(node, ...)                                                                                       \
    { shard_of(node, 0), true, &(struct rescue_log){1, __VA_ARGS__}, 1 }
#define NO_LOG(node)                                                                                         \
    { shard_of(node, 0), true }
#define SILENT(node)                                                                                         \
    { shard_of(node, 0) }

/* Of five nodes, n1 to n3 have the only partition. */
static struct metadata *cluster(void) {
    struct metadata *m = metadata_new();
    struct placing placing = fixture_placing(3, (unsigned[]){1, 2, 3});
    fixture_form_at(m, 5, 1, STORED_SITES);
    fixture_create(m, "orders", NULL, &placing, 1);
    return m;
}

Test(rescue, the_first_of_each_pair_is_the_heir) {
    struct metadata *m = cluster();
    struct rescue_shard pairs[][2] = {{LOG(2, 1, 9), LOG(3, 1, 8)},
                                      {LOG(2, 2, 5), LOG(3, 1, 8)},
                                      {LOG(4, 2, 9), LOG(3, 1, 8)},
                                      {LOG(2, 1, 5), LOG(3, 1, 8, .damaged = true)},
                                      {LOG(2, 1, 5, .safe = true), LOG(4, 1, 8)},
                                      {LOG(2, 1, 5, .damaged = true), NO_LOG(3)},
                                      {LOG(2, 1, 5), SILENT(3)},
                                      {SILENT(2), LOG(4, 1, 8)},
                                      {SILENT(2), NO_LOG(3)},
                                      {NO_LOG(4), SILENT(5)}};
    for (size_t i = 0; i < 2 * sizeof pairs / sizeof *pairs; i++) {
        struct rescue_shard *pair = pairs[i / 2], shards[] = {pair[i % 2], pair[1 - i % 2]};
        struct rescue r = {.shards = shards, .shards_count = 2};
        cr_expect_eq(rescue_heir_of(&r, metadata_partition(m, 1)).shard->member, pair->member, "pair %zu",
                     i / 2);
    }
    metadata_free(m);
}

Test(rescue, other_logs_are_dropped_and_other_nodes_removed) {
    struct metadata *m = cluster();
    struct node_set kept = {3, {controller_of(2), controller_of(3), controller_of(4)}};
    struct rescue_shard shards[] = {LOG(2, 1, 9), SILENT(3), LOG(4, 1, 2)};
    metadata_keep_only(m, &(struct rescue){&kept, shards, 3, .generation = 2});
    const struct replica_record *r = &metadata_partition(m, 1)->record;
    cr_expect(replica_only_copy(r, shard_of(2, 0)) && r->promoted_epoch == r->epoch && r->generation == 2);
    cr_expect_eq(metadata_drops_count(m), 2);
    cr_expect(metadata_drop_find(m, 1, shard_of(3, 0)) && metadata_drop_find(m, 1, shard_of(4, 0)));
    cr_expect(metadata_nodes_in(m) == 3 && rescue_left_behind(metadata_node_named(m, "n1")));
    cr_expect_gt(metadata_next_partition(m), METADATA_RESCUE_GAP);
    metadata_free(m);
}
