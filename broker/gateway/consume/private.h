// SPDX-License-Identifier: Apache-2.0
/* The state of consuming, and the calls between the files of this module. */
#ifndef MAILROOM_GATEWAY_CONSUME_PRIVATE_H
#define MAILROOM_GATEWAY_CONSUME_PRIVATE_H

#include "gateway/consume/consume.h"
#include "gateway/core/consumers.h"
#include "gateway/core/pending_acks.h"
#include "gateway/links/links.h"

enum {
    GATEWAY_LENT_BYTES_MAX = 67108864, /* of all lent credit: 1/4 of a shard's send queue */
    SESSION_SETTLE_ITEMS_MAX = 65536,  /* in one frame */
    SESSION_CONSUMERS_MAX = 16384      /* the amqp process has one session for all connections of a user */
};

struct session_consuming {
    struct consumer *consumers; /* by handle */
    struct gate gate;           /* closed while the session is paused */
    uint64_t lent_bytes;        /* by all these consumers */
    size_t settle_items;        /* without a reply */
    uint64_t delivered;         /* for the list of connections */
};

/* The readers whose progress the leaders do not know yet. */
struct reader_reports {
    struct loop_timer timer;
    uint64_t *consumers; /* their numbers */
    size_t count, capacity;
};

struct consuming {
    struct gateway *gateway;
    struct consumers consumers;
    struct pending_acks pending_acks;
    struct reader_reports reader_reports;
};

/* ---- consume.c ---- */
/* The consumer that a leader's frame names. NULL: unknown, or the shard does not lead the partition. */
struct consumer *find_named(const struct shard_link *l, const struct map_partition *p,
                            const ProtobufCBinaryData *id, const char *subscription);
void send_subscribed(struct gateway *g, struct consumer *c, const struct map_mailbox *box, uint64_t request);
struct consumer *session_consumer(const struct session *s, uint32_t handle);
bool leads(const struct shard_link *l, const struct map_partition *p);
void consume_detach_all(struct session *s);

/* ---- consumer_share.c ---- */
/* May the mailbox get a new consumer? If not, an event is logged, and `text` has the reason. */
bool consumer_share_has_room(const struct gateway *g, const struct map_mailbox *box,
                             char text[ERR_DETAIL_BYTES]);

/* ---- owners.c ---- */
/* Hashes the client's id and the user. */
void consumer_id_for_shards(const struct session *s, const uint8_t id[CONSUMER_ID_BYTES],
                            uint8_t out[CONSUMER_ID_BYTES]);
/* True: a permission lets the session keep this temporary mailbox alive, but not read it. */
bool owner_is_mute(const struct session *s, const struct map_mailbox *box);

/* ---- lending.c ---- */
/* Completes and sends the frame. False: the partition has no leader. */
bool consume_lend(struct gateway *g, const struct part *part, Mr__Lend *m);
void lending_send_credit(struct gateway *g, struct consumer *c);
Mr__Workload workload_message(const struct gateway *g, const struct part *part);

/* ---- fetch.c ---- */
void fetch_begin(struct session *s, struct consumer *c, uint32_t most);
void fetch_continue(struct gateway *g, struct consumer *c);
void fetch_drained(struct gateway *g, struct consumer *c, uint32_t partition, uint64_t ready);

/* ---- settle.c ---- */
void settle_leader_found(struct gateway *g, const struct map_partition *p);
void settle_mailbox_removed(struct gateway *g, const struct map_mailbox *box);
void settle_retry(struct gateway *g);

#endif
