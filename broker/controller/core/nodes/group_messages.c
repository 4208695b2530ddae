// SPDX-License-Identifier: Apache-2.0
/*
 * Messages of the metadata group: replication and votes. A message to a controller without a link is dropped,
 * and a received one for another member is ignored.
 */
#include <stdlib.h>

#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"
#include "peering/replication.h"

/* NULL: not connected. */
static struct link *link_to(const struct controller *c, member_t to) {
    const struct peer *p = controllers_member(c, to);
    return p && p->link ? p->link->link : NULL;
}

/* ---- replication ---- */

void group_send(struct controller *c, const struct replica_effect *e) {
    struct link *link;
    if (e->type == REPLICA_SEND_APPEND && (link = link_to(c, e->append.to))) {
        Mr__Append *m = replication_append(GROUP_PARTITION, &e->append);
        struct body **bodies = xcalloc(e->append.count, sizeof *bodies);
        for (size_t i = 0; i < e->append.count; i++)
            bodies[i] = e->append.entries[i].body;
        frame_send_appends(link, NEW(appends, .appends = &m, .n_appends = 1), bodies, e->append.count);
        free(bodies);
        free(m);
    } else if (e->type == REPLICA_SEND_APPEND_REPLY && (link = link_to(c, e->append_reply.to))) {
        Mr__AppendReply m, *list = &m;
        replication_append_reply(GROUP_PARTITION, &e->append_reply, &m);
        SEND(link, append_replies, .append_replies = &list, .n_append_replies = 1);
    } else if (e->type == REPLICA_SEND_CHUNK && (link = link_to(c, e->chunk.to))) {
        Mr__Chunk m;
        replication_chunk(GROUP_PARTITION, &e->chunk, &m);
        frame_send_chunk(link, &m, &e->chunk.state, 1);
    } else if (e->type == REPLICA_SEND_CHUNK_REPLY && (link = link_to(c, e->chunk_reply.to))) {
        Mr__ChunkReply m;
        replication_chunk_reply(GROUP_PARTITION, &e->chunk_reply, &m);
        frame_send_chunk_reply(link, &m, NULL, 0);
    }
}

void on_append_replies(struct controller_link *l, const void *message, struct body *body) {
    const Mr__AppendReplies *m = message;
    struct controller *c = l->controller;
    struct replica_append_reply a;
    for (size_t i = 0; i < m->n_append_replies; i++) {
        if (!replication_read_append_reply(m->append_replies[i], &a) || a.to != c->self)
            continue;
        election_seen(c->election, a.from, a.promise, a.sent_at);
        replica_on_append_reply(c->replica, &a, controller_now(c), &c->replica_effects);
    }
}

void on_chunk(struct controller_link *l, const void *message, struct body *body) {
    struct controller *c = l->controller;
    struct replica_chunk a;
    replication_read_chunk(message, body, &a);
    if (a.to != c->self)
        return;
    election_heard(c->election, a.from, a.epoch, controller_now(c));
    replica_on_chunk(c->replica, &a, controller_now(c), &c->replica_effects);
}

void on_chunk_reply(struct controller_link *l, const void *message, struct body *body) {
    struct controller *c = l->controller;
    struct replica_chunk_reply a;
    replication_read_chunk_reply(message, &a);
    if (a.to == c->self)
        replica_on_chunk_reply(c->replica, &a, controller_now(c), &c->replica_effects);
}

/* ---- votes ---- */

/* The fields have the same names in the messages and in cluster/liveness/election.h. */
#define VOTER(m)  .epoch = (m)->epoch, .from = (m)->from, .to = (m)->to
#define ASK(m)    VOTER(m), .last_epoch = (m)->last_epoch, .last_index = (m)->last_index
#define ANSWER(m) VOTER(m), .granted = (m)->granted, .promise = (m)->promise

void group_send_election(struct controller *c, const struct election_effect *e) {
    const struct election_ask *ask = &e->ask;
    const struct election_answer *answer = &e->answer;
    bool answers = e->type == ELECTION_SEND_PRE_VOTE_REPLY || e->type == ELECTION_SEND_VOTE_REPLY;
    struct link *link = link_to(c, answers ? answer->to : ask->to);
    if (!link)
        return;
    if (e->type == ELECTION_SEND_PRE_VOTE)
        SEND(link, pre_vote, ASK(ask));
    else if (e->type == ELECTION_SEND_PRE_VOTE_REPLY)
        SEND(link, pre_vote_reply, ANSWER(answer));
    else if (e->type == ELECTION_SEND_VOTE)
        SEND(link, vote, ASK(ask), .transfer = ask->transfer);
    else if (e->type == ELECTION_SEND_VOTE_REPLY)
        SEND(link, vote_reply, ANSWER(answer));
    else if (e->type == ELECTION_SEND_TIMEOUT_NOW)
        SEND(link, timeout_now, VOTER(ask));
}

void on_pre_vote(struct controller_link *l, const void *message, struct body *body) {
    const Mr__PreVote *m = message;
    struct controller *c = l->controller;
    election_on_pre_vote(c->election, &(struct election_ask){ASK(m)}, controller_now(c),
                         &c->election_effects);
}

void on_pre_vote_reply(struct controller_link *l, const void *message, struct body *body) {
    const Mr__PreVoteReply *m = message;
    struct controller *c = l->controller;
    election_on_pre_vote_reply(c->election, &(struct election_answer){ANSWER(m)}, controller_now(c),
                               &c->replica_effects, &c->election_effects);
}

void on_vote(struct controller_link *l, const void *message, struct body *body) {
    const Mr__Vote *m = message;
    struct controller *c = l->controller;
    election_on_vote(c->election, &(struct election_ask){ASK(m), .transfer = m->transfer}, controller_now(c),
                     &c->replica_effects, &c->election_effects);
}

void on_vote_reply(struct controller_link *l, const void *message, struct body *body) {
    const Mr__VoteReply *m = message;
    struct controller *c = l->controller;
    election_on_vote_reply(c->election, &(struct election_answer){ANSWER(m)}, controller_now(c),
                           &c->replica_effects, &c->election_effects);
}

void on_timeout_now(struct controller_link *l, const void *message, struct body *body) {
    const Mr__TimeoutNow *m = message;
    struct controller *c = l->controller;
    election_on_timeout_now(c->election, &(struct election_ask){VOTER(m)}, controller_now(c),
                            &c->replica_effects, &c->election_effects);
}
