// SPDX-License-Identifier: Apache-2.0
/* The leader's state for each key, and for the keys of a queue. keys.h has the rules. */
#ifndef MAILROOM_MAILBOX_KEY_STATE_H
#define MAILROOM_MAILBOX_KEY_STATE_H

#include "base/heap.h"
#include "base/units.h"
#include "mailbox/leader/key_queue.h"
#include "mailbox/ledger/ranges.h"

/* Where a READY message waits, or the key whose first message it is (queue/retries.h). */
enum lane { LANE_FIRST, LANE_PROMPT, LANE_BACKED_OFF, LANES };

enum { TURN_OF_KEY, TURN_OF_OWNER }; /* heap_node.kind in keys.runnable */

struct key_extra {           /* what only some keys need */
    struct ranges returned;  /* they wait again, after they had left the key's queue */
    struct key *prev, *next; /* with a limit: in keys.stalled. Otherwise: the keys of the owner */
    int64_t stalled_since;   /* log time; 0: it is not stalled */
    int64_t pause_began;     /* log time from which it waits for its next spare place */
    uint32_t spare;          /* so many of its returning messages take no place */
    uint32_t retry_after;    /* so many more first deliveries may pass its retries */
    bool
        passes_retries; /* its next message is the first of its queue, although `returned` has earlier ones */
    uint32_t failures;  /* since its last success, or spare place */
    enum lane lane;     /* of its first message, while it is runnable and has no owner */
    int64_t lane_turn;  /* its place in a lane of retries */
    uint64_t unlisted;  /* waiting messages that are only counted, because memory was short */
    uint64_t cut_at;    /* while there are such: they are those from this offset on */
    bool is_starved;    /* it may run, but all its waiting messages are unlisted */
    /* Only with dispatch by key: */
    struct ranges returning; /* REQUEUEING or DELAYED */
    struct consumer *owner;  /* gets all messages of the key while some are under way */
    bool is_busy;            /* it counts in owner->busy_keys */
    bool contested;          /* two consumers hold messages: no more until these are settled or returned */
};

struct key {                /* it has messages that wait or are under way */
    uint32_t hash;          /* 0: the messages without a key */
    uint32_t version;       /* below keys.version: the key is outdated */
    uint32_t delivered;     /* DELIVERED or ACKING */
    uint32_t returning;     /* REQUEUEING or DELAYED */
    uint32_t delayed;       /* DELAYED */
    uint32_t in_run;        /* its messages in the delivery that is being prepared */
    uint64_t waiting;       /* READY, and below keys.scanned */
    uint64_t runnable;      /* so many of these could be delivered now */
    struct key_queue queue; /* the waiting messages, except extra->returned and the unlisted ones */
    int64_t round;          /* of its next turn */
    struct heap_node turn;  /* while it is runnable: by round, then by its first message */
    struct heap_node rank;  /* in keys.longest */
    uint64_t latest;        /* offset of the message that was last delivered or returned; UINT64_MAX: none */
    uint32_t bytes, held_bytes; /* its parts of the sums with these names */
    struct key_extra *extra;
};

struct key_slot {
    uint32_t hash;
    struct key *key; /* NULL: free */
};

struct key_table { /* open addressing, so that the scan can fetch ahead */
    struct key_slot *slots;
    size_t count, capacity; /* capacity: 0, or a power of two */
    struct key_slot *next;  /* for the next doubling; may be NULL */
    size_t cleared;         /* of these slots */
};

struct keys {
    struct key_table table;
    uint32_t limit;   /* of a key's messages under way; 0: none */
    bool takes_turns; /* otherwise, the oldest message is first */
    int64_t round;
    uint64_t scanned; /* every READY message below this offset waits at its key */
    /* Keys without an owner; in LANE_FIRST, also the eligible owners of runnable keys. */
    struct heap runnable[LANES];
    int64_t lane_turns;  /* given out so far */
    struct heap longest; /* keys by about their number of waiting messages */
    struct key *stalled; /* in the order in which they stalled */
    struct heap_node stalls_timer;
    /* sums over the keys */
    uint64_t waiting, runnable_messages, stalled_count, unlisted, starved_count;
    size_t bytes;
    size_t held_bytes; /* the part that keys under way need. The rest is the cache */
    /* the cache */
    size_t fill_bytes; /* the scan fills it up to this size; SIZE_MAX: there is no limit */
    /* The claim before the queues became void, until the scan is complete. Otherwise a neighbour would grow
     * into the room, be too large when this cache is back, and start again in its turn. */
    size_t claimed_bytes;
    usec_t rescan_at; /* starved keys wait until then */
    struct heap_node timer;
    /* the sweep */
    uint32_t version;
    uint32_t queues_from; /* the queues of the keys with a lower version are void */
    size_t outdated;      /* keys */
    size_t sweep_at;      /* a slot */
    /* what is left of the work that the turn at this time may do */
    usec_t turn_at;
    uint64_t scans_left, removals_left;
};

enum {
    KEY_PREFETCH_MAX = 64,
    /* A key pays in advance for the doubling of the table, and for its places in two heaps. */
    KEY_SLOTS_BYTES = 4 * sizeof(struct key_slot) + 2 * sizeof(struct heap_node *)
};

#endif
