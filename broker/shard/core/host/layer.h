// SPDX-License-Identifier: Apache-2.0
/* The parts of the shard that every layer needs: partitions, links, the log, and reports to controllers. */
#ifndef MAILROOM_SHARD_HOST_LAYER_H
#define MAILROOM_SHARD_HOST_LAYER_H

#include "shard/core/host/state.h"

/* ---- say.c; for the files of this folder ---- */
enum { SAY_BYTES_MAX = 512 };

void shard_event(struct shard *s, enum log_level level, enum event_kind event, const char *subject,
                 const char *format, ...) __attribute__((format(printf, 5, 6)));

#define shard_say(s, level, ...) shard_event((s), (level), EVENT_NONE, "", __VA_ARGS__)

/* ---- lookups.c ---- */
struct hosted_partition *shard_find(struct shard *s, uint64_t partition);
struct hosted_partition *shard_leader(struct shard *s, uint64_t partition); /* NULL: not led here */
struct peer *peers_find(struct shard *s, member_t member);
bool peeks_wait(const struct hosted_partition *h);
/* for the files of this folder */
bool controllers_leader_known(struct shard *s);
struct shard_link *controllers_own(struct shard *s); /* of this node; NULL: down */
/* A leader has yet to apply a change of its subscriptions. The client that made the change may have its
 * reply already, so queries must not be answered from the old subscriptions. */
bool subscriptions_lag(const struct hosted_partition *h);
struct shard_link *gateways_find(struct shard *s, uint64_t id); /* NULL: closed */

/* ---- reports.c; for the files of this folder ---- */
void controllers_report(struct hosted_partition *h, enum control_report_kind kind, uint64_t epoch,
                        member_t peer);
void controllers_report_all(struct shard *s, enum control_report_kind kind); /* about the whole shard */
void controllers_send_report(struct shard_link *l, const Mr__Report *report);
Mr__Report controllers_report_of(const struct shard *s, uint64_t partition, enum control_report_kind kind,
                                 uint64_t epoch);

#endif
