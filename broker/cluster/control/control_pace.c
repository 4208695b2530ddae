// SPDX-License-Identifier: Apache-2.0
/*
 * How many planned changes run at once: in rebuilds, drains, balancing and a switch of sites alike.
 *
 * A change of a small partition spends its time on round trips. So the limit doubles while more changes are
 * due and the running ones end quickly. A slow change means that a link or a disk is busy, and takes the
 * limit back to its start. Large partitions have a lane of their own, so that they neither wait for the small
 * ones, nor hold those up, nor profit from their speed.
 */
#include "base/minmax.h"
#include "cluster/control/control_private.h"

enum {
    LARGE_BYTES = 1 << 20, /* shards report the sizes from here on */
    /* However quick the earlier changes were, only CONTROL_CHANGES_MAX copies of this size or more run at
       once. */
    HUGE_BYTES = 16 << 20,
    MOVES_PER_CHANGE = CONTROL_MOVES_MAX / CONTROL_CHANGES_MAX,
    HURRIED_PLAN_US = 100000
};

static uint64_t weight_of(const struct control *c, uint64_t partition) {
    uint64_t bytes = usage_of(&c->usage, partition)->bytes;
    return bytes < LARGE_BYTES ? 0 : MIN(bytes, HUGE_BYTES);
}

static struct lane *lane_of(struct control *c, uint64_t partition) {
    return &c->pace.lanes[weight_of(c, partition) ? LANE_LARGE : LANE_SMALL];
}

void pace_start(struct control *c) {
    c->pace = (struct move_pace){.moves_max = CONTROL_MOVES_MAX};
    for (size_t i = 0; i < LANES; i++)
        c->pace.lanes[i].most = CONTROL_CHANGES_MAX;
}

void pace_count(struct control *c, uint64_t partition) {
    struct lane *lane = lane_of(c, partition);
    lane->running++;
    lane->weight += weight_of(c, partition);
}

bool pace_admits(struct control *c, uint64_t partition) {
    const struct lane *lane = lane_of(c, partition);
    return lane->running < lane->most &&
           lane->weight + weight_of(c, partition) <= (uint64_t)CONTROL_CHANGES_MAX * HUGE_BYTES;
}

void pace_note_backlog(struct control *c, uint64_t partition) {
    lane_of(c, partition)->has_backlog = true;
}

bool pace_has_one_backlog(const struct control *c) {
    return c->pace.lanes[LANE_SMALL].has_backlog != c->pace.lanes[LANE_LARGE].has_backlog;
}

bool pace_lane_has_backlog(struct control *c, uint64_t partition) {
    return lane_of(c, partition)->has_backlog;
}

static void review_lane(struct lane *lane) {
    bool is_idle = !lane->has_backlog && !lane->running;
    if (lane->is_slow || is_idle)
        lane->most = CONTROL_CHANGES_MAX;
    else if (lane->has_backlog && lane->running <= lane->most / 2)
        lane->most = MIN(2 * lane->most, CONTROL_QUICK_CHANGES_MAX);
    lane->has_backlog = lane->is_slow = false;
}

static bool is_slow(const struct control *c, const struct op *op, usec_t now) {
    return now - op->started_at >= control_wait(c, CONTROL_PLANNED_US);
}

void pace_review(struct control *c, usec_t now) {
    struct lane *lanes = c->pace.lanes;
    for (size_t i = 0; i < LANES; i++)
        lanes[i].running = lanes[i].weight = 0;
    for (const struct op *op = c->ops; op; op = op->next) {
        if (op->waits || (op->kind != OP_CHANGE && op->kind != OP_MOVE))
            continue;
        if (op->kind == OP_CHANGE)
            pace_count(c, op->watch->partition);
        lane_of(c, op->watch->partition)->is_slow |= is_slow(c, op, now);
    }
    for (size_t i = 0; i < LANES; i++)
        review_lane(&lanes[i]);
    size_t moves = MOVES_PER_CHANGE * MAX(lanes[LANE_SMALL].most, lanes[LANE_LARGE].most);
    bool is_switching =
        metadata_sites(c->m)->target[0]; /* then a move follows each change, and must not wait */
    c->pace.moves_max = is_switching ? PLACEMENT_STEPS_MAX : MIN(moves, PLACEMENT_STEPS_MAX);
    c->pace.reviewed_at = now;
    c->pace.hurries = false;
}

void pace_ended(struct control *c, const struct op *op) {
    if (!op->step.partition)
        return;
    struct lane *lane = lane_of(c, op->watch->partition);
    lane->is_slow |= is_slow(c, op, c->now);
    c->pace.hurries |= lane->has_backlog;
}

usec_t pace_hurried_plan_at(const struct control *c) {
    return c->pace.hurries ? c->pace.reviewed_at + control_wait(c, HURRIED_PLAN_US) : USEC_NEVER;
}
