// SPDX-License-Identifier: Apache-2.0
/*
 * Carries out what the tree (tree.h) decides, in one thread. It reads only its children's control
 * channels and shared memory: no nng, no protobuf, nothing from a network.
 */
#ifndef MAILROOM_SUPERVISOR_SUPERVISOR_H
#define MAILROOM_SUPERVISOR_SUPERVISOR_H

#include <stddef.h>
#include <stdio.h>

#include "config/config.h"
#include "supervisor/tree.h"

struct handover;
struct keys;

struct supervisor_options {
    const struct config *config; /* `shards` is the actual number */
    const char *file;            /* name of the configuration file */
    const void *text;            /* its text, which each child parses again */
    size_t text_size;
    const struct child_spec *children; /* as in struct tree_spec */
    unsigned children_count;
    unsigned gateways, amqp_processes; /* so many children of these roles are to run */
    enum strategy strategy;
    unsigned restarts_max;
    usec_t period;
    struct keys *keys; /* for `config`; replaced when they are renewed */
    /* Check whether `next` may replace the keys in use. Called in a separate process. */
    enum err (*check_keys)(const struct config *config, const struct keys *in_use, const struct keys *next,
                           struct err_detail *detail);
    /* Check whether the node could start from `file`, or without one. Called in a separate process.
     * May be NULL. */
    enum err (*check_start)(const char *file, struct err_detail *detail);
    int lock;                                   /* a descriptor that all children inherit, or -1 */
    void (*ready)(const struct config *config); /* may be NULL; called once when every child is ready */
    const char *reload_from;                    /* the configuration file for reloads; NULL: there is none */
    /* Arguments of this process, ending with NULL: an upgrade starts the next binary with them and
     * "--handover N". NULL: no upgrades. */
    char *const *arguments;
    const struct handover *handover; /* of the previous binary (handover.h); NULL: a first start */
};

/* Run until SIGTERM or SIGINT, or a terminal's SIGHUP without `tls` (returns 0), until children restart too
 * often (1), or until a child needs an operator (CHILD_EXIT_OPERATOR). Returns the exit code; no child is
 * left. The process must have one thread. */
int supervisor_run(const struct supervisor_options *options);

/* Another program: orders the node that runs with this configuration (enum child_order_kind and _flag), and
 * prints the progress until it is done. ERR_NOT_FOUND: no node takes orders there. */
enum err local_order(const struct config *config, unsigned kind, unsigned flags, FILE *progress,
                     struct err_detail *detail);

/* This binary cannot take over: return to the previous one in this process. Returns only if that fails
 * too. */
void upgrade_return(struct handover *h, const char *why, char *const *arguments);

#endif
