// SPDX-License-Identifier: Apache-2.0
#include "controller/core/nodes/node_runs.h"

#include <stdlib.h>

#include "base/body.h"
#include "base/xalloc.h"
#include "controller/core/nodes/layer.h"
#include "testing/mutation.h"

enum { RUNS_TICK_US = 50000, DELETIONS_PER_TICK = 512, REPORTED_PER_TICK = 4096 };

struct node_run {
    uint64_t run;          /* 0: not known */
    uint64_t next_mailbox; /* that run has seen the creation of all lower ids */
    bool is_gone;          /* for a majority of the voters */
};

/* ---- each controller as a witness ---- */

void node_runs_detected(struct controller *c, const struct detector_change *d) {
    struct peer *p = d->is_node ? NULL : controllers_member(c, d->member);
    if (p)
        p->broke_off = d->to == DETECTOR_GONE && detector_usable(d->from);
}

/* Returns the peer's run if this node finds it gone, else 0. */
static uint64_t gone_run(const struct controller *c, const struct peer *p) {
    if (!p->broke_off || p->link || !p->heartbeat)
        return 0;
    const struct metadata_node *n = metadata_node_of(c->metadata, p->member, NULL);
    if (!n)
        return 0;
    for (uint32_t i = 0; i < n->info.shards_count; i++)
        if (detector_process(c->detector, n->id, (int)i) != DETECTOR_GONE)
            return 0;
    return p->heartbeat->run;
}

void node_runs_add(struct controller *c, Mr__Heartbeat *m) {
    size_t most = 0;
    m->run = c->run;
    m->next_mailbox = metadata_next_mailbox(c->metadata);
    PEERS_EACH(c, p) {
        most += p->broke_off;
    }
    m->gone_runs = controller_part(c, most * sizeof *m->gone_runs);
    PEERS_EACH(c, p) {
        uint64_t run = gone_run(c, p);
        if (run)
            m->gone_runs[m->n_gone_runs++] = run;
    }
}

/* ---- the leading controller's view of the nodes ---- */

static bool reports_gone(const struct controller *c, member_t voter, uint64_t run) {
    const struct peer *p = controllers_heard_lately(c, voter);
    if (!p || !p->heartbeat)
        return false;
    for (size_t i = 0; i < p->heartbeat->n_gone_runs; i++)
        if (p->heartbeat->gone_runs[i] == run)
            return true;
    return false;
}

static bool is_gone_for_majority(const struct controller *c, const struct peer *p) {
    const struct replica_set *voters = replica_voters(c->replica);
    uint64_t run = gone_run(c, p);
    uint32_t witnesses = 0;
    if (!run)
        return false;
    for (uint32_t i = 0; i < voters->count; i++)
        witnesses += voters->members[i] == c->self || reports_gone(c, voters->members[i], run);
    return witnesses * 2 > voters->count;
}

static struct node_run run_of(const struct controller *c, const struct metadata_node *n) {
    if (n->info.controller == c->self)
        return (struct node_run){c->run, metadata_next_mailbox(c->metadata), false};
    const struct peer *p = controllers_member(c, n->info.controller);
    if (!p || !p->heartbeat)
        return (struct node_run){0};
    return (struct node_run){p->heartbeat->run, p->heartbeat->next_mailbox, is_gone_for_majority(c, p)};
}

/* All mailboxes are searched again after a change. */
static void update_nodes(struct controller *c) {
    struct node_runs *r = &c->runs;
    size_t count = metadata_nodes_count(c->metadata);
    xgrow(&r->nodes, &r->nodes_capacity, count, sizeof *r->nodes);
    for (size_t i = 0; i < count; i++) {
        struct node_run found = run_of(c, metadata_node_at(c->metadata, i));
        if (i >= r->nodes_count || found.run != r->nodes[i].run || found.is_gone != r->nodes[i].is_gone)
            r->searched = r->doubtful_count = 0;
        r->nodes[i] = found;
    }
    r->nodes_count = count;
}

/* ---- their mailboxes ---- */

static bool is_doubtful(const struct node_runs *r, struct owner_run owner) {
    if (!owner.node || owner.node > r->nodes_count)
        return false;
    const struct node_run *n = &r->nodes[owner.node - 1];
    return n->run && (n->is_gone || n->run != owner.run);
}

static void search_mailboxes(struct controller *c) {
    struct node_runs *r = &c->runs;
    for (const struct metadata_mailbox *b; (b = metadata_mailbox_next(c->metadata, r->searched));) {
        r->searched = b->id;
        if (!is_doubtful(r, b->owner_run))
            continue;
        xgrow(&r->doubtful, &r->doubtful_capacity, r->doubtful_count + 1, sizeof *r->doubtful);
        r->doubtful[r->doubtful_count++] = b->id;
    }
}

/* After a failure, a later tick tries again. */
static void propose_deletion(struct controller *c, const struct metadata_mailbox *b) {
    struct encoder e = {0};
    command_encode(&(struct command){.type = COMMAND_MAILBOX_END, .lifetime.mailbox = b->id}, &e);
    struct body *body = encoder_body(&e);
    group_propose(c, body, &c->runs.proposed);
    body_drop(body);
}

/* Also takes the deleted mailboxes off the list. */
static void delete_of_earlier_runs(struct controller *c) {
    struct node_runs *r = &c->runs;
    size_t kept = 0, room = metadata_index(c->metadata) >= r->proposed ? DELETIONS_PER_TICK : 0;
    for (size_t i = 0; i < r->doubtful_count; i++) {
        const struct metadata_mailbox *b = metadata_mailbox(c->metadata, r->doubtful[i]);
        if (!b)
            continue;
        r->doubtful[kept++] = b->id;
        const struct node_run *n = &r->nodes[b->owner_run.node - 1];
        bool knows_mailbox = b->id < n->next_mailbox || MUTATED(earlier_run_ends_owner);
        if (n->run != b->owner_run.run && knows_mailbox && room) {
            room--;
            propose_deletion(c, b);
        }
    }
    r->doubtful_count = kept;
}

static void report_gone_owners(struct controller *c, const struct shard_peer *s) {
    const struct node_runs *r = &c->runs;
    uint64_t partitions[REPORTED_PER_TICK];
    size_t count = 0;
    for (size_t i = 0; i < r->doubtful_count && count < REPORTED_PER_TICK; i++) {
        const struct metadata_mailbox *b = metadata_mailbox(c->metadata, r->doubtful[i]);
        if (b->owner_run.run != r->nodes[b->owner_run.node - 1].run)
            continue;
        if (metadata_partition(c->metadata, b->partitions[0])->record.leader == s->member)
            partitions[count++] = b->partitions[0];
    }
    if (count)
        SEND(s->link.link, records, .owners_gone = partitions, .n_owners_gone = count);
}

void node_runs_tick(struct controller *c) {
    struct node_runs *r = &c->runs;
    if (!c->leads || controller_now(c) < r->due)
        return;
    if (r->epoch != replica_epoch(c->replica))
        node_runs_free(r);
    r->epoch = replica_epoch(c->replica);
    r->due = controller_now(c) + RUNS_TICK_US;
    update_nodes(c);
    search_mailboxes(c);
    delete_of_earlier_runs(c);
    SHARDS_EACH(c, s) {
        if (r->doubtful_count && s->link.link)
            report_gone_owners(c, s);
    }
    group_run(c);
}

void node_runs_free(struct node_runs *r) {
    free(r->nodes);
    free(r->doubtful);
    *r = (struct node_runs){0};
}
