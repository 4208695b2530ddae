// SPDX-License-Identifier: Apache-2.0
#include "shard/core/limits/behind.h"

#include <stdlib.h>

#include "base/level.h"
#include "base/minmax.h"
#include "base/search.h"
#include "base/xalloc.h"
#include "mailbox/consumers/lifetime.h"
#include "model/consumer_timeout.h"
#include "peering/replication.h"
#include "shard/core/limits/intake.h"
#include "shard/core/limits/layer.h"
#include "testing/mutation.h"
#include <inttypes.h>
#include <string.h>

enum {
    /* Each new partition and each failover leaves followers behind for a moment. After a start, there is no
     * such grace. */
    GRACE_US = 2000000,
    LISTED_MAX = 65536,
    VISIT_US = 10 /* pause per partition after a list, so that lists take about 1 % of a core */
};

static bool lags(const struct hosted_partition *h) {
    if (!h->partition || !replica_set_has(&h->record.current, h->shard->self))
        return false;
    const struct replica *r = h->partition->replica;
    if (replica_damaged(r))
        return h->record.current.count > 1; /* nothing repairs an only replica */
    return !replica_current(r) || !replica_counts(r) || intake_waits(h) || rlog_reads(h->partition->log);
}

bool behind_check(struct hosted_partition *h, usec_t now) {
    struct shard_behind *all = &h->shard->behind;
    struct partition_behind *b = &h->behind;
    if (!lags(h))
        b->due = 0;
    else if (intake_waits(h))
        b->due = now;
    else if (!b->due)
        b->due = now + (all->link ? GRACE_US : 0);
    bool counts = b->due && now >= b->due;
    all->changed |= counts != b->counts;
    b->counts = counts;
    return b->due && !counts;
}

void behind_send(struct shard *s, usec_t now) {
    struct shard_behind *all = &s->behind;
    struct shard_link *l = s->records_complete && now >= all->next_at ? controllers_own(s) : NULL;
    if (!l || (!all->changed && all->link == l->id))
        return;
    Mr__Behind *m = NEW(behind);
    size_t capacity = 0;
    for (struct hosted_partition *h = s->partitions; h; h = h->hh.next) {
        behind_check(h, now);
        if (!h->behind.counts || m->n_partitions == LISTED_MAX)
            continue;
        xgrow(&m->partitions, &capacity, m->n_partitions + 1, sizeof *m->partitions);
        m->partitions[m->n_partitions++] = h->id;
    }
    frame_send_behind(shard_out(l), m, NULL, 0);
    free(m->partitions);
    *all =
        (struct shard_behind){.link = l->id, .next_at = now + (usec_t)HASH_COUNT(s->partitions) * VISIT_US};
}

/* A replica that waits for room may do so for long, and its node serves clients meanwhile. A standby's copy
 * applies only up to its safe mark. */
static bool catches_up(const struct hosted_partition *h) {
    if (!h->partition || intake_waits(h))
        return false;
    bool is_voter = replica_set_has(&h->record.current, h->shard->self);
    return !replica_current(h->partition->replica) || (is_voter && rlog_reads(h->partition->log));
}

bool shard_caught_up(const struct shard *s) {
    for (const struct hosted_partition *h = s->partitions; h; h = h->hh.next)
        if (catches_up(h))
            return false;
    return s->records_complete;
}
