// SPDX-License-Identifier: Apache-2.0
/*
 * What a member is fit for. The table has a row for each condition, and a column for each duty. NO bars the
 * member. AVOID and LAST only put it behind other members. A new condition needs a row here, and its source
 * in control_conditions.c.
 */
#ifndef MAILROOM_CLUSTER_FITNESS_H
#define MAILROOM_CLUSTER_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

enum duty {
    FIT_TO_LEAD,    /* The shard may become a leader. A seal takes even a barred one if it must. */
    FIT_TO_STAY,    /* The leader keeps its role in a seal, if no log is longer. */
    FIT_TO_RECEIVE, /* Placement may give the node replicas and leaders, on shards that are fit to lead. */
    FIT_TO_COMMIT,  /* The replica counts for the majority that a stuck leader hands over to. */
    FIT_TO_COVER,   /* The member counts as a healthy copy, so that another node may stop. */
    FIT_TO_RELIEVE, /* The node counts for the majority that takes a sick node's work. */
    FIT_TO_REMAIN,  /* The replica counts for the majority that a drain or a removal leaves. */
    DUTIES
};

/* clang-format off */
/*                    LEAD    STAY    RECEIVE COMMIT  COVER   RELIEVE REMAIN */
#define MEMBER_CONDITIONS(X) \
    X(DOWN,           NO,     YES,    YES,    NO,     NO,     NO,     NO)  /* dead, gone or unknown */ \
    X(SUSPECT,        NO,     YES,    YES,    NO,     NO,     YES,    YES) /* silent for a timeout */ \
    X(LEAVING,        NO,     NO,     YES,    YES,    YES,    YES,    YES) /* about to stop */ \
    X(FAILED,         AVOID,  YES,    AVOID,  YES,    YES,    YES,    YES) /* as a leader, recently */ \
    X(FULL,           AVOID,  YES,    LAST,   YES,    YES,    YES,    YES) /* the shard's disk */ \
    X(STALLED,        AVOID,  YES,    AVOID,  NO,     NO,     NO,     YES) /* the shard's disk */ \
    X(FOLDER_GONE,    AVOID,  YES,    AVOID,  NO,     NO,     NO,     YES) /* the shard's data folder */ \
    X(ANY_WAITS,      AVOID,  YES,    AVOID,  YES,    YES,    YES,    YES) /* a needed copy lacks room */ \
    X(ANY_STOPPED,    AVOID,  YES,    AVOID,  YES,    YES,    YES,    YES) /* a copy, after crashes */ \
    X(NODE_DOWN,      YES,    YES,    NO,     YES,    YES,    NO,     YES) /* dead or unknown */ \
    X(NODE_SUSPECT,   YES,    YES,    NO,     YES,    YES,    YES,    YES) /* see detector.h */ \
    X(NODE_DRAINED,   YES,    YES,    NO,     YES,    YES,    NO,     YES) /* or removed */ \
    X(NODE_SICK,      AVOID,  YES,    AVOID,  YES,    YES,    YES,    YES) /* its heartbeats are late */ \
    X(NODE_WAITS,     YES,    YES,    YES,    YES,    NO,     YES,    YES) /* a voting copy lacks room */ \
    X(NODE_BEHIND,    YES,    YES,    YES,    YES,    NO,     YES,    YES) /* or not fully linked */ \
    X(COPY_IN_REPAIR, AVOID,  YES,    YES,    NO,     YES,    YES,    YES) /* from DAMAGED to MENDED */ \
    X(COPY_FLAWED,    AVOID,  YES,    YES,    YES,    NO,     YES,    YES) /* damage or lasting holes */ \
    X(COPY_NO_DISK,   AVOID,  YES,    YES,    NO,     YES,    YES,    YES) /* waits for disk space */ \
    X(COPY_NO_MEMORY, AVOID,  YES,    YES,    NO,     YES,    YES,    NO)  /* waits for memory */ \
    X(COPY_STOPPED,   AVOID,  YES,    YES,    NO,     NO,     YES,    NO)  /* after crashes */ \
    X(COPY_READS,     AVOID,  YES,    YES,    YES,    NO,     YES,    YES) /* its log, after a start */ \
    X(COPY_CRASHED,   LAST,   NO,     YES,    YES,    YES,    YES,    YES) /* only this node, recently */
/* clang-format on */

/*
 * Why the columns differ:
 *
 * LEAD     Trouble only lowers the rank, because a poor leader is better than none. After a crash, any other
 *          leader shows whether the machine or the data is to blame. A drained node is healthy, and a shard
 *          leads without its node's controller.
 * STAY     A new leader disturbs clients. A hand-over replaces a leader in trouble, at a limited pace.
 * RECEIVE  The choice is for long, so the node must be up and staying. One shard that is down leaves the
 *          others. A full disk comes last, because a new mailbox could take no message there.
 * COMMIT   Only storing the next entry matters. A copy with holes can do that, and so can a full disk until
 *          the copy waits. Other damage shows as COPY_IN_REPAIR.
 * COVER    A wrong yes stops partitions, so old entries must be readable too, and the whole node current.
 *          Every controller answers, so nothing counts that only the leading one knows. The rows NODE_WAITS
 *          and NODE_BEHIND include waiting copies and absent nodes. If FULL barred a member, no node could
 *          stop for a larger disk when all are full.
 * RELIEVE  A suspect counts, or one late heartbeat would end the verdict on the sick node. A drained node
 *          takes no work. Single partitions are left to COMMIT.
 * REMAIN   A no refuses an operator's command, and the old replica stays until the new set is active. So
 *          trouble that may pass is no obstacle. A copy gets more disk space once its majority needs it.
 */

enum condition_row {
#define X(name, ...) CONDITION_ROW_##name,
    MEMBER_CONDITIONS(X)
#undef X
};

enum member_condition {
#define X(name, ...) CONDITION_##name = 1 << CONDITION_ROW_##name,
    MEMBER_CONDITIONS(X)
#undef X
};

typedef uint32_t conditions_t; /* bits of enum member_condition */

enum fitness_choice { CHOICE_FIRST, CHOICE_AVOIDED, CHOICE_LAST };

struct fitness {
    bool allowed;               /* No condition says NO. */
    enum fitness_choice choice; /* The worst that the other conditions say. */
};

struct fitness fitness_for(enum duty duty, conditions_t conditions);

#endif
