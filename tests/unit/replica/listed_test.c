// SPDX-License-Identifier: Apache-2.0
/* Listed snapshots from replica 1 to replica 3. The test is the owner of both: it carries chunks and replies.
 */
#include <criterion/criterion.h>

#include "harness.h"
#include "replica/batch_list.h"

enum { BASE = 16, FIRST_BATCH = 13, BATCHES = 4, BATCH_BYTES = 100 };

static const struct replica_options small = {.synced = true, .cache_bytes = 1};

struct seen {
    unsigned effects[64];
    uint64_t fetch_from, fetch_to;
    bool needed;
};

/* Delivers chunks and their replies until none is left, and counts all effects. */
static struct seen exchange(struct harness *h, struct replica_effects *fx) {
    struct seen seen = {0};
    replica_pump(node_of(h, 1)->r, h->now, fx);
    for (size_t i = 0; i < fx->count; i++) {
        struct replica_effect e = fx->items[i];
        seen.effects[e.type]++;
        if (e.type == REPLICA_FETCH) {
            seen.fetch_from = e.fetch.from;
            seen.fetch_to = e.fetch.to;
        }
        if (e.type == REPLICA_SEND_CHUNK)
            seen.needed = e.chunk.needed;
        if (e.type == REPLICA_SEND_CHUNK || e.type == REPLICA_SEND_CHUNK_REPLY)
            replica_message_deliver(&e, node_of(h, replica_message_to(&e))->r, h->now, fx);
        replica_pump(node_of(h, 1)->r, h->now, fx);
        replica_verify(node_of(h, 1)->r);
        replica_verify(node_of(h, 3)->r);
    }
    replica_effects_free(fx);
    return seen;
}

static struct seen offer(struct harness *h) {
    struct encoder list = {0}, state = {0};
    struct listed_batch last = {0};
    for (uint64_t i = FIRST_BATCH; i <= BASE; i++)
        batch_list_add(&list, &last, (struct listed_batch){i, 1, BATCH_BYTES, ENTRY_BATCH});
    batch_list_end(&list);
    replica_snapshot_head(node_of(h, 1)->r, BASE, &state);
    struct replica_snapshot snapshot = {.base_index = BASE,
                                        .state = encoder_body(&state),
                                        .list = encoder_body(&list),
                                        .batch_bytes = (uint64_t)BATCHES * BATCH_BYTES};
    replica_snapshot(node_of(h, 1)->r, 3, &snapshot);
    body_drop(snapshot.state);
    body_drop(snapshot.list);
    return exchange(h, &(struct replica_effects){0});
}

/* Replica 3 has four entries, and the leader has asked for its snapshot. */
static struct harness *returned(void) {
    struct harness *h = harness_new(3, &small);
    first_epoch(h, SET(1, 2, 3));
    propose_some(h, 1, 3);
    run_for(h, USEC_S);
    isolate(h, 3, true);
    propose_some(h, 1, 12);
    checkpoint(h, 1);
    run_until_idle(h);
    node_of(h, 1)->manual_reads = true;
    isolate(h, 3, false);
    run_for(h, 3 * USEC_S);
    cr_assert_eq(node_of(h, 1)->snapshots_count, 1);
    return h;
}

STORY(listed, only_the_gap_is_fetched, returned()) {
    struct replica_effects fx = {0};
    struct seen seen = offer(h);
    cr_assert(seen.effects[REPLICA_LIST] == 1 && seen.effects[REPLICA_SEND_CHUNK] == 1, "only the list");
    replica_snapshot_want(node_of(h, 3)->r, 0, 0, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_FETCH], 0, "only the state");
    replica_snapshot_want(node_of(h, 3)->r, BATCH_BYTES, (uint64_t)3 * BATCH_BYTES, &fx);
    seen = exchange(h, &fx);
    cr_assert(seen.fetch_from == FIRST_BATCH + 1 && seen.fetch_to == FIRST_BATCH + 2);
}

STORY(listed, a_batch_deleted_during_the_transfer_restarts_the_snapshot, returned()) {
    struct replica_effects fx = {0};
    offer(h);
    replica_snapshot_want(node_of(h, 3)->r, 0, BATCH_BYTES, &fx);
    cr_assert_eq(exchange(h, &fx).fetch_from, FIRST_BATCH);
    replica_fetched(node_of(h, 1)->r, 3, FIRST_BATCH, NULL, 0, false, h->now, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_SNAPSHOT], 1);
}

STORY(listed, a_growing_gap_does_not_put_off_the_repeat_of_a_lost_chunk, returned()) {
    struct replica *leader = node_of(h, 1)->r, *peer = node_of(h, 3)->r;
    struct replica_effects fx = {0}, lost = {0};
    offer(h);
    replica_snapshot_want(peer, 0, 0, &fx);
    replica_message_deliver(&fx.items[0], leader, h->now, &lost);
    replica_pump(leader, h->now, &lost); /* the state */
    replica_effects_free(&lost);
    replica_effects_free(&fx);
    h->now += REPLICA_RETRY_US;
    tick(h, 1);
    run_until_idle(h); /* an empty append passes the lost chunk */

    replica_snapshot_want(peer, 0, BATCH_BYTES, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_FETCH], 0, "the peer would ignore that batch");
    h->now += REPLICA_RETRY_US;
    replica_tick(leader, h->now, &fx);
    struct seen seen = exchange(h, &fx);
    cr_assert(seen.effects[REPLICA_SEND_CHUNK] == 1 && seen.fetch_from == FIRST_BATCH);
}

STORY(listed, a_peer_without_room_waits_and_is_asked_at_once_when_it_is_needed, returned()) {
    struct replica *leader = node_of(h, 1)->r;
    struct replica_effects fx = {0};
    struct replica_peer_status status;
    cr_assert_not(offer(h).needed);
    cr_assert(replica_feeds_from_log(leader, BASE));
    replica_snapshot_refuse(node_of(h, 3)->r, 250, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_SNAPSHOT], 0);
    cr_assert(replica_peer_status(leader, 3, &status) && status.waits && status.lacks_bytes == 250);
    cr_assert_not(replica_feeds_from_log(leader, 0));
    replica_peer_down(leader, 2, h->now, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_SNAPSHOT], 1);
    cr_assert(offer(h).needed);
}

STORY(listed, an_emptied_replica_keeps_its_promise_and_is_not_damaged, returned()) {
    struct replica *r = node_of(h, 3)->r;
    struct replica_effects fx = {0};
    offer(h);
    cr_assert(replica_empty(r, &fx));
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_EMPTY], 1);
    cr_assert(replica_last_index(r) == 0 && replica_promise(r) == 1 && !replica_damaged(r));
}

/* A replica that asks for an entry again confirms the entries before that one without a look at its log. */
STORY(listed, an_emptied_replica_confirms_no_entry_of_its_old_log, returned()) {
    struct replica *r = node_of(h, 3)->r;
    struct replica_effects fx = {0};
    resend(h, 3, 3);
    cr_assert_eq(replica_resending(r), 3);
    offer(h);
    cr_assert(replica_empty(r, &fx));
    exchange(h, &fx);
    struct replica_append probe = {.from = 1, .to = 3, .epoch = 1, .prev_index = 2, .prev_epoch = 1};
    replica_on_append(r, &probe, h->now, &fx);
    cr_assert_eq(fx.count, 1);
    cr_assert_eq(fx.items[0].append_reply.status, REPLICA_APPEND_MISMATCH);
    replica_effects_free(&fx);
}

STORY(listed, no_log_is_emptied_while_the_other_follower_is_down, returned()) {
    struct replica_effects fx = {0};
    replica_peer_down(node_of(h, 1)->r, 2, h->now, &fx);
    cr_assert_eq(offer(h).effects[REPLICA_LIST], 1);
    cr_assert_not(replica_empty(node_of(h, 3)->r, &fx));
}

STORY(listed, a_log_that_gets_the_base_meanwhile_is_neither_emptied_nor_replaced, returned()) {
    struct replica *r = node_of(h, 3)->r;
    struct replica_effects fx = {0};
    struct entry entries[BASE];
    struct body *body = body_copy("x", 1);
    struct replica_append late = {
        .from = 1, .to = 3, .epoch = 1, .prev_index = 4, .prev_epoch = 1, .entries = entries};
    offer(h);
    replica_snapshot_want(r, 0, 0, &fx);
    exchange(h, &fx);
    for (uint64_t index = 5; index <= BASE + 1; index++)
        entries[late.count++] = (struct entry){index, 1, ENTRY_BATCH, body};
    replica_on_append(r, &late, h->now, &fx);
    cr_assert_not(replica_empty(r, &fx));
    replica_snapshot_install(r, &fx);
    cr_assert_eq(exchange(h, &fx).effects[REPLICA_INSTALL], 0);
    body_drop(body);
}
