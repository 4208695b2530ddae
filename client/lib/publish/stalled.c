// SPDX-License-Identifier: Apache-2.0
/*
 * Partitions whose patient messages have had no receipt for a second. Their batches wait here, not in the
 * gateway, so that the session's window stays free for the others. Only the first batch is sent now and then,
 * as a probe. Its receipt ends the stall.
 *
 * Partitions that were refused for the same cause share a line, in which their mailboxes take turns by bytes.
 * A probe costs its line some time, so refused probes cannot flood a full node. A probe that ends its stall
 * earns several times its cost, so the whole line moves at once when the cause has gone.
 */
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/publish/publish_private.h"
#include "model/queue_names.h"

#define STALLED_USEC (1 * USEC_S)
#define STALLED_PAUSE_USEC                                                                                   \
    (200 * USEC_MS) /* between two probes, at least; also a probe's time in the gateway */
#define STALLED_WINDOW_USEC (2 * USEC_S) /* the refused probes of a line use one window in this time */
#define PROBE_COST_USEC_MAX                                                                                  \
    (750 * USEC_MS) /* two mailboxes with the largest messages both probe within 2 s */

enum { PROBE_REWARD = 4 }; /* times its cost */

struct stall_cause {
    uint32_t code, reason;
    char prefix[ROUTE_PREFIX_BYTES]; /* of the virtual host, if the cause is one of its limits */
};

struct probe_line {
    struct stall_cause cause;
    UT_hash_handle hh;
    size_t partitions;   /* that are stalled for this cause */
    struct heap waiting; /* those that are ready for a probe, by partition.turn */
    int64_t served;      /* the cost of the probes that an equal share has allowed each so far */
    int64_t last_copy;   /* the latest key of a broadcast's copy */
    usec_t free_at;      /* the next turn begins then; an earlier time is credit */
};

/* A client has only patient messages, or none. */
bool batch_is_patient(const struct batch *b) {
    return b->entries[0].account;
}

uint32_t batch_return_after_ms(const struct batch *b) {
    if (!batch_is_patient(b))
        return 0;
    return (uint32_t)((b->partition->stalled ? STALLED_PAUSE_USEC : STALLED_USEC) / USEC_MS);
}

bool batch_queue_stalled(const struct mailbox *m, const struct batch_queue *queue) {
    if (queue->partition)
        return queue->partition->stalled;
    for (uint32_t i = 0; i < m->partitions_count && m->stalled; i++)
        if (!m->partitions[i].stalled && !m->partitions[i].down_since)
            return false;
    return m->stalled;
}

/* ---- lines ---- */

static void stop_waiting(struct partition *p) {
    if (!p->turn.place)
        return;
    heap_remove(&p->line->waiting, &p->turn);
    p->mailbox->awaited_turns--;
}

static void line_free(struct probe_line *line) {
    heap_free(&line->waiting);
    free(line);
}

static void line_leave(struct partition *p) {
    struct probe_line *line = p->line;
    stop_waiting(p);
    p->line = NULL;
    p->probe_cost = 0;
    if (--line->partitions)
        return;
    HASH_DEL(p->mailbox->client->publishing->probe_lines, line);
    line_free(line);
}

static struct probe_line *line_for(const struct mailbox *m, const Mr__Refused *r) {
    struct stall_cause cause;
    struct probe_line *line;
    memset(&cause, 0, sizeof cause);
    cause.code = r->code;
    cause.reason = r->reason;
    if (at_limit_is_reason(r->reason))
        memcpy(cause.prefix, m->target, route_prefix_size(m->target));
    HASH_FIND(hh, m->client->publishing->probe_lines, &cause, sizeof cause, line);
    if (line)
        return line;
    line = xcalloc(1, sizeof *line);
    memcpy(&line->cause, &cause, sizeof cause);
    line->free_at = loop_now(m->client->loop);
    HASH_ADD(hh, m->client->publishing->probe_lines, cause, sizeof cause, line);
    return line;
}

static void line_join(struct partition *p, struct probe_line *line) {
    if (line != p->line)
        p->turn.key = 0;
    line->partitions++; /* first, because the partition may be the only one in this line already */
    if (p->line)
        line_leave(p);
    p->line = line;
}

static void line_wake(mr_client *c, const struct probe_line *line) {
    if (!line->waiting.count)
        return;
    c->publishing->probe_at = MIN(c->publishing->probe_at, line->free_at);
    client_wake(c, line->free_at);
}

static usec_t cost_of_probe(const struct partition *p) {
    usec_t cost =
        (usec_t)(p->sent->built.size * STALLED_WINDOW_USEC / session_limits(p->mailbox->client)->window);
    return MIN(cost + 1, PROBE_COST_USEC_MAX);
}

static void give_turns(struct probe_line *line, usec_t now) {
    line->free_at = MAX(line->free_at, now - STALLED_WINDOW_USEC);
    while (line->waiting.count && line->free_at <= now) {
        struct partition *p = (void *)((char *)heap_first(&line->waiting) - offsetof(struct partition, turn));
        p->probe_cost = cost_of_probe(p);
        line->served =
            MAX(line->served + p->probe_cost / (usec_t)line->waiting.count, p->turn.key - p->probe_cost);
        stop_waiting(p);
        line->free_at += p->probe_cost;
        mailbox_mark_dirty(p->mailbox);
    }
}

void stalled_pump(mr_client *c, usec_t now) {
    if (now < c->publishing->probe_at) {
        client_wake(c, c->publishing->probe_at);
        return;
    }
    c->publishing->probe_at = USEC_NEVER;
    for (struct probe_line *line = c->publishing->probe_lines; line; line = line->hh.next) {
        give_turns(line, now);
        line_wake(c, line);
    }
}

/* Fair queueing: the key is what the mailbox will have cost after this probe, and the lowest goes first. So
 * small probes pass large ones. All copies of broadcasts count as one mailbox. */
static int64_t next_key(const struct partition *p) {
    struct probe_line *line = p->line;
    usec_t cost = cost_of_probe(p);
    int64_t key = MAX(line->served, p->turn.key) + p->mailbox->awaited_turns * cost;
    if (!p->sent->shared && !batch_pack(p->sent))
        return key;
    line->last_copy = MAX(key, line->last_copy + cost);
    return line->last_copy;
}

bool partition_awaits_turn(struct partition *p) {
    if (!p->stalled || p->probe_cost)
        return false;
    if (p->turn.place)
        return true;
    p->mailbox->awaited_turns++;
    heap_put(&p->line->waiting, &p->turn, next_key(p));
    line_wake(p->mailbox->client, p->line);
    return true;
}

void stalled_free(mr_client *c) {
    HASH_FREE_ALL(c->publishing->probe_lines, line_free);
}

/* ---- the beginning and the end of a stall ---- */

void partition_end_stall(struct partition *p) {
    if (!p->stalled)
        return;
    p->stalled = false;
    p->mailbox->stalled--;
    p->retry_at = 0;
    p->line->free_at -= PROBE_REWARD * p->probe_cost;
    line_wake(p->mailbox->client, p->line);
    line_leave(p);
    mailbox_mark_dirty(p->mailbox);
}

bool partition_stalls(struct batch *b, const Mr__Refused *r) {
    struct partition *p = b->partition;
    mr_client *c = b->mailbox->client;
    usec_t now = loop_now(c->loop);
    if (!batch_is_patient(b) || now - p->sent->first_sent < STALLED_USEC ||
        now - p->receipted_at < STALLED_USEC)
        return false;
    if (p->stalled && b != p->sent)
        return true;
    p->mailbox->stalled += !p->stalled;
    p->stalled = true;
    line_join(p, line_for(p->mailbox, r));
    /* rounded, so that many partitions share a tick */
    p->retry_at = (now / STALLED_PAUSE_USEC + 2) * STALLED_PAUSE_USEC;
    mailbox_wake(p->mailbox, p->retry_at);
    if (!p->at_limit || r->code != ERR_BUSY)
        c->publishing->stalled_until = p->retry_at + STALLED_USEC;
    return true;
}
