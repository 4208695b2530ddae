// SPDX-License-Identifier: Apache-2.0
/*
 * The deterministic simulator: a whole cluster in one thread and in virtual time. The gateways, shards and
 * controllers run the broker's own code. Their environment is simulated: network (network.c), disks
 * (mem_disk.h), clocks (world.c), supervisor (roles.c) and clients.
 *
 * The seed determines the whole run: events are ordered by (time, number), and all random numbers come from
 * the generators in struct sim.
 */
#ifndef MAILROOM_SIM_H
#define MAILROOM_SIM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/rng.h"
#include "base/units.h"
#include "cluster/control/control.h"
#include "cluster/liveness/election.h"
#include "counts.h"
#include "journal/journal.h"
#include "mailbox/mailbox.h"
#include "mem_disk.h"
#include "proto/frames.h"
#include "replica/replica.h"
#include "shard/core/partition/partition.h"
#include "supervisor/trial_file.h"

enum {
    SIM_NODES_MAX = 129,
    SIM_SHARDS_MAX = 2, /* per node */
    SIM_MAILBOXES_MAX = 8,
    SIM_PARTITIONS_MAX = 32, /* used by clients, in all mailboxes together; their ids start at 1 */
    SIM_TENANT_PARTITIONS = 8, /* further ids, for tenants.c */
    SIM_ASIDE_PARTITIONS = 3 * SIM_MAILBOXES_MAX, /* and for asides */
    SIM_IDS_MAX = SIM_PARTITIONS_MAX + SIM_TENANT_PARTITIONS + SIM_ASIDE_PARTITIONS,
    SIM_SUBSCRIPTIONS_MAX = 3,
    SIM_KEYS = 8, /* the publishers draw the keys "a", "b" and so on */
    SIM_PUBLISHERS_MAX = 8,
    SIM_CONSUMERS_MAX = 24,
    SIM_NAME_BYTES = 24
};

enum { SIM_LASTING_MEMORY_BYTES = 2 << 20 }; /* limits.memory for the shards of that theme */
enum { SIM_TIMEOUT_FACTOR_MAX = 8 };         /* see swarm.timeouts_differ */
enum { SIM_PORT_CLIENT = 7400, SIM_PORT_CLUSTER = 7410 }; /* the shards of a node use the next ports */
#define SIM_HOST "10.0.0.%u"                              /* the first node has number 1 */

#define SIM_WALL_START ((usec_t)1700000000 * USEC_S)

struct child;
struct controller_process;
struct gateway_process;
struct kept;
struct ledger;
struct link;
struct listener;
struct loop;
struct process;
struct script;
struct shard_process;
struct sim;
struct stream;

/* The result of a seed. The child process writes it, the parent reads it (main.c). */
struct sim_result {
    uint64_t seed;
    uint64_t trace; /* hash of all events; the same seed must give the same value */
    usec_t simulated;
    uint64_t events;
    uint64_t published, receipted, delivered, settled;
    uint64_t counts[SIM_COUNTS];
    bool failed;
    char text[400];
};

/* ---- events ---- */

struct event {
    usec_t at;
    uint64_t number;
    void (*fire)(struct sim *s, struct event *e);
    void (*drop)(struct event *e); /* called if the process ends before the event; may be NULL */
    struct process *process;       /* NULL: the event belongs to no process */
    uint64_t incarnation;
    void *ptr;
    uint64_t a, b;
};

/* ---- processes ---- */

enum process_kind { PROCESS_CONTROLLER, PROCESS_SHARD, PROCESS_GATEWAY };

enum { SIM_JUDGED_OFFERS = 256 };

struct process {
    struct sim *sim;
    int id;
    enum process_kind kind;
    int node, index;
    char name[SIM_NAME_BYTES];
    bool up, restarting;
    uint32_t level;      /* release level of its binary */
    bool is_too_old;     /* it has stopped because its release is too old */
    bool finished;       /* it has stopped after a stop request */
    uint64_t restart;    /* number of the last scheduled restart; earlier ones are ignored */
    usec_t frozen_until; /* in simulated time */
    uint64_t incarnation;
    struct loop *loop;
    struct child *child; /* its connection to the supervisor */

    /* journal and disk (not for gateways) */
    struct mem_disk *disk;
    struct journal *journal;
    member_t self, self_before; /* member ids: of its disk, and of the disk before that */
    usec_t replaced_at;         /* when the new disk was first used */
    usec_t down_at;             /* when it last ended; 0: never */
    uint64_t starts;
    struct journal_job *queued, *running;
    bool syncing; /* data is written but not yet synced */
    uint64_t synced_ticket, written_ticket, syncs_begun, syncs_done;
    bool synced_posted, written_posted, storage_failed;
    usec_t stalled_until;   /* its disk completes nothing before */
    usec_t reads_hang_until;
    bool set_back;          /* its disk was, at any time before */
    usec_t copied_at;       /* when it last wrote a batch that it had missed */
    usec_t damaged_at;      /* when a fault last damaged bytes of its disk; 0: never */
    bool has_hidden_damage; /* its next start may miss identifiers or promises */
    bool had_lost_writes;   /* at any time: a power failure, a dropped volume or a failed write */
    bool runs_jobs;         /* of its journal, at this moment */
    bool job_failed;        /* its unsynced writes are lost when it ends */
    bool had_hidden_damage; /* at any time, on this disk */
    usec_t deposed_since;   /* by its clock: a controller leads although a newer epoch is active; 0: no */

    union { /* depends on `kind` */
        struct shard_process *shard;
        struct controller_process *controller;
        struct gateway_process *gateway;
    };
    uint64_t reclaimed; /* deleted journal segments that are counted already */
    uint64_t shared_writes, shared_moves; /* likewise */
    uint64_t memory_taken_in; /* its incarnation + 1, if that has no memory left */
    uint64_t judged_offers[SIM_JUDGED_OFFERS]; /* by partition; see space_check_copy */
    struct holding *holdings; /* check_copies.c */
    struct log_inventory *inventories; /* by partition; see damage.h */
};

struct node {
    char name[SIM_NAME_BYTES];
    const char *site; /* NULL: none */
    bool on;
    bool lost;               /* it stays off until node_return */
    bool gone;               /* the same until aftermath_repair */
    usec_t reads_fail_until;
    usec_t drained_until;    /* at the latest */
    int joins_at;            /* the node that its `join` names */
    bool being_removed;      /* by an operator; false again when it returns as a new node */
    bool left_behind;        /* it was being removed, and unreachable, when a new level was proposed */
    bool joins, joined;      /* it is not in `initial`: it starts later and joins; it has joined */
    bool removed;            /* at any time before */
    uint32_t level;          /* installed release; its processes start with it */
    uint32_t recorded_level; /* release level in the data folder */
    struct trial_note trial; /* in the data folder */
    bool replacing;          /* some processes still run another release */
    bool downgraded;         /* at any time before, or it joined with an earlier release */
    bool too_old;            /* a process has stopped because its release is too old */
    int stopping_process;    /* id + 1 of the process that is stopping; 0: none */
    usec_t stop_deadline;
    uint64_t ended_runs; /* by a kill of the whole node, or a loss of power */
    uint64_t disk_bytes;    /* for all its shards; 0: unlimited */
    uint64_t foreign_bytes; /* the part of the disk that another program has taken */
    usec_t copy_refused_at; /* when a replica last had no room for its copy; 0: never */
    uint64_t relayed_bytes;  /* sent to other nodes, on the links between gateways and shards */
    uint64_t received_bytes; /* in the bodies of appends and chunks, by its shards */
    unsigned host;           /* for SIM_HOST; 0: it has never moved */
    unsigned stale_host;     /* where its name leads until name_follows_at */
    usec_t name_follows_at;
    uint64_t boots;
    usec_t boot_offset; /* CLOCK_BOOTTIME = simulated time + this */
    usec_t wall_offset; /* wall clock = simulated time + SIM_WALL_START + this */
    int64_t drift_ppm;  /* both clocks run faster by so many millionths */
};

/* The connections that a network cut affects: all; between shards; between controllers and shards; between
 * gateways and others; all, until sites.c or splits.c repairs the link. */
enum sim_cut { CUT_ALL, CUT_SHARDS, CUT_ORDERS, CUT_CLIENTS, CUT_LASTING, CUTS };

/* Faults of the seed's theme are frequent, others are rare. So each rare branch is reached by many seeds. */
#define SIM_THEMES(X)                                                                                        \
    X(mixed)     /* all kinds of faults */                                                                   \
    X(processes) /* processes crash */                                                                       \
    X(disks)     /* I/O errors, full disks, flipped bits, replaced disks */                                  \
    X(members)   /* drained nodes, replaced disks, long outages, moved replicas */                           \
    X(clocks)    /* clock jumps, suspended processes, a suspended cluster */                                 \
    X(elections) /* controllers crash or lose connections */                                                 \
    X(segments)  /* small segments and large payloads: deletion, checkpoints, old logs */                    \
    X(network)   /* lost, duplicated and delayed frames, unstable links */                                   \
    X(leases)    /* leaders that are cut off together with some of their consumers */                        \
    X(damage)    /* disks are damaged or unreadable, and shards crash */                                     \
    X(leaders)   /* leaders change often, and replicas cannot reach each other */                            \
    X(sets)      /* replicas move while both the old and the new set have failures */                        \
    X(clients)   /* mailbox limits, leases, dead letters */                                                  \
    X(mailboxes) /* mailboxes and subscriptions are created, changed, purged, deleted */                     \
    X(partial)   /* stalled disks, slow and narrow paths, full memory */                                     \
    X(restores)  /* the disks of one node are set back to a copy */                                          \
    X(jobs)      /* delays, priorities, expiry, ids, routed dead letters, owners (jobs.h) */                 \
    X(big)       /* more clients and a longer run, all kinds of faults */                                    \
    /* the following ones run a script (scripts.c) */                                                        \
    X(lasting)      /* one failure lasts, and work must go on meanwhile (lasting.c) */                       \
    X(catch_up)     /* a follower returns over a narrow path while publishers go on (catch_up.c) */          \
    X(figure8)      /* an entry of an older epoch reaches a majority (Raft paper, figure 8) */               \
    X(two_sets)     /* replicas move; only some of both sets receive entries, and these crash */             \
    X(late_fence)   /* a replaced leader reaches replicas that have promised a newer epoch */                \
    X(voter_goes)   /* a node is removed while another one is down */                                        \
    X(stale_record) /* a leader fails before the record with the new replicas is committed */                \
    X(forgetful)    /* a replica promises a newer epoch, and its disk loses the promise */                   \
    X(returns)      /* a node returns to a history that takes most of its disk (returns.c) */                \
    X(sick)         /* a node loses packets, starves or flaps, or only looks so (sick.c) */                  \
    X(crashes)      /* a machine or a partition crashes shards again and again (crashes.c) */                \
    X(detours)      /* dead letters meet a broken path (detours.c) */                                        \
    X(twins)        /* copies of nodes run beside their originals (twins.c) */ \
    X(addresses)    /* nodes get each other's addresses, and names follow late (addresses.c) */              \
    X(sites)        /* a standby site (sites.h); this theme and the next ones only with --theme */           \
    X(workers)      /* bad jobs and bad workers beside good ones (workers.h) */                              \
    X(late_attach)  /* an Attach reaches a leader of a later epoch, after its consumer has ended */

enum theme {
#define X(name) THEME_##name,
    SIM_THEMES(X)
#undef X
        THEMES
};

/* The parameters of a seed. A fault rate is the mean time between two faults; 0: off. */
struct swarm {
    bool seeds_are_names, advertises_names;
    int seeds_in_join; /* so many of the first nodes are in each node's `join`, in place of `initial` */
    enum theme theme;
    int boxes_max, partitions_max, publishers_more; /* see clients_draw.c */
    usec_t publish_min, publish_max;                /* between two batches of a publisher */
    bool fanouts;                                   /* see fanouts.h */
    unsigned large_payloads;                        /* share, of 10000 */
    uint32_t payload_bytes;                         /* box0 gets pairs of messages of this size; 0: any */
    size_t append_entries;                          /* limit for one append; 0: the default */
    usec_t outage_max;                              /* longest outage of links, power and processes */
    usec_t cool, settle;                            /* delays of the placement (cluster/control/control.h) */
    usec_t delay_min, delay_max;                    /* network latency */
    unsigned slow_percent;                          /* share of messages with a latency up to slow_max */
    usec_t slow_max;
    usec_t sync_min, sync_max;
    unsigned lost, duplicated, delayed; /* share of affected frames between replicas, of 10000 */
    usec_t interval[SIM_COUNTS];        /* time between two faults, by kind */
    usec_t faults_duration;             /* how long faults are injected */
    usec_t offers_repeat_after;         /* small chunks, such as lists, arrive again so much later; 0: never */
    bool prompt_network; /* a cut resets its connections soon, and no back-off follows a repair */
    bool copies;         /* see copies.c */
    bool merges;         /* retained batches are merged, although memory is ample */
    bool short_logs;     /* see copies_shorten_log */
    bool clocks_differ;
    bool timeouts_differ; /* each start of a shard draws its failure timeout */
    uint32_t older_level; /* older release level that some nodes start with; 0: all nodes have the newest */
    usec_t upgrade_trial;
    bool all_go_back;     /* after the faults, which the trial outlasts */
    bool stays_mixed;     /* at the end, some nodes still have the older level */
    bool replicated;      /* each mailbox has at least three replicas, and none has durability written */
    bool spares_no_copy;  /* see damage_all_copies */
    bool scrubs;
    bool reads_cold;      /* shards have no cache, so they meet the damage */
};

/* A bottleneck that several paths share. Their frames pass it strictly in order. */
enum sim_queue { QUEUE_NONE, QUEUE_OUT, QUEUE_BACK, SIM_QUEUES };

/* The network from one node to another. */
struct sim_path {
    uint64_t bytes_per_s;   /* shared by all connections; 0: unlimited */
    usec_t latency;         /* added */
    size_t frame_bytes_max; /* a larger frame blocks its connection, as a wrong MTU does; 0: any */
    unsigned packets_lost;  /* of 10000; TCP sends them again after its timeout */
    enum sim_queue queue;   /* then bytes_per_s is the rate of that queue */
};

struct sim {
    uint64_t seed;
    struct rng rng;  /* for network, disks and faults */
    struct rng work; /* for publishers and consumers */
    struct rng releases;
    struct rng story; /* for the episodes of the theme `sites`, so that they outlast changes of the broker */
    uint32_t level;       /* committed by the metadata group */
    usec_t now;
    bool tracing;
    bool faults_started; /* the cluster has formed; faults may start */
    bool faults_over;    /* no more faults; the cluster must recover */
    bool publishers_paused;
    usec_t resumed_at;       /* when the whole cluster was last resumed; earlier leases have expired */
    usec_t suspended;        /* for how long, in all: the true time is `now` plus this */
    struct sim_clocks *clocks;
    bool publishers_stopped; /* publishers create no new batches */
    uint64_t next_event, next_stream, next_instance, next_request;
    struct event *heap;
    size_t heap_count, heap_capacity;
    /* allocated by world_make() */
    struct node *nodes;
    int nodes_count, shards_per_node;
    struct process *processes;
    int processes_count;
    uint64_t partitions_max; /* highest partition id */
    int gateways_count;      /* only the first nodes have a gateway */
    bool **cut[CUTS];        /* [from node][to node] */
    struct sim_path paths[SIM_NODES_MAX][SIM_NODES_MAX];
    usec_t path_free_at[SIM_NODES_MAX][SIM_NODES_MAX];
    usec_t queue_free_at[SIM_QUEUES];
    struct stream *streams;
    struct listener *listeners;
    struct loop *clients_loop;
    struct swarm swarm;
    uint32_t segment_bytes;
    uint64_t checkpoint_entries; /* between two checkpoints; 0: a small default */
    usec_t failure_timeout, rebuild_grace;
    void (*on_event)(struct sim *s, struct process *p, struct event *e); /* instead of fire; may be NULL */
    uint64_t frames[FRAME_TYPES];                                        /* sent, by type */
    uint64_t append_bytes;                                               /* of the APPENDS that were carried */
    uint64_t committed_bytes;                                            /* in the entries of all partitions */
    uint64_t pumps;                                                      /* of all partitions */
    struct clients *clients;
    struct checker *checker;
    struct branches *branches; /* NULL: not counted */
    struct power *power;       /* NULL: no node has lost power yet */
    struct kept *kept;         /* NULL: no replica has confirmed anything yet */
    struct script *script;     /* NULL: the theme has no script */
    struct lasting *lasting;
    struct feed *feeds; /* feeding.c */
    struct sick *sick;
    struct sim_crashes *crashes; /* NULL: no partition is blamed for a crash */
    struct orphan *orphans;
    struct beliefs *beliefs;
    uint64_t network_changes;    /* cuts, forgotten connections, changed paths and repairs so far */
    int ambushes_left;           /* ambush.c */
    struct sim_readers *readers; /* NULL: the seed has none */
    struct recurring *recurring; /* NULL: the seed has no recurring jobs */
    struct support *support;     /* NULL: the seed has no support desk */
    struct sites *sites; /* NULL: another theme */
    struct workers *workers; /* likewise */
    bool has_damage;   /* damage.c */
    bool disks_copied; /* set_back.c */
    struct sim_result result, *out;
};

/* ---- world.c: time, events, processes ---- */
/* Allocates nodes, processes and the table of network cuts. They never move in memory. */
void world_make(struct sim *s, int nodes, int shards_per_node, uint64_t partitions);
void world_free(struct sim *s);
struct event *sim_at(struct sim *s, usec_t at, void (*fire)(struct sim *, struct event *));
struct event *sim_at_process(struct process *p, usec_t at, void (*fire)(struct sim *, struct event *));
bool sim_step(struct sim *s); /* runs the next event; false: there is none */
void sim_count(struct sim *s, enum sim_count counter);
void sim_hash(struct sim *s, uint64_t v); /* adds v to the hash of the trace */
void sim_trace(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
_Noreturn void sim_violation(struct sim *s, const char *invariant, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Ends the run of this seed and returns its result to main.c. */
_Noreturn void sim_abort(struct sim *s);
usec_t sim_between(struct rng *r, usec_t low, usec_t high);
bool sim_chance(struct rng *r, unsigned of_10000);

struct sim *sim_world(void);
struct process *sim_running(void); /* the process whose code is running; NULL: none */
/* Switches to the process's clock and release level; NULL: to no process. Returns the previous process. */
struct process *process_enter(struct process *p);
usec_t process_now(const struct process *p);
usec_t process_wall(const struct process *p);
void process_schedule_turn(struct process *p);
void process_start(struct process *p);
/* Ends a process that was asked to stop: cleanly if it has finished. duration 0: it restarts soon. */
void process_exit(struct process *p, const char *reason, usec_t duration);
void process_kill(struct process *p, const char *reason); /* it restarts automatically while its node is on */
void process_free(struct process *p);
void process_freeze(struct process *p, usec_t duration);
void node_power_off(struct sim *s, int node, usec_t duration);
void node_lose(struct sim *s, int node);
void node_return(struct sim *s, int node);
void node_kill(struct sim *s, int node);
void node_stop(struct sim *s, int node); /* stops.c */
uint64_t node_run(const struct sim *s, int node);
uint64_t process_boot(const struct process *p); /* changes with every power failure */
/* The node's processes end, and its volume returns without the unsynced writes. There is no reboot. */
void node_drop_volume(struct sim *s, int node);

struct process *sim_controller(struct sim *s, int node);
struct process *sim_shard(struct sim *s, int node, int index);
struct process *sim_gateway(struct sim *s, int node);
struct process *sim_leading_controller(struct sim *s);

/* ---- wire.c, network.c: links, and the network under them ---- */
void wire_schedule_turn(struct loop *loop);
void wire_update_clock(struct loop *loop);
/* The process has ended: its frames are no longer sent, and its peers learn that the connections are closed.
 * Call wire_free afterwards. */
void wire_down(struct loop *loop);
void wire_free(struct loop *loop);
/* Like link_kill, but the other end notices only after this time. USEC_NEVER: the host has lost power. */
void wire_vanish(struct link *link, usec_t after);
/* The id of the connection between two processes; 0: there is none that is open on both sides. */
uint64_t wire_between(const struct process *a, const struct process *b);
/* True if nothing arrives on it for now, in at least one direction. */
bool wire_is_cut(const struct process *a, const struct process *b);
/* When the last frame arrives that a cut or a slow path has held up on it, in either direction. */
usec_t wire_late_until(const struct process *a, const struct process *b);
void network_reset(struct sim *s, struct process *a, struct process *b);
void network_unplug(struct sim *s, int node); /* call it before the node's processes end */
/* The node's present connections to other nodes carry nothing any more. New ones work. */
void network_forget(struct sim *s, int node);
void network_reset_held_publishes(struct sim *s); /* connections on which a cut holds up a publish */
void network_cut(struct sim *s, enum sim_cut kind, int from, int to, bool cut);
void network_shape(struct sim *s, int from, int to, struct sim_path path);
void network_heal(struct sim *s);

/* ---- roles.c: the supervisor ---- */
void roles_start_scrub(struct sim *s);
void role_start(struct process *p);
void role_end(struct process *p, bool host_gone);
void role_stop(struct process *p); /* requests it to stop; sets p->finished when it has stopped */
bool process_has_events(const struct process *p); /* from the supervisor */
struct process *child_process(const struct child *child);

/* ---- shard.c ---- */
void shard_record_stop(struct process *p);
void shard_synced(struct process *p, uint64_t ticket);
void shard_written(struct process *p, uint64_t ticket);
void shard_configure(struct process *p); /* sets the parameters of the seed and the hooks of the checker */
const struct rlogs *shard_logs(const struct process *p);
struct partition *shard_partition(struct process *p, uint64_t id);
bool shard_delivery_waits(struct process *p, uint64_t id); /* for a read or for the leader lease */
const struct replica_record *shard_record(struct process *p, uint64_t id);

/* ---- controller.c ---- */
void controller_synced(struct process *p, uint64_t ticket);
void controller_check_deposed(struct process *p); /* after each of its turns */
bool controller_leads(const struct process *p);
/* True if m votes in the metadata group, or if a change of the voters is not yet committed. */
bool controller_voter(const struct process *p, member_t m);
const struct replica_set *controller_voters(const struct process *p); /* committed or not */
bool controller_all_applied(const struct process *p); /* it has applied its whole log */
bool controller_is_whole(const struct process *p);    /* its log is undamaged, and all its bytes are good */
bool controller_has_caught_up(const struct process *p);
bool controller_reaches(struct process *p, int node); /* it has a link to that node's controller */
bool controller_expects_lease(struct process *p, int node); /* of a node that stands by since a switch */
const struct metadata *controller_metadata(const struct process *p);
/* Sends an administration request to a random controller; to p, if that one is not available. */
void controller_request(struct process *p, struct command *command);

/* ---- clients.c ---- */
void clients_make(struct sim *s);
void clients_start(struct sim *s);
bool clients_done(struct sim *s, char *reason, size_t size);
void clients_kill_consumer(struct sim *s);
void clients_unplug_consumer(struct sim *s); /* its host loses power */
void clients_raise_credit(struct sim *s);   /* of a random consumer */
void clients_move_consumer(struct sim *s);  /* to another gateway; the old one notices it later */
void clients_disconnect_all(struct sim *s); /* closes the connections of all clients */
void clients_free(struct sim *s);

/* ---- credit.c ---- */
bool credit_returned(struct sim *s, char *reason, size_t size); /* checked when no messages are left */
/* The gateway's table of exchanges, and when its lease ends. */
const struct exchanges *gateway_table(const struct process *p, usec_t *until);

/* ---- check.c: the invariants ---- */
struct checker *checker_new(struct sim *s);
void checker_free(struct checker *c);
void checker_state(struct process *p, uint64_t partition, uint64_t index, struct encoder *e);
void checker_write(struct process *p, uint64_t partition, const struct entry *e);
void checker_apply(struct process *p, uint64_t partition, const struct entry *e);
/* Called before the partition applies the entry. With durability none, the index is 0. */
void checker_partition_apply(struct process *p, struct partition *at, const struct entry *entry);
void checker_leading(struct process *p, uint64_t partition, uint64_t epoch);
void checker_asks_for_relay(struct process *p, uint64_t partition, uint64_t epoch, member_t relay, uint64_t commit);
/* Whether the epoch's leader has asked this member to feed learners, and has committed up to this index. */
bool checker_relays(struct process *p, uint64_t partition, uint64_t epoch, member_t member, uint64_t index);
void checker_sends(struct process *p, uint64_t partition, uint64_t epoch);
void checker_active(struct process *p, uint64_t partition, uint64_t epoch, uint64_t applied);
void checker_delivery_left(struct process *p, uint64_t partition, const char *subscription, uint64_t epoch,
                           uint64_t first, uint32_t count);
void checker_deliver(struct process *p, uint64_t partition, const struct mailbox_effect *e);
void checker_active_consumer(struct process *p, uint64_t partition, const struct mailbox_effect *e);
/* The active consumer of an exclusive mailbox, and when it was chosen. partition: the first of the mailbox.
 */
usec_t checker_active_since(struct sim *s, uint64_t partition, int subscription, struct consumer_id *out);
void checker_turn(struct process *p, struct partition *partition);
/* Called by the clients. */
/* waits: the publisher waits for this receipt. */
void checker_receipt(struct sim *s, uint64_t partition, int publisher, unsigned generation, uint64_t sequence,
                     uint64_t base_offset, bool waits);
/* Messages of one batch. */
struct delivery {
    uint64_t partition, first_offset, epoch;
    uint32_t count, number;
    const struct body *run;
};
void checker_received(struct sim *s, int subscription, int consumer, const struct delivery *d);
/* When the leader sent this delivery, in simulated time; 0: it has sent the message again since then. */
usec_t checker_sent_at(struct sim *s, int subscription, const struct delivery *d, uint64_t offset);
/* The process that led this epoch, or NULL. */
struct process *checker_leader(struct sim *s, uint64_t partition, uint64_t epoch);
void checker_settle_result(struct sim *s, uint64_t partition, int subscription, int consumer, uint64_t offset,
                           const struct mailbox_settlement *item, enum settle_result result);
bool checker_receipted_all_delivered(struct sim *s, char *reason, size_t size);
void checker_dead_letters(struct sim *s);
struct partition *checker_leading_copy(struct sim *s, uint64_t partition); /* NULL: it has no leader */
void checker_subscription_deleted(struct sim *s, uint64_t partition, int subscription);

/* ---- choice.c ---- */
const struct ledger *ledger_of(const struct partition *at);
/* check_merged.c. stamp: the time at which the message was first stored. */
void merged_check_delivery(struct process *leader, uint64_t partition, uint64_t offset, int64_t stamp);
/* Partition 0 tells its choice again after each attach. True: its leader first needs a majority, or is new
 * and waits for the earlier consumers. */
bool choice_must_be_awaited(struct process *leader, uint64_t partition, const char *subscription,
                            const struct consumer_id *id);

/* ---- orphans.c: the invariant `released` ---- */
void orphans_start(struct sim *s);
bool orphans_is_attached(const struct partition *at, const struct consumer_id *id);
void orphans_free(struct sim *s);

/* ---- records.c: each record must follow from the previous one ---- */
void records_changed(struct process *p, const struct metadata *m, const struct metadata_changes *changes);

/* ---- branches.c: counts rarely taken branches ---- */
void branches_make(struct sim *s);
void branches_free(struct sim *s);
void branches_record(struct sim *s, uint64_t partition, const struct replica_record *new); /* committed */
void branches_chunk(struct sim *s, int to, uint64_t partition, uint64_t number, uint64_t base_index,
                    bool last);
void branches_fenced(struct sim *s, int to, uint64_t partition, uint64_t promise);
void branches_entry(struct sim *s, const struct entry *e); /* applied by a replica */
void branches_end(struct sim *s);

/* ---- swarm.c: draws the parameters of a seed ---- */
void swarm_draw(struct sim *s);
void swarm_big(struct swarm *w); /* parameters of the theme `big` */
const char *swarm_theme(const struct sim *s);
const char *swarm_forced(void); /* the theme of all seeds; "": each draws its own */
bool swarm_force(const char *theme);                       /* sets the theme of all seeds; false: unknown */
usec_t swarm_rate(struct sim *s, usec_t low, usec_t high); /* low and high rates are equally likely */

/* ---- releases.c: two releases side by side ---- */
void releases_force(void);          /* all seeds get two releases */
void releases_draw(struct sim *s);  /* after swarm_draw */
void releases_start(struct sim *s); /* before the processes start */
void releases_upgrade(struct sim *s);
void releases_downgrade(struct sim *s);
void releases_too_old(struct process *p, const char *reason);
void releases_proposed(struct process *p, const struct entry *e); /* a command, by the leading controller */
void releases_command(struct process *p, const struct entry *e); /* committed */
void releases_entry(struct process *p, const struct entry *e);   /* written by a partition */
bool releases_settled(struct sim *s, char *reason, size_t size);

/* ---- power.c: durability written ---- */
void power_lost(struct sim *s, struct process *p); /* or its disk failed; call it before the process ends */
void power_repaired(struct process *p, uint64_t partition);
/* True if committed messages may be lost: a majority of the partition's replicas has lost power. */
bool power_may_lose(struct sim *s, uint64_t partition);
bool power_may_lack(struct process *p, uint64_t partition); /* this replica may have lost entries so */
void power_new_epoch(struct sim *s, uint64_t partition);
void power_free(struct sim *s);

/* ---- faults.c ---- */
void faults_start(struct sim *s);
void faults_inject(struct sim *s, enum sim_count kind);
bool faults_partition_recovered(struct sim *s, const struct metadata *m, const struct metadata_partition *p,
                                char *reason, size_t size);
void faults_cut_pair(struct sim *s, int a, int b);   /* cuts the path between two nodes for a while */
void faults_cut_off(struct sim *s, uint64_t nodes); /* the same between these nodes, a bit each, and the rest */
void faults_new_leader(struct process *p); /* a shard has become the leader of a partition */
void faults_stop(struct sim *s);           /* no new faults; the lasting ones stay */
bool faults_settled(struct sim *s, char *reason, size_t size); /* all nodes and replicas have recovered */

/* ---- partial.c, lasting.c, sick.c, catch_up.c, set_back.c: more faults ---- */
void partial_disk_stall(struct sim *s);
void partial_reads_hang(struct sim *s);
void partial_hang_reads_of(struct sim *s, int node, usec_t until);
void partial_slow_path(struct sim *s);
void partial_memory_full(struct sim *s);
void partial_fill_memory(struct process *p);
bool partial_lacks_memory(const struct process *p);
void partial_free_memory(struct process *p);
void space_check_copy(struct process *p, uint64_t partition, uint64_t offer); /* at each reply to a chunk */
void partial_written(struct process *p, struct partition *at, const struct entry *e); /* checks `bounded` */
void lasting_draw(struct sim *s);
void lasting_start(struct sim *s);
void sick_draw(struct sim *s);
void sick_start(struct sim *s);
/* Behind a distant node, each message of an ordered key takes two round trips. True: deliveries go on. */
bool sick_keys_catch_up(struct sim *s);
void catch_up_draw(struct sim *s);
void catch_up_start(struct sim *s);
void set_back_disks(struct sim *s);

/* ---- splits.c: several nodes are cut off together ---- */
void splits_brief(struct sim *s);
void splits_lasting(struct sim *s); /* in some seeds; returns when the network is repaired */

/* ---- ambush.c: faults that are aimed at rare steps ---- */
void ambush_start(struct sim *s);
/* In some seeds, damages a replica of the recovered cluster and attacks its repair. False: not in this one. */
bool ambush_lone_repair(struct sim *s);
void ambush_frame(struct process *from, int to, uint16_t type); /* is being sent to the process `to` */
void ambush_effect(struct process *shard, const struct partition *at, const struct replica_effect *e);

/* ---- mutation.c ---- */
void sim_mutations_list(void);
/* Disables this rule (testing/mutation.h) before the run starts. False: unknown, or not built for mutations. */
bool sim_mutate(const char *name);

/* ---- large.c: node failures in a large cluster ---- */
struct large {
    int nodes;
    uint64_t partitions, seed;
    bool trace;
};
/* Prints the measurements. False: a limit was exceeded. A violated invariant ends in sim_failed(). */
bool large_run(const struct large *o, struct sim_result *out);

/* ---- members.c: nodes that join and leave ---- */
void members_form(struct sim *s); /* faults while the cluster forms */
void members_join(struct sim *s);
void members_remove(struct sim *s);
void members_remove_node(struct sim *s, int node);  /* removes this node; it joins again later */
bool members_has_replicas(struct sim *s, int node); /* true if it has any replicas */
void members_replace_disks(struct sim *s, int node);
void members_set_state(struct sim *s, int node, enum node_state state);
bool members_settled(struct sim *s, char *reason, size_t size);

/* ---- run.c ---- */
struct sim *sim_new(uint64_t seed, bool trace, struct sim_result *out);
void sim_add_nodes(struct sim *s); /* creates nodes, processes and the checker */
void sim_begin(struct sim *s);     /* starts all processes and waits until the cluster has formed */
void sim_until(struct sim *s, usec_t until);
void sim_end(struct sim *s); /* returns the result and frees everything */
void sim_run(uint64_t seed, bool trace, struct sim_result *out);

/* ---- main.c ---- */
extern const char *const sim_count_names[]; /* by enum sim_count */
/* An invariant was violated; *out is set. */
_Noreturn void sim_failed(void);

/* ---- clocks.c ---- */
void do_clock_jump(struct sim *s);
void clocks_shard_opened(struct process *p, usec_t steady_offset);
void clocks_applies(struct process *p, const struct partition *at, const struct entry *e);
void clocks_free(struct sim *s);

#endif
