// SPDX-License-Identifier: Apache-2.0
/* The state of a shard, which all its layers share, and the functions of its host. core.h explains both. */
#ifndef MAILROOM_SHARD_HOST_STATE_H
#define MAILROOM_SHARD_HOST_STATE_H

#include <uthash.h>

#include "base/events.h"
#include "base/shared.h"
#include "cluster/control/control.h"
#include "config/failure_times.h"
#include "journal/journal.h"
#include "model/exchange_news.h"
#include "proto/batch.h"
#include "shard/core/host/changes.h"
#include "shard/core/limits/aside_room.h"
#include "shard/core/limits/backups.h"
#include "shard/core/limits/behind.h"
#include "shard/core/limits/budget.h"
#include "shard/core/limits/full_nodes.h"
#include "shard/core/limits/intake.h"
#include "shard/core/limits/leader_caches.h"
#include "shard/core/limits/progress.h"
#include "shard/core/limits/read_cache.h"
#include "shard/core/limits/shares.h"
#include "shard/core/limits/shedding.h"
#include "shard/core/limits/stored.h"
#include "shard/core/partition/partition.h"
#include "shard/core/queries/load.h"
#include "shard/core/reads/own_reads.h"
#include "shard/core/reads/replay.h"
#include "shard/core/replication/copies.h"
#include "shard/core/replication/crashes.h"
#include "shard/core/replication/windows.h"
#include "shard/core/turn/clocks.h"
#include "shard/core/turn/commits.h"
#include "shard/core/turn/leases.h"
#include "shard/core/turn/sweep.h"
#include "wire/frames.h"
#include "wire/outbox.h"

enum {
    SHARD_CONFIRM_US = 50000,  /* lease confirmations to peers, a quarter of the lease */
    SHARD_RECLAIM_US = 100000, /* how often to look for space to reclaim */
    SHARD_LOOK_US = 3000,      /* processor time for one slice of a periodic look at many partitions */
    SHARD_READS_BYTES_DEFAULT = 64 << 20 /* of the cache for reads, if memory has no limit */
};

struct shard;
struct hosted_partition;
struct detour;
struct forward;
struct peek;

/* ---- connections ---- */

enum link_kind { LINK_NEW, LINK_PEER, LINK_GATEWAY, LINK_CONTROLLER };

/* A link; embedded in the struct of the host. */
struct shard_link {
    struct shard *shard;
    struct link *link;
    enum link_kind kind;
    uint64_t id; /* unique within the process; identifies a gateway in mailboxes */
    struct peer *peer;
    bool own_node;
    bool asked;       /* peer: its first HISTORY has arrived */
    bool checked;     /* peer: the same, or its release sends none */
    bool leads;       /* controller: it leads the metadata group */
    bool gets_stored; /* controller: it gets the reports of stored.h */
    /* LED, NOT_LEADING, PARTITION_LOADS, REPORTS, FENCED: sent before any other frame */
    struct outbox notices;
    struct outbox appends, replies; /* sent at the end of the turn */
    struct purge *purges;           /* gateways: purges without a reply yet */
    size_t purges_count, purges_capacity;
    struct survey *survey; /* gateways: show.c */
    struct link_commits commits;
    struct link_asks asks;
    struct shard_link *next, *previous;
    bool leaves; /* the peer is stopping */
    struct {     /* this shard is stopping (leaving.c) */
        bool awaits_reply, may_go;
        usec_t ask_at, progress_at;
    } leaving;
};
/* To send a frame at once. */
static inline struct link *shard_out(struct shard_link *l) {
    outbox_send(&l->notices);
    return l->link;
}
#define CONSUMER_BYTES(id) ((ProtobufCBinaryData){sizeof(id)->bytes, (uint8_t *)(uintptr_t)(id)->bytes})
#define LINKS_EACH(s, l)                                                                                     \
    for (struct shard_link *l = (s)->links, *l##_next; l && (l##_next = l->next, true); l = l##_next)

/* Handles a message. h: the partition that it names; NULL if it is not here (from gateways: not led here).
 * The caller calls shard_touch(h) before, and partition_run() afterwards. */
typedef void shard_handler_call(struct shard_link *from, struct hosted_partition *h, const void *message,
                                struct body *body);
/* A row in the table of a sender's messages, by frame type. */
struct shard_handler {
    shard_handler_call *call;
    size_t partition; /* offset of the partition's id in the message; 0: it names none, or several */
};

struct fence {
    uint64_t partition;
    uint64_t promise;
    UT_hash_handle hh;
};

/* Another shard; embedded in the struct of the host. */
struct peer {
    member_t member;
    struct shard_link *link; /* NULL: down */
    struct fence *fences;    /* the promises that it has sent on this link, by partition */
    bool sibling;            /* on this node; set by the host */
    bool shares;             /* a record has named both shards since the start */
    bool paused;             /* some partitions send it nothing for now */
    bool met;                /* a link to it was checked since the start */
    usec_t extended_until;   /* see peers_extension */
    struct peer_lease lease;
    struct resources resources;
    struct share_report share_report;
    struct aside_report aside_report;
    struct peer_progress progress;
    struct peer_clock clock;
    struct window window;
    UT_hash_handle hh;
};

/* Calls that the host provides. */
struct shard_calls {
    usec_t (*now)(void *host);   /* CLOCK_BOOTTIME */
    usec_t (*wall)(void *host);  /* CLOCK_REALTIME */
    usec_t (*spent)(void *host); /* see rlogs.spent; may be NULL */
    /* The partition to blame if the process crashes now; 0: none. */
    void (*working_on)(void *host, uint64_t partition);
    void (*say)(void *host, const struct log_entry *e);
    /* End the process at once: it must not continue, and only an operator can help. */
    void (*give_up)(void *host, const char *why);
    /* Call shard_tick(h) at that time instead of the previous one; USEC_NEVER: do not call it. h NULL: the
     * shard needs another turn then. */
    void (*timer)(void *host, struct hosted_partition *h, usec_t at);
    void (*read)(void *host, struct rlog_read *job); /* see rlogs.read */
    void (*long_step)(void *host);                   /* see rlogs.long_step; may be NULL */
    /* How many times in a row the shard's process crashed while it worked on the partition. *last: whether
     * the process before this one did. */
    unsigned (*crashes)(void *host, uint64_t partition, bool *last);
    void (*forget_crashes)(void *host, uint64_t partition);
};

/* ---- state ---- */

/* A run of messages that waits for the bytes of its batch (deliver.c). */
struct waiting_run {
    struct mailbox_effect effect;          /* DELIVER; its body is a reference */
    char subscription[NAME_BYTES_MAX + 1]; /* a copy: the effect's name is freed with the subscription */
};

/* A request for the bytes of a batch. */
struct wanted_batch {
    uint64_t partition, index;
    /* Called once. batch NULL: this replica cannot provide it any more. */
    void (*on_batch)(struct wanted_batch *wanted, struct shard *shard, struct body *batch);
    struct wanted_batch *prev, *next;
};

/* A subscription as in the metadata. */
struct desired_subscription {
    char name[NAME_BYTES_MAX + 1];
    enum subscription_from from;
    uint64_t value;
    uint64_t made;
    bool paused;
};

/* A partition, and what the shard knows about it. */
struct hosted_partition {
    uint64_t id;
    struct shard *shard;
    struct partition *partition; /* NULL while closed after crashes, or dropped */
    struct replica_record record;
    struct mailbox_settings settings;
    struct desired_subscription *desired;
    size_t desired_count;
    char name[NAME_BYTES_MAX + 1];
    uint32_t number;
    struct partition_crashes crashes;
    bool outdated;                    /* its record may be from an earlier generation */
    uint64_t seal_link;               /* link id of the controller that sent the latest seal */
    struct replica_seal waiting_seal; /* until the messages are saved; epoch 0: none */
    uint64_t to_save;                 /* messages, when the serving leader was last asked to save them */
    void *user;                       /* for the host; freed with free() */

    struct hosted_partition *next_dirty;
    uint64_t swept;           /* the last change of shard.sweep that it has got */
    struct forward *forwards; /* its part of shard.forwards */
    bool dirty;
    struct waiting_run *runs; /* ring */
    size_t runs_head, runs_count, runs_capacity;
    bool reading;
    uint64_t checking; /* after a loss was accepted: index of the batch that deliver_check reads; 0: none */
    struct own_reader *own_reader; /* may be NULL */
    struct partition_reads reads;

    uint64_t sample_index; /* a publish whose commit time is being measured; 0: none */
    usec_t sample_at;
    usec_t commit_us; /* smoothed */
    uint64_t load_sent;
    struct partition_lease lease;
    struct partition_work work;
    struct partition_change change;
    struct partition_memory memory;
    struct cache_claim cache_claim;
    struct vhost_account *account; /* that includes `memory`; may be NULL */
    struct partition_progress progress;
    size_t held_bytes; /* its part of shard_backups.held_bytes */
    struct partition_stored stored;
    struct partition_shedding shedding;
    struct partition_behind behind;
    struct partition_intake intake;
    usec_t hand_over_by; /* a leader on a full node asks publishers to wait until then; 0: it has not */
    struct partition_commits commits;
    struct partition_replay replay;
    struct partition_losses *losses; /* NULL: there is nothing to know */
    bool used;                       /* auto-delete: the metadata says that the mailbox has had a consumer */
    uint64_t lingering;              /* by the metadata: see model/lingering.h */
    bool active;                     /* in shard.active */
    bool desired_due;                /* reconcile subscriptions and settings at the end of the turn */
    uint64_t desired_proposed;       /* the end of the log after the last reconciliation */
    uint64_t desired_made;           /* the highest `made` of the subscriptions at that time */
    UT_hash_handle hh;
};

/* The host sets the fields of the first block before it calls any function. */
struct shard {
    const struct shard_calls *calls;
    void *host;
    const struct partition_host *partition_host; /* set by tests; NULL: shard_partition_host */
    struct rlogs logs;                           /* see shard_open */
    struct journal *journal;
    member_t self;
    uint32_t level; /* release level of this process (base/level.h) */
    struct failure_times times;
    usec_t consumer_timeout;
    unsigned crashes_max;  /* see crashes.h */
    size_t append_entries; /* replica_options; 0: as many as fit */

    struct hosted_partition *partitions; /* by id */
    struct hosted_partition *dirty_first, *dirty_last;
    struct hosted_partition **pumped; /* partitions that were pumped in this turn */
    size_t pumped_count, pumped_capacity;
    /* Partitions that had an event since the last shard_send_loads, or that are led here and have
     * a publish whose commit time is being measured. Periodic work skips all others. */
    struct hosted_partition **active;
    size_t active_count, active_capacity, active_next;
    struct peer *peers;     /* by member */
    usec_t lease_extension; /* see peers_extension */
    usec_t opened_at;       /* see shard_may_promise */
    struct shard_clock clock;
    struct shard_leases leases;
    struct sweep sweep;
    struct budget budget;
    struct leader_caches leader_caches;
    struct shares shares;
    struct own_reads own_reads;
    struct shard_replay replay;
    struct progress progress;
    struct shard_link *links;
    uint32_t cluster_level; /* the cluster's release level, which all nodes can read; 0: not known yet */
    struct {
        uint32_t number;
        bool frozen, superseded, told;
    } generation;        /* from the latest Level */
    uint64_t cluster_id; /* 0: not known yet */
    uint64_t controller_term;
    uint64_t next_request;            /* to gateways (dead letters) */
    struct forward *forwards;         /* dead letters without a reply yet */
    struct detour *detours;           /* their ways around broken paths; by target, oldest first */
    struct hosted_partition *crashed; /* see partition_crashes */
    struct wanted_batch *wanted;
    struct read_cache reads;
    struct recent_checksums recent_runs; /* of deliveries */
    struct shard_work work;
    struct shard_changes changes;
    struct shard_stored stored;
    struct shard_shedding shedding;
    struct aside_room aside_room;
    struct shard_intake intake;
    struct shard_behind behind;
    struct shard_copies copies;
    struct drop_events *drop_events; /* NULL: nothing was dropped so far */
    struct heap losses;              /* the partitions with recent ones, by their end */
    struct exchanges exchanges;      /* from this node's controller */
    struct exchange_news news;
    bool exchanges_known;
    struct cluster_contact contact; /* lasts as long as their lease: controller/core/status/leases.c */
    struct shard_backups backups;
    struct peek *peeks;                  /* that wait for the confirmation of their leader */
    struct hosted_partition **forgotten; /* freed as soon as no list has them */
    size_t forgotten_count, forgotten_capacity;
    bool records_complete; /* this node's controller has sent the records of all partitions here */
    bool leaves;           /* it is stopping */
    struct {               /* the partitions that stopping peers wait for (leaving.c) */
        uint64_t *ids;
        size_t count, capacity;
        usec_t search_at;
    } awaited;
};

static inline usec_t shard_now(const struct shard *s) {
    return s->calls->now(s->host);
}

static inline usec_t shard_spent(const struct shard *s) {
    return s->calls->spent ? s->calls->spent(s->host) : 0;
}

static inline void shard_working_on(struct shard *s, uint64_t partition) {
    s->calls->working_on(s->host, partition);
}

#endif
