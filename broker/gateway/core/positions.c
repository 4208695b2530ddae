// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/positions.h"

#include "base/xalloc.h"

static struct reader_start at(uint64_t position, uint64_t epoch) {
    return (struct reader_start){.from = READER_OFFSET, .resolved = true, .value = position, .epoch = epoch};
}

void position_set_start(struct consumer *c, uint32_t partition, struct reader_start start) {
    if (!c->starts)
        c->starts = xcalloc(c->group->partitions, sizeof *c->starts);
    c->starts[partition] = start;
    c->unresolved += !start.resolved;
}

bool position_started(struct consumer *c, uint32_t partition, uint64_t position, uint64_t epoch) {
    struct reader_start *s = &c->starts[partition];
    if (!s->resolved) {
        *s = at(position, epoch);
        c->unresolved--;
    }
    return s->value == position;
}

bool position_advance(struct consumers *t, struct consumer *c, uint32_t partition,
                      const struct unacked_range *run, uint64_t skipped) {
    if (c->parts[partition].state != PART_ATTACHED || c->parts[partition].epoch != run->epoch)
        return false;
    if (run->first - skipped != c->starts[partition].value) {
        consumer_idle(t, c, partition);
        return false;
    }
    c->starts[partition] = at(run->first + run->count, run->epoch);
    return true;
}
