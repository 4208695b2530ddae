// SPDX-License-Identifier: Apache-2.0
/*
 * One round: PRE (request pre-votes) -> STANDING (request votes) -> the replica leads. A frame from a
 * leader of the same or a newer epoch ends the round.
 */
#include "cluster/liveness/election.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "testing/mutation.h"
#include "base/xalloc.h"

enum round { RESTS, PRE, STANDING };

enum { PEERS_MAX = 64, SEAL_TOKEN_NOBODY = 0, NO_CLAIM = -1 };

struct peer {
    member_t member;
    bool gone;
    bool granted; /* in this round */
    bool refused;
    usec_t seen_at; /* when the frame was sent that it has replied to */
};

struct election {
    struct replica *replica;
    struct rng *rng;
    usec_t timeout, round_trip;

    member_t leader;
    uint64_t leader_epoch;
    usec_t heard_at;
    usec_t claimed_at; /* when `leader` last said that it leads; NO_CLAIM: too long ago */
    usec_t deadline; /* start an election, or retry */

    enum round round;
    uint64_t epoch;      /* of this round */
    uint64_t epoch_seen; /* highest promise that any member has reported */
    bool transfer;       /* this round: the leader requested it */
    bool yielded;        /* to another candidate, since the last leader or own candidacy */

    usec_t led_since;
    member_t transfer_to;
    usec_t transfer_until;
    bool transfer_sent;

    struct peer peers[PEERS_MAX]; /* the replica knows which of them are voters */
    size_t peers_count;
};

/* ---- effects ---- */

void election_effects_clear(struct election_effects *fx) {
    fx->count = 0;
}

void election_effects_free(struct election_effects *fx) {
    free(fx->items);
    *fx = (struct election_effects){0};
}

static struct election_effect *effect_add(struct election_effects *fx, enum election_effect_type type) {
    xgrow(&fx->items, &fx->capacity, fx->count + 1, sizeof *fx->items);
    struct election_effect *f = &fx->items[fx->count++];
    memset(f, 0, sizeof *f);
    f->type = type;
    return f;
}

static void report(struct election_effects *fx, enum election_effect_type type, uint64_t epoch,
                   const char *why) {
    struct election_effect *f = effect_add(fx, type);
    f->stands.epoch = epoch;
    f->stands.why = why;
}

static void send_reply(struct election *e, struct election_effects *fx, enum election_effect_type type,
                       member_t to, uint64_t epoch, bool granted, uint64_t promise) {
    effect_add(fx, type)->answer = (struct election_answer){
        .epoch = epoch, .from = replica_self(e->replica), .to = to, .granted = granted, .promise = promise};
}

static void send_request(struct election *e, struct election_effects *fx, enum election_effect_type type,
                         member_t to) {
    effect_add(fx, type)->ask = (struct election_ask){.epoch = e->epoch,
                                                      .from = replica_self(e->replica),
                                                      .to = to,
                                                      .last_epoch = replica_last_epoch(e->replica),
                                                      .last_index = replica_last_index(e->replica),
                                                      .transfer = e->transfer};
}

/* ---- peers ---- */

static struct peer *peer_of(struct election *e, member_t member) {
    for (size_t i = 0; i < e->peers_count; i++) {
        if (e->peers[i].member == member)
            return &e->peers[i];
    }
    /* full: replace one that is not a voter */
    size_t at = e->peers_count < PEERS_MAX ? e->peers_count++ : 0;
    for (size_t i = 0; e->peers_count == PEERS_MAX && i < PEERS_MAX; i++) {
        if (!replica_set_has(replica_voters(e->replica), e->peers[i].member))
            at = i;
    }
    e->peers[at] = (struct peer){.member = member};
    return &e->peers[at];
}

static bool peer_gone(const struct election *e, member_t member) {
    for (size_t i = 0; i < e->peers_count; i++) {
        if (e->peers[i].member == member)
            return e->peers[i].gone;
    }
    return false;
}

/* ---- time ---- */

static usec_t round_up(usec_t t) {
    return (t + ELECTION_GRAIN_US - 1) / ELECTION_GRAIN_US * ELECTION_GRAIN_US;
}

static usec_t random_timeout(struct election *e) {
    usec_t least = e->timeout + 2 * e->round_trip;
    return least + (usec_t)rng_below(e->rng, (uint64_t)least);
}

static usec_t quorum_timeout(const struct election *e) {
    usec_t scaled = e->timeout * 4 / 3;
    return (scaled > ELECTION_QUORUM_US ? scaled : ELECTION_QUORUM_US) + e->round_trip;
}

void election_round_trip(struct election *e, usec_t longest) {
    e->round_trip = longest;
}

static void schedule_timeout(struct election *e, usec_t now) {
    e->round = RESTS;
    e->transfer = false;
    e->deadline = round_up(now + random_timeout(e));
}

struct election *election_new(struct replica *r, struct rng *rng, usec_t timeout, usec_t now) {
    struct election *e = xcalloc(1, sizeof *e);
    e->replica = r;
    e->rng = rng;
    e->timeout = timeout > ELECTION_TIMEOUT_US ? timeout : ELECTION_TIMEOUT_US;
    e->heard_at = now - 2 * e->timeout;
    /* the first time is short: a pre-vote disturbs no leader */
    e->deadline = round_up(now + ELECTION_TIMEOUT_US + (usec_t)rng_below(rng, ELECTION_TIMEOUT_US));
    return e;
}

void election_free(struct election *e) {
    free(e);
}

/* ---- questions ---- */

bool election_leading(const struct election *e) {
    return replica_leading(e->replica);
}

bool election_voter(const struct election *e) {
    return replica_set_has(replica_voters(e->replica), replica_self(e->replica));
}

member_t election_leader(const struct election *e) {
    if (election_leading(e))
        return replica_self(e->replica);
    return e->claimed_at == NO_CLAIM ? 0 : e->leader;
}

uint64_t election_epoch(const struct election *e) {
    return election_leading(e) ? replica_epoch(e->replica) : e->leader_epoch;
}

static bool quorum_seen(const struct election *e, usec_t since) {
    const struct replica_set *voters = replica_voters(e->replica);
    uint32_t seen = replica_set_has(voters, replica_self(e->replica));
    for (size_t i = 0; i < e->peers_count; i++)
        seen += e->peers[i].seen_at >= since && replica_set_has(voters, e->peers[i].member);
    return seen * 2 > voters->count;
}

bool election_confirmed(const struct election *e, usec_t since) {
    return election_leading(e) && quorum_seen(e, since);
}

bool election_proposable(const struct election *e) {
    return election_leading(e) && e->transfer_to == 0;
}

/* This voter considers the leader alive, so it grants no votes to others. */
static bool leader_alive(const struct election *e, usec_t now) {
    if (election_leading(e))
        return quorum_seen(e, now - quorum_timeout(e)) || now - e->led_since < quorum_timeout(e);
    return e->leader != 0 && e->leader != replica_self(e->replica) && !peer_gone(e, e->leader) &&
           now - e->heard_at < e->timeout;
}

/* Whether this voter wants the candidate: its log is not behind, and no other leader is alive. */
static bool accepts(const struct election *e, const struct election_ask *m, usec_t now) {
    uint64_t epoch = replica_last_epoch(e->replica);
    bool behind =
        m->last_epoch < epoch || (m->last_epoch == epoch && m->last_index < replica_last_index(e->replica));
    if ((behind && !MUTATED(votes_for_any_log)) || !replica_counts(e->replica))
        return false;
    return m->transfer || e->leader == m->from || !leader_alive(e, now);
}

/* ---- being a candidate ---- */

static bool round_won(const struct election *e) {
    const struct replica_set *voters = replica_voters(e->replica);
    uint32_t granted = 0;
    for (size_t i = 0; i < e->peers_count; i++)
        granted += e->peers[i].granted && replica_set_has(voters, e->peers[i].member);
    return granted * 2 > voters->count;
}

/* Too many have refused or are gone: this round cannot be won any more. */
static bool round_lost(const struct election *e) {
    const struct replica_set *voters = replica_voters(e->replica);
    uint32_t refused = 0;
    for (size_t i = 0; i < e->peers_count; i++)
        refused += (e->peers[i].refused || (e->peers[i].gone && !e->peers[i].granted)) &&
                   replica_set_has(voters, e->peers[i].member);
    return refused * 2 >= voters->count;
}

static void round_open(struct election *e, enum round round, usec_t now, struct election_effects *fx) {
    const struct replica_set *voters = replica_voters(e->replica);
    e->round = round;
    uint64_t promise = replica_promise(e->replica);
    e->epoch = (e->epoch_seen > promise ? e->epoch_seen : promise) + 1;
    e->deadline = round_up(now + (round == PRE ? e->timeout / 2 + e->round_trip : random_timeout(e)));
    for (size_t i = 0; i < e->peers_count; i++)
        e->peers[i].granted = e->peers[i].refused = false;
    for (uint32_t i = 0; i < voters->count; i++) {
        if (voters->members[i] != replica_self(e->replica))
            send_request(e, fx, round == PRE ? ELECTION_SEND_PRE_VOTE : ELECTION_SEND_VOTE,
                         voters->members[i]);
    }
}

static void start_election(struct election *e, const char *why, usec_t now, struct replica_effects *rfx,
                           struct election_effects *fx) {
    round_open(e, STANDING, now, fx);
    e->yielded = false;
    report(fx, ELECTION_STANDS, e->epoch, why);
    /* our own vote counts when it is durable, like any other (election_seal_reply) */
    struct replica_seal own = {.token = replica_self(e->replica),
                               .to = replica_self(e->replica),
                               .epoch = e->epoch,
                               .candidate = replica_self(e->replica)};
    replica_on_seal(e->replica, &own, now, rfx);
}

/* Also a voter whose removal may not be committed: perhaps only its log has everything that the others need
 * to elect somebody (Ongaro, 4.2.2). It does not count its own vote. */
static bool is_candidate(const struct election *e) {
    return election_voter(e) || replica_was_voter(e->replica);
}

static bool may_start_election(const struct election *e) {
    return is_candidate(e) && replica_counts(e->replica) && !election_leading(e);
}

/* ---- events ---- */

void election_heard(struct election *e, member_t from, uint64_t epoch, usec_t now) {
    peer_of(e, from)->gone = false;
    if (from == e->leader) /* also after a vote for a candidate that has lost */
        e->claimed_at = now;
    if (epoch < replica_promise(e->replica) || epoch < e->leader_epoch || from == replica_self(e->replica))
        return;
    e->leader = from;
    e->claimed_at = now;
    e->yielded = false;
    e->leader_epoch = epoch;
    e->heard_at = now;
    if (e->round != STANDING || epoch >= e->epoch)
        schedule_timeout(e, now);
}

void election_expire(struct election *e, usec_t before) {
    if (e->claimed_at < before && !MUTATED(leader_never_expires))
        e->claimed_at = NO_CLAIM;
}

void election_seen(struct election *e, member_t from, uint64_t promise, usec_t sent_at) {
    struct peer *p = peer_of(e, from);
    p->gone = false;
    if (promise > replica_epoch(e->replica) && !MUTATED(any_reply_confirms))
        return; /* the voter may have elected a successor */
    if (sent_at > p->seen_at)
        p->seen_at = sent_at;
}

void election_gone(struct election *e, member_t peer, usec_t now) {
    struct peer *p = peer_of(e, peer);
    if (p->gone)
        return;
    p->gone = true;
    p->seen_at = 0;
    if (peer != e->leader || election_leading(e) || e->round != RESTS)
        return;
    /* the remaining voters start an election one after another, ordered by identity */
    const struct replica_set *voters = replica_voters(e->replica);
    usec_t rank = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        member_t v = voters->members[i];
        rank += v < replica_self(e->replica) && v != e->leader && !peer_gone(e, v);
    }
    e->deadline = now + rank * (ELECTION_RANK_US + 2 * e->round_trip);
}

void election_back(struct election *e, member_t peer) {
    peer_of(e, peer)->gone = false;
}

void election_on_pre_vote(struct election *e, const struct election_ask *m, usec_t now,
                          struct election_effects *fx) {
    uint64_t promise = replica_promise(e->replica);
    bool granted = m->epoch > promise && accepts(e, m, now);
    send_reply(e, fx, ELECTION_SEND_PRE_VOTE_REPLY, m->from, m->epoch, granted, promise);
    /* Give the candidate time to ask for the vote; of two at once, the lower identity goes on. Otherwise
     * distant voters split their votes. Only once, because the candidate may receive nothing. */
    if (!granted || e->yielded || e->round == STANDING ||
        (e->round == PRE && m->from > replica_self(e->replica)))
        return;
    usec_t until = round_up(now + ELECTION_RANK_US + 2 * e->round_trip);
    e->yielded = true;
    e->round = RESTS;
    e->deadline = e->deadline > until ? e->deadline : until;
}

/* The round failed: retry soon if the leader is gone, else after the next timeout. */
static void round_failed(struct election *e, usec_t now) {
    bool lead_gone = e->leader == 0 || peer_gone(e, e->leader);
    schedule_timeout(e, now);
    uint64_t spread = (uint64_t)(2 * ELECTION_RETRY_US + 4 * e->round_trip);
    if (lead_gone)
        e->deadline = round_up(now + ELECTION_RETRY_US + (usec_t)rng_below(e->rng, spread));
}

static bool round_record_reply(struct election *e, const struct election_answer *m, enum round round) {
    if (m->promise > e->epoch_seen)
        e->epoch_seen = m->promise;
    if (e->round != round || m->epoch != e->epoch)
        return false;
    struct peer *p = peer_of(e, m->from);
    p->granted = m->granted;
    p->refused = !m->granted;
    return true;
}

void election_on_pre_vote_reply(struct election *e, const struct election_answer *m, usec_t now,
                                struct replica_effects *rfx, struct election_effects *fx) {
    if (!round_record_reply(e, m, PRE))
        return;
    if (round_won(e) && may_start_election(e))
        start_election(e, peer_gone(e, e->leader) ? "the leader has died" : "the leader does not respond",
                       now, rfx, fx);
    else if (round_lost(e))
        round_failed(e, now);
}

void election_on_vote(struct election *e, const struct election_ask *m, usec_t now,
                      struct replica_effects *rfx, struct election_effects *fx) {
    if (!accepts(e, m, now)) {
        send_reply(e, fx, ELECTION_SEND_VOTE_REPLY, m->from, m->epoch, false, replica_promise(e->replica));
        return;
    }
    struct replica_seal seal = {
        .token = m->from, .to = replica_self(e->replica), .epoch = m->epoch, .candidate = m->from};
    replica_on_seal(e->replica, &seal, now, rfx);
    if (e->round == RESTS && !election_leading(e))
        e->deadline = round_up(now + random_timeout(e)); /* wait for the result of the candidate */
}

void election_on_vote_reply(struct election *e, const struct election_answer *m, usec_t now,
                            struct replica_effects *rfx, struct election_effects *fx) {
    (void)fx;
    if (!round_record_reply(e, m, STANDING))
        return;
    if (round_lost(e)) {
        round_failed(e, now);
        return;
    }
    if (!round_won(e) || replica_promise(e->replica) != e->epoch)
        return;
    struct replica_record won = {.version = e->epoch,
                                 .epoch = e->epoch,
                                 .leader = replica_self(e->replica),
                                 .current = *replica_voters(e->replica),
                                 .last_epoch = replica_last_epoch(e->replica),
                                 .last_index = replica_last_index(e->replica)};
    e->led_since = now;
    e->transfer_to = 0;
    e->leader = replica_self(e->replica);
    e->leader_epoch = e->epoch;
    e->heard_at = now;
    for (size_t i = 0; i < e->peers_count; i++)
        e->peers[i].seen_at = 0;
    schedule_timeout(e, now);
    replica_on_record(e->replica, &won, now, rfx);
}

void election_seal_reply(struct election *e, const struct replica_seal_reply *m, usec_t now,
                         struct replica_effects *rfx, struct election_effects *fx) {
    bool granted = m->granted && !m->damaged;
    struct election_answer a = {
        .epoch = m->epoch, .from = m->from, .to = m->token, .granted = granted, .promise = m->promise};
    if (m->token == SEAL_TOKEN_NOBODY)
        return;
    if (m->token == replica_self(e->replica))
        election_on_vote_reply(e, &a, now, rfx, fx);
    else
        effect_add(fx, ELECTION_SEND_VOTE_REPLY)->answer = a;
}

void election_stand(struct election *e, usec_t now, struct replica_effects *rfx,
                    struct election_effects *fx) {
    if (may_start_election(e))
        start_election(e, "forming the cluster", now, rfx, fx);
}

void election_stand_back(struct election *e, usec_t now) {
    enum { TIMEOUTS = 4 }; /* at least two rounds of the other voters */
    e->deadline = round_up(now + TIMEOUTS * random_timeout(e));
}

void election_superseded(struct election *e, uint64_t promise, usec_t now, struct replica_effects *rfx,
                         struct election_effects *fx) {
    if (promise > e->epoch_seen)
        e->epoch_seen = promise;
    if (!election_leading(e) || promise <= replica_epoch(e->replica) || !replica_counts(e->replica))
        return;
    e->transfer_to = 0;
    e->transfer = true; /* others may grant their votes although the leader is alive */
    start_election(e, "a voter has promised a newer epoch", now, rfx, fx);
}

/* ---- transfer ---- */

static member_t longest_log(const struct election *e) {
    const struct replica_set *voters = replica_voters(e->replica);
    member_t best = 0;
    for (uint32_t i = 0; i < voters->count; i++) {
        member_t v = voters->members[i];
        if (v == replica_self(e->replica) || peer_gone(e, v))
            continue;
        if (best == 0 || replica_match(e->replica, v) > replica_match(e->replica, best))
            best = v;
    }
    return best;
}

static void transfer_continue(struct election *e, struct election_effects *fx) {
    if (e->transfer_sent || replica_match(e->replica, e->transfer_to) < replica_last_index(e->replica))
        return;
    e->transfer_sent = true;
    e->epoch = replica_epoch(e->replica);
    send_request(e, fx, ELECTION_SEND_TIMEOUT_NOW, e->transfer_to);
}

enum err election_transfer(struct election *e, member_t to, usec_t now, struct election_effects *fx) {
    if (!election_leading(e))
        return ERR_NOT_LEADER;
    if (to == 0)
        to = longest_log(e);
    if (to == 0 || to == replica_self(e->replica) || !replica_set_has(replica_voters(e->replica), to))
        return ERR_NOT_FOUND;
    e->transfer_to = to;
    e->transfer_until = now + ELECTION_TRANSFER_US + 2 * e->round_trip;
    e->transfer_sent = false;
    transfer_continue(e, fx);
    return ERR_OK;
}

void election_on_timeout_now(struct election *e, const struct election_ask *m, usec_t now,
                             struct replica_effects *rfx, struct election_effects *fx) {
    if (m->from != e->leader || m->epoch != e->leader_epoch || !may_start_election(e))
        return;
    e->transfer = true;
    start_election(e, "the leader handed over", now, rfx, fx);
}

/* ---- time ---- */

usec_t election_deadline(const struct election *e) {
    if (election_leading(e)) {
        usec_t check = e->led_since + quorum_timeout(e);
        usec_t heard = e->heard_at + quorum_timeout(e) / 3;
        usec_t next = check > heard ? check : heard;
        return e->transfer_to ? e->heard_at + ELECTION_GRAIN_US : next;
    }
    return is_candidate(e) ? e->deadline : USEC_NEVER;
}

static void tick_leading(struct election *e, usec_t now, struct replica_effects *rfx,
                         struct election_effects *fx) {
    e->heard_at = e->claimed_at = now;
    if (e->transfer_to && now >= e->transfer_until)
        e->transfer_to = 0;
    if (e->transfer_to)
        transfer_continue(e, fx);
    if (now - e->led_since < quorum_timeout(e) || quorum_seen(e, now - quorum_timeout(e)))
        return;
    /* The replica stops leading when it promises a higher epoch. The promise names only itself, so that it
     * still follows somebody who is elected in that epoch meanwhile. */
    struct replica_seal higher = {.token = SEAL_TOKEN_NOBODY,
                                  .to = replica_self(e->replica),
                                  .epoch = replica_promise(e->replica) + 1,
                                  .candidate = replica_self(e->replica)};
    report(fx, ELECTION_STEPS_DOWN, replica_epoch(e->replica), "no majority responds");
    e->leader = 0;
    e->transfer_to = 0;
    replica_on_seal(e->replica, &higher, now, rfx);
    schedule_timeout(e, now);
}

void election_tick(struct election *e, usec_t now, struct replica_effects *rfx, struct election_effects *fx) {
    if (election_leading(e)) {
        tick_leading(e, now, rfx, fx);
        return;
    }
    if (now < e->deadline)
        return;
    if (!may_start_election(e)) {
        schedule_timeout(e, now);
        return;
    }
    round_open(e, PRE, now, fx);
    peer_of(e, replica_self(e->replica))->granted = true;
    if (round_won(e))
        start_election(e, "only voter", now, rfx, fx);
}

/* ---- voters ---- */

static const struct election_candidate *candidate_of(member_t m, const struct election_candidate *all,
                                                     size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (all[i].member == m)
            return &all[i];
    }
    return NULL;
}

/* Whether the set could commit by itself. If a majority never returns, the set can never be changed again. */
static bool majority_alive(const struct replica_set *s, const struct election_candidate *all, size_t count) {
    uint32_t alive = 0;
    for (uint32_t i = 0; i < s->count; i++) {
        const struct election_candidate *c = candidate_of(s->members[i], all, count);
        alive += c && c->alive;
    }
    return (alive * 2 > s->count) || MUTATED(voters_without_majority);
}

static bool remove_voter(const struct replica_set *now, uint32_t at, const struct election_candidate *all,
                         size_t count, struct replica_set *out) {
    *out = *now;
    out->count--;
    for (uint32_t i = at; i < out->count; i++)
        out->members[i] = out->members[i + 1];
    out->members[out->count] = 0;
    return majority_alive(out, all, count);
}

/* The other voters in the candidate's zone that will stay. */
static uint32_t zone_mates(const struct replica_set *voters, const struct election_candidate *c,
                           const struct election_candidate *all, size_t count) {
    uint32_t mates = 0;
    for (uint32_t i = 0; c->zone && c->zone[0] && i < voters->count; i++) {
        const struct election_candidate *v = candidate_of(voters->members[i], all, count);
        mates += v && v != c && !v->left && !v->replace && v->zone && strcmp(v->zone, c->zone) == 0;
    }
    return mates;
}

/* Adds a candidate from the zone with the fewest voters, if they are fewer than `below`. */
static bool add_voter(const struct replica_set *now, const struct election_candidate *all, size_t count,
                      uint32_t below, struct replica_set *out) {
    *out = *now;
    for (size_t i = 0; i < count && below && now->count < REPLICA_SET_MAX; i++) {
        if (!all[i].alive || all[i].replace || all[i].left || replica_set_has(now, all[i].member))
            continue;
        uint32_t mates = zone_mates(now, &all[i], all, count);
        if (mates >= below)
            continue;
        below = mates;
        out->members[now->count] = all[i].member;
        out->count = now->count + 1;
    }
    return out->count > now->count && majority_alive(out, all, count);
}

/* The number of voters for so many nodes: odd. */
uint32_t election_voters_wanted(size_t nodes) {
    uint32_t in = nodes < ELECTION_VOTERS_MAX ? (uint32_t)nodes : ELECTION_VOTERS_MAX;
    return in - (in > 0 && in % 2 == 0);
}

bool election_next_voters(const struct replica_set *now, const struct election_candidate *all, size_t count,
                          struct replica_set *out) {
    size_t nodes = 0;
    for (size_t i = 0; i < count; i++)
        nodes += !all[i].left;
    uint32_t wanted = election_voters_wanted(nodes), good = 0, gone = 0;
    uint32_t bad = REPLICA_SET_MAX, worst = REPLICA_SET_MAX;
    size_t worst_at = 0;
    uint32_t crowd = 0; /* other voters in the zone of `worst` */
    for (uint32_t i = 0; i < now->count; i++) {
        const struct election_candidate *c = candidate_of(now->members[i], all, count);
        if (c && !c->left && !c->replace) {
            good++;
            uint32_t mates = zone_mates(now, c, all, count);
            if (mates > crowd || (mates == crowd && (size_t)(c - all) >= worst_at)) {
                crowd = mates;
                worst = i;
                worst_at = (size_t)(c - all);
            }
        } else if (c && !c->left) {
            bad = i;
        } else {
            gone++;
        }
    }
    /* its disk was replaced: otherwise its successor's failure would be the second of one node */
    for (uint32_t i = now->count; gone && good && i-- > 0;) {
        const struct election_candidate *c = candidate_of(now->members[i], all, count);
        /* a node that has left votes until it is replaced, or its successor needs the room */
        bool may = !c || (c->left && (good >= wanted || now->count == REPLICA_SET_MAX));
        if (may && remove_voter(now, i, all, count, out))
            return true;
    }
    if (good < wanted)
        return add_voter(now, all, count, UINT32_MAX, out);
    if (now->count == wanted) /* one from an emptier zone; then there are too many */
        return add_voter(now, all, count, crowd, out);
    if (bad == REPLICA_SET_MAX && good > wanted) /* too many */
        bad = worst;
    return now->count > 1 && bad < now->count && remove_voter(now, bad, all, count, out);
}
