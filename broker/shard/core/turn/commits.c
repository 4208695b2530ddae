// SPDX-License-Identifier: Apache-2.0
#include "shard/core/turn/commits.h"

#include <stdlib.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "shard/core/turn/layer.h"

static void list(struct link_commits *all, uint64_t partition) {
    xgrow(&all->ids, &all->capacity, all->count + 1, sizeof *all->ids);
    all->ids[all->count++] = partition;
}

void commits_touch(struct hosted_partition *h) {
    const struct peer *p = peers_find(h->shard, h->commits.asker);
    if (p && p->link)
        list(&p->link->commits, h->id);
    h->commits.asker = 0;
}

void commits_count(struct hosted_partition *h) {
    uint64_t bytes = 0;
    if (h->record.standby && h->partition)
        bytes = replica_standby_lag(h->partition->replica, mailbox_stored_bytes(h->partition->mailbox));
    h->shard->copies.behind_bytes += bytes - h->commits.behind_bytes;
    h->commits.behind_bytes = bytes;
}

static Mr__Commit commit_for(struct shard_link *l, uint64_t partition) {
    struct hosted_partition *h = shard_leader(l->shard, partition);
    if (!h || h->record.standby != l->peer->member)
        return *NEW(commit, .partition = partition);
    const struct partition *p = h->partition;
    h->commits.asker = l->peer->member;
    return *NEW(commit, .partition = partition, .epoch = p->epoch, .index = replica_commit(p->replica),
                .stored_bytes = mailbox_stored_bytes(p->mailbox));
}

void on_commits_ask(struct shard_link *l, struct hosted_partition *none, const void *message,
                    struct body *body) {
    const Mr__CommitsAsk *m = message;
    struct link_commits *all = &l->commits;
    if (l != l->peer->link)
        return;
    for (size_t i = 0; i < m->n_partitions; i++)
        list(all, m->partitions[i]);
    do {
        size_t count = MIN(all->count, COMMITS_PER_FRAME);
        Mr__Commit *items = xcalloc(count + 1, sizeof *items),
                   **commits = xcalloc(count + 1, sizeof(Mr__Commit *));
        for (size_t i = 0; i < count; i++) {
            items[i] = commit_for(l, all->ids[--all->count]);
            commits[i] = &items[i];
        }
        SEND(shard_out(l), commits, .number = all->count ? 0 : m->number, .commits = commits,
             .n_commits = count);
        free(commits);
        free(items);
    } while (all->count);
}
