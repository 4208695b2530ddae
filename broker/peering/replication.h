// SPDX-License-Identifier: Apache-2.0
/*
 * Converts the messages of the replication core (replica/replica.h) to frames (proto/peer.proto) and
 * back. Shards use it for partitions, controllers for the metadata group. It is a separate library, so
 * that the client library does not contain the replication core.
 */
#ifndef MAILROOM_WIRE_REPLICATION_H
#define MAILROOM_WIRE_REPLICATION_H

#include "replica/replica.h"
#include "rlog/history.h"
#include "wire/frames.h"

/* The header of an append; the caller frees it with free(). The caller adds the bodies of its entries to the
 * frame, in their order and without empty ones. */
Mr__Append *replication_append(uint64_t partition, const struct replica_append *a);
/* The reverse. The entries (malloc'ed) reference their parts of the frame's body, starting at *at,
 * which advances. False: the sizes do not match the body. Free them with replication_entries_free in
 * both cases. */
bool replication_read_append(const Mr__Append *m, struct body *frame, size_t *at, struct replica_append *out);
/* Completes a received entry whose head names a slot. shared: the slot's body, or NULL. False: they make no batch. */
bool replication_join_entry(struct entry *entry, struct body *shared);
void replication_entries_free(struct replica_append *a);

void replication_append_reply(uint64_t partition, const struct replica_append_reply *a, Mr__AppendReply *out);
/* False: unknown status. */
bool replication_read_append_reply(const Mr__AppendReply *m, struct replica_append_reply *out);

void replication_chunk(uint64_t partition, const struct replica_chunk *a, Mr__Chunk *out);
void replication_read_chunk(const Mr__Chunk *m, struct body *body, struct replica_chunk *out);

void replication_chunk_reply(uint64_t partition, const struct replica_chunk_reply *a, Mr__ChunkReply *out);
void replication_read_chunk_reply(const Mr__ChunkReply *m, struct replica_chunk_reply *out);

/* Sets of members. */
bool replication_read_set(const Mr__Set *in, struct replica_set *out);

/* ---- HISTORY: the marks of rlog/history.h ---- */

#define TEXT_SET_BACK                                                                                        \
    "this node's data is older than another node remembers it: the disk was set back. Its replicas count "    \
    "toward no majority until they have caught up"

/* The first frame of a link. */
void marks_ask(struct link *link, const struct rlogs *s, member_t peer);
/* For the frame that marks_ask sends. True: its sender has met a journal of which this one is a copy. */
bool marks_show_original(const struct rlogs *s, const Mr__History *m);
/* Only after the peer has asked on this link, because it forgets the mark that it had. */
/* `group`: the sender's replica of the metadata group; NULL for a shard. */
void marks_tell(struct link *link, const struct rlogs *s, const struct replica *group);
/* True: see history_check. */
bool marks_receive(struct rlogs *s, member_t peer, const Mr__History *m, usec_t now);

/* Whether the safe point holds for a partition whose standby shard has a safe point and this log (NULL:
 * none). */
static inline bool safe_point_holds(const struct replica_record *r, const Mr__InventoryLog *log) {
    return log ? !log->damaged && !log->beyond_mark && log->standby_since == r->standby_since
               : !r->standby_since;
}

#endif
