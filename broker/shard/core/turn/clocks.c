// SPDX-License-Identifier: Apache-2.0
#include "shard/core/turn/clocks.h"

#include <assert.h>
#include <stdlib.h>

#include "base/minmax.h"
#include "shard/core/turn/layer.h"

enum {
    ASK_FIRST_US = 100000, /* a new link is often busy, so it is measured again soon */
    ASK_US_MAX = 60000000  /* clocks drift */
};

static_assert(3 * REPLICA_SET_MAX <= CLOCKS_MAX, "current and previous replicas, and learners");

/* ---- this shard ---- */

void shard_clock_open(struct shard *s) {
    usec_t steady = s->calls->wall(s->host) - s->logs.history.wall_steps;
    s->clock.steady = (struct replica_clock){
        .member = s->self, .start = journal_random(s->journal) | 1, .offset = steady - shard_now(s)};
}

void shard_clock_ping(struct shard *s, struct peer *p) {
    SEND(shard_out(p->link), clock, .sent_at = shard_now(s));
    window_pinged(&p->window);
}

static void ask(struct shard *s, struct peer *p) {
    p->clock.ask_at = shard_now(s) + p->clock.pause;
    p->clock.pause = MIN(p->clock.pause * 4, ASK_US_MAX);
    shard_clock_ping(s, p);
}

void shard_clock_turn(struct shard *s) {
    usec_t now = shard_now(s), steps = s->calls->wall(s->host) - now - s->clock.steady.offset;
    if (llabs(steps - s->logs.history.wall_steps) > CLOCK_TOLERANCE_US) {
        history_wall_steps(&s->logs, steps, now);
        sweep_add(s, NULL, 0);
    }
    if (now < s->clock.ask_at)
        return;
    s->clock.ask_at = USEC_NEVER;
    for (struct peer *p = s->peers; p; p = p->hh.next) {
        if (!p->link)
            continue;
        if (p->clock.ask_at <= now)
            ask(s, p);
        if (p->clock.ask_at < s->clock.ask_at)
            s->clock.ask_at = p->clock.ask_at;
    }
}

/* ---- peers ---- */

void shard_clock_ask(struct shard *s, struct peer *p) {
    if (!p->link)
        return;
    p->clock.pause = ASK_FIRST_US;
    ask(s, p);
    if (p->clock.ask_at < s->clock.ask_at)
        s->clock.ask_at = p->clock.ask_at;
}

/* The peer has read its clock between request and reply. Earlier bounds hold unless these contradict them. */
static void measured(struct shard *s, struct peer *p, const Mr__Clock *m) {
    struct replica_clock *c = &p->clock.steady;
    usec_t low = m->steady - shard_now(s), high = m->steady - m->sent_at;
    bool same_start = c->start == m->start;
    if (same_start && low <= c->offset + c->error && high >= c->offset) {
        low = MAX(low, c->offset);
        high = MIN(high, c->offset + c->error);
    }
    *c = (struct replica_clock){p->member, m->start, low, high - low};
    if (same_start && llabs(high - p->clock.told) <= CLOCK_TOLERANCE_US / 2)
        return;
    p->clock.told = high;
    sweep_add(s, NULL, 0);
}

void on_clock(struct shard_link *l, struct hosted_partition *none, const void *message, struct body *body) {
    const Mr__Clock *m = message;
    struct shard *s = l->shard;
    Mr__Clock reply = MR__CLOCK__INIT;
    if (!m->start) {
        reply.sent_at = m->sent_at;
        reply.start = s->clock.steady.start;
        reply.steady = shard_now(s) + s->clock.steady.offset;
        frame_send_clock(shard_out(l), &reply, NULL, 0);
    } else if (m->sent_at < 0 || m->sent_at > shard_now(s) || m->steady < -CLOCK_US_MAX ||
               m->steady > CLOCK_US_MAX) {
        link_refuse(l->link, ERR_PROTOCOL, "CLOCK: a time is out of range");
    } else if (l == l->peer->link) {
        measured(s, l->peer, m);
        window_ponged(&l->peer->window, shard_now(s) - m->sent_at, shard_now(s));
    }
}

/* ---- the replicas of a partition ---- */

size_t shard_clocks_of(void *shard, struct partition *p, struct replica_clock out[CLOCKS_MAX]) {
    struct shard *s = shard;
    const struct replica_record *record = &((struct hosted_partition *)p->user)->record;
    const struct replica_set *sets[] = {&record->current, &record->previous, &record->learners};
    size_t count = 0;
    for (size_t k = 0; k < 3; k++)
        for (uint32_t i = 0; i < sets[k]->count; i++) {
            member_t member = sets[k]->members[i];
            const struct peer *peer = peers_find(s, member);
            if ((k > 0 && replica_set_has(sets[0], member)) || (k > 1 && replica_set_has(sets[1], member)))
                continue;
            out[count] = member == s->self ? s->clock.steady
                         : peer            ? peer->clock.steady
                                           : (struct replica_clock){0};
            out[count++].member = member;
        }
    const struct peer *standby = record->standby ? peers_find(s, record->standby) : NULL;
    if (standby && count < CLOCKS_MAX && replica_is_standby(record, record->standby)) {
        out[count] = standby->clock.steady;
        out[count++].member = record->standby;
    }
    return count;
}
