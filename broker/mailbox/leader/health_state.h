// SPDX-License-Identifier: Apache-2.0
/* What consumers and queues store about health. queue/health.h explains the terms. */
#ifndef MAILROOM_MAILBOX_HEALTH_STATE_H
#define MAILROOM_MAILBOX_HEALTH_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/heap.h"
#include "base/units.h"
#include "mailbox/ledger/ranges.h"

enum health_state { IS_UNTRIED, IS_HEALTHY, IS_HUNG, IS_DEMOTED, IS_FAILING, IS_AHEAD, IS_OUTLIER };

struct failure_row {      /* all zero after an ack */
    uint32_t length;      /* messages */
    bool is_unusual;      /* so the consumer is failing, ahead or an outlier .. */
    usec_t unusual_since; /* .. since this time */
    bool is_own_fault;    /* a colleague has acked a message of the row */
    uint32_t lead;        /* in failures, over the colleague that fails most slowly */
    uint32_t trusted;     /* failures that have counted beside a stuck colleague */
    bool holds_rejects;   /* it has excused rejects that a later ack would overtake */
    usec_t failed_at;
    usec_t slowest_us; /* the longest time from a delivery to the next failure */
    uint32_t pauses;   /* between probes */
    usec_t probe_due;
};

struct consumer_health {
    enum health_state state; /* follows from the next three members, and from the colleagues' states */
    bool offered_credit, lease_ran_out;
    struct failure_row row;
    bool is_failer;    /* its row is unusual, and it is not hung */
    bool rests;        /* exclusive dispatch: it is demoted, as of the last dispatch */
    bool has_acked;    /* ever */
    bool has_given_up; /* it counts in queue_health.false_starts */
    usec_t acked_at, delivered_at;
    uint64_t probes_held;
    uint64_t released_end;        /* behind the highest offset that its program has released */
    struct consumer *prev, *next; /* in queue_health.unwell */
};

struct queue_health {
    struct consumer *unwell; /* those that are neither healthy nor untried */
    int healthy_count, excused_count, failers_count;
    /* Their last failure has not counted. value.a: the seat of that consumer; b: see
     * failure_row.holds_rejects */
    struct ranges excused;
    uint32_t usual_row;     /* the mean number of failures before an ack, in 1/256 */
    usec_t stuck_since;     /* messages wait, and no healthy consumer has taken or acked one; 0: not so */
    bool healthy_are_stuck; /* that has lasted long */
    usec_t acked_at;
    uint32_t false_starts;  /* consumers that have failed and gone without any ack, */
    usec_t false_start_at;  /* the last one at this time */
    struct heap_node timer; /* see health_wake_at */
    uint64_t probe_from;    /* the next probe that is not new has at least this offset, if possible */
    uint64_t waiting_below; /* new messages below this offset wait for a better consumer's credit, */
    usec_t waiting_until;   /* but only until this time */
};

#endif
