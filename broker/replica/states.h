// SPDX-License-Identifier: Apache-2.0
/*
 * The three life cycles of a replica. These combinations exist:
 *
 *   health       repair               role
 *   LOG_WHOLE    REPAIR_NONE          any
 *   any other    any other            ROLE_FOLLOWER or ROLE_UNABLE
 *
 * One function changes each state, and checks the change against the table, also in production. So its
 * callers choose the new state from the present one, and never rely on what a frame says.
 */
#ifndef MAILROOM_REPLICA_STATES_H
#define MAILROOM_REPLICA_STATES_H

#include <stdbool.h>

#define TO(state) (1u << (state))

/* What the replica may have lost. Only a whole log counts for a commit. See set_health in damage.c. */
enum log_health {
    LOG_WHOLE,
    LOG_TAIL_SUSPECT,     /* the last entries; a seal may still choose this log */
    LOG_SET_BACK,         /* the last entries, and a promise */
    LOG_DAMAGED,          /* any entry */
    LOG_DAMAGED_FORGETFUL /* any entry, and a promise */
};

/* A replica can start with any health. */
static inline bool health_may_change(enum log_health from, enum log_health to) {
    static const unsigned next[] = {
        [LOG_WHOLE] = TO(LOG_SET_BACK) | TO(LOG_DAMAGED),
        [LOG_TAIL_SUSPECT] = TO(LOG_WHOLE) | TO(LOG_SET_BACK) | TO(LOG_DAMAGED),
        [LOG_SET_BACK] = TO(LOG_WHOLE) | TO(LOG_TAIL_SUSPECT) | TO(LOG_DAMAGED_FORGETFUL),
        [LOG_DAMAGED] = TO(LOG_WHOLE) | TO(LOG_DAMAGED_FORGETFUL),
        [LOG_DAMAGED_FORGETFUL] = TO(LOG_WHOLE) | TO(LOG_DAMAGED),
    };
    return from == to || (next[from] & TO(to));
}

/* How far the log is on its way back to LOG_WHOLE. See set_repair in damage.c. */
enum repair_stage {
    REPAIR_NONE,
    REPAIR_UNMARKED, /* the damage was found at the start, and has no number yet */
    REPAIR_ASKING,   /* the replica reports the damage, until a leader names `mend_to` */
    REPAIR_COPYING,  /* the replica stores the leader's log up to `mend_to` */
    REPAIR_SYNCING   /* MARK_WHOLE waits for the sync of `whole_mark` */
};

/* New damage leads to REPAIR_ASKING from each stage. A log that is accepted as it is ends each stage. */
static inline bool repair_may_change(enum repair_stage from, enum repair_stage to) {
    static const unsigned next[] = {
        [REPAIR_NONE] = TO(REPAIR_ASKING),
        [REPAIR_UNMARKED] = TO(REPAIR_NONE) | TO(REPAIR_ASKING),
        [REPAIR_ASKING] = TO(REPAIR_NONE) | TO(REPAIR_COPYING),
        [REPAIR_COPYING] = TO(REPAIR_NONE) | TO(REPAIR_ASKING) | TO(REPAIR_SYNCING),
        [REPAIR_SYNCING] = TO(REPAIR_NONE) | TO(REPAIR_ASKING),
    };
    return from == to || (next[from] & TO(to));
}

/* A leader's stage is that of its EPOCH entry. See set_role in lead.c. */
enum replica_role {
    ROLE_FOLLOWER,         /* also a learner or a standby copy, with or without a leader */
    ROLE_UNABLE,           /* a follower that the record names as the leader; it asks for a new seal */
    ROLE_LEADER_NEW,       /* the entry is appended */
    ROLE_LEADER_COMMITTED, /* a majority of each set has stored the entry */
    ROLE_LEADER_ACTIVE     /* the entry is applied, so the state machine is current */
};

static inline bool role_may_change(enum replica_role from, enum replica_role to) {
    static const unsigned next[] = {
        [ROLE_FOLLOWER] = TO(ROLE_UNABLE) | TO(ROLE_LEADER_NEW),
        [ROLE_UNABLE] = TO(ROLE_FOLLOWER),
        [ROLE_LEADER_NEW] = TO(ROLE_FOLLOWER) | TO(ROLE_LEADER_COMMITTED),
        [ROLE_LEADER_COMMITTED] = TO(ROLE_FOLLOWER) | TO(ROLE_LEADER_ACTIVE),
        [ROLE_LEADER_ACTIVE] = TO(ROLE_FOLLOWER),
    };
    return next[from] & TO(to);
}

#undef TO

#endif
