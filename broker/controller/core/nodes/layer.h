// SPDX-License-Identifier: Apache-2.0
/* The other controllers and the shards, and this node's copy of the metadata group. */
#ifndef MAILROOM_CONTROLLER_NODES_LAYER_H
#define MAILROOM_CONTROLLER_NODES_LAYER_H

#include "controller/core/host/layer.h"

/* ---- controllers.c ---- */
/* The metadata has caught up with the leader since startup, and the leader is connected: a mailbox that is
 * not in the metadata does not exist. */
bool controller_confirmed(const struct controller *c);
/* NULL: unknown. */
struct peer *controllers_named(struct controller *c, const char *name);
struct peer *controllers_member(const struct controller *c, member_t m);
const struct peer *controllers_heard_lately(const struct controller *c, member_t m); /* NULL: silent */
/* Whether a new link may represent node `name`. ERR_EXISTS: another live process has that name; send *detail
 * to the new one in a FAIL frame. */
enum err controllers_claim(struct controller *c, const char *name, member_t member, uint64_t instance,
                           struct err_detail *detail);
/* Another controller has sent that FAIL to this node. */
void controllers_name_taken(struct controller *c, const char *text);
/* Counts such a refusal. True: they have gone on for so long that the other process must be alive. */
bool controllers_name_stays_taken(struct controller *c);
/* for the files of this folder */
void controllers_heard(struct controller *c, struct peer *p); /* a frame has arrived */
void controllers_refresh(struct controller *c);               /* watch and dial all known nodes */
void controllers_heard_self(struct controller *c); /* report this process as alive to the failure detector */
/* Set where to dial node `name` (an address from cluster.join, until its name is known). "": do not dial. */
void controllers_set_address(struct controller *c, const char *name, const char *address);
void controllers_try_addresses(struct controller *c); /* try unreachable nodes at other addresses */
bool controllers_any_up(const struct controller *c);
/* The addresses in `join` are to be dialled. */
bool controllers_needs_join(const struct controller *c);
/* Whether node `info` may replace the node of the same name. ERR_EXISTS while the controller in the metadata
 * may be alive: the cluster would lose one of the two. */
enum err controllers_replaceable(struct controller *c, const struct node_info *info,
                                 struct err_detail *detail);
void controllers_free(struct controller *c);
usec_t heartbeat_pause(const struct controller *c); /* between two of them */
/* A controller may connect before the metadata or the configuration names it. */
struct peer *controllers_add(struct controller *c, const char *name);

/* ---- shards.c ---- */
controller_handler on_seal_replies, on_reports, on_schedule_poll, on_pong;
struct shard_peer *shards_find(struct controller *c, uint32_t node, unsigned index, bool own);
/* A shard of this node is running and listens at this url. */
void shards_own_up(struct controller *c, unsigned index, const char *url);
/* The supervisor reports that the shard has died. */
void shards_own_gone(struct controller *c, unsigned index);
void shards_down(struct shard_peer *s);
void shards_refused(struct shard_peer *s);
void shards_dial_now(struct controller *c, member_t member);
/* for the files of this folder */
bool shards_take_link(struct shard_peer *s, struct link *link, member_t member,
                      uint32_t level); /* shards_up */
void shards_heard(struct controller *c, struct shard_peer *s);
/* A shard's address for the map and for own shards, as a message part. Their sandbox cannot resolve host
 * names, so the address is "" until a numeric one is known. */
Mr__MemberAddress *shards_member_address(struct controller *c, const struct metadata_node *n, unsigned index);
/* The subscriptions of a mailbox, as message parts. */
Mr__SubscriptionRecord **shards_subscriptions(struct controller *c, const struct metadata_mailbox *b);
bool shards_own_known(const struct controller *c);
void shards_refresh(struct controller *c);
void shards_send(struct controller *c, const struct control_effect *e);
void shards_changed(struct controller *c, const struct metadata_changes *changes);
/* Deletes the logs of deleted partitions. The metadata list no drops for a standby. */
void shards_sweep(struct shard_peer *s, const Mr__Inventory *m);
void shards_lead(struct controller *c);
void shards_level(struct controller *c); /* sends the cluster's release level to own shards */
uint32_t shards_node(const struct controller *c, const struct shard_peer *s); /* 0: not in the metadata */
void shards_pace_policies(struct controller *c);                              /* after shards_turn */
void shards_turn(struct controller *c);
void shards_free(struct controller *c);
/* The record is sent once, at the end of the turn (shards_turn). */
void shards_queue_record(struct shard_peer *s, uint64_t partition);

/* ---- second_cluster.c ---- */
void controller_supersede(struct controller *c, const char *witness);
const char *controller_superseded_text(const struct controller *c);
/* A controller of another cluster with the same name has dialled this one. */
void second_cluster_called(struct controller *c, const Mr__Identity *who);
/* A controller that this one has dialled says that it belongs to such a cluster. */
void second_cluster_refused(struct controller *c, const struct peer *seed);

/* ---- group.c ---- */
/* Carries out the effects of the last event. */
void group_run(struct controller *c);

#define TEXT_UNREADABLE_COMMAND                                                                              \
    "metadata: this release cannot read the command in log entry %llu: start the release that has written "  \
    "it"

/* Proposes an encoded command. ERR_OK: *index is its log index. ERR_NOT_LEADER: this node does not lead.
 * ERR_VERSION: the command is malformed, or needs a level that the cluster lacks. */
enum err group_propose(struct controller *c, struct body *command, uint64_t *index);

typedef void node_visitor(struct controller *c, const struct node_info *node, void *ctx);

/* After a restart, the newest nodes may be named only in entries that are not known to be committed. */
void group_visit_logged_nodes(struct controller *c, node_visitor *visit, void *ctx);
/* for the files of this folder */
void group_resign(struct controller *c);   /* stop leading or standing for election */
void group_turn(struct controller *c);     /* at the end of each turn */
void group_detected(struct controller *c); /* handles the changes that the failure detector reports */
void group_peer_up(struct controller *c, member_t m);
void group_peer_down(struct controller *c, member_t m, bool gone); /* gone: its port refuses connections */
/* Removed from the cluster and from the voters. Only its entry remains, until a new node needs it. */
bool group_left(const struct controller *c, const struct metadata_node *n);
/* All other controllers receive the log. Which of them vote is defined by CONFIG entries. */
void group_set_learners(struct controller *c);

/* ---- node_events.c; for the files of this folder ---- */
void node_events_changed(struct controller *c, const struct metadata_changes *m);
void node_events_detected(struct controller *c, const struct detector_change *d);
void node_events_lead(struct controller *c, uint64_t epoch);
void node_events_tick(struct controller *c);
/* When this process learned that the node has left. */
usec_t node_events_left_at(struct controller *c, const struct metadata_node *n);

/* ---- forming.c; for the files of this folder ---- */
/* Fills in the nodes that this one waits for before it belongs to a cluster, and returns how many. 0: it
 * belongs to one. Pointers are valid until the next event. */
size_t forming_waits(struct controller *c, Mr__NodeWait out[CONFIG_NODES_MAX]);
/* The error for requests until then: "the cluster is not ready yet, waiting for n2, n3 (..)". */
void forming_refusal(struct controller *c, char text[ERR_DETAIL_BYTES]);
void forming_start(struct controller *c);
/* The lowest release level of this node's old amqp processes; 0: there is none. */
void forming_old_level(struct controller *c, uint32_t level);
bool forming_has_old_amqp(const struct controller *c); /* one of them has a lower level than this process */
void forming_introduce(struct controller *c, struct peer *p); /* sends this node's introduction */
void forming_check_folder(struct controller *c); /* ends the process if the folder belongs to another node */
/* The lowest release level of all nodes, and the name of a node that has it. An unreachable node may return
 * with an earlier release, so it counts as LEVEL_OLDEST unless it is being removed. */
uint32_t forming_level(struct controller *c, const char **lowest);
/* That node has no level in common with this one. Ends this one if the cluster still has that level. */
void forming_met_oldest(struct controller *c, const char *node);
const char *forming_founder(const struct controller *c); /* the lowest name of `initial`; "": joins */
uint32_t trial_kept_level(const struct controller *c);   /* the cluster's, but at least LEVEL_OLDEST */
/* The identities of its shards are 0 until they are known. */
struct node_info forming_own_node(const struct controller *c);
/* During an upgrade, the controller may run the new release before its shards do. But they can read the level
 * that the cluster has agreed on. */
uint32_t forming_own_level(const struct controller *c);
/* The cluster registers an empty node at its introduction. So that node first hears whether it can serve. */
bool forming_hears_first(const struct controller *c, const struct peer *p);
bool forming_refuses_peer(const struct controller *c, const struct peer *p, struct err_detail *why);
/* After a start, the metadata have the level of their checkpoint until this node has caught up. */
bool forming_may_have_old_data(const struct controller *c);
bool forming_is_at_other_site(const struct controller *c, const struct peer *p);

/* ---- exchange_table.c; for the files of this folder ---- */
/* These send the table, or what the link lacks of it. */
void exchanges_table(struct controller_link *l);
void exchanges_send_news(struct controller_link *l, const struct exchange_news *news);

/* ---- promotion_state.c; for the files of this folder ---- */
/* The nodes of a site; NULL: of all sites. */
void promotion_nodes(const struct metadata *m, const char *site, struct node_set *out);
void promotion_reset(struct controller *c); /* the generation has changed */
void inventory_end(struct controller *c);

/* ---- group_messages.c ---- */
controller_handler on_append_replies, on_chunk, on_chunk_reply;
controller_handler on_pre_vote, on_pre_vote_reply, on_vote, on_vote_reply, on_timeout_now;
void group_send(struct controller *c, const struct replica_effect *e);
void group_send_election(struct controller *c, const struct election_effect *e);

#endif
