// SPDX-License-Identifier: Apache-2.0
#include "controller/core/sites/safe_point.h"

#include "base/minmax.h"
#include "controller/core/sites/layer.h"
#include "testing/mutation.h"

enum {
    ROUND_US = 250000,
    REPEAT_US = 100000,
    CATCH_UP_US = 1000000, /* then it is asked again; a late reply still counts */
    CATCH_UP_US_MAX = 10000000,
    BEHIND_US = 5000000 /* an older safe point counts as `behind` */
};

static bool is_own(const struct controller *c, const struct metadata_node *n) {
    return n->info.controller == c->self;
}

static bool has_copies(const struct controller *c, const struct metadata_node *n) {
    uint32_t leaders, replicas = 0;
    for (uint32_t i = 0; i < n->info.shards_count && !replicas; i++)
        metadata_member_load(c->metadata, n->info.shards[i], &leaders, &replicas);
    return replicas && metadata_stands_by(c->metadata, n);
}

static const Mr__StandbyProgress *progress_of(const struct peer *p) {
    return p && p->heartbeat ? p->heartbeat->standby : NULL;
}

static void add_state(Mr__CopiesState *sum, const Mr__CopiesState *part) {
    sum->copies += part->copies;
    sum->incomplete += part->incomplete;
    sum->since_sum += part->since_sum;
    sum->behind_bytes += part->behind_bytes;
    if (part->safe_point < sum->safe_point)
        sum->safe_point = part->safe_point;
}

static Mr__CopiesState own_state(const struct controller *c) {
    Mr__CopiesState sum = *NEW(copies_state, .safe_point = shards_own_known(c) ? USEC_NEVER : 0);
    SHARDS_EACH(c, shard) {
        if (shard->own)
            add_state(&sum, &shard->copies);
    }
    return sum;
}

static void survey(struct controller *c) {
    struct safe_point *s = &c->safe_point;
    const struct metadata *m = c->metadata;
    if (s->survey.index == metadata_index(m))
        return;
    s->survey.index = metadata_index(m);
    s->survey.without_copy = s->survey.since_sum = 0;
    for (const struct metadata_partition *p = NULL; (p = metadata_partition_next(m, p ? p->id : 0));) {
        if (metadata_stands_by(m, metadata_node_of(m, p->record.standby, NULL)))
            s->survey.since_sum += p->record.standby_since;
        else
            s->survey.without_copy += !metadata_volatile(m, p);
    }
}

/* ---- rounds ---- */

/* The first safe point covers all partitions. */
static bool may_begin(struct controller *c) {
    if (own_state(c).safe_point)
        return true;
    survey(c);
    return !c->safe_point.survey.without_copy;
}

static void begin_round(struct controller *c) {
    struct safe_point *s = &c->safe_point;
    s->stage = SAFE_CATCHES_UP;
    s->round = s->round ? s->round + 1 : journal_random(c->logs.journal) >> 8 | 1;
    s->began_at = s->repeat_at = controller_now(c);
    s->began_wall = c->calls->wall(c->host);
    PEERS_EACH(c, p) {
        p->marks_seen.running = progress_of(p) ? progress_of(p)->marked : 0;
    }
}

void safe_point_caught_up(struct controller *c, usec_t asked_at) {
    struct safe_point *s = &c->safe_point;
    if (s->stage == SAFE_CATCHES_UP && asked_at >= s->began_at && c->caught_up)
        s->stage = SAFE_FLUSHES;
}

static void tell_shards(struct controller *c, const Mr__Round *m) {
    SHARDS_EACH(c, shard) {
        if (shard->own && shard->link.link)
            frame_send_round(shard->link.link, m, NULL, 0);
    }
}

void on_copies_state(struct controller_link *l, const void *message, struct body *body) {
    l->shard->copies = *(const Mr__CopiesState *)message;
}

/* A shard with a new disk has none of the copies that the metadata expect. */
static bool shards_finished(const struct controller *c, const struct metadata_node *own) {
    uint32_t finished = 0;
    SHARDS_EACH(c, shard) {
        finished += shard->own && shard->member == own->info.shards[shard->index] &&
                    shard->copies.finished == c->safe_point.round;
    }
    return finished == own->info.shards_count;
}

static void finish_round(struct controller *c) {
    struct safe_point *s = &c->safe_point;
    s->stage = SAFE_RESTS;
    s->finished = s->round;
    if (s->place < ROUND_PLACES)
        s->marked = s->waiting[s->place] = s->round;
    PEERS_EACH(c, p) {
        p->marks_seen.finished = p->marks_seen.running;
    }
}

/* The latest marks of this node that a finished round of the other one has followed; 0: none. */
static uint64_t passed_by(struct controller *c, const struct metadata_node *n) {
    const Mr__StandbyProgress *theirs = progress_of(controllers_named(c, n->info.name));
    for (size_t i = 0; theirs && i < theirs->n_seen; i++)
        if (theirs->seen[i]->controller == c->self && theirs->seen[i]->marked <= c->safe_point.marked)
            return theirs->seen[i]->marked;
    return 0;
}

/* After its own later round, this node knows all nodes that had copies when the marks were taken. */
static void release_safe_marks(struct controller *c) {
    struct safe_point *s = &c->safe_point;
    uint64_t passed = s->finished - 1, safe = 0;
    for (size_t i = 0; i < metadata_nodes_count(c->metadata) && !MUTATED(safe_without_others); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        if (!is_own(c, n) && has_copies(c, n) && passed_by(c, n) < passed)
            passed = passed_by(c, n);
    }
    for (uint32_t place = 0; place < ROUND_PLACES; place++) {
        if (s->waiting[place] > passed)
            continue;
        safe = MAX(s->waiting[place], safe);
        s->waiting[place] = 0;
    }
    if (safe)
        tell_shards(c, NEW(round, .safe = safe));
}

static uint32_t free_place(const struct safe_point *s) {
    uint32_t place = 0;
    while (place < ROUND_PLACES && s->waiting[place])
        place++;
    return place;
}

/* Returns true if the round waits for this node to catch up. */
static bool advance_round(struct controller *c, const struct metadata_node *own) {
    struct safe_point *s = &c->safe_point;
    usec_t now = controller_now(c);
    if (s->stage == SAFE_FLUSHES) {
        s->stage = SAFE_COPIES;
        s->ticket = c->logs.flushed;
        s->place = free_place(s);
        s->repeat_at = now;
    }
    if (s->stage == SAFE_COPIES && shards_finished(c, own) && journal_synced(c->logs.journal) >= s->ticket)
        finish_round(c);
    if (s->stage == SAFE_RESTS && now >= s->began_at + ROUND_US && may_begin(c))
        begin_round(c);
    if (s->stage == SAFE_RESTS || now < s->repeat_at)
        return false;
    s->repeat_at = now + (s->stage == SAFE_COPIES ? REPEAT_US : CATCH_UP_US);
    if (s->stage == SAFE_COPIES)
        tell_shards(c, NEW(round, .number = s->round, .began = s->began_wall, .place = s->place));
    return s->stage != SAFE_COPIES;
}

usec_t safe_point_turn(struct controller *c) {
    struct safe_point *s = &c->safe_point;
    const struct metadata_node *own = metadata_node_of(c->metadata, c->self, NULL);
    if (!metadata_stands_by(c->metadata, own) || c->stopping) {
        s->stage = SAFE_RESTS;
        s->marked = 0;
        memset(s->waiting, 0, sizeof s->waiting);
        return 0;
    }
    bool must_catch_up = advance_round(c, own);
    release_safe_marks(c);
    return must_catch_up ? CATCH_UP_US_MAX : 0;
}

/* ---- the state ---- */

Mr__StandbyProgress *safe_point_progress(struct controller *c) {
    if (!metadata_sites(c->metadata)->active[0])
        return NULL;
    Mr__StandbyProgress *m =
        PART(c, standby_progress, .marked = c->safe_point.marked, .shards = PART(c, copies_state));
    *m->shards = own_state(c);
    m->seen = controller_part(c, CLUSTER_NODES_MAX * sizeof(Mr__RoundSeen *));
    PEERS_EACH(c, p) {
        uint64_t marked = p->marks_seen.finished;
        if (marked && progress_of(p) && progress_of(p)->marked && m->n_seen < CLUSTER_NODES_MAX)
            m->seen[m->n_seen++] = PART(c, round_seen, .controller = p->member, .marked = marked);
    }
    return m;
}

struct site_sum {
    Mr__CopiesState copies; /* of the nodes that have some */
    usec_t latest;          /* safe point of any standby node */
    uint64_t behind_bytes;
    bool any, unheard;
};

static struct site_sum sum_nodes(struct controller *c) {
    struct site_sum sum = {.copies.safe_point = USEC_NEVER};
    Mr__CopiesState own = own_state(c);
    for (size_t i = 0; i < metadata_nodes_count(c->metadata); i++) {
        const struct metadata_node *n = metadata_node_at(c->metadata, i);
        const Mr__StandbyProgress *progress = progress_of(controllers_named(c, n->info.name));
        const Mr__CopiesState *state = is_own(c, n) ? &own : progress ? progress->shards : NULL;
        if (!metadata_stands_by(c->metadata, n)) {
            bool is_up = n->state != NODE_LEFT && detector_node(c->detector, n->id) == DETECTOR_UP;
            sum.behind_bytes += state && is_up ? state->behind_bytes : 0;
            continue;
        }
        sum.any = true;
        sum.unheard |= !state && has_copies(c, n);
        if (state && has_copies(c, n))
            add_state(&sum.copies, state);
        if (state && state->safe_point > sum.latest)
            sum.latest = state->safe_point;
    }
    return sum;
}

struct standby_status safe_point_status(struct controller *c) {
    struct site_sum sum = sum_nodes(c);
    if (!sum.any)
        return (struct standby_status){.state = STANDBY_NONE};
    survey(c);
    struct standby_status out = {.behind_bytes = sum.behind_bytes,
                                 .incomplete = sum.copies.incomplete + c->safe_point.survey.without_copy};
    if (!out.incomplete && !sum.unheard && sum.copies.since_sum < c->safe_point.survey.since_sum)
        out.incomplete = 1;
    /* If no copy is complete, the safe point may be from an earlier time as the standby. */
    bool is_void = sum.copies.copies && sum.copies.incomplete == sum.copies.copies;
    if (!sum.unheard && !is_void)
        out.safe_point = MIN(sum.copies.safe_point, sum.latest);
    usec_t wall = c->calls->wall(c->host);
    out.age = out.safe_point && wall > out.safe_point ? wall - out.safe_point : 0;
    if (!sum.latest && !sum.unheard)
        out.state = STANDBY_COPYING;
    else if (out.incomplete)
        out.state = STANDBY_INCOMPLETE;
    else
        out.state = out.safe_point && out.age <= BEHIND_US ? STANDBY_FOLLOWING : STANDBY_BEHIND;
    if (out.state == STANDBY_FOLLOWING && sites_will_spread(c))
        out.state = STANDBY_COPYING;
    return out;
}
