// SPDX-License-Identifier: Apache-2.0
/* Tells a partition's peers which epoch this replica has promised. */
#include "shard/core/replication/layer.h"
#include "testing/mutation.h"

void peers_send_fence(struct shard_link *l, uint64_t partition, uint64_t promise) {
    Mr__Fence fence = MR__FENCE__INIT, *list = &fence;
    Mr__Fenced m = MR__FENCED__INIT;
    fence.partition = partition;
    fence.promise = promise;
    m.fences = &list;
    m.n_fences = 1;
    outbox_add(&l->notices, FRAME_FENCED, &m.base, NULL, 0);
}

/* This replica has promised a higher epoch than its leader's. Report this to all shards before any further
 * confirmation, because this replica's record may be older than that of the current leader. */
void peers_fence(struct hosted_partition *h) {
    const struct replica *r = h->partition->replica;
    if (MUTATED(fences_not_told))
        return;
    for (struct peer *p = h->shard->peers; p; p = p->hh.next)
        if (p->link)
            peers_send_fence(p->link, h->id, replica_promise_lost(r) ? ANY_EPOCH : replica_promise(r));
}
