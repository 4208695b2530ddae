// SPDX-License-Identifier: Apache-2.0
/* The window for copies: its seats, and its size on a modelled bottleneck that several links share. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <sys/param.h>

#include "replica/window.h"

enum { LINKS_MAX = 64, PINGS_MAX = 256, PIECE = WINDOW_PIECE_BYTES };

static void open_window(struct window *w, usec_t round_trip) {
    window_reset(w);
    w->size_max = SIZE_MAX;
    window_pinged(w);
    window_ponged(w, round_trip, 0);
}

/* ---- a bottleneck with one queue, and an endless copy on each link ---- */

static struct link {
    struct window window;
    struct window_claim copy;
    usec_t pinged_at[PINGS_MAX], pong_at[PINGS_MAX];
    size_t pings, pongs, sent_bytes;
} links[LINKS_MAX];

static struct net {
    int links, mbit, live_percent;
    usec_t round_trip, jitter;
    usec_t now, free_at;
} net;

struct outcome {
    int copy_percent, least_share_percent; /* of the bottleneck; of an equal share */
    int longest_queue_ms;
};

static void stop(void) {
    for (int i = 0; i < net.links; i++)
        window_free(&links[i].window);
}

TestSuite(window, .fini = stop);

static void start(int count, int mbit, int round_trip_ms) {
    stop();
    net = (struct net){.links = count, .mbit = mbit, .round_trip = round_trip_ms * USEC_MS};
    for (struct link *l = links; l < links + count; l++) {
        *l = (struct link){0};
        open_window(&l->window, net.round_trip);
        window_join(&l->window, &l->copy, TRAFFIC_LONG, 0);
    }
}

static void occupy(usec_t time) {
    net.free_at = MAX(net.free_at, net.now) + time;
}

static void ping(struct link *l) {
    size_t at = l->pings++ % PINGS_MAX;
    l->pinged_at[at] = net.now;
    l->pong_at[at] = MAX(net.free_at, net.now) + net.round_trip + random() % (net.jitter + 1);
    window_pinged(&l->window);
}

static void turn(struct link *l) {
    struct window *w = &l->window;
    for (; l->pongs < l->pings && l->pong_at[l->pongs % PINGS_MAX] <= net.now; l->pongs++)
        window_ponged(w, net.now - l->pinged_at[l->pongs % PINGS_MAX], net.now);
    while (window_ask(&l->copy, net.now)) {
        size_t bytes = window_piece_bytes(w);
        if (window_wants_early_ping(w))
            ping(l);
        window_sent(&l->copy, bytes, net.now);
        l->sent_bytes += bytes;
        occupy((usec_t)bytes * 8 / net.mbit);
        ping(l);
    }
}

static struct outcome run(int seconds) {
    usec_t longest = 0;
    for (int ms = 0; ms < seconds * 1000; ms++, net.now += USEC_MS) {
        if (ms % 100 == 0)
            occupy(net.live_percent * USEC_MS);
        for (int i = 0; i < net.links; i++)
            turn(&links[i]);
        longest = MAX(longest, net.free_at - net.now);
    }
    size_t sum = 0, least = SIZE_MAX;
    for (int i = 0; i < net.links; i++) {
        sum += links[i].sent_bytes;
        least = MIN(least, links[i].sent_bytes);
        links[i].sent_bytes = 0;
    }
    struct outcome o = {.copy_percent = (int)(sum / 1250 / (size_t)(net.mbit * seconds)),
                        .least_share_percent = (int)(100 * least * (size_t)net.links / sum),
                        .longest_queue_ms = (int)(longest / USEC_MS)};
    cr_log_info("%d links, %d Mbit/s, %d ms, %d s: %d %% used, least share %d %%, queue %d ms", net.links,
                net.mbit, (int)(net.round_trip / USEC_MS), seconds, o.copy_percent, o.least_share_percent,
                o.longest_queue_ms);
    return o;
}

Test(window, links_that_share_a_bottleneck_fill_it_and_keep_its_queue_short) {
    for (int count = 1; count <= LINKS_MAX; count *= 2) {
        start(count, 20, 40);
        cr_expect_lt(run(20).longest_queue_ms, 2000);
        struct outcome o = run(300);
        cr_expect_lt(o.longest_queue_ms, 300 + 20 * count, "%d links", count);
        cr_expect_gt(o.copy_percent, 85, "%d links", count);
        cr_expect_gt(o.least_share_percent, 30, "%d links", count);
    }
}

Test(window, copies_get_what_live_traffic_leaves) {
    for (int count = 1; count <= 16; count *= 4) {
        start(count, 20, 40);
        net.live_percent = 70;
        struct outcome o = run(120);
        cr_expect_gt(o.copy_percent, 24);
        cr_expect_lt(o.longest_queue_ms, 1500);
    }
}

Test(window, fast_distant_and_very_slow_links_are_used) {
    static const int kinds[][2] = {{10000, 1}, {1000, 200}, {100, 600}, {2, 40}};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        start(1, kinds[i][0], kinds[i][1]);
        cr_expect_gt(run(60).copy_percent, 80);
    }
}

Test(window, a_longer_route_is_not_taken_for_a_queue) {
    for (int ms = 50; ms <= 400; ms *= 2) {
        start(1, 200, 1);
        net.round_trip = ms * USEC_MS;
        run(20);
        cr_expect_gt(run(10).copy_percent, 80);
    }
}

Test(window, a_queue_of_other_traffic_does_not_starve_copies) {
    start(1, 20, 10);
    net.round_trip = 200 * USEC_MS;
    net.jitter = 100 * USEC_MS;
    cr_expect_gt(run(120).copy_percent, 50);
}

Test(window, an_unused_window_starts_small_again) {
    start(1, 1000, 40);
    run(3);
    cr_assert_gt(links->window.size, 1 << 20);
    window_join(&links->window, &links->copy, TRAFFIC_SHORT, net.now + 5000 * USEC_MS);
    cr_assert_eq(links->window.size, PIECE);
}

/* ---- seats ---- */

static void deliver(struct window_claim *claim, size_t bytes, usec_t delay) {
    window_sent(claim, bytes, 0);
    window_pinged(claim->window);
    window_ponged(claim->window, delay, 0);
}

Test(window, pieces_grow_if_each_is_answered_before_the_next_turn) {
    start(1, 10000, 1);
    for (int i = 0; i < 20; i++)
        deliver(&links->copy, window_piece_bytes(&links->window), net.round_trip);
    cr_assert_eq(window_piece_bytes(&links->window), 1 << 20);
}

Test(window, a_piece_behind_a_short_one_on_a_slow_link_causes_no_pause) {
    struct window *w = &links->window;
    start(1, 2, 1);
    window_pinged(w);
    window_ponged(w, net.round_trip, 0);
    deliver(&links->copy, PIECE, 260 * USEC_MS);

    window_pinged(w);
    window_sent(&links->copy, PIECE * 7 / 16, 0);
    window_pinged(w);
    window_ponged(w, net.round_trip, 0);
    cr_assert(window_ask(&links->copy, 0));
    deliver(&links->copy, PIECE, 115 * USEC_MS); /* the pong of the short piece */
    window_ponged(w, 375 * USEC_MS, 0);
    cr_assert_eq(w->size, PIECE);
    cr_assert(window_ask(&links->copy, 0));
}

Test(window, few_copies_are_seated_and_a_short_one_passes_the_long_ones) {
    static struct window_claim many[1000], small;
    start(1, 20, 40);
    window_leave(&links->copy);
    for (int i = 0; i < 1000; i++) {
        window_join(&links->window, &many[i], TRAFFIC_LONG, 0);
        cr_assert_eq(window_ask(&many[i], 0), i < WINDOW_SEATS_MIN);
    }
    window_join(&links->window, &small, TRAFFIC_SHORT, 0);
    cr_assert(window_ask(&small, 0));
    window_join(&links->window, &many[0], TRAFFIC_LONG, 0);
    cr_assert_not(many[0].seated);
    cr_assert(window_ask(&many[WINDOW_SEATS_MIN], 0));
}

Test(window, seated_copies_send_in_rotation) {
    static struct window_claim other;
    start(1, 20, 40);
    window_join(&links->window, &other, TRAFFIC_LONG, 0);
    window_sent(&links->copy, PIECE, 0);
    cr_assert_not(window_ask(&other, 0));
    cr_assert_eq(window_deadline(&links->window, 0), USEC_NEVER);
    deliver(&links->copy, 0, net.round_trip);
    cr_assert_eq(window_deadline(&links->window, 0), 0);
    cr_assert_not(window_ask(&links->copy, 0));
    cr_assert(window_ask(&other, 0));
}

Test(window, a_pause_spares_a_needed_copy_and_a_share_of_live_traffic) {
    static struct window_claim needed;
    struct window *w = &links->window;
    start(1, 20, 40);
    deliver(&links->copy, PIECE, 1000 * USEC_MS);
    cr_assert_not(window_ask(&links->copy, 0));
    cr_assert_geq(window_deadline(w, 0), 1000 * USEC_MS);
    window_join(w, &needed, TRAFFIC_NEEDED, 0);
    cr_assert(window_ask(&needed, 0));
    window_live(w, 8 * PIECE);
    cr_assert(window_ask(&links->copy, 0));
    deliver(&links->copy, PIECE, 1000 * USEC_MS);
    cr_assert_not(window_ask(&links->copy, 0));
}
