// SPDX-License-Identifier: Apache-2.0
/* Admits new messages, leaves out repeats, and keeps the schedule. */
#ifndef MAILROOM_MAILBOX_PUBLISH_LAYER_H
#define MAILROOM_MAILBOX_PUBLISH_LAYER_H

#include "mailbox/dispatch/layer.h"
#include "mailbox/publish/dedup.h"

/* ---- admit.c ---- */
struct admitted {
    struct body *body; /* a reference; may be replaced */
    struct batch_header header;
    uint32_t *known,
        known_count; /* positions of the messages that were left out for their id, then of refused ones */
    struct ids ids;  /* of the others */
    const uint64_t *taken; /* as in struct mailbox_origin */
    bool partial, may_become_letter;
    uint32_t refused_bytes;
};

/* last: the producer's last sequence. */
enum err admit(struct dispatcher *d, struct admitted *a, uint64_t last, struct mailbox_refusal *why);
void message_repack(struct batch_builder *b, const struct batch_message *m, const struct batch_attributes *a);

/* ---- publish.c ---- */
/* Stamps it and takes the reference; returns the proposal's number. */
uint64_t propose_batch(struct dispatcher *d, struct proposal p, struct body *body);
void publish_committed(struct dispatcher *d, const struct proposal *p);
void publishers_dropped(struct dispatcher *d, const struct entry *e);
void publishers_free(struct dispatcher *d);
void producers_arm(struct dispatcher *d);
void on_producers_timer(struct dispatcher *d);

/* ---- schedule.c ---- */
void scheduler_start(struct dispatcher *d);
void scheduler_turn(struct dispatcher *d);
uint64_t scheduler_proposed(struct dispatcher *d, struct body *body);            /* returns proposal.source */
void scheduler_committed(struct dispatcher *d, uint64_t serial, uint64_t index); /* after every entry */
void scheduler_read(struct dispatcher *d, uint64_t index, struct body *body);
void scheduler_lose(struct dispatcher *d, uint64_t index);
/* False: the message is on its way out of this batch, so search again after the next commit. */
bool scheduler_has(struct dispatcher *d, uint64_t index, struct due due);
/* Adds the number to a REMOVE entry, which must be proposed in this call. False: it is cancelled already. */
bool scheduler_cancel(struct dispatcher *d, uint64_t number, struct encoder *entry);
struct schedule_index;
/* ERR_BUSY: the index is being built. ERR_NO_MEMORY: it does not fit. */
enum err scheduler_index(struct dispatcher *d, struct schedule_index **out);
void scheduler_wall_changed(struct dispatcher *d);
bool scheduler_behind(const struct dispatcher *d); /* publishers have to wait for merging */
int64_t scheduler_next(const struct dispatcher *d);
int64_t
scheduler_last(const struct dispatcher *d); /* log time when all are due, also those in flight; 0: none */
size_t scheduler_reading_bytes(const struct dispatcher *d);
size_t scheduler_memory(const struct dispatcher *d); /* without the caches */
struct cache_use scheduler_caches(const struct dispatcher *d);
void scheduler_free(struct dispatcher *d);
void propose_empty_batch(struct dispatcher *d); /* its stamp expires ids */

#endif
