// SPDX-License-Identifier: Apache-2.0
/*
 * The leader lease: a leader delivers only while a majority has confirmed it within REPLICA_LEASE_US.
 * The time counts from sending the request, so the lease has ended when a new leader has waited that
 * long after the seal. A damaged peer confirms nothing, because it belongs to no majority that can
 * seal.
 */
#include "replica/core.h"

void replica_confirm(struct replica *r, member_t peer, usec_t sent_at, usec_t extension) {
    struct peer *p = leads(r) ? lead_peer(r, peer) : NULL;
    if (p && sent_at + extension > p->confirmed)
        p->confirmed = sent_at + extension;
    if (p && sent_at > p->answered)
        p->answered = sent_at;
}

/* Damage resets `confirmed`. */
static uint64_t answered_of(const struct peer *p) {
    return (uint64_t)(p->answered < p->confirmed ? p->answered : p->confirmed);
}

bool replica_led_at(const struct replica *r, usec_t at) {
    return leads(r) && sets_majority(r, answered_of, (uint64_t)USEC_NEVER) >= (uint64_t)at;
}

static uint64_t confirmed_of(const struct peer *p) {
    return (uint64_t)p->confirmed;
}

usec_t replica_lease_until(const struct replica *r, usec_t now) {
    if (!leads(r) ||
        (r->record.wait_lease && !MUTATED(lease_not_waited) && now < r->led_since + REPLICA_LEASE_US))
        return 0;
    uint64_t confirmed = sets_majority(r, confirmed_of, (uint64_t)USEC_NEVER);
    if (confirmed == (uint64_t)USEC_NEVER || MUTATED(lease_unconfirmed))
        return USEC_NEVER;
    usec_t until = (usec_t)confirmed + REPLICA_LEASE_US;
    return confirmed && until > now ? until : 0;
}
