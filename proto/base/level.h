// SPDX-License-Identifier: Apache-2.0
/*
 * The release level: one number that stands for all formats a release can read. It rises with each
 * release that writes or sends something that the previous release cannot read.
 *
 *   a process      has the level of its binary: mailroom_level
 *   a connection   has the lower level of its two ends: link_level()
 *   the cluster    has the lowest level of all processes that store data. The leading controller
 *                  commits a higher one after the trial (controller/core/trial.c): metadata_level()
 *   a partition    has the level of its log and checkpoints; at most the cluster's
 *
 * Features that need a level are disabled until the cluster has it; until then, any node can return to
 * the release it came from. Afterwards, earlier releases refuse the data folder. If a process still finds
 * newer data, it stops with an error. It never skips what it cannot read.
 *
 * To change a format:
 *
 * 1. If the newest level below has been released, add one and set RELEASE_LEVEL to it.
 * 2. Read the new format, and continue to read the old one.
 * 3. Write or send the new format only from that level on. Check the level here:
 *
 *      metadata command          its row in `codecs`, cluster/command.c
 *      part of a command         encoder_needs(), beside the code that writes the part or the new value
 *      effect of an old command  m->level, where cluster/ applies it: all controllers must agree
 *      part of a request         request_parts_level(), wire/request_level.c
 *      mailbox setting           its row in model/settings_table.h
 *      metadata checkpoint       format_of(), cluster/metadata_codec.c
 *      entry of a partition      ledger->level, where mailbox/ proposes it; new types: base/entry.h
 *      effect of an old entry    l->level, where mailbox/ledger.c applies it: all replicas must agree
 *      checkpoint of a partition format_of(), mailbox/ledger_checkpoint.c
 *      record in a journal       shard->cluster_level, where rlog/rlog.c writes it, or in shard_use_level()
 *      frame, value in a frame   link_level() of the connection, where the frame is sent. Fields
 *                                that older releases may ignore need no level
 *
 * 4. Test both formats. The simulator (--theme releases) and tests/cluster/upgrade_test.c run
 *    clusters of mixed levels. Add a row for each way to use the feature to
 *    tests/system/releases/trial_features_test.py.
 *
 * LEVEL_SAFETY has examples: the entry CLOCK and its field in checkpoints (mailbox/), and the news of
 * exchanges (controller/core/exchanges.c). In a cluster of two releases, refuse a new feature; never imitate
 * it.
 */
#ifndef MAILROOM_BASE_LEVEL_H
#define MAILROOM_BASE_LEVEL_H

enum {
    LEVEL_FIRST = 1,
    LEVEL_REMOVAL = 2,    /* node drain, resume and remove, mailbox update --replicas; operations */
    LEVEL_PARTITIONS = 3, /* partitions have a level; statistics of all partitions led; users; exchanges;
                             new nodes replace removed ones */
    LEVEL_JOBS = 4, /* release 0.2.0: attributes of messages, the schedule, lifetimes, pushed exchanges */
    LEVEL_SAFETY =
        5, /* release 0.3.0: ids of requests, leases on exchanges, log time, origins of dead letters */
    LEVEL_TENANTS = 6,    /* release 0.4.0 */
    LEVEL_RESILIENCE = 7, /* release 0.5.0 */
    LEVEL_RESTRAINT = 8,  /* release 0.6.0 */
    LEVEL_ORDER = 9,      /* release 0.7.0 */
    RELEASE_LEVEL = LEVEL_ORDER,
    /* The lowest level of a node that may run beside this release. Data and clients of all levels work. A
     * cluster with older data does nothing until its controllers have committed this level. */
    LEVEL_OLDEST = LEVEL_SAFETY
};

#define TEXT_FINISH_COMMAND "'mailroom cluster finish-upgrade'"
/* For every refusal of a feature that needs a higher level. */
#define TEXT_UNFINISHED "the upgrade is not finished: when all nodes are upgraded, run " TEXT_FINISH_COMMAND
#define TEXT_OLDEST_ADVICE                                                                                   \
    "upgrade all nodes to 0.3.0 first, or stop all nodes and start them with this release"

/* The level of this process: RELEASE_LEVEL, unless a test simulates an earlier release. */
extern unsigned mailroom_level;

#endif
