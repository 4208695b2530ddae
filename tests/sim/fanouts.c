// SPDX-License-Identifier: Apache-2.0
#include "fanouts.h"

#include "proto/batch_body.h"

enum { SEEDS_OF_10000 = 2000, BATCHES_OF_10000 = 2500, PARTITIONS_MAX = 4 };

static bool forced;

void fanouts_force(void) {
    forced = true;
}

/* A script needs its own partitions and rates. */
static bool is_scripted(const struct sim *s) {
    return s->swarm.theme > THEME_big;
}

/* With a generator of its own, so that other seeds do not change. */
void fanouts_draw(struct sim *s) {
    struct rng dice = {s->seed ^ 0x8CB92BA72F3D8DD7u};
    s->swarm.fanouts = sim_chance(&dice, SEEDS_OF_10000) || forced;
    if (s->swarm.fanouts && !is_scripted(s))
        s->swarm.partitions_max = PARTITIONS_MAX;
}

bool fanouts_due(struct sim *s) {
    return s->swarm.fanouts && !is_scripted(s) && sim_chance(&s->work, BATCHES_OF_10000);
}

struct body *fanouts_body(const struct sim *s, const struct batch_builder *batch, struct body **tail) {
    if (!s->swarm.fanouts || !batch_may_join(batch->data))
        return body_copy(batch->data, batch->size);
    if (!*tail)
        *tail = body_share(body_copy(batch->data + BATCH_HEADER_BYTES, batch->size - BATCH_HEADER_BYTES));
    return body_join(batch->data, *tail);
}
