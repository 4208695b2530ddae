// SPDX-License-Identifier: Apache-2.0
/* A leader whose link to member 3 has a window. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "harness.h"
#include "replica/window.h"

enum { LARGE_BYTES = 1 << 20, SLOW_ROUND_US = 400000, ROUNDS_MAX = 2000 };

static struct window window;

static struct window *window_to(void *owner, member_t peer) {
    return peer == 3 ? &window : NULL;
}

static void close_window(void) {
    window_free(&window);
}

TestSuite(pace, .fini = close_window);

static void propose_large(struct harness *h) {
    char *text = xcalloc(1, LARGE_BYTES + 1);
    for (size_t i = 0; i < LARGE_BYTES; i++)
        text[i] = (char)('a' + i % 23);
    propose(h, 1, text);
    free(text);
    run_until_idle(h);
}

static struct harness *after_missing(int entries) {
    struct harness *h = harness_new(3, &(struct replica_options){.synced = true});
    first_epoch(h, SET(1, 2, 3));
    window_reset(&window);
    window.size_max = WINDOW_PIECE_BYTES;
    replica_set_windows(node_of(h, 1)->r, window_to, NULL);
    replica_peer_down(node_of(h, 1)->r, 3, h->now, NULL);
    for (int i = 0; i < entries; i++)
        propose_large(h);
    replica_peer_up(node_of(h, 1)->r, 3, h->now, NULL);
    return h;
}

/* One round trip. Returns the bytes that the leader has sent through the window. */
static size_t round_trip(struct harness *h, bool drop) {
    h->now += SLOW_ROUND_US;
    tick(h, 1);
    read_node(h, 1);
    sync_node(h, 3);
    while (h->messages_count) {
        struct replica_effect *e = &h->messages[0];
        if (e->type == REPLICA_SEND_APPEND && drop) {
            lose(h, 0);
            continue;
        }
        if (e->type == REPLICA_SEND_APPEND)
            cr_assert(replica_join_part(node_of(h, e->append.to)->r, &e->append));
        deliver(h, 0, false);
    }
    size_t bytes = window.unpinged;
    window_pinged(&window);
    window_ponged(&window, SLOW_ROUND_US, h->now);
    return bytes;
}

/* Returns the most bytes of a round. */
static size_t catch_up(struct harness *h, int lost_round) {
    size_t most = 0;
    for (int round = 0; commit_of(h, 3) < commit_of(h, 1); round++) {
        cr_assert_lt(round, ROUNDS_MAX);
        size_t bytes = round_trip(h, round == lost_round);
        most = bytes > most ? bytes : most;
    }
    expect_agreement(h);
    return most;
}

STORY(pace, large_entries_from_disk_and_cache_arrive_in_parts, after_missing(6)) {
    cr_assert_eq(catch_up(h, -1), WINDOW_PIECE_BYTES + REPLICA_ENTRY_COST_BYTES);
    cr_assert_null(window.seated);
}

Test(pace, an_entry_is_sent_again_if_any_part_is_lost) {
    for (int lost_round = 0; lost_round < 20; lost_round++) {
        struct harness *h = after_missing(1);
        catch_up(h, lost_round);
        harness_free(h);
    }
}

STORY(pace, live_entries_ignore_a_closed_window, after_missing(1)) {
    catch_up(h, -1);
    window.size_max = 0;
    propose_large(h);
    cr_assert_eq(last_of(h, 3), last_of(h, 1));
}

STORY(pace, a_copy_without_replies_gives_up_its_seat, after_missing(12)) {
    for (int round = 0; round < 200; round++)
        round_trip(h, round > 3);
    cr_assert_null(window.seated);
    catch_up(h, -1);
}

STORY(pace, a_copy_changes_its_lane_when_the_majority_needs_it, after_missing(2)) {
    for (int round = 0; round < 4; round++)
        round_trip(h, false);
    cr_assert_eq(window.seated->traffic, TRAFFIC_SHORT);
    replica_peer_down(node_of(h, 1)->r, 2, h->now, NULL);
    round_trip(h, false);
    cr_assert_eq(window.seated->traffic, TRAFFIC_NEEDED);
}
