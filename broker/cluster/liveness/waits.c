// SPDX-License-Identifier: Apache-2.0
#include "cluster/liveness/waits.h"

#include <inttypes.h>
#include <stdio.h>

struct node_waits waits_of_node(const struct usage *u, const struct metadata *m, const struct node_info *n,
                                waits_filter *filter, const void *ctx) {
    struct node_waits all = {0};
    for (uint32_t i = 0; i < n->shards_count; i++) {
        const struct shard_usage *s = usage_of_shard(u, n->shards[i]);
        for (size_t k = 0; k < s->waits_count; k++) {
            const struct metadata_partition *p = metadata_partition(m, s->waits[k].partition);
            if (!p || !metadata_holds(&p->record, s->member))
                continue;
            if (filter && !filter(ctx, p, s->member))
                continue;
            all.count++;
            all.optional += s->waits[k].is_optional;
            if (all.largest && all.lacks_bytes >= s->waits[k].lacks_bytes)
                continue;
            all.largest = p;
            all.lacks_bytes = s->waits[k].lacks_bytes;
        }
    }
    return all;
}

static bool is_voting_copy(const void *ctx, const struct metadata_partition *p, member_t member) {
    return replica_set_has(&p->record.current, member);
}

struct node_waits waits_of_voters(const struct usage *u, const struct metadata *m,
                                  const struct node_info *n) {
    return waits_of_node(u, m, n, is_voting_copy, NULL);
}

const char *waits_describe(const struct node_waits *w, const struct metadata *m, const struct node_info *n,
                           char out[WAITS_TEXT_BYTES]) {
    char lacks[48] = "memory", others[48] = "";
    bool is_optional = w->optional == w->count;
    if (w->lacks_bytes)
        snprintf(lacks, sizeof lacks, "%" PRIu64 " MiB of disk space", (w->lacks_bytes - 1) / MIB + 1);
    if (w->count > 1)
        snprintf(others, sizeof others, " with %zu more", w->count - 1);
    snprintf(out, WAITS_TEXT_BYTES,
             "node %.64s lacks %s for its copy of %.100s/%u, which waits%s%s: %s there, or store less%s",
             n->name, lacks, metadata_mailbox(m, w->largest->mailbox)->name, w->largest->number, others,
             is_optional ? " to leave room for publishers" : "",
             w->lacks_bytes ? "make room" : "raise limits.memory",
             is_optional ? ", or start or replace a node that is missing" : "");
    return out;
}
