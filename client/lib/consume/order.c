// SPDX-License-Identifier: Apache-2.0
/*
 * Keeps the order of dispatch by key, and of exclusive dispatch, among the messages that wait in the library.
 *
 * When the program nacks or releases a message, its waiting successors are returned too: those of its key, or
 * with exclusive dispatch, of its partition. The cluster then sends them again behind that message. A proxy's
 * consumer keeps them, as the prefetch of an AMQP client would.
 *
 * With dispatch by key, the threads of a worker run one callback for each key at a time. The runs of the
 * queue are split by key and stand in lines. A thread takes the oldest message whose key has no callback.
 * So that one key cannot use up the credit, the cluster keeps some for each thread that has no key. That ends
 * when the program keeps a job beyond its callback, because it may collect a batch of all its credit.
 *
 * A callback that outlasts its lease and the lease's renewals loses its key, so that the retry can run.
 */
#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "client/lib/consume/consume_private.h"

struct key_line {          /* exists while its key has a run in the queue, or a callback */
    struct heap_node node; /* in consumer_lines.runnable, by the arrival of its first run; must be first */
    UT_hash_handle hh;
    uint64_t key;
    struct run *runs;
    bool is_running; /* never set for the messages without a key */
};

struct key_job { /* a running callback whose message has a key */
    struct key_job *prev, *next;
    struct key_line *line; /* NULL: the callback has lost its key, and is not in consumer_lines.jobs */
    mr_message *message;   /* counts as a use of its run, because the program may free the message early */
};

/* 0: the message has no key. */
static uint64_t key_of(const mr_message *m) {
    return m->view.key.size ? batch_key_hash(m->view.key.data, m->view.key.size) | 1 : 0;
}

/* Leaves the run with waiting messages of one key, and returns that key. New runs get the others. */
static uint64_t split_by_key(struct run *r) {
    uint64_t key = key_of(&r->messages[r->end - 1]);
    for (uint32_t i = r->end - 1; i > r->next_index; i--) {
        uint64_t earlier = key_of(&r->messages[i - 1]);
        if (earlier != key)
            run_split(r, i);
        key = earlier;
    }
    return key;
}

/* ---- after a nack or release ---- */

bool order_has_successors(const mr_message *m) {
    const mr_consumer *k = m->run->consumer;
    if (k->any_order || k->reader || k->readable || k->stopped || k->leaving)
        return false;
    return !k->by_key || m->view.key.size;
}

/* A trimmed message no longer has its key, so any message of its partition may be a successor. */
static void return_successors_in(struct run *list, const mr_message *m) {
    bool by_key = m->run->consumer->by_key && !m->trimmed;
    uint64_t key = by_key ? key_of(m) : 0;
    for (struct run *r = list, *next; r; r = next) {
        bool is_successor = r->partition == m->run->partition && !r->is_last_copy;
        if (is_successor && by_key)
            is_successor = split_by_key(r) == key;
        next = r->queue_next;
        if (is_successor)
            run_release(r);
    }
}

void order_return_successors(const mr_message *m) {
    mr_consumer *k = m->run->consumer;
    surplus_stop_arrivals(k);
    return_successors_in(k->queue, m);
    return_successors_in(k->doubt.runs, m);
    if (k->doubt.runs) /* the parts of a split run need checks of their own */
        doubt_begin(k);
    consumer_update_fd(k);
}

/* ---- one callback for each key ---- */

static void line_update(mr_consumer *k, struct key_line *line) {
    if (line->runs && !line->is_running)
        heap_put(&k->lines.runnable, &line->node, line->runs->arrival);
    else
        heap_remove(&k->lines.runnable, &line->node);
    if (line->runs || line->is_running)
        return;
    HASH_DEL(k->lines.by_key, line);
    free(line);
}

static void line_join(mr_consumer *k, struct run *r, uint64_t key) {
    HASH_FIND(hh, k->lines.by_key, &key, sizeof key, r->line);
    if (!r->line) {
        r->line = xcalloc(1, sizeof *r->line);
        r->line->key = key;
        HASH_ADD(hh, k->lines.by_key, key, sizeof key, r->line);
    }
    r->arrival = k->lines.arrivals++;
    DL_APPEND2(r->line->runs, r, line_prev, line_next);
    line_update(k, r->line);
}

void order_leave_line(struct run *r) {
    if (!r->line)
        return;
    DL_DELETE2(r->line->runs, r, line_prev, line_next);
    line_update(r->consumer, r->line);
    r->line = NULL;
}

/* The runs without a line are the last ones of the queue. */
static void line_up_arrivals(mr_consumer *k) {
    struct run *first = NULL;
    for (struct run *r = k->queue; first != k->queue && !r->queue_prev->line; r = first)
        first = r->queue_prev;
    for (struct run *r = first; r; r = r->queue_next)
        line_join(k, r, split_by_key(r));
}

struct run *order_next_run(mr_consumer *k) {
    line_up_arrivals(k);
    const struct key_line *line = (const struct key_line *)heap_first(&k->lines.runnable);
    return line ? line->runs : NULL;
}

struct key_job *order_begin_job(struct run *r) {
    if (!r->line->key)
        return NULL;
    struct key_job *job = xmalloc(sizeof *job);
    *job = (struct key_job){.line = r->line, .message = &r->messages[r->next_index]};
    r->busy++;
    DL_APPEND(r->consumer->lines.jobs, job);
    r->line->is_running = true;
    line_update(r->consumer, r->line);
    return job;
}

static void free_key(mr_consumer *k, struct key_job *job) {
    DL_DELETE(k->lines.jobs, job);
    job->line->is_running = false;
    line_update(k, job->line);
    job->line = NULL;
}

void order_end_job(mr_consumer *k, struct key_job *job) {
    struct run *r = job->message->run;
    if (job->line)
        free_key(k, job);
    if (run_unuse(r))
        run_free(r); /* the thread still has a reference to the consumer */
    free(job);
}

/* A successor may wait ahead of the retry, so the cluster must send the whole line again. That keeps the
 * order only after the cluster has ended the lease. */
void order_pass_hung_jobs(mr_consumer *k, usec_t now) {
    for (struct key_job *job = k->lines.jobs, *next; job; job = next) {
        mr_message *m = job->message;
        next = job->next;
        if (!job->line->runs || !lease_is_overdue(m, now))
            continue;
        if (m->lease.until) {
            lease_confirm_end(m, now);
            continue;
        }
        if (order_has_successors(m))
            order_return_successors(m);
        free_key(k, job);
        consumer_notify(k);
    }
}

/* ---- credit for the other keys ---- */

uint32_t order_threads(const mr_consumer *k) {
    return k->threads > 1 && !k->lines.keeps_jobs ? k->threads : 0;
}

void order_note_idle_thread(mr_consumer *k) {
    uint32_t handed_out = k->held - MIN(k->queued, k->held);
    if (!k->by_key || !order_threads(k) || handed_out + k->takers <= k->threads)
        return;
    k->lines.keeps_jobs = true;
    k->credit.limits_changed = true;
    consumer_dirty(k);
    client_kick(k->client);
}
