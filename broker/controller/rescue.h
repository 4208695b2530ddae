// SPDX-License-Identifier: Apache-2.0
/*
 * The way back for a node whose metadata no other node can repair or commit.
 *
 * If the journal is damaged, or behind the spare copy (spare.h), the controller sets it aside and starts a
 * new one from that copy. `mailroomd --recover-cluster` uses the same path: it writes a spare copy that is
 * far ahead, and in which this node is the only one. Either can be repeated after a crash.
 */
#ifndef MAILROOM_CONTROLLER_RESCUE_H
#define MAILROOM_CONTROLLER_RESCUE_H

#include <stdio.h>

#include "config/config.h"
#include "journal/journal.h"

/* Opens the controller's journal, or a new one as described above. `hooks` has only callbacks and `ctx`. */
enum err rescue_open(const struct config *config, const struct journal_options *hooks, struct journal **out,
                     struct journal_recovered *recovered, struct err_detail *detail);

/* Makes this stopped node a cluster of its own, and describes that on `out`. ERR_UNSAFE without accept_loss:
 * nothing has changed. The file `cluster-id` in the data folder gets the new id, for the shards.
 * keep: names of further nodes, with commas; may be NULL. With these, the cluster keeps its id, and begins a
 * new generation (core/promotion.h). */
enum err rescue_cluster(struct config *config, const char *keep, bool accept_loss, FILE *out,
                        struct err_detail *detail);

uint64_t rescue_random(void);

#endif
