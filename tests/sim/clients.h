// SPDX-License-Identifier: Apache-2.0
/* Mailboxes, publishers and consumers of a seed. */
#ifndef MAILROOM_SIM_CLIENTS_H
#define MAILROOM_SIM_CLIENTS_H

#include "shortages.h"
#include "sim.h"
#include "wire/frames.h"

enum { WINDOW_MAX = 6, BATCH_MESSAGES_SIM_MAX = 5, PAYLOAD_HEAD_BYTES = 32 };

/* The first bytes of a payload identify the message. */
struct stamp {
    uint32_t publisher, generation, partition, number;
    uint64_t sequence;
    uint32_t size;
};

/* ---- session.c ---- */

struct session;

struct session_calls {
    void (*open)(struct session *c);
    void (*frame)(struct session *c, const struct frame *frame);
    void (*lost)(struct session *c); /* only if it was open */
};

struct session { /* of one client */
    struct sim *sim;
    const struct session_calls *calls;
    void *owner;
    int gateway;       /* process id */
    struct link *link; /* NULL: none */
    bool open;
    bool stays;          /* until the faults are over, it tries no other gateway */
    uint32_t generation; /* the highest that it has met */
    uint64_t number; /* of the connection */
    usec_t connect_at, pinged;
};

void session_start(struct session *c, struct sim *s, const struct session_calls *calls, void *owner);
void session_tick(struct session *c);   /* connects if necessary, and checks that the gateway is alive */
void session_choose(struct session *c); /* the next connection goes to a random gateway */
void session_advance(struct session *c); /* the same, to the next one in the list of all nodes */
void session_close(struct session *c);  /* sends queued frames first */
/* Breaks the connection. The gateway notices it only after this time; with USEC_NEVER, it is not told. */
void session_break(struct session *c, usec_t notices);

/* What an operator does with the aside of a mailbox (asides.c). */
enum meddling {
    MEDDLE_NOT,
    MEDDLE_TAKEN, /* an ordinary mailbox has its name first */
    MEDDLE_DEAF,  /* it has no subscription */
    MEDDLE_SMALL, /* it is soon full */
    MEDDLE_BRIEF, /* it expires soon */
    MEDDLINGS
};

struct box {
    char name[SIM_NAME_BYTES];
    struct mailbox_settings settings;
    usec_t ack_timeout_min; /* shortest ack timeout of its life, requested ones included */
    int first_partition;    /* id of its partition 0; 0: it does not exist */
    uint64_t id;
    unsigned times_created;
    bool wanted;        /* the operator (life.c) wants it to exist */
    bool created;       /* it exists with its subscriptions: clients may start */
    bool as_configured; /* it was as configured at the last check */
    /* Slots for subscriptions. A recreated subscription has a new name. */
    int subscriptions_count;
    unsigned names_used;
    char subscriptions[SIM_SUBSCRIPTIONS_MAX][SIM_NAME_BYTES];
    bool subscription_wanted[SIM_SUBSCRIPTIONS_MAX], subscription_exists[SIM_SUBSCRIPTIONS_MAX];
    uint64_t subscription_created[SIM_SUBSCRIPTIONS_MAX]; /* index of the entry that created it; 0: none */
    uint32_t from[SIM_SUBSCRIPTIONS_MAX];                 /* enum subscription_from */
    uint64_t from_value[SIM_SUBSCRIPTIONS_MAX];
    usec_t delivered_at[SIM_SUBSCRIPTIONS_MAX];
    bool only_attempts_drop; /* the mailbox would be `exact` without its max_deliveries */
    bool exact;              /* no limit drops messages: all must be delivered */
    bool message_ttl;        /* jobs.c: some messages have one */
    usec_t delay_max;        /* of its delayed messages */
    bool is_plain;           /* it was created without settings (retries.h) */
    bool is_dead_letter_box; /* receives the dead letters of the others */
    enum meddling meddling;
    unsigned aside_updates;   /* that were requested */
    uint64_t aside_partition; /* 0: no aside was seen */
};

enum batch_state { BATCH_UNSENT, BATCH_SENT };

struct batch {
    uint64_t sequence, after;
    bool is_directed; /* only for the subscription "default" */
    enum batch_state state;
    uint32_t count;
    usec_t sent_at, created_at;
    uint64_t epoch; /* the partition's epoch when it was first sent */
    struct body *body;
};

/* While memory is full, a lane uses up a generation with each retry: about 20 a second. */
enum { GENERATIONS_MAX = 1024, ROUTED_TARGETS = 2 };

struct lane { /* a publisher's state for one partition */
    unsigned generation;
    uint16_t partitions[GENERATIONS_MAX]; /* partition id, by generation */
    uint64_t next_sequence, after;
    struct batch window[WINDOW_MAX];
    int count;
    usec_t retry_at;
    usec_t pause, paused_until; /* after a refusal as full */
    unsigned pending_publishes; /* publishes without a reply, in this session */
    bool refused;               /* one of them was refused; the following ones must be, too */
};

struct publisher {
    int index, box;
    struct session session;
    struct producer_id producers[SIM_PARTITIONS_MAX];
    struct lane lanes[SIM_PARTITIONS_MAX]; /* by partition number in the mailbox */
    int next_lane;
    usec_t interval, receipted_at;
};

enum held_state { HELD, SETTLING };

enum nack_cause { NACK_NONE, NACK_PLAIN, NACK_CRASH, NACK_CLOSE, NACK_KINDS = NACK_CLOSE };

struct held {
    uint64_t partition, offset, epoch;
    uint32_t number;
    enum held_state state;
    enum settle_kind kind;
    enum nack_cause failure; /* for which its nack stands */
    bool extended; /* EXTEND was used: it determines the length of the lease */
    bool sent;     /* the settlement was sent in this session */
    bool unseen;   /* it arrived after the cancel */
    bool released; /* its gateway ended the consumer: others may get the message */
    usec_t delay, act_at;
    uint64_t request;
    char key;
    /* The lease lasts at least until leased_until, unless the connection to the leader fails. */
    usec_t leased_at, leased_until;
    uint64_t path; /* the connection to the partition's leader; 0: none */
    bool moves;    /* its consumer is changing gateways */
};

struct consumer {
    int index, box, subscription;
    struct session session;
    bool alive;
    bool cancelled; /* it takes no more messages, and leaves when it has settled those that it holds */
    struct consumer_id id;
    uint64_t connection; /* number of its SUBSCRIBE requests */
    uint32_t credit, credit_sent;
    uint32_t handle;     /* in this session; 0: not subscribed */
    uint64_t request;    /* of the pending SUBSCRIBE; 0: none */
    int first_partition; /* of its mailbox; 0: unknown */
    uint64_t chosen_by;  /* exclusive: id of partition 0 when that last chose this consumer; 0: never */
    uint64_t paths;      /* its connections to all leaders; 0: one is missing */
    usec_t paths_since;
    struct held *held; /* also acks without a reply, which use no credit */
    size_t held_capacity;
    int held_count;
    usec_t think_max;
    usec_t subscribe_at, moved_at;
    unsigned lazy; /* share of messages that it holds until the lease expires, of 10000 */
};

struct clients {
    struct box boxes[SIM_MAILBOXES_MAX];
    int boxes_count;
    struct publisher publishers[SIM_PUBLISHERS_MAX];
    int publishers_count;
    struct consumer consumers[SIM_CONSUMERS_MAX];
    int consumers_count;
    uint64_t next_request;
    bool has_dead_letter_box; /* box0 receives the dead letters of the others */
    bool routes_dead_letters; /* through an exchange, to the first ROUTED_TARGETS mailboxes */
    bool routes_missing;      /* its bindings have not reached all shards yet */
    struct tenant *tenant;    /* NULL: none */
    struct shortages shortages;
    struct late *late;        /* NULL: none */
    struct owner *owner;      /* NULL: none */
    struct unbound *unbound;  /* NULL: none */
    bool dead_letters_lost;   /* mailboxes were purged or deleted: their dead letters cannot be counted */
    uint64_t metadata_seen;   /* index of the newest metadata that life.c has seen */
};

/* clients.c */
struct box *clients_box(struct sim *s, int i);
/* The id of its first partition; the others follow. 0: unknown mailbox. */
int clients_first_partition(struct sim *s, uint64_t mailbox);

/* publishers.c */
uint64_t publisher_partition(struct sim *s, const struct publisher *p, int lane);
void publisher_remove_batch(struct lane *l, int i);
void publisher_abandon_batches(struct sim *s, struct publisher *p); /* those without a receipt */
void publisher_start_over(struct sim *s, struct publisher *p);      /* its mailbox was deleted */
void publisher_new_producer(struct sim *s, struct publisher *p, int lane);
void publisher_tick(struct sim *s, struct event *e);
extern const struct session_calls publisher_calls, consumer_calls;

/* consumers.c */
void consumer_reset(struct consumer *c); /* it has no messages and no subscription */
void end_consumer(struct sim *s, struct consumer *c, bool clean); /* a new one starts later in its place */
void consumer_tick(struct sim *s, struct event *e);
struct box *clients_box_of(struct sim *s, uint64_t partition);
/* Partition 0 of an exclusive mailbox has chosen its active consumer. */
void clients_chosen(struct sim *s, const struct consumer_id *id, uint64_t partition);
int clients_subscription(const struct box *b, const char *name);
void payload_fill(const struct stamp *stamp, uint8_t *out);
bool payload_check(const uint8_t *data, size_t size, struct stamp *out);

/* late.c: requests that arrive late or twice */
void late_start(struct sim *s);
bool late_done(struct sim *s, char *reason, size_t size);
/* tenants.c */
void tenant_start(struct sim *s);
bool tenant_done(struct sim *s, char *reason, size_t size);

/* life.c: mailboxes and subscriptions are created, changed and deleted */
void life_start(struct sim *s);
bool life_settled(struct sim *s, char *reason, size_t size); /* all mailboxes are as configured */
void life_delete(struct sim *s);
void life_update(struct sim *s);
void life_purge(struct sim *s);
void life_subscribe(struct sim *s);
void life_unsubscribe(struct sim *s);
void life_resize(struct sim *s); /* changes the number of replicas */

#endif
