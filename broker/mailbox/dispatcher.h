// SPDX-License-Identifier: Apache-2.0
/*
 * The dispatcher: the state of a partition that only its leader has. It is built from the ledger when the
 * replica becomes the leader, and freed when it stops leading.
 *
 * Each subscription has a queue: a map with the state of every unsettled message, and the consumers. The
 * dispatcher only proposes entries. When they are committed, the ledger changes, and dispatcher_change()
 * updates the queues.
 */
#ifndef MAILROOM_MAILBOX_DISPATCHER_H
#define MAILROOM_MAILBOX_DISPATCHER_H

#include <uthash.h>

#include "base/body.h"
#include "base/check.h"
#include "base/level.h"
#include "testing/mutation.h"
#include "base/xalloc.h"
#include "mailbox/heap.h"
#include "mailbox/ledger.h"
#include "mailbox/ranges.h"

enum message_state {
    MESSAGE_SETTLED,    /* not in the map */
    MESSAGE_READY,      /* can be delivered */
    MESSAGE_BLOCKED,    /* by key: waits for earlier messages of its key, or for credit of their consumer */
    MESSAGE_DELIVERED,  /* a consumer holds it until the lease ends */
    MESSAGE_ACKING,     /* an entry that settles it, or makes it a dead letter, is in flight */
    MESSAGE_REQUEUEING, /* its RETURN entry is in flight */
    MESSAGE_DELAYED,    /* until the end of a lease without consumer */
    MESSAGE_MAYBE_DELIVERED, /* by an earlier leader: its consumer may attach and claim it */
    MESSAGE_UNCLAIMED,       /* was MAYBE_DELIVERED; its RETURN entry is in flight */
    MESSAGE_DYING,           /* on its way to the dead-letter mailbox */
    MESSAGE_STATES
};

enum timer_kind {
    TIMER_LEASE,       /* struct lease: it expires */
    TIMER_DELAY,       /* struct queue: a delay ends */
    TIMER_CREDIT,      /* struct queue: return unused credit */
    TIMER_CONSUMER,    /* struct consumer: lost, and has not attached again */
    TIMER_RECOVERY,    /* struct dispatcher, like all below: stop waiting for gateways */
    TIMER_TTL,         /* a batch expires */
    TIMER_RETENTION,   /* the retention of a settled batch ends */
    TIMER_PRODUCERS,   /* a producer expires */
    TIMER_DEAD_LETTERS /* send refused dead letters again */
};

/* ---- entries in flight ---- */

struct request { /* one mailbox_settle */
    struct mailbox_origin origin;
    size_t count, remaining; /* items; pending replies, plus one while the request is being read */
    enum settle_result *results;
};

struct reply_to { /* an item of a request, which waits for its result */
    struct request *request;
    size_t item;
};

struct waiter { /* a request that waits until an entry is committed */
    struct waiter *next;
    struct reply_to reply_to; /* request NULL: a duplicate publish; see origin and sequence */
    enum settle_result result;
    struct mailbox_origin origin;
    uint64_t sequence;
};

struct publisher { /* a producer that has published to this leader */
    struct producer_id id;
    UT_hash_handle hh;
    bool known;         /* in the ledger */
    bool dropping;      /* the PRODUCER_DROP entry that removes it is in flight */
    uint32_t in_flight; /* batches */
    uint64_t last;      /* sequence of its last batch, committed or in flight */
    uint64_t proposal;  /* number of that batch's proposal, if in flight */
};

struct proposal {
    uint8_t type;
    bool expires;                /* DROP of expired messages */
    struct publisher *publisher; /* BATCH, like the next three */
    struct mailbox_origin origin;
    uint64_t sequence, base;
    uint32_t messages; /* of a BATCH; or dropped by a DROP */
    uint64_t bytes;
    struct waiter *waiters;
};

struct proposals { /* a ring buffer in log order */
    struct proposal *items;
    size_t head, count, capacity;
    uint64_t committed; /* number of committed proposals; also the number of items[head] */
};

struct turn_list { /* settlements or returns of this turn; mailbox_pump proposes them as one entry */
    struct entry_range *items;
    size_t count, capacity;
    struct waiter *waiters;
};

/* ---- messages and consumers ---- */

struct lease { /* for consecutive messages, delivered or delayed */
    struct heap_node timer;
    struct queue *queue;
    struct consumer *consumer; /* NULL: delayed */
    struct lease *prev, *next; /* leases of the consumer */
    uint64_t epoch;  /* of the token. DELAYED: 0 if an earlier leader may have delivered them since */
    uint32_t number; /* of the token */
    uint64_t first, end;
    uint64_t live; /* messages in the map that have this lease; the last one frees it */
    usec_t since;
};

struct offsets { /* ascending */
    uint64_t *items;
    size_t head, count, capacity; /* items[head .. head+count) */
};

struct key { /* dispatch by key: a key with delivered, returning or blocked messages */
    uint32_t hash;
    UT_hash_handle hh;
    struct consumer *owner;   /* gets all messages of the key while some are delivered or returning */
    struct key *prev, *next;  /* keys of the owner */
    uint64_t delivered;       /* messages that are DELIVERED or ACKING */
    bool contested;           /* two consumers hold messages: no more until these are settled or returned */
    struct offsets returning; /* REQUEUEING or DELAYED */
    struct offsets blocked;   /* MESSAGE_BLOCKED */
    struct key *list_prev, *list_next; /* `blocked` of the owner or the queue */
    bool listed;
};

struct consumer {
    struct consumer_id id;
    UT_hash_handle hh;
    struct consumer *prev, *next; /* in order of attachment */
    struct queue *queue;
    struct heap_node turn;      /* in queue->eligible */
    struct heap_node timer;     /* runs if the consumer is lost */
    bool awaited;               /* may hold messages of an earlier epoch, and has not reported them yet */
    bool announced;             /* by key: READY was sent because it lacks credit */
    bool holder;                /* its HOLDER entry is committed or in flight .. */
    uint64_t holder_connection; /* .. and names this connection */
    uint64_t eligible_after;    /* committed proposals before it gets messages */
    uint64_t choice; /* exclusive: the choice that made it the active consumer; 0: it is not active */
    struct mailbox_place place;
    char *client, *host;
    uint32_t credit;       /* lent by its gateway and not used yet */
    uint64_t credit_bytes; /* the messages for this credit may have so many bytes in all */
    uint32_t total_credit; /* over all partitions */
    uint64_t unsettled, delivered;
    struct lease *leases;
    int64_t served;       /* round-robin: messages that it got */
    int64_t service_ns;   /* least-loaded: average time per message, smoothed */
    usec_t service_since; /* its last settlement, or its first delivery after it was idle */
    struct key *keys;     /* keys that it owns */
    struct key *blocked;  /* its keys whose first blocked message could be delivered */
};

enum wait_reason { WAIT_NOTHING, WAIT_CONSUMER, WAIT_CREDIT, WAIT_KEY };

struct queue {
    struct dispatcher *dispatcher;
    const struct subscription *subscription;
    uint64_t id; /* of the subscription. `id` and `name` stay valid after its deletion */
    const char *name;
    struct ranges messages;          /* value a: enum message_state, b: struct lease */
    uint64_t counts[MESSAGE_STATES]; /* of messages */
    uint64_t ready_from;             /* no message below this offset is READY */
    struct heap delayed;             /* leases without a consumer, by due time */
    struct heap_node delay_timer, credit_timer;
    struct consumer *consumers; /* hash */
    struct consumer *attached;  /* list; exclusive: the first one gets the messages */
    uint64_t choice;            /* exclusive: the latest known choice */
    struct heap eligible;       /* consumers with credit */
    int64_t served;             /* round-robin: `served` of the last consumer that got messages */
    int64_t served_total;       /* messages since a consumer attached or left */
    uint64_t delivered, redelivered;
    usec_t delivered_at;
    bool dirty;              /* needs dispatch */
    bool handover;           /* exclusive: settlements of the previous consumer are in flight */
    enum wait_reason reason; /* why the last dispatch stopped */
    uint32_t message_bytes;  /* mean size in the batch that was dispatched last */
    uint32_t refused_bytes;  /* largest size that a consumer's credit did not allow in the last dispatch */
    struct key *keys;        /* hash */
    struct key *blocked;     /* the same for keys without an owner */
};

struct letter { /* a dead letter that was sent */
    uint64_t intent;
    UT_hash_handle hh;
    bool stored; /* at its target; only the DEAD_LETTER_DONE entry is missing */
};

struct dispatcher {
    struct mailbox *mailbox;
    const struct ledger *ledger;
    uint64_t epoch;
    /* of the current call */
    usec_t now;
    struct mailbox_effects *fx;
    const struct entry *new_batch; /* the batch that is being applied, or NULL */

    int64_t clock_offset; /* log time minus now */
    usec_t allowed_until; /* see mailbox_allow */
    struct queue **queues;
    size_t queues_count, queues_capacity;
    struct heap timers;
    bool credit_added; /* since the last mailbox_pump */
    /* recovery: see recovering() */
    uint64_t *gateways; /* that have not reported their consumers' messages */
    size_t gateways_count;
    size_t awaited; /* consumers */
    /* entries in flight */
    struct proposals proposals;
    size_t waiters;
    struct turn_list settles, returns;
    uint64_t local_index; /* durability none: index of the last entry */
    uint32_t proposed_level;
    int64_t proposed_stamp;
    size_t subscribing;                      /* SUBSCRIBE entries */
    struct mailbox_settings latest_settings; /* committed or not */
    /* publishing */
    struct publisher *publishers; /* hash */
    size_t publishers_unknown;    /* not in the ledger yet */
    size_t publishers_dropping;
    uint64_t proposed_offset, proposed_messages, proposed_bytes;
    /* limits */
    uint64_t overflow_below; /* drop-oldest: messages below this offset are being dropped */
    uint64_t overflow_messages, overflow_bytes;
    usec_t expired_at;       /* last search for expired messages */
    bool expiring;           /* a DROP of expired messages is in flight */
    uint64_t retained_below; /* retention is being ended for batches below this offset */
    struct heap_node recovery_timer, ttl_timer, retention_timer, producers_timer, dead_letter_timer;
    /* dead letters */
    struct letter *letters;        /* hash */
    size_t letters_sent;           /* not stored yet */
    struct encoder letters_stored; /* for the next DEAD entry */
    uint32_t dead_letter_partitions;
    usec_t dead_letter_backoff;
    enum err dead_letter_error;
};

struct mailbox {
    struct mailbox_options options;
    struct ledger ledger;
    struct dispatcher *dispatcher; /* NULL: does not lead */
    struct ledger_changes changes; /* reused for each entry */
    uint32_t usable_level;         /* release level that all nodes have */
    char *old_names[MAILBOX_OLD_NAMES];
    size_t old_names_next;
};

#define OWNER_OF(node, type, member) ((type *)((char *)(node)-offsetof(type, member)))

/* Saturating: a point in time and a duration (not below 0). */
static inline int64_t time_after(int64_t at, int64_t duration) {
    return duration <= 0 ? at : at > INT64_MAX - duration ? INT64_MAX : at + duration;
}
/* The time `age` ago; saturating. */
static inline int64_t time_before(int64_t now, int64_t age) {
    return now < INT64_MIN + age ? INT64_MIN : now - age;
}

/* mailbox.c */
struct mailbox_effect *effect_add(struct mailbox_effects *fx, enum mailbox_effect_type type);
void effect_lost(struct mailbox_effects *fx, uint64_t first, uint64_t end);
/* Changes the ledger, then the dispatcher. */
void entry_apply(struct mailbox *m, const struct entry *e, struct mailbox_effects *fx);

/* dispatcher.c */
/* The dispatcher, prepared for a call at `now`; NULL: not the leader. */
struct dispatcher *dispatcher_at(const struct mailbox *m, usec_t now, struct mailbox_effects *fx);
void dispatcher_change(struct dispatcher *d, const struct ledger_change *c); /* updates the queues */
void dispatcher_committed(struct dispatcher *d, const struct entry *e);      /* after its changes */
struct queue *queue_find(const struct dispatcher *d, const char *subscription);
int64_t log_time(const struct dispatcher *d);
/* Messages may be held by consumers that have not reported them to this leader yet. */
bool recovering(const struct dispatcher *d);
/* If recovery has ended, returns the MAYBE_DELIVERED messages. */
void recovery_check(struct dispatcher *d);
/* Adds messages to the SETTLE or RETURN entry of this turn. */
void turn_add(struct turn_list *t, const struct queue *q, const struct range *r, uint8_t kind, int64_t due);

/* messages.c */
enum message_state state_of(const struct range *r);
struct lease *lease_of(const struct range *r);
/* The next messages of [*at, end) in the same state; sets *at to their end. False: all others are settled. */
bool messages_next(const struct queue *q, uint64_t *at, uint64_t end, struct range *out);
/* The only way to change a state. r: messages in the same state. */
void messages_move(struct queue *q, const struct range *r, enum message_state to, struct lease *lease);
struct lease *messages_lease(struct consumer *c, const struct range *r, uint64_t epoch, uint32_t number);
void messages_delay(struct queue *q, const struct range *r, uint64_t epoch, int64_t due);
/* An earlier leader may have delivered them. */
bool maybe_delivered(const struct dispatcher *d, const struct range *r);
/* Proposes a RETURN entry; or dead letters, if that was the last attempt. */
void messages_requeue(struct queue *q, struct range r, bool attempt, int64_t due,
                      const struct reply_to *reply_to);
void lease_end(struct lease *l, bool attempt);
void on_delay_timer(struct queue *q);

/* consumers.c */
struct consumer *consumer_find(const struct queue *q, const struct consumer_id *id);
void consumer_free(struct consumer *c);
void consumers_await(struct queue *q); /* the holders: lost until they attach */
/* Returns its messages and frees it. */
void consumer_remove(struct consumer *c, bool attempt);
void consumer_detached(const struct consumer *c, enum err reason);
/* Its HOLDER entry is committed. */
void holder_committed(struct dispatcher *d, const struct entry *e);
bool consumer_eligible(const struct consumer *c);
void credit_back(struct consumer *c); /* returns all of it to its gateway */
/* Updates its position among the eligible consumers, after its credit or load has changed. */
void consumer_reorder(struct consumer *c);
void consumer_update_speed(struct consumer *c, uint64_t messages); /* least-loaded: measures its speed */
void choose_active(struct queue *q);                               /* exclusive */
void on_credit_timer(struct queue *q);

/* deliver.c */
void dispatch_all(struct dispatcher *d);
void deliver(struct consumer *c, const struct stored_batch *b, const struct range *r,
             const struct returned *history);
struct consumer *next_consumer(const struct queue *q); /* NULL: nobody has credit */
/* Whether its credit is enough for `count` messages of the current batch. */
bool credit_allows(struct consumer *c, uint64_t count);
/* The first READY messages that end above `at`, of one batch and with the same history. False: none. */
bool next_ready(struct queue *q, uint64_t at, struct range *r, const struct stored_batch **b,
                struct returned *history);
/* The batch to dispatch: its message size determines the credit that is needed. */
void dispatch_batch(struct queue *q, const struct stored_batch *b);
uint32_t run_messages_max(const struct queue *q);
void announce(const struct queue *q, uint64_t gateway);
void announce_all(struct queue *q);

/* keys.c */
/* Messages have changed their state; owner: the consumer that holds them now, or NULL. */
void keys_moved(struct queue *q, const struct range *r, enum message_state to, struct consumer *owner);
void keys_release(struct consumer *c);
void keys_free(struct queue *q);
enum wait_reason keys_dispatch(struct queue *q);

/* proposals.c */
/* Takes the body's reference; returns the proposal's number. Durability none: committed within the call. */
uint64_t propose(struct dispatcher *d, struct proposal p, struct body *body);
struct proposal *proposal_last(const struct dispatcher *d); /* NULL: none is in flight */
struct proposal proposal_pop(struct dispatcher *d, uint8_t type);
void proposals_abandon(struct dispatcher *d);
void wait_publish(struct dispatcher *d, struct publisher *p, struct mailbox_origin origin, uint64_t sequence);
/* Sends this result when the proposal of this list is committed. reply_to may be NULL. */
void wait_settle(struct dispatcher *d, struct waiter **list, const struct reply_to *reply_to,
                 enum settle_result result);
void waiters_answer(struct dispatcher *d, struct waiter *list, bool committed, const struct publisher *p);

/* settle.c */
void request_respond(const struct reply_to *reply_to, enum settle_result result);
void request_release(struct request *q, struct mailbox_effects *fx); /* SETTLED, if it has all results */

/* publish.c */
void publish_committed(struct dispatcher *d, const struct proposal *p);
void receipt_duplicate(struct dispatcher *d, const struct publisher *p, struct mailbox_origin origin,
                       uint64_t sequence);
void refuse(struct mailbox_effects *fx, const struct producer_id *id, struct mailbox_origin origin,
            uint64_t sequence, enum err code, uint64_t last, const char *text);
int64_t stamp_next(struct dispatcher *d); /* for an entry: never below the previous one */
void publishers_dropped(struct dispatcher *d, const struct entry *e);
void publishers_free(struct dispatcher *d);
void producers_arm(struct dispatcher *d);
void on_producers_timer(struct dispatcher *d);

/* limits.c */
bool limits_full(const struct dispatcher *d); /* no room for one more small message */
/* Whether a batch fits. May drop the oldest messages. */
enum err limits_check(struct dispatcher *d, uint32_t messages, uint32_t bytes);
void limits_arm(struct dispatcher *d);
void limits_changed(struct dispatcher *d); /* a SETTINGS entry is committed */
void limits_drop_committed(struct dispatcher *d, const struct proposal *p);
bool limits_expired(struct dispatcher *d, const struct stored_batch *b); /* if so, it will be dropped soon */
void on_ttl(struct dispatcher *d);
void on_retention(struct dispatcher *d);

/* dead_letters.c */
/* Proposes dead letters; or drops the messages if there is no dead-letter mailbox. */
void dead_letters_start(struct queue *q, const struct range *r, enum dead_letter_reason reason,
                        const struct reply_to *reply_to);
void dead_letters_send(struct dispatcher *d);
void dead_letter_forget(struct dispatcher *d, uint64_t intent);
void dead_letters_free(struct dispatcher *d);

#endif
