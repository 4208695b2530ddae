// SPDX-License-Identifier: Apache-2.0
/* The state of the dead letters that a leader sends: a part of the dispatcher. */
#ifndef MAILROOM_MAILBOX_LETTERS_H
#define MAILROOM_MAILBOX_LETTERS_H

#include "base/codec.h"
#include "base/err.h"
#include "base/heap.h"
#include "base/patience.h"

struct letters {
    /* dead_letters.c */
    struct fetched *fetched; /* hash */
    size_t fetched_bytes, reading_bytes;
    size_t proposed;        /* intents in flight */
    size_t proposed_copies; /* of these, at most */
    size_t steps;           /* of routing, in the turn at `routed_at` */
    usec_t routed_at;
    size_t next_queue;
    bool due; /* something has changed */
    struct heap_node timer;
    usec_t pause, retry_at;
    enum err error; /* of reading or routing */
    /* publish.c */
    uint64_t refused_messages, refused_bytes; /* in batches in flight */
    /* target_queues.c */
    struct letter *open;                /* hash */
    struct target_queue *target_queues; /* hash */
    size_t copies, packed_bytes;
    size_t recent, recent_bytes; /* copies without a reply that were sent in this period */
    usec_t period_start;
    struct patience patience;
    struct {                       /* over all target queues; it may take several turns */
        struct target_queue *next; /* NULL: none is in progress */
        enum err refusal;
        bool overtaking;
    } pass;
    struct encoder done, cancelled, splitting; /* intents for the next entries */
    enum err refusal;                          /* of some target */
    struct { /* after the dead-letter exchange was missing: see awaits_bindings */
        usec_t until, quiet_at;
        uint64_t version; /* of the exchanges */
    } bindings;
    uint32_t dead_end_ahead; /* see mailbox_dead_end_ahead; 0: none */
    bool overtaking;         /* later intents could pass some that wait */
};

#endif
