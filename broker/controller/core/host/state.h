// SPDX-License-Identifier: Apache-2.0
/* The state of a controller, which all its layers share, and the functions of its host. core.h has more. */
#ifndef MAILROOM_CONTROLLER_HOST_STATE_H
#define MAILROOM_CONTROLLER_HOST_STATE_H

#include <string.h>

#include "base/events.h"
#include "base/remote_clock.h"
#include "base/rng.h"
#include "cluster/control/control.h"
#include "cluster/liveness/election.h"
#include "config/config.h"
#include "config/key_texts.h"
#include "controller/core/nodes/moves.h"
#include "controller/core/nodes/node_runs.h"
#include "controller/core/nodes/pings.h"
#include "controller/core/nodes/reach.h"
#include "controller/core/nodes/sickness.h"
#include "controller/core/nodes/stored.h"
#include "controller/core/nodes/whereabouts.h"
#include "controller/core/sites/promotion.h"
#include "controller/core/sites/safe_point.h"
#include "controller/core/sites/sites.h"
#include "controller/core/status/readiness.h"
#include "model/exchange_news.h"
#include "rlog/rlog.h"
#include "wire/frames.h"
#include "wire/outbox.h"
#include "wire/requests.h"

enum {
    GROUP_PARTITION = 0,            /* the metadata group in the journal */
    CONTROLLER_VISIBLE_US = 300000, /* reply to a change when all live nodes have applied it, or after this */
    CONTROLLER_CONFIRM_US = 1000000,  /* the same for changes that gateways and shards confirm */
    CONTROLLER_REQUESTS_MAX = 4096,   /* administration requests in progress */
    CONTROLLER_RECORDS_MAX = 256,     /* per frame */
    CONTROLLER_FRAME_BYTES = 1048576, /* lists that are longer than this continue in the next frame */
    CONTROLLER_SEEK_US = 1000000,     /* how often to try another address of an unreachable controller */
    CONTROLLER_HAND_OVER_US = 1000000 /* how often a leader on a drained node tries to transfer leadership */
};

/* A node whose name is refused exits after this time plus three failure timeouts. By then, all nodes know
 * whether the previous node with this name is dead. */
#define CONTROLLER_NAME_TAKEN_US (2 * USEC_S)

#define TEXT_SECOND_CLUSTER                                                                                  \
    "node %.64s has founded a second cluster; the first one has node %.64s. It confirms no more messages. "  \
    "To rejoin: export its mailboxes, stop it, set 'cluster.join', empty its data folder, start it, and "    \
    "import"

#define TEXT_CANNOT_FINISH "the upgrade cannot be finished: "

struct controller;

/* ---- connections ---- */

enum link_kind { LINK_NEW, LINK_CONTROLLER, LINK_SHARD, LINK_GATEWAY };

/* A link; embedded in the struct of the host. */
struct controller_link {
    struct controller *controller;
    struct link *link; /* shards: NULL while disconnected */
    enum link_kind kind;
    bool remote;               /* to or from the cluster port */
    uint64_t id;               /* unique within the process */
    struct peer *peer;         /* LINK_CONTROLLER */
    bool asked, answered;      /* LINK_CONTROLLER: see rollback_check.c */
    bool set_back;             /* likewise */
    struct replica_set voters; /* the same: of the peer's log, since this entry; 0: not told */
    uint64_t voters_index;
    struct shard_peer *shard; /* LINK_SHARD */
    unsigned index;           /* LINK_GATEWAY: among those of the node */
    /* The gateway and own shards: metadata indexes of the exchanges that were sent, and that are in use. */
    uint64_t exchanges_sent, exchanges_used;
    usec_t confirm_by;
    usec_t serves_until; /* LINK_GATEWAY: see Applied */
    bool returned_lease; /* the same */
    usec_t
        unreached_until; /* end of a lease that an own shard had when its link ended; 0: it has confirmed */
    uint64_t table_version; /* of the exchanges, as sent to them */
    uint64_t users_version; /* as sent to a gateway */
    struct controller_link *next, *previous;
};
#define LINKS_EACH(c, l)                                                                                     \
    for (struct controller_link *l = (c)->links, *l##_next; l && (l##_next = l->next, true); l = l##_next)

typedef void controller_handler(struct controller_link *from, const void *message, struct body *body);

/* A controller's description of its node, sent on every link to another controller. */
struct introduction {
    struct node_info node;
    bool empty; /* its data folder: the node was never in a cluster */
    bool join;  /* it wants to join the cluster */
    uint64_t cluster_id;
    uint32_t level;    /* lowest of its controller and shards; 0: not received since it connected */
    uint64_t number;   /* rises with each introduction since its controller started */
    usec_t trial_ends; /* by the receiver's clock */
    bool old_amqp;     /* see forming_has_old_amqp */
    char refusal[ERR_DETAIL_BYTES]; /* why the receiver cannot join; "": no reason is known */
};

/* Another controller, known by name (from the configuration or the metadata). */
struct peer {
    struct controller *controller;
    char name[NODE_NAME_BYTES_MAX + NODE_ADDRESS_BYTES_MAX +
              1];                             /* for cluster.join: the address, until the name is known */
    char address[NODE_ADDRESS_BYTES_MAX + 1]; /* where to dial it; "": do not dial */
    char
        avoided[NODE_ADDRESS_BYTES_MAX + 1]; /* where the cluster of this node's original answers (moves.h) */
    member_t member;                         /* 0: not known yet */
    uint64_t instance;            /* of its process; differs for a process that runs on a copy of its data */
    struct controller_link *link; /* the newest link that has completed HELLO; NULL: down */
    usec_t heard_at;              /* when its last frame arrived */
    usec_t round_trip;            /* smoothed */
    usec_t replied_at;            /* when this node last replied to its heartbeat */
    usec_t clock_offset;          /* its wall clock is ahead by at least this; negative: behind */
    struct remote_clock clock;    /* from its heartbeats */
    usec_t caught_up_at;          /* when it last asked to catch up, which renews its lease (leases.c) */
    uint64_t no_lease_after;      /* the highest of its heartbeats */
    uint64_t starts;              /* the highest that a link of this member has named */
    bool clock_reported, stall_reported;
    usec_t foreign_until; /* it has just introduced itself with the id of another cluster */
    usec_t refused_at;    /* when its port last refused a connection; 0: never */
    bool reaches_us;      /* it is connected to this node's shards */
    bool behind;          /* see Heartbeat */
    bool refusal_sent;    /* in this node's latest introduction */
    bool broke_off;       /* its port refuses, and no silence came before that (node_runs.h) */
    bool introduced;
    struct introduction introduction;
    usec_t objects_until; /* it has just declined to promise the generation of this node */
    struct proposal_transfer proposal;
    struct marks_seen marks_seen;
    struct peer_sickness sickness;
    struct whereabouts whereabouts;
    uint64_t applied;         /* index of the metadata that it has applied */
    Mr__Heartbeat *heartbeat; /* the last one received */
    struct dialer *dialer;    /* owned by the host, as the next three */
    struct controller_link *dialled;
    bool is_displaced; /* another node has answered in its place, so HELLO only asks who is there */
    bool
        is_expected; /* it has just answered at the address of this attempt, which needs no proof (moves.h) */
    struct peer *next;
};

/* A shard of any node. The controller dials it. */
struct shard_peer {
    struct controller_link link;
    uint32_t node; /* id in the metadata; 0: this node */
    unsigned index;
    bool own;
    member_t member; /* from the metadata; for own shards, from WELCOME */
    uint32_t level;  /* release level of the latest link; 0: never connected */
    struct shard_pings pings;
    bool reached_elsewhere;                /* this node misses the shard, but another does not (reach.h) */
    char url[320];                         /* where to dial it; "": do not dial */
    char numeric_address[LINK_PEER_BYTES]; /* of the latest link; "": the same as in url */
    struct outbox seals;                   /* sent at the end of the turn */
    uint64_t *records;                     /* partitions whose records are sent at the end of the turn */
    size_t records_count, records_capacity;
    uint64_t *behind; /* own shards: partitions whose replicas have not caught up */
    size_t behind_count;
    struct shard_inventory inventory;
    Mr__CopiesState copies; /* own shards: the latest report */
    bool behind_known;      /* the list has arrived on this link */
    uint64_t stored_seen;   /* stored.c: the number of its latest report on this link */
    bool has_sums;          /* stored.c: it has got all limits on this link */
    bool refusal_wanted;    /* `control` waits for the next one */
    bool has_ended; /* own shards: the supervisor has reported the end of the last one that was linked */
    struct dialer *dialer; /* owned by the host */
    struct shard_peer *next;
};

/* ---- administration ---- */

enum request_from { FROM_GATEWAY, FROM_CONTROLLER, FROM_SELF };

/* The requester, and how long its request may take. */
struct request_terms {
    enum request_from from;
    uint64_t link;     /* id of the link that it came from */
    uint64_t number;   /* the requester's */
    usec_t timeout;    /* for the reply, from now; <= 0: ten seconds */
    usec_t expires;    /* it must not begin later (wire/requests.h); 0: until the timeout */
    uint64_t id;       /* the same in all copies; 0: none */
    bool renews;       /* it catches up to renew a lease, and nobody waits for it */
    bool in_force;     /* it catches up, and waits until no lease is older than the exchanges */
    bool accepts_loss; /* of a drain or a removal */
    bool more_follow;  /* of a policy: see PolicyChange in client.proto */
};

/* ---- the host ---- */

/* Calls that the host provides. */
struct controller_calls {
    usec_t (*now)(void *host);  /* CLOCK_BOOTTIME; constant during an event */
    usec_t (*wall)(void *host); /* CLOCK_REALTIME */
    void (*say)(void *host, const struct log_entry *e);
    /* End the process at once: it must not continue, and only an operator can help. */
    void (*give_up)(void *host, const char *why);
    /* Record the cluster's release level, so that earlier releases do not start on this data folder. */
    void (*level)(void *host, uint32_t level);
    /* Record controller.superseded for the next start. */
    void (*superseded)(void *host, const char *peer);
    /* Dial p->address or s->url from now on, but keep an open link. "": close the link and stop dialling. */
    void (*dial)(void *host, struct peer *p);
    void (*dial_shard)(void *host, struct shard_peer *s);
    /* Make one attempt at this address now. False: the peer is not dialled, or a dialled link is open. */
    bool (*dial_once)(void *host, struct peer *p, const char *address);
    /* Add the states of this node's processes as message parts. Their texts are valid until the next call. */
    void (*processes)(void *host, Mr__Heartbeat *m);
    /* Handle a request to this node. Reply with controller_respond, now or later. */
    void (*serve)(void *host, struct controller_link *from, uint64_t number, const Mr__Request *m);
    /* May be NULL: before each effect of the replica; after each change of the metadata. */
    void (*effect)(void *host, const struct replica_effect *e);
    void (*changed)(void *host, const struct metadata_changes *changes);
};

/* ---- state ---- */

/* A proposal of `control` that is not committed yet. */
struct control_proposal {
    uint64_t index;
    uint64_t tag;
    struct control_proposal *next;
};

/* The host sets the fields of the first block before it calls any function. */
struct controller {
    const struct controller_calls *calls;
    void *host;
    const struct config *config;
    const struct key_texts *keys; /* NULL: without TLS */
    uint64_t instance;            /* start time of this process; differs for a copy of the node */
    uint64_t run;                 /* of the node (node_runs.h); 0: not known */
    uint32_t level;               /* release level of this binary */
    uint64_t checkpoint_entries;  /* log entries from one checkpoint to the next */
    usec_t cool, settle;          /* for placement; 0: the defaults of cluster/control/control.h */
    uint64_t control_seed;
    struct rng rng;
    /* The node that has shown this one to be in a second cluster or an old generation; "": none has. */
    char superseded[NODE_NAME_BYTES_MAX + 1];
    /* May be NULL. Called after each entry, with its command if it has one, and when this node starts to
     * lead. */
    void (*applied)(void *host, const struct body *command);

    bool stopping;
    struct message_part *parts;    /* of the message that is about to be sent */
    struct controller_link *links; /* to controllers and the gateway */
    uint64_t last_link;            /* id of the newest link */

    /* the metadata group */
    struct rlogs logs;
    member_t self;
    uint32_t level_recorded; /* the cluster's release level that the host has recorded */
    bool empty;              /* the journal was empty at startup, and nothing has been applied since */
    struct rlog *log;
    struct replica *replica; /* of the log */
    struct replica_effects replica_effects;
    struct election *election;
    struct election_effects election_effects;
    struct metadata *metadata;
    struct metadata_changes changes;
    struct detector *detector;
    struct detector_changes detected;
    struct control *control;
    struct control_effects control_effects;
    bool running; /* inside group_run */
    bool leads; /* the replica is an active leader, so control runs, unless the metadata await their migration
                 */
    usec_t hand_over_at, seek_at;
    usec_t resigns_at;    /* because it leads, and cannot read its log; 0: never */
    bool caught_up;       /* the metadata has caught up with the leader's commit index since startup */
    bool serial_waits;    /* a serial request waits for the one before it */
    uint64_t users_saved; /* their version at the last checkpoint that was written for them */
    usec_t users_save_at; /* the next checkpoint for them is written no earlier */
    bool set_back;        /* as last sent to the other controllers */
    usec_t mark_aged_at;  /* see rollback_check.c */
    uint32_t old_level;   /* see forming_old_level */
    bool members_changed; /* own shards need the member list: a shard has returned or has a new address */
    struct control_proposal *proposals, *proposals_last;

    /* other nodes */
    bool form_proposed;
    usec_t name_taken_since, name_taken_at; /* first and last refusal of this node's name, in a row */
    bool introduced;        /* all connected controllers have this node's current introduction */
    uint64_t introductions; /* sent so far */
    uint64_t applied_sent;  /* metadata index in the last heartbeats */
    uint64_t heartbeats;    /* sent so far */
    bool beat_wanted;       /* send heartbeats at the end of this turn */
    usec_t paced_at;        /* see shards_pace_policies */
    usec_t round_trip;      /* to the most distant controller */
    usec_t beat_due;        /* the next heartbeats to controllers */
    usec_t worked_at;       /* the latest change of the metadata, or report of a shard's work */
    struct peer *peers;
    struct shard_peer *shards;
    struct pending_request *requests;
    uint64_t next_request;

    /* the gateway's map */
    bool map_changed;           /* the state of a node or shard, or a shard's address */
    bool map_confirmed;         /* last value sent to the gateway */
    uint64_t exchanges_changed; /* metadata index of the first change that is not sent yet; 0: none */
    bool exchanges_differ;      /* these changes include exchanges or bindings */
    bool settings_differ;       /* they include settings or subscriptions of a mailbox */
    struct exchange_news news;  /* their edits of the table */

    /* leases.c */
    usec_t lease_until, lease_renew_at; /* of this node's table of exchanges */
    usec_t inherited_until;             /* leases from an earlier process may last so long */
    usec_t orphaned_until;              /* the same for the clients of a gateway that has gone */
    uint64_t leases_index;              /* see leases_index() */
    uint64_t routes_index;              /* of the latest change of exchanges, or deletion of a mailbox */
    uint64_t no_lease_after;            /* see Heartbeat */
    usec_t led_since;
    uint64_t control_epoch;     /* this node leads that epoch, and its control has not started yet; 0: none */
    unsigned returned_gateways; /* a bit for each index whose gateway has returned its lease */
    bool lease_returned;        /* this process takes no further lease */
    uint64_t return_epoch;      /* see LeaseReturn */

    struct sites_state sites;
    struct fence fence;
    struct moves moves;
    struct promotion promotion;
    struct readiness readiness;
    struct node_runs runs;
    struct safe_point safe_point;
    struct sickness sickness;
    struct stored_sums stored;

    /* forming.c */
    uint32_t
        folder_level; /* recorded in the data folder at the start; the host sets it before the first event */
    struct {
        char node[NODE_ADDRESS_BYTES_MAX + 1]; /* "": none */
        usec_t ends;
    } too_old; /* a node below LEVEL_OLDEST was met, and this node ends then unless the data have risen */

    /* second_cluster.c */
    bool claimed; /* a cluster has dialled this node as its member, so it founds none */

    /* trial.c */
    usec_t trial_ends; /* of this node; the host sets it before the first event */
    bool trial_seen, trial_reported;

    /* warnings.c */
    usec_t survey_at;
    uint64_t survey_index;
    bool removal_reported;
    uint64_t streams_reported; /* how many kept their own retention at the last survey, */

    /* node_events.c */
    struct node_seen *seen; /* by node id - 1 */
    size_t seen_count, seen_capacity;
    usec_t leader_heard_at;
    bool leaderless_reported; /* the loss of the leader was reported */
};

#define PEERS_EACH(c, p)  for (struct peer *p = (c)->peers; p; p = p->next)
#define SHARDS_EACH(c, s) for (struct shard_peer *s = (c)->shards; s; s = s->next)

static inline usec_t controller_now(const struct controller *c) {
    return c->calls->now(c->host);
}

#endif
