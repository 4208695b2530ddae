// SPDX-License-Identifier: Apache-2.0
/* A publish that is retried is stored once. */
#include <criterion/criterion.h>
#include <criterion/new/assert.h>
#include <string.h>

#include "world.h"

STORY(once, a_retry_gets_a_receipt_and_is_not_stored_again, WORLD()) {
    world_publish(w, 'p', 1, 0, 3);
    world_publish(w, 'p', 1, 0, 3);
    EXPECT(w, "receipt p/1 at 0\nreceipt p/1 at 0 again\n");
    cr_expect(eq(u64, mailbox_next_offset(w->leader), 3));
}

STORY(once, a_retry_of_an_uncommitted_batch_waits_for_the_newest_one, WORLD(.manual_commit = true)) {
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 2, 1, 1);
    world_publish(w, 'p', 1, 0, 1);
    EXPECT(w, "");
    world_commit(w, 2); /* with the level */
    EXPECT(w, "receipt p/1 at 0\n");
    world_commit(w, 1);
    EXPECT(w, "receipt p/2 at 1\nreceipt p/1 again\n");
}

STORY(once, a_gap_is_refused_with_the_last_stored_sequence, WORLD()) {
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 3, 2, 1);
    world_publish(w, 'p', 5, 1, 1); /* 2 to 4 were abandoned */
    world_publish(w, 'p', 2, 1, 1); /* so this is a late duplicate */
    EXPECT(w, "receipt p/1 at 0\nrefused p/3 OUT_OF_ORDER last 1\nreceipt p/5 at 1\nreceipt p/2 again\n");
}

STORY(once, an_unknown_producer_that_continues_a_sequence_is_refused, WORLD()) {
    world_publish(w, 'p', 7, 6, 1);
    world_publish(w, 'p', 7, 0, 1);
    EXPECT(w, "refused p/7 FORGOTTEN\nreceipt p/7 at 0\n");
}

STORY(once, an_idle_producer_expires_after_an_hour, WORLD()) {
    world_publish(w, 'p', 1, 0, 1);
    world_wait(w, 1800 * USEC_S);
    world_publish(w, 'q', 1, 0, 1);
    world_clear_trace(w);
    world_wait(w, 1801 * USEC_S);
    world_publish(w, 'p', 2, 1, 1);
    world_publish(w, 'q', 2, 1, 1);
    EXPECT(w, "refused p/2 FORGOTTEN\nreceipt q/2 at 2\n");
}

STORY(once, uncommitted_batches_are_refused_at_a_leader_change_and_can_be_retried,
      WORLD(.manual_commit = true)) {
    world_publish(w, 'p', 1, 0, 1);
    world_publish(w, 'p', 2, 1, 1);
    world_commit(w, 2); /* with the level */
    world_publish(w, 'p', 2, 1, 1);
    world_fail_over(w, NULL, 0);
    EXPECT(w, "receipt p/1 at 0\nrefused p/2 NOT_LEADER\nrefused p/2 NOT_LEADER\n");
    w->manual_commit = false;
    world_publish(w, 'p', 2, 1, 1);
    world_publish(w, 'p', 1, 0, 1);
    EXPECT(w, "receipt p/2 at 1\nreceipt p/1 again\n");
}

STORY(once, the_producer_table_is_bounded_and_idle_producers_are_evicted, JOBS()) {
    struct producer_id id = {{0}};
    for (uint64_t i = 0; i < MAILBOX_PRODUCERS_MAX; i++) {
        memcpy(id.bytes + 1, &i, sizeof i);
        world_publish_as(w, id, 1, 0, 1, 0);
    }
    world_clear_trace(w);
    world_publish(w, 'n', 1, 0, 1);
    EXPECT(w, "refused n/1 BUSY\n");
    world_wait(w, 601 * USEC_S);
    world_publish(w, 'n', 1, 0, 1);
    EXPECT(w, "receipt n/1 at 65536\n");
}

STORY(once, producers_of_dead_letters_are_evicted_if_there_is_no_other_room, JOBS()) {
    struct producer_id id = {{0}};
    for (uint64_t i = 0; i < MAILBOX_PRODUCERS_MAX; i++) {
        memcpy(id.bytes + 1, &i, sizeof i);
        world_publish_as(w, id, 1, 0, 1, BATCH_FLAG_DEAD_LETTER);
    }
    world_clear_trace(w);
    world_publish(w, 'n', 1, 0, 1);
    EXPECT(w, "refused n/1 BUSY\n");
    world_wait(w, 601 * USEC_S);
    world_publish(w, 'n', 1, 0, 1);
    EXPECT(w, "receipt n/1 at 65536\n");
}

STORY(once, a_producer_of_dead_letters_never_expires, WORLD()) {
    world_publish_as(w, (struct producer_id){{'d'}}, 5, 0, 1, BATCH_FLAG_DEAD_LETTER);
    world_wait(w, 7200 * USEC_S);
    world_publish(w, 'd', 5, 0, 1);
    EXPECT(w, "receipt d/5 at 0\nreceipt d/5 at 0 again\n");
}
