// SPDX-License-Identifier: Apache-2.0
/*
 * A simulated gateway for tests of the client library. It runs on a thread of the test's process and has one
 * mailbox with a few partitions, and any number of others, "reply-...", that store nothing. By default
 * it behaves correctly. A test changes that through the fields of its script.
 *
 * All fields of struct fake are protected by its lock. Hooks run on its thread and hold the lock.
 */
#ifndef MAILROOM_TESTS_CLIENT_FAKE_H
#define MAILROOM_TESTS_CLIENT_FAKE_H

#include <pthread.h>
#include <stdbool.h>

#include "base/body.h"
#include "client/include/mailroom.h"
#include "proto/batch.h"
#include "tests/world/messages.h"
#include "tests/world/story.h"
#include "wire/frames.h"
#include "wire/listener.h"
#include "wire/loop.h"

enum { FAKE_PARTITIONS_MAX = 16, FAKE_SEEN_MAX = 65536, FAKE_MAILBOX_ID = 77 };

struct fake;

struct fake_publish { /* one Publish frame, as received */
    unsigned session;
    uint64_t request;
    uint32_t partition;
    struct batch_header head;
    struct body *body;
    bool stored; /* the batch was stored, and is no duplicate */
};

struct fake_settle {
    unsigned session;
    uint64_t request;
    uint32_t consumer;
    int kind;
    uint64_t first_offset;
    uint32_t count;
    int64_t delay_us;
    bool strict;
};

struct fake_held {
    uint64_t first_offset;
    uint32_t count;
};

struct fake {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    pthread_t thread;
    struct loop *loop;
    struct listener *listener;
    char address[128]; /* for mr_client_options.servers */

    /* the script: how it differs from a correct gateway */
    uint32_t partitions, route;
    uint32_t level;      /* of the cluster, in Welcome */
    uint32_t priorities; /* in MailboxInfo */
    uint64_t mailbox_id, window, message_max;
    bool missing;                    /* the mailbox does not exist */
    bool ignore_publishes;           /* neither stores nor answers batches */
    int lose_receipts;               /* stores this many batches without sending the receipt */
    bool ignore_hello;               /* sends no Welcome */
    unsigned frozen;                 /* number of a session whose frames are ignored */
    int refuse_code, refuse_times;   /* refuses the next publishes */
    bool answers_others;             /* batches for the other mailboxes get a receipt, */
    int others_code;                 /* or else this refusal */
    bool full;                       /* the mailbox has no room for a message */
    uint32_t room[FAKE_PARTITIONS_MAX]; /* a batch with more messages does not fit; 0: no limit */
    bool limited;                           /* each partition stores at most its capacity */
    uint64_t capacity[FAKE_PARTITIONS_MAX]; /* in messages */
    bool down[FAKE_PARTITIONS_MAX];         /* its batches are returned without reaching a leader */
    int crash_code; /* the next stored batch is refused with this code, and its partition goes down */
    uint64_t forget;                 /* refuses this many batches as those of an expired producer */
    int settle_result;               /* result of each settlement */
    ProtobufCBinaryData resent;      /* in Settled */
    int ignore_settles;              /* ignores this many Settle frames */
    int request_code, request_times; /* refuses the next requests */
    bool ignore_requests, ignore_subscribes, ignore_fetches;
    Mr__ClusterStatus *status; /* answer to this request; NULL: an empty one */
    char *addresses[4];        /* in Welcome */
    size_t addresses_count;
    bool sound; /* in Welcome */
    uint32_t generation; /* likewise, in cluster 1; 0: no identity */
    uint32_t serving;    /* likewise */
    char *site_refusal;  /* likewise; NULL: no sites */
    void (*on_hello)(struct fake *f, struct link *link, const Mr__Hello *hello); /* instead of Welcome */
    void (*on_request)(struct fake *f, struct link *link, const Mr__Request *m); /* instead of the answers */
    int64_t ack_timeout_us;
    bool any_order, ordered_keys, by_key; /* in Subscribed */
    uint64_t loads[FAKE_PARTITIONS_MAX];
    size_t loads_count;

    /* counters */
    unsigned sessions, lookups, subscribes, unsubscribes, requests, pings, ended_producers, fetches;
    uint32_t welcomed_level; /* in the last Welcome */
    struct link *link;     /* of the newest session; NULL: none */
    struct link *links[8]; /* by number of the session */
    struct fake_publish published[FAKE_SEEN_MAX];
    size_t published_count;
    struct fake_settle settles[FAKE_SEEN_MAX];
    size_t settles_count;
    struct fake_held held[64]; /* of the last Subscribe */
    size_t held_count;
    uint8_t consumer_id[16];
    uint64_t connection; /* of the last Subscribe */
    uint64_t subscribed_id;                      /* likewise: its mailbox */
    Mr__ReaderStart starts[FAKE_PARTITIONS_MAX]; /* likewise */
    uint32_t consumer;
    uint32_t credit, threads;             /* of the last Subscribe or Credit */
    uint64_t last[FAKE_PARTITIONS_MAX];   /* last stored sequence */
    uint64_t offset[FAKE_PARTITIONS_MAX]; /* next offset */
    uint64_t stored, duplicates;          /* number of messages */
    uint64_t others_refused, others_receipted; /* batches */
};

struct fake *fake_new(void);
/* The same with TLS. */
struct fake *fake_secured(const struct link_security *security);
/* Stops the gateway. The client may still be open. */
void fake_free(struct fake *f);

void fake_lock(struct fake *f);
void fake_unlock(struct fake *f);
/* Runs `what` on the gateway's thread with the lock, and waits for its end. */
void fake_do(struct fake *f, void (*what)(struct fake *f, void *arg), void *arg);
void fake_disconnect(struct fake *f);
void fake_goaway(struct fake *f);
void fake_send_loads(struct fake *f);
/* Refuses published[index], which has been ignored. */
void fake_refuse(struct fake *f, size_t index, int code);
/* Delivers the messages "m<offset>" to the last subscribed consumer. */
struct fake_delivery {
    uint32_t partition;
    uint64_t first_offset;
    uint32_t count;
    uint32_t number;     /* delivery number */
    const char *keys;    /* a letter for each message, or '-' for no key; NULL: all have "key" */
    uint32_t wrong_crc;  /* added to the correct one */
    uint32_t more_count; /* added to the correct count */
    uint32_t cut;        /* bytes removed from the end */
    uint64_t skipped;
    bool overtaken;
    ProtobufCBinaryData parts;
};
void fake_deliver(struct fake *f, const struct fake_delivery *d);
void fake_consumer_end(struct fake *f, int code, const char *text);

/* Waits until the condition is true. Fails after 30 s. */
#define FAKE_WAIT(f, condition)                                                                              \
    do {                                                                                                     \
        usec_t fake_until = clock_now() + 30 * USEC_S;                                                       \
        fake_lock(f);                                                                                        \
        while (!(condition) && fake_wait(f, fake_until)) {                                                   \
        }                                                                                                    \
        bool fake_held_ = (condition);                                                                       \
        fake_unlock(f);                                                                                      \
        cr_assert(fake_held_, "this never became true: %s", #condition);                                     \
    } while (0)
bool fake_wait(struct fake *f, usec_t until);

/* A client of this gateway. */
mr_client *fake_client(struct fake *f, int64_t timeout_ms);
/* A test with a gateway `f` and a client of it. Statements after the name change the gateway's script
 * before the client connects: STORY(publish, waits_for_its_receipt, f->ignore_publishes = true) */
#define STORY(suite, name, ...)                                                                              \
    static void suite##_##name(struct fake *f, mr_client *client);                                           \
    Test(suite, name) {                                                                                      \
        struct fake *f = fake_new();                                                                         \
        __VA_ARGS__;                                                                                         \
        mr_client *client = fake_client(f, 5000);                                                            \
        suite##_##name(f, client);                                                                           \
        cr_assert_eq(mr_client_close(client, 5000, NULL), MR_OK);                                            \
        fake_free(f);                                                                                        \
    }                                                                                                        \
    static void suite##_##name(struct fake *f, mr_client *client)
/* The same without a client. */
#define GATEWAY_STORY(suite, name) STORY_IN(struct fake, f, fake_free, suite, name, fake_new())
/* Changes the script later. */
#define SCRIPT(f, ...)                                                                                       \
    do {                                                                                                     \
        fake_lock(f);                                                                                        \
        __VA_ARGS__;                                                                                         \
        fake_unlock(f);                                                                                      \
    } while (0)
mr_publication text(const char *payload);

#endif
