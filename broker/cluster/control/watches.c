// SPDX-License-Identifier: Apache-2.0
/* The watches of partitions, and the simple questions that all parts of the control ask. */
#include <utlist.h>

#include "cluster/control/control_private.h"

void watch_activate(struct control *c, struct watch *w) {
    if (!w->active)
        DL_APPEND2(c->active, w, active_prev, active_next);
    w->active = true;
}

void watch_deactivate(struct control *c, struct watch *w) {
    if (w->active)
        DL_DELETE2(c->active, w, active_prev, active_next);
    w->active = false;
}

struct watch *watch_of(const struct control *c, uint64_t partition) {
    struct watch *w;
    HASH_FIND(hh, c->watches, &partition, sizeof partition, w);
    return w;
}

const struct metadata_partition *control_partition(const struct control *c, const struct watch *w) {
    return metadata_partition(c->m, w->partition);
}

bool control_usable(const struct control *c, member_t member) {
    return detector_usable(detector_member(c->d, member));
}

bool control_led(const struct watch *w, const struct metadata_partition *p) {
    return w->led_epoch == p->record.epoch;
}

bool control_volatile(const struct control *c, const struct metadata_partition *p) {
    return metadata_volatile(c->m, p);
}

usec_t control_wait(const struct control *c, usec_t usual) {
    return usual + 3 * c->round_trip;
}

/* If the leader is no longer one of the replicas, move the leadership again at the next sweep. Do not
 * try more often, because each attempt pauses publishes. */
usec_t control_cool_until(const struct control *c, const struct replica_record *r, usec_t now) {
    return now + (replica_set_has(&r->current, r->leader) ? c->options.cool : CONTROL_SWEEP_US);
}
