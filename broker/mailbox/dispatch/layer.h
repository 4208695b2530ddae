// SPDX-License-Identifier: Apache-2.0
/* Chooses the next message and its consumer. */
#ifndef MAILROOM_MAILBOX_DISPATCH_LAYER_H
#define MAILROOM_MAILBOX_DISPATCH_LAYER_H

#include "mailbox/dispatch/withheld.h"
#include "mailbox/retention/layer.h"

struct job { /* READY messages of one batch and lane, with the same history */
    struct range messages;
    const struct stored_batch *batch;
    struct returned history;
    struct key *key; /* with keys, next_job sets only this and `most`, because the key may be outdated */
    uint64_t most;   /* messages that may go together */
};

/* ---- active.c ---- */
void choose_active(struct queue *q); /* exclusive */
void drains_answer(struct queue *q); /* after a dispatch */
void active_choose(struct consumer *c);
void active_report(const struct consumer *c, enum mailbox_effect_type type);
/* The first consumer goes to the end of the line. False: no other one waits. */
bool active_pass_on(struct queue *q);

/* ---- deliver.c ---- */
void dispatch_all(struct dispatcher *d);
void deliver(struct consumer *c, const struct job *job);
struct consumer *next_consumer(const struct queue *q); /* NULL: nobody has credit */
/* Whether its credit is enough for `count` messages of the current batch. */
bool credit_allows(struct consumer *c, uint64_t count);
/* The batch to dispatch: its message size determines the credit that is needed. */
void dispatch_batch(struct queue *q, const struct stored_batch *b, uint64_t offset);
bool retries_full(const struct queue *q, const struct returned *history); /* a first delivery has to wait */
uint32_t run_messages_max(const struct queue *q);

/* ---- holders.c ---- */
void holder_record(struct consumer *c); /* proposes its HOLDER entry, unless the log is up to date */
void holder_committed(struct dispatcher *d, const struct entry *e);
void holder_end(struct consumer *c); /* after its leases have ended */
void holders_sweep(struct queue *q); /* after all inherited messages have returned */
void holders_save(const struct queue *q, struct subscription *s); /* durability none: into the ledger */
void holders_forget(struct subscription *s); /* durability none: after they are awaited */
/* Whether the ledger names every consumer that may have seen a message since its last RETURN entry. */
bool holders_complete(const struct mailbox *m);

/* ---- key_dispatch.c ---- */
enum wait_cause keys_dispatch(struct queue *q);

/* ---- next_job.c ---- */
bool next_job(struct queue *q, struct job *job);                  /* false: there is none */
void job_at(struct queue *q, struct range r, struct job *job);    /* the first of these READY messages */
void job_of_key(struct queue *q, struct key *k, struct job *job); /* the key's first message */
void job_delivered(struct queue *q, const struct range *r, enum lane lane);

/* ---- waits.c ---- */
enum state wait_state(const struct queue *q);

#endif
