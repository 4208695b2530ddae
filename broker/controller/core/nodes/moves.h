// SPDX-License-Identifier: Apache-2.0
/*
 * A node that starts at another address than before has moved, or it is a copy of a node that still runs. The
 * same holds for a node whose `initial` or `join` names an address that its metadata lack. The addresses in
 * its metadata may then belong to the original's cluster, so it uses them only when they are proven.
 *
 *   address of another node     its controller                    its shards and its client port
 *   proven                      is dialled                        are used
 *   in `initial` or `join`      is dialled if this node's own     are not used
 *                               address is new, else asked first
 *   only remembered             is asked first                    are not used
 *
 * An address is proven when a linked controller introduces itself with it, or when the controller there has
 * answered the question. The question is a HELLO that only asks for the mark of this node that the other one
 * remembers (rlog/history.h). A mark that this disk does not know comes from the original, and this node
 * stops dialling that address. The original's cluster never learns the addresses of the copy, so it dials
 * none of them.
 *
 * From its first such start on, a node keeps the checkpoint of MOVES_ID in its controller's journal.
 * Later releases only append.
 *
 *   string own address, varint checksum of `initial` and `join`, varint count of proven addresses, string
 * each
 */
#ifndef MAILROOM_CONTROLLER_MOVES_H
#define MAILROOM_CONTROLLER_MOVES_H

#include "cluster/metadata/metadata.h"
#include "wire/frames.h"

struct controller;
struct peer;

struct moves {
    bool doubts;          /* false: all addresses count as proven */
    bool has_new_address; /* since its last run */
    bool replaces;        /* it takes the place of its original, so it asks nobody (moves_tick) */
    usec_t opened_at;
    char (*proven)[NODE_ADDRESS_BYTES_MAX + 1];
    size_t proven_count, proven_capacity;
};

/* ---- for the host ---- */

/* True: a link that this node has dialled at this address may only ask. */
bool moves_must_ask(const struct controller *c, const char *address);
/* The answer to that question. m is NULL if the other node's release cannot give one. Both functions may stop
 * the dialling of p. */
void moves_answered(struct peer *p, const char *address, const Mr__History *m);
/* The answer was that another process has this node's name. */
void moves_name_taken(struct peer *p, const char *address, const char *text);

/* ---- for the files of this folder ---- */

void moves_open(struct controller *c);
void moves_free(struct moves *m);
void moves_prove(struct controller *c, const char *address);
/* Whether the addresses that the metadata have for this node may be used. */
bool moves_trusts(const struct controller *c, const struct metadata_node *n);
/* This node has moved, and its cluster has not recorded that yet. */
bool moves_seeks(const struct controller *c);
bool moves_may_dial(const struct peer *p, const char *address);
void moves_tick(struct controller *c);

#endif
