// SPDX-License-Identifier: Apache-2.0
/*
 * A reader is a consumer with a position in place of a queue. It gets every stored message from there on, in
 * the order of offsets. Only the leader knows its readers: they have no leases, timers or log entries. After
 * a failure, a reader attaches again with its position.
 *
 * The functions need a mailbox that leads. Effects name READERS_GROUP as the subscription. A DELIVER effect
 * always has its body.
 */
#ifndef MAILROOM_MAILBOX_READERS_H
#define MAILROOM_MAILBOX_READERS_H

#include "mailbox/mailbox.h"
#include "model/reader.h"

struct dispatcher;
struct mailbox_reader;

/* What readers need of the partition's log. */
struct readers_log {
    void *ctx;
    /* The batch, without a reference. NULL: the host reads the batch, and then calls readers_read. */
    struct body *(*batch)(void *ctx, uint64_t index, uint32_t bytes, bool urgent);
    void (*passed)(void *ctx, uint64_t index);       /* a reader has had the last message of the batch */
    bool (*led_at)(void *ctx, usec_t at);            /* a majority has confirmed the leader since then */
    uint64_t (*epoch_at)(void *ctx, uint64_t index); /* 0: the entry is too old */
    /* Reports a reader that has lost messages to retention, at most once a minute. May be NULL. */
    void (*overtaken)(void *ctx, const struct consumer_stats *reader);
};

struct reader_attach {
    struct consumer_id id, owner;
    struct mailbox_place place;
    struct reader_start start;
    bool passive; /* as in consumer_role */
    uint32_t total_credit;
    const char *client, *host, *user; /* copied */
};

/* ERR_OK: STARTED follows in a turn. ERR_INVALID: a bad start, or durability none. Other codes: as for
 * mailbox_attach_as. */
enum err readers_attach(struct mailbox *m, const struct reader_attach *a, usec_t now,
                        struct mailbox_effects *fx);
/* NULL: the reader is not attached through this gateway. */
struct mailbox_reader *readers_find(const struct mailbox *m, const struct consumer_id *id, uint64_t gateway);
void readers_detach(struct mailbox *m, struct mailbox_reader *r, usec_t now, struct mailbox_effects *fx);

struct reader_credit { /* see mailbox_lend, mailbox_lend_terms and mailbox_total_credit */
    uint32_t more, message_bytes, total;
    unsigned terms;
};
void readers_lend(struct mailbox *m, struct mailbox_reader *r, struct reader_credit credit, usec_t now,
                  struct mailbox_effects *fx);
void readers_read(struct mailbox *m, uint64_t index); /* the batch is in memory now, or no longer live */
/* Starts readers and delivers to them. Call it at the end of every turn in which the mailbox had an event. */
void readers_turn(struct mailbox *m, const struct readers_log *log, usec_t now, struct mailbox_effects *fx);

bool readers_unconfirmed(const struct mailbox *m); /* a start waits for readers_log.led_at */
bool readers_exist(const struct mailbox *m);
size_t readers_memory(const struct mailbox *m);
size_t readers_count(const struct mailbox *m); /* without the passive ones */
/* Statistics of the next reader after *at (NULL: the first), which becomes *at. False: there is none. */
bool readers_stats(const struct mailbox *m, const struct mailbox_reader **at, struct consumer_stats *out);

struct reader_progress { /* see ReaderProgress in local.proto */
    uint64_t settled, unsettled, oldest;
};
void readers_progress(struct mailbox *m, struct mailbox_reader *r, struct reader_progress progress);

struct stream_traffic {
    TRAFFIC_COUNTERS(COUNTER_MEMBER)
};
struct stream_traffic readers_traffic(const struct mailbox *m);

/* for the files of this folder */
void readers_gateway_lost(struct dispatcher *d, uint64_t gateway);
bool readers_interrupted(const struct dispatcher *d); /* they need another turn */
void readers_free(struct dispatcher *d);

#endif
