// SPDX-License-Identifier: Apache-2.0
/* All times that follow from failure.timeout. tests/unit/base/failure_times_test.c states their order. */
#ifndef MAILROOM_CONFIG_FAILURE_TIMES_H
#define MAILROOM_CONFIG_FAILURE_TIMES_H

#include "base/minmax.h"
#include "base/units.h"

#define FAILURE_LEASE_US_MAX    (10 * USEC_S)
#define FAILURE_SILENCE_US_MIN  (1500 * USEC_MS)
#define FAILURE_LATE_US_MIN     (75 * USEC_MS)
#define FAILURE_ROUTES_SLACK_US (1500 * USEC_MS)

enum { FAILURE_DISTANT_FACTOR = 4 }; /* A node at the other site may be silent so many times as long. */

struct failure_times {
    /* Signs of life */
    usec_t heartbeat_max;  /* The longest pause between two heartbeats. */
    usec_t ping;           /* The pause between two pings to a shard of this site. */
    usec_t distant_ping;   /* The pause between two pings to a shard of the other site. */
    usec_t vouched_ping;   /* The pause between two pings to a shard for which its controller vouches. */
    usec_t resting_beat;   /* The pause between two beats of a controller at rest. */
    usec_t late_answer;    /* A ping's answer is late after this time. */
    usec_t late_heartbeat; /* A heartbeat that is delayed this long is evidence of a sick node. */
    usec_t fresh_voucher;  /* A voucher counts up to this age: a ping, a heartbeat and a margin. */
    usec_t doubt;          /* Vouchers do not count for this long after a late answer. */
    usec_t round_trip_max; /* Longer round trips count as this long. */

    /* Silence after which a peer has failed */
    usec_t election;   /* A controller stands for election; cluster/liveness/election.h has a minimum. */
    usec_t suspect;    /* A process is suspected. */
    usec_t dead;       /* A process counts as dead. */
    usec_t lost_touch; /* A controller no longer relies on another one. */
    usec_t distant_lost_touch; /* A controller no longer relies on a leader at the other site. */
    usec_t silent_link;        /* A connection is closed. */

    /* Progress of a shard */
    usec_t recent_progress; /* A peer's last progress or late answer counts for this long. */
    usec_t stalled;         /* A disk or a commit that waits this long is reported. */

    /* Leases, and waits that must outlast a failure */
    usec_t leader_lease; /* A follower promises this much to its leader. */
    usec_t routes_lease; /* A node routes by its table of exchanges (controller/core/status/leases.c). */
    usec_t failover;     /* The cluster notices a silent node, and elects another controller. */
    usec_t
        repeated_silence; /* Two silent connections within this time suggest that large packets get lost. */
};

static inline struct failure_times failure_times(usec_t timeout) {
    usec_t silent_link = MAX(2 * timeout, FAILURE_SILENCE_US_MIN);
    return (struct failure_times){
        .heartbeat_max = timeout / 4,
        .ping = timeout / 3,
        .distant_ping = timeout / 2,
        .vouched_ping = timeout,
        .resting_beat = timeout * 2 / 3,
        .late_answer = timeout / 4,
        .late_heartbeat = MAX(timeout / 8, FAILURE_LATE_US_MIN),
        .fresh_voucher = timeout * 7 / 12,
        .doubt = 10 * timeout,
        .round_trip_max = timeout / 2,
        .election = timeout / 2,
        .suspect = timeout,
        .dead = timeout + timeout / 2,
        .lost_touch = 2 * timeout,
        .distant_lost_touch = FAILURE_DISTANT_FACTOR * timeout,
        .silent_link = silent_link,
        .recent_progress = timeout,
        .stalled = 2 * timeout,
        .leader_lease = MIN(timeout / 3, FAILURE_LEASE_US_MAX),
        .routes_lease = 2 * timeout + FAILURE_ROUTES_SLACK_US,
        .failover = 3 * timeout,
        .repeated_silence = 3 * silent_link,
    };
}

#endif
