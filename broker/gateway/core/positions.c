// SPDX-License-Identifier: Apache-2.0
#include "gateway/core/positions.h"

#include "base/xalloc.h"

static struct reader_start at(uint64_t position, uint64_t epoch, int64_t log_time) {
    return (struct reader_start){
        .from = READER_OFFSET, .resolved = true, .value = position, .epoch = epoch, .log_time = log_time};
}

void position_set_start(struct consumer *c, uint32_t partition, struct reader_start start) {
    if (!c->starts)
        c->starts = xcalloc(c->group->partitions, sizeof *c->starts);
    c->starts[partition] = start;
    c->unresolved += !start.resolved;
}

bool position_started(struct consumer *c, uint32_t partition, uint64_t position, uint64_t epoch,
                      int64_t log_time) {
    struct reader_start *s = &c->starts[partition];
    if (!s->resolved) {
        *s = at(position, epoch, log_time);
        c->unresolved--;
    }
    return s->value == position;
}

bool position_advance(struct consumers *t, struct consumer *c, uint32_t partition,
                      const struct unacked_range *run, uint64_t skipped, int64_t log_time) {
    if (c->parts[partition].state != PART_ATTACHED || c->parts[partition].epoch != run->epoch)
        return false;
    if (run->first - skipped != c->starts[partition].value) {
        consumer_idle(t, c, partition);
        return false;
    }
    c->starts[partition] = at(run->first + run->count, run->epoch, log_time);
    return true;
}
