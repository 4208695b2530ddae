// SPDX-License-Identifier: Apache-2.0
#include <criterion/criterion.h>

#include "cluster/liveness/election.h"
#include "config/failure_times.h"

static void check_order(usec_t timeout) {
    const struct failure_times t = failure_times(timeout);
    cr_assert_gt(t.heartbeat_max, 0);
    cr_assert_lt(3 * t.heartbeat_max, t.suspect, "two lost heartbeats raise no suspicion");
    cr_assert_lt(t.ping + t.round_trip_max, t.suspect, "a slow answer raises no suspicion");
    cr_assert_lt(t.resting_beat + t.late_answer, t.suspect, "a resting controller suspects nobody");
    cr_assert_leq(t.ping + t.heartbeat_max, t.fresh_voucher, "a voucher arrives fresh");
    cr_assert_lt(t.fresh_voucher + t.ping, t.suspect, "pings replace a missing voucher in time");
    cr_assert_lt(t.vouched_ping, t.doubt);
    cr_assert_lt(t.distant_ping, t.distant_lost_touch);

    cr_assert_lt(t.leader_lease, t.suspect, "a lease does not delay a failover");
    cr_assert_lt(t.election, t.suspect, "an election begins before a failover is due");
    cr_assert_lt(t.suspect, t.dead);
    cr_assert_lt(t.dead, t.lost_touch);
    cr_assert_lt(t.lost_touch, t.distant_lost_touch);
    cr_assert_lt(t.dead, t.silent_link, "the controllers decide before a link does");
    cr_assert_lt(t.dead, t.stalled, "a dead follower is not taken for a stall");
    cr_assert_lt(t.recent_progress, t.stalled);
    cr_assert_lt(2 * t.silent_link, t.repeated_silence);

    usec_t slowest_election = 2 * MAX(t.election, ELECTION_TIMEOUT_US);
    cr_assert_lt(t.suspect + slowest_election, t.routes_lease, "routing outlasts an election");
    cr_assert_lt(t.dead + 2 * t.election, t.failover);
}

Test(failure_times, are_in_order_for_the_smallest_timeout) {
    check_order(20 * USEC_MS);
}

Test(failure_times, are_in_order_for_the_default_timeout) {
    check_order(600 * USEC_MS);
}

Test(failure_times, are_in_order_for_the_largest_timeout) {
    check_order(600 * USEC_S);
}
