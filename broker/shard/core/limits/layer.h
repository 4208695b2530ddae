// SPDX-License-Identifier: Apache-2.0
/* Memory and disk space: who uses how much, and who has to wait or give way. */
#ifndef MAILROOM_SHARD_LIMITS_LAYER_H
#define MAILROOM_SHARD_LIMITS_LAYER_H

#include "shard/core/turn/layer.h"

/* ---- behind.c ---- */
/* Every replica here has caught up with its leader's commit index since startup. */
bool shard_caught_up(const struct shard *s);

#endif
