// SPDX-License-Identifier: Apache-2.0
/* How leaders share the memory that the backlog leaves. The mailboxes are stand-ins. */
#include <criterion/criterion.h>

#include "mailbox/leader/caches.h"
#include "shard/core/core.h"

enum { LEADERS = 100 };

static void working_on(void *host, uint64_t partition) {
}

static const struct shard_calls calls = {.working_on = working_on};
static struct shard shard = {
    .calls = &calls,
    .budget = {.limit = GIB, .backlog_limit = 400 * MIB, .cache_limit = 8 * MIB, .shards = 1}};
static struct partition partitions[LEADERS];
static struct hosted_partition hosted[LEADERS];
static size_t wanted[LEADERS];

struct cache_use mailbox_caches(const struct mailbox *m) {
    return (struct cache_use){.wanted_bytes = *(const size_t *)m};
}

uint64_t budget_node_backlog(const struct budget *b) {
    return b->backlog_bytes;
}

void shard_touch(struct hosted_partition *h) {
    h->dirty = true;
}

static void want(size_t i, size_t bytes) {
    wanted[i] = bytes;
    partitions[i].mailbox = (struct mailbox *)&wanted[i];
    hosted[i].shard = &shard;
    hosted[i].partition = &partitions[i];
    hosted[i].dirty = false;
    partitions[i].pressure.cache_bytes_max = leader_caches_claim(&hosted[i]);
}

/* Pumps the leaders that the shard wakes, and returns what all may keep afterwards. */
static size_t settle(void) {
    size_t sum = 0;
    for (int turn = 0; leader_caches_turn(&shard); turn++) {
        cr_assert_lt(turn, 3);
        for (size_t i = 0; i < LEADERS; i++)
            if (hosted[i].dirty)
                want(i, wanted[i]);
    }
    for (size_t i = 0; i < LEADERS; i++)
        sum += partitions[i].pressure.cache_bytes_max ? partitions[i].pressure.cache_bytes_max : wanted[i];
    return sum;
}

Test(leader_caches, an_idle_leader_follows_the_backlog) {
    want(0, 200 * MIB);
    cr_expect_eq(settle(), 200 * MIB);
    shard.budget.backlog_bytes = 300 * MIB;
    cr_expect_lt(settle(), 100 * MIB);
    shard.budget.backlog_bytes = 500 * MIB;
    cr_expect_leq(settle(), 2 * MIB);
    shard.budget.backlog_bytes = 0;
    cr_expect_eq(settle(), 200 * MIB);
}

Test(leader_caches, many_claims_fit_together_and_spare_a_small_one) {
    want(0, MIB);
    for (size_t i = 1; i < LEADERS; i++) {
        want(i, 250 * MIB);
        cr_assert_lt(settle(), 340 * MIB);
    }
    cr_expect_eq(partitions[0].pressure.cache_bytes_max, 0);
    cr_expect_gt(partitions[LEADERS - 1].pressure.cache_bytes_max, 2 * MIB);
}

Test(leader_caches, a_shard_has_what_the_others_leave_but_at_least_its_share) {
    shard.budget.shards = 16;
    want(0, 200 * MIB);
    cr_expect_eq(settle(), 200 * MIB);
    shard.leader_caches.siblings_bytes = 200 * MIB;
    cr_expect_leq(settle(), 100 * MIB);
    shard.leader_caches.siblings_bytes = 400 * MIB;
    cr_expect_geq(settle(), 300 * MIB / 16 * 3 / 4);
    cr_expect_leq(settle(), 300 * MIB / 16);
}

Test(leader_caches, a_closed_partition_leaves_its_room_to_others) {
    want(0, 250 * MIB);
    want(1, 250 * MIB);
    cr_expect_leq(settle(), 300 * MIB);
    hosted[0].partition = NULL;
    leader_caches_claim(&hosted[0]);
    settle();
    cr_expect_eq(partitions[1].pressure.cache_bytes_max, 0);
}
