// SPDX-License-Identifier: Apache-2.0
/* The turns of a shard's own reads. The mailbox and the disk are stand-ins. */
#include <criterion/criterion.h>

#include "shard/core/core.h"
#include "shard/core/reads/own_reads.h"

static size_t work_bytes;
static uint64_t read_index;

size_t mailbox_work_bytes(const struct mailbox *m) {
    return work_bytes;
}

struct body *deliver_body(struct hosted_partition *h, uint64_t index) {
    return NULL;
}

void mailbox_read(struct mailbox *m, uint64_t index, struct body *body, usec_t at,
                  struct mailbox_effects *effects) {
    cr_assert_fail("no batch is in memory");
}

void read_batch(struct hosted_partition *h, uint64_t index) {
    read_index = index;
}

static usec_t now(void *host) {
    return USEC_S;
}

/* The repeated read of an unreadable batch does not count as work. Its subscription waits for that read. */
Test(own_reads, a_read_that_waits_for_its_turn_outlasts_the_work_before_it) {
    static const struct shard_calls calls = {.now = now};
    static struct shard shard = {.calls = &calls};
    static struct partition partition;
    static struct hosted_partition hosted = {.shard = &shard, .partition = &partition};
    work_bytes = MIB;
    own_reads_ask(&hosted, 7);
    cr_assert_eq(read_index, 0);
    work_bytes = 0;
    own_reads_count(&hosted);
    own_reads_turn(&shard);
    cr_expect_eq(read_index, 7);
    cr_expect_null(hosted.own_reader);
    own_reads_free(&shard.own_reads);
}
