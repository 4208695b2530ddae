// SPDX-License-Identifier: Apache-2.0
/* The controller and the gateway of the host's partition, with publishers and consumers behind that gateway.
 */
#ifndef MAILROOM_BENCH_CLIENTS_H
#define MAILROOM_BENCH_CLIENTS_H

#include "host.h"

#define HOUR_US     (3600 * USEC_S)
#define DAY_US      (24 * HOUR_US)
#define BYTES(text) ((ProtobufCBinaryData){strlen(text), (uint8_t *)(uintptr_t)(text)})
#define TEXT(text)  ((char *)(uintptr_t)(text))
#define DEFAULT     TEXT("default")

/* ---- the controller ---- */

enum { SUBSCRIPTIONS_MAX = 16 };

struct definition {
    struct mailbox_settings settings;
    struct desired_subscription subscriptions[SUBSCRIPTIONS_MAX];
    size_t count;
    uint64_t epoch;
    bool is_removed;
};
extern struct definition definition;

/* Opens the host, and gives the definition the settings of a new mailbox. */
void clients_open(unsigned part);
void add_subscription(enum subscription_from from, uint64_t value);
/* Sends the definition, and waits for the shard. */
void define(void);

/* ---- publishers ---- */

enum label { NO_LABEL, DIFFERENT, EQUAL };

struct message_form {
    uint32_t batch; /* messages */
    enum label keys, ids;
    bool is_scheduled; /* each is due at a time of its own, between one and two days from now */
};

/* The key and the id that the messages with EQUAL have, as does one with DIFFERENT. */
#define KNOWN_LABEL "5"

/* Returns how many messages were stored. */
uint64_t publish(struct message_form form, uint64_t messages);
void end_producer(void);

/* ---- consumers ---- */

enum habit {
    SETTLES,           /* each delivery at once, with `kind` */
    ACKS_EVERY_SECOND, /* and holds the others */
    HOLDS,
    READS /* as a reader, from the first message on */
};

struct consumption {
    enum habit habit;
    enum settle_kind kind;
    const char *subscription; /* NULL: default */
};

/* New consumers take up to so many messages, until no more come. Returns how many they have taken. */
uint64_t consume(struct consumption how, uint64_t most);
/* These three concern all consumers so far. Each consumer has a turn of its own. */
void settle_held(enum settle_kind kind);
void attach_again(void);
void detach_all(bool is_clean);
ProtobufCBinaryData last_consumer(void);

/* ---- requests with one reply ---- */

/* Both repeat a request while the shard is busy, and fail on any other error than ERR_NOT_FOUND. The reply is
 * valid until the next call. */
const Mr__ShowPartitionReply *ask_show(Mr__ShowPartition *request);
const Mr__PurgePartitionReply *ask_purge(Mr__PurgePartition *request);
/* Unsettled in some subscription, or scheduled. */
uint64_t waiting_messages(void);

#endif
