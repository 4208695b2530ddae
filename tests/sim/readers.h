// SPDX-License-Identifier: Apache-2.0
/* Streams, retaining mailboxes and their readers, in some seeds of all themes without a script, and of
 * `sites`. */
#ifndef MAILROOM_SIM_READERS_H
#define MAILROOM_SIM_READERS_H

#include "clients.h"
#include "model/reader.h"

enum { SIM_READERS = 4, READER_CREDIT_MAX = 40 };

struct reader_lane { /* in one partition */
    uint64_t position, epoch;
    int64_t log_time;
    uint64_t committed; /* the next offset when the reader asked for its start */
    bool start_checked;
};

struct sim_reader {
    struct session session;
    struct consumer_id id;
    int box;
    uint64_t mailbox; /* 0: it has no positions yet */
    uint64_t first_partition;
    struct reader_start start;
    struct reader_lane lanes[SIM_PARTITIONS_MAX];
    uint32_t handle; /* also the number of its connection; 0: no SUBSCRIBE is under way or answered */
    bool subscribed;
    uint32_t credit;
    Mr__Settlement held[READER_CREDIT_MAX];
    size_t held_count;
    usec_t act_at, think_max;
};

struct sim_readers {
    struct rng dice;
    struct sim_reader all[SIM_READERS];
    struct stored_message *stored; /* hash */
    usec_t received_at;            /* the latest delivery to any of them */
};

/* readers.c */
bool sim_has_readers(const struct sim *s);
void sim_readers_draw_box(struct sim *s, struct box *b);
void sim_readers_start(struct sim *s);
bool sim_readers_done(struct sim *s, char *reason, size_t size);
/* A reader settles once in a tick, so with little credit, a long history takes minutes. */
bool sim_readers_at_full_pace(const struct sim *s);

/* check_readers.c */
void read_check_applies(struct sim *s, const struct partition *at, const struct entry *e);
void read_check_started(struct sim *s, const struct partition *at, const struct mailbox_effect *e);
void read_check_sent(struct process *from, const Mr__ShardDelivery *m); /* also to other consumers */
void read_check_received(struct sim *s, const struct sim_reader *r, const Mr__Delivery *d,
                         const struct body *run);
/* The first offset from this one on that the partition stores; UINT64_MAX: none. */
uint64_t first_stored_from(const struct partition *at, uint64_t offset);
int64_t stamp_at(struct sim *s, uint64_t partition, uint64_t offset); /* without a message there: now */
void sim_readers_free(struct sim *s);

#endif
