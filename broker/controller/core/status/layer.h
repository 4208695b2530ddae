// SPDX-License-Identifier: Apache-2.0
/* This node's news for others: heartbeats, the map, exchanges, leases, status and warnings. */
#ifndef MAILROOM_CONTROLLER_STATUS_LAYER_H
#define MAILROOM_CONTROLLER_STATUS_LAYER_H

#include "controller/core/sites/layer.h"

/* ---- status.c ---- */
void status_map(struct controller_link *l);
/* for the files of this folder */
void status_map_changed(struct controller *c, const struct metadata_changes *changes);
void status_map_turn(struct controller *c);
void status_map_exchanges(struct controller_link *l, uint64_t confirm);
request_handler status_cluster, status_operation, status_mailboxes, status_subscriptions, status_users,
    status_exchanges;

/* ---- warnings.c ---- */
void warnings_foreign(struct controller *c, const char *node); /* it has the id of another cluster */
/* for the files of this folder */
void warnings_add(struct controller *c, const Mr__Heartbeat *own_heartbeat, Mr__ClusterStatus *status);
void warnings_tick(struct controller *c); /* the same conditions as metrics and events */

/* ---- exchanges.c; for the files of this folder ---- */
controller_handler on_applied;
void exchanges_update(struct controller_link *l);
void exchanges_drop_edits(struct controller *c); /* links that lack them get the table */
void exchanges_turn(struct controller *c);
/* The metadata index up to which all changes have taken effect on this node. */
uint64_t exchanges_visible_index(struct controller *c);
/* Each leader of the request's mailbox that can confirm messages has the change. */
bool exchanges_visible_to_leaders(struct controller *c, const struct pending_request *r);

/* ---- leases.c; for the files of this folder ---- */
/* Returns the time within which this node has to catch up, to renew its lease; 0: no renewal is due. */
usec_t leases_turn(struct controller *c);
void leases_gateway_gone(const struct controller_link *l);
void leases_add_return(struct controller *c, Mr__Heartbeat *m);
/* The whole node stops, and the last frames of a gateway are still to be read. */
bool leases_await_gateway(const struct controller *c);
void leases_renewed(struct controller *c, usec_t asked_at); /* this node has caught up */
/* The metadata index up to which the tables of all who hold this node's lease have every change. */
uint64_t leases_index(struct controller *c);
/* No node can route by a table that lacks this applied request. */
bool leases_follow(struct controller *c, const struct pending_request *r);

/* ---- heartbeats.c; for the files of this folder ---- */
void heartbeat_send(struct controller *c);          /* to all */
void heartbeat_applied(struct controller *c);       /* to those that may wait for the applied index */
Mr__Heartbeat *heartbeat_new(struct controller *c); /* as a message part */

/* ---- rollback_check.c ---- */
/* After controller_stop: the other controllers have been sent this node's last mark (rlog/history.h), and the
 * return of its lease, if there is one (leases.c). */
bool controller_has_taken_leave(const struct controller *c);
controller_handler on_history;
void controller_history_turn(struct controller *c);
void controller_history_stop(struct controller *c);

/* ---- loads.c ---- */
controller_handler on_shard_load;

#endif
