// SPDX-License-Identifier: Apache-2.0
/*
 * Elections of the metadata group: Raft's (Ongaro, "Consensus: Bridging Theory and Practice", 2014,
 * chapters 3, 4.2.3, 6.2, 9.6: pre-vote, check-quorum, leadership transfer), on top of a struct
 * replica with config_in_log.
 *
 * A vote is a seal with a candidate: the replica writes the promise, and for whom, before the reply is
 * sent. A candidate with a majority creates the record (epoch = term, leader = self, voters, end of
 * its own log) and passes it to its replica, which then leads. The replica implements the rest of
 * Raft.
 *
 * Failover: the leader's connection is reset and its port refuses (election_gone). Each survivor
 * requests pre-votes after its rank times 20 ms. After a majority of pre-votes and then of votes, the
 * replica reports LEADING. If the leader is only silent, this starts after one to two timeouts. All waits
 * grow with the measured round trip.
 *
 * Pure, one thread; `now` is CLOCK_BOOTTIME. The replica and the election have separate lists of
 * effects; carry out both after each call.
 *
 * The owner
 *   - sends a heartbeat to every other voter while election_leading(), at least every
 *     ELECTION_HEARTBEAT_US_MAX, and passes the replies to election_seen();
 *   - passes every heartbeat that names a leading epoch to election_heard(), and also every
 *     append before it passes it to the replica;
 *   - passes the replica's SEND_SEAL_REPLY effects to election_seal_reply(), which turns them
 *     into SEND_VOTE_REPLY, and handles LEADING and STOPPED itself.
 */
#ifndef MAILROOM_CLUSTER_ELECTION_H
#define MAILROOM_CLUSTER_ELECTION_H

#include "base/rng.h"
#include "replica/replica.h"

enum {
    ELECTION_TIMEOUT_US = 150000,      /* at least; each is random, up to twice as long */
    ELECTION_HEARTBEAT_US_MAX = 50000, /* of a leader, with that timeout */
    ELECTION_GRAIN_US = 5000,          /* deadlines are rounded up to a multiple */
    ELECTION_RANK_US = 20000,    /* after a reset and refusal, each survivor waits for its rank times this */
    ELECTION_RETRY_US = 20000,   /* pause after pre-votes were refused although the leader is gone */
    ELECTION_QUORUM_US = 400000, /* a leader without replies from a majority for this long steps down */
    ELECTION_TRANSFER_US = 200000, /* a transfer that takes longer is cancelled */
    ELECTION_VOTERS_MAX = 5
};

/* PreVote, PreVoteReply, Vote, VoteReply, TimeoutNow of proto/peer.proto. */
struct election_ask {
    uint64_t epoch;
    member_t from, to;
    uint64_t last_epoch, last_index;
    bool transfer; /* a candidate because the leader asked for it */
};
struct election_answer {
    uint64_t epoch;
    member_t from, to;
    bool granted;
    uint64_t promise;
};

#define ELECTION_EFFECTS(X)                                                                                  \
    X(SEND_PRE_VOTE)                                                                                         \
    X(SEND_PRE_VOTE_REPLY)                                                                                   \
    X(SEND_VOTE)                                                                                             \
    X(SEND_VOTE_REPLY)                                                                                       \
    X(SEND_TIMEOUT_NOW)                                                                                      \
    X(STANDS)     /* for the log: epoch and reason */                                                        \
    X(STEPS_DOWN) /* for the log */

enum election_effect_type {
#define X(name) ELECTION_##name,
    ELECTION_EFFECTS(X)
#undef X
};

struct election_effect {
    enum election_effect_type type;
    union {
        struct election_ask ask;       /* SEND_PRE_VOTE, SEND_VOTE, SEND_TIMEOUT_NOW */
        struct election_answer answer; /* SEND_PRE_VOTE_REPLY, SEND_VOTE_REPLY */
        struct {
            uint64_t epoch;
            const char *why; /* static */
        } stands;
    };
};

/* Effects of one call; the owner clears the list after each. */
struct election_effects {
    struct election_effect *items;
    size_t count, capacity;
};
void election_effects_clear(struct election_effects *fx);
void election_effects_free(struct election_effects *fx);

struct election;

/* Does not own replica and rng. `timeout` is raised to ELECTION_TIMEOUT_US. */
struct election *election_new(struct replica *r, struct rng *rng, usec_t timeout, usec_t now);
void election_free(struct election *e);
/* For a leader that has resigned: lets the other voters stand first. */
void election_stand_back(struct election *e, usec_t now);
void election_round_trip(struct election *e, usec_t longest);

/* ---- events; rfx receives the replica's effects, fx those of the election ---- */

/* A frame from the leader of `epoch` has arrived. */
void election_heard(struct election *e, member_t from, uint64_t epoch, usec_t now);
/* If the leader's last such frame is older than `before`, election_leader() returns 0 until the next one. */
void election_expire(struct election *e, usec_t before);
/* A voter has replied to something that this leader sent at sent_at. `promise` is the highest epoch that the
 * voter had promised by then; 0: unknown. */
void election_seen(struct election *e, member_t from, uint64_t promise, usec_t sent_at);
/* The peer's connection was reset and its port refuses. */
void election_gone(struct election *e, member_t peer, usec_t now);
void election_back(struct election *e, member_t peer);

void election_on_pre_vote(struct election *e, const struct election_ask *m, usec_t now,
                          struct election_effects *fx);
void election_on_pre_vote_reply(struct election *e, const struct election_answer *m, usec_t now,
                                struct replica_effects *rfx, struct election_effects *fx);
void election_on_vote(struct election *e, const struct election_ask *m, usec_t now,
                      struct replica_effects *rfx, struct election_effects *fx);
void election_on_vote_reply(struct election *e, const struct election_answer *m, usec_t now,
                            struct replica_effects *rfx, struct election_effects *fx);
void election_on_timeout_now(struct election *e, const struct election_ask *m, usec_t now,
                             struct replica_effects *rfx, struct election_effects *fx);
/* A SEND_SEAL_REPLY of the replica: a vote, possibly our own, is durable now. */
void election_seal_reply(struct election *e, const struct replica_seal_reply *m, usec_t now,
                         struct replica_effects *rfx, struct election_effects *fx);
/* REPORT_SUPERSEDED of the replica: a voter has promised this epoch to a candidate that did not win.
 * The leader starts an election with a higher epoch at once. */
void election_superseded(struct election *e, uint64_t promise, usec_t now, struct replica_effects *rfx,
                         struct election_effects *fx);
/* For the founder of a new cluster: start an election without waiting. */
void election_stand(struct election *e, usec_t now, struct replica_effects *rfx, struct election_effects *fx);
/* Transfer the leadership to `to`; 0: to the voter with the longest log. Nothing can be proposed
 * (election_proposable() is false) until it has succeeded or ELECTION_TRANSFER_US have passed.
 * ERR_NOT_LEADER; ERR_NOT_FOUND: there is nobody. */
enum err election_transfer(struct election *e, member_t to, usec_t now, struct election_effects *fx);

/* When to call election_tick. */
usec_t election_deadline(const struct election *e);
void election_tick(struct election *e, usec_t now, struct replica_effects *rfx, struct election_effects *fx);

/* ---- questions ---- */

bool election_leading(const struct election *e);
/* Leading, and a majority has replied recently: can act as the controller. */
bool election_proposable(const struct election *e);
/* Leading, and a majority has replied to a frame sent at `since` or later: nobody else led at that time. */
bool election_confirmed(const struct election *e, usec_t since);
member_t election_leader(const struct election *e); /* as known; 0: unknown */
uint64_t election_epoch(const struct election *e);  /* of that leader */
bool election_voter(const struct election *e);      /* whether this member is one */

/*
 * Changes of the voters, one at a time (leader only). `all` lists who can vote, best first, and who of
 * them is alive or dead for longer than replace_after. Returns the next set, to be proposed as
 * ENTRY_CONFIG. False: no change is needed.
 *
 * The number of voters is odd and at most ELECTION_VOTERS_MAX. A voter that is not in `all`, because
 * its disk was replaced, is removed before another is added. A dead one may return, so it stays until
 * its replacement has been added. A majority of the new set must be alive, because the others may
 * never return. Voters are spread over the zones.
 */
struct election_candidate {
    member_t member;
    bool alive;   /* counts toward a majority; may be added */
    bool replace; /* dead for longer than replace_after: may be removed */
    bool left;    /* its node was drained or removed: it only votes until it is replaced or removed */
    const char *zone; /* NULL or "": none */
};
uint32_t election_voters_wanted(size_t nodes);
bool election_next_voters(const struct replica_set *now, const struct election_candidate *all, size_t count,
                          struct replica_set *out);

#endif
