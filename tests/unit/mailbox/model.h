// SPDX-License-Identifier: Apache-2.0
/*
 * A simple and slow model of a mailbox: the state of each message, computed from the committed log and the
 * deliveries. The random test compares the mailbox with it.
 */
#ifndef MAILROOM_TESTS_MAILBOX_MODEL_H
#define MAILROOM_TESTS_MAILBOX_MODEL_H

#include "base/entry.h"
#include "mailbox/mailbox.h"

enum {
    MODEL_MESSAGES_MAX = 20000,
    MODEL_SUBSCRIPTIONS_MAX = 8,
    MODEL_BATCHES_MAX = 8000,
    MODEL_PRODUCERS = 4
};

/* A holder: a consumer that settles a message although its gateway has not presented it. */
enum { MODEL_LEAVING = -2 };

enum model_state { M_OPEN, M_ACKED, M_DEAD, M_EXPIRED, M_DROPPED, M_PURGED, M_ABSENT, M_STATES };

struct model_message {
    enum model_state state;
    bool dying;
    bool is_history; /* no other subscription waited for it when this one began, so no limit takes it */
    uint32_t number, attempts;
    int64_t due;
    /* known only to the leader, lost with it */
    int holder;            /* consumer; -1: none */
    uint64_t holder_epoch; /* epoch of its token */
};

struct model_subscription {
    char name[NAME_BYTES_MAX + 1];
    uint64_t id;
    bool deleted;
    uint64_t created_epoch;
    uint64_t start;
    struct model_message messages[MODEL_MESSAGES_MAX];
};

struct model_batch {
    uint64_t index, base, count, sequence;
    uint8_t producer;
    int64_t stamp;
    bool dead; /* reported as dead by a replica */
};

struct model_dying {
    uint64_t intent, offset;
    struct model_subscription *subscription;
};

struct model {
    struct mailbox_settings settings;
    struct model_subscription *subscriptions[MODEL_SUBSCRIPTIONS_MAX];
    size_t subscriptions_count;
    uint64_t next_subscription;
    struct model_batch batches[MODEL_BATCHES_MAX];
    size_t batches_count;
    uint32_t *keys; /* key of each message, as a number */
    struct model_dying dying[MODEL_MESSAGES_MAX];
    size_t dying_count;
    uint64_t next_offset;
};

/* A combination of settings for each seed. */
void model_settings(struct mailbox_settings *s, uint64_t seed);
struct model *model_new(const struct mailbox_settings *settings);
void model_free(struct model *m);
struct model_subscription *model_find(struct model *m, const char *name); /* NULL: none, or deleted */
/* Applies a committed entry. Fails the test if it breaks a rule, for example if a batch is stored twice. */
void model_apply(struct model *m, const struct entry *e);
void model_new_leader(struct model *m); /* forgets all deliveries */
/* Checks a delivery and records its consumer. The message must be unsettled, due, in order, and not
 * delivered to another consumer; its token must be correct. */
void model_deliver(struct model *m, const struct mailbox_effect *e, int consumer, int64_t stamp);
/* A dead message was stored exactly once at the target; any other at most once. */
void model_check_letters(struct model *m, const uint8_t *stored);
/* Each unsettled message is exactly once in the leader's queues, and their counters are correct. */
void model_check_states(const struct mailbox *leader);
/* The replica's counters and live batches match the model. */
void model_check(struct model *m, const struct mailbox *replica, bool retention);

#endif
