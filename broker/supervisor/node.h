// SPDX-License-Identifier: Apache-2.0
/*
 * Prepares a node before its children start: folders, the lock that keeps other mailroomds off its
 * data, the number of shards, and the tree of children.
 *
 * Files of the supervisor in the data folder:
 *   lock     locked with flock while any process of the node lives; contains the pid
 *   shards   the number of shards; never changes
 *   owner    the node and its cluster; never changes (missing in folders of earlier releases:
 *            then controller/core/nodes/forming.c checks the metadata)
 *   level    the release level of the cluster's metadata (base/level.h), and a release that has
 *            it: earlier releases must not start here any more
 *   trial    the progress of an upgrade's trial (trial_file.h)
 *   port-N   whether the node serves this default port of AMQP (default_port.h)
 *   deaths   the last obituaries (deaths.h)
 *   events   the last events (events.h)
 */
#ifndef MAILROOM_SUPERVISOR_NODE_H
#define MAILROOM_SUPERVISOR_NODE_H

#include "config/config.h"
#include "base/err.h"
#include "supervisor/tree.h"

enum { NODE_LOCK_WAIT_MS = 5000 };

/* Create the data and run folders, take the lock (the caller closes *lock), and set config->shards.
 * Waits up to NODE_LOCK_WAIT_MS for the processes of a killed supervisor to end. ERR_BUSY: another
 * mailroomd uses the folder. ERR_INVALID: the folder belongs to another node, or shards or ports do
 * not match; nothing was changed. ERR_IO: everything else. */
enum err node_open(struct config *config, int *lock, struct err_detail *detail);
/* The same without the run folder, for a command that works on the data of a stopped node. */
enum err node_open_data(struct config *config, int *lock, struct err_detail *detail);

/* Whether the run folder is missing and only another account can create it. That is no error for node_check:
 * a service manager creates this folder at each start, and removes it at each stop. */
bool node_lacks_run_folder(const struct config *config);
/* Run the checks of node_open without changing or locking anything, so that they can run beside the node. */
enum err node_check(struct config *config, struct err_detail *detail);
/* For a binary that takes over a running node, with its folders, lock and sockets. now: the
 * configuration in use. Sets next->shards. ERR_INVALID: a setting that cannot change while the node
 * runs. */
enum err node_take_over(const struct config *now, struct config *next, struct err_detail *detail);

/* ERR_INVALID: the cluster has been upgraded to a release level that this binary does not have. */
enum err node_check_level(const struct config *config, struct err_detail *detail);
/* Fails if this running child has lost its journal's folder. Its open files may then be the only copy, so
 * the child must not be replaced. */
enum err node_check_journal(const struct config *config, const char *role, unsigned index,
                            struct err_detail *detail);
/* For the controller: from now on, the metadata need this release level. */
enum err node_note_level(const struct config *config, unsigned level, struct err_detail *detail);
/* The release level recorded by node_note_level. 0: none, or the file cannot be read. */
unsigned node_level(const struct config *config);
/* For the controller: this node has founded a second cluster, and `peer` belongs to the first. */
enum err node_note_superseded(const struct config *config, const char *peer, struct err_detail *detail);
/* That peer; "": none was noted. */
void node_superseded(const struct config *config, char *peer, size_t size);

/* Replace a small file in the data folder, atomically and durably. */
enum err node_write_file(const struct config *config, const char *name, const char *text,
                         struct err_detail *detail);

/* Fill out[TREE_CHILDREN_MAX] with the node's children; returns their number. */
unsigned node_children(const struct config *config, struct child_spec *out);
unsigned node_gateways(const struct config *config);
unsigned node_amqp_processes(const struct config *config); /* 0: the node has no AMQP port */
/* More restarts than this, within as many seconds, end the node. */
unsigned node_restarts_max(const struct config *config);

#endif
