// SPDX-License-Identifier: Apache-2.0
/*
 * One page of a search by id or key. The page reads its batches with one job, and then compares their
 * messages within one turn. It shows the matches as a peek does, or removes them in that same turn.
 *
 * Scheduled batches are read in log order, so a message that a merge moves meanwhile is met again later.
 */
#include <stdlib.h>
#include <string.h>

#include "base/minmax.h"
#include "base/xalloc.h"
#include "mailbox/ledger/search_id.h"
#include "model/route.h"
#include "proto/attributes.h"
#include "proto/batch_body.h"
#include "shard/core/queries/peek.h"
#include "shard/core/queries/purges.h"
#include "testing/mutation.h"

enum {
    PAGE_BYTES = 2 << 20,
    PAGE_BATCHES = 4096,
    REMOVAL_VISITS_MAX = 4096 /* in a page: for each match, one visit to each subscription */
};

struct search {
    Mr__MailboxSearch *what;
    bool removes;
    bool cancels;   /* the removal stands in for the index of scheduled ids, and finds the same messages */
    usec_t expires; /* a removal must not begin later */
    Mr__SearchPlace at;
    bool has_ended;
    struct match *matches; /* for a removal */
    size_t count, capacity, most;
    struct removed removed;
    uint64_t moving; /* as in `removed` */
};

void search_free(struct search *s) {
    if (!s)
        return;
    mr__mailbox_search__free_unpacked(s->what, NULL);
    free(s->matches);
    free(s);
}

/* ---- comparing ---- */

static bool equals(struct batch_string has, ProtobufCBinaryData wanted) {
    if (MUTATED(prefix_matches))
        has.size = MIN(has.size, wanted.len);
    return has.size == wanted.len && memcmp(has.data, wanted.data, wanted.len) == 0;
}

static bool is_match(const struct search *s, const struct batch_message *m) {
    const Mr__MailboxSearch *what = s->what;
    struct batch_attributes a;
    if (what->key.len)
        return equals(m->key, what->key);
    bool has_own_id = attributes_read(m->attributes, &a) && a.id.size;
    if (has_own_id || s->cancels || !m->headers)
        return equals(search_id(m), what->id);
    const struct batch_string before_death = batch_header_value(m, DEAD_ID_HEADER);
    return equals(before_death.size ? before_death : search_id(m), what->id);
}

static void take_match(struct peek *p, const struct mailbox *box, const struct batch_message *m,
                       struct due at) {
    struct search *s = p->search;
    struct match match = {s->what->scheduled ? p->run.index : 0, at};
    bool is_kept = mailbox_keeps(box, match);
    s->moving += s->removes && !match.index && mailbox_is_moving(box, at.number);
    if (mailbox_hides(box, s->what->scheduled, at.number) || (match.index && !is_kept))
        return;
    at.time += p->run.to_wall;
    if (s->removes) {
        xgrow(&s->matches, &s->capacity, s->count + 1, sizeof *s->matches);
        s->matches[s->count++] = match;
    } else if (is_kept) {
        peek_append(p, box, m, at);
    }
}

/* Compares the messages of p->run. False: the page is full before their end. */
static bool compare_run(struct peek *p, const struct mailbox *box, const struct body *batch) {
    struct search *s = p->search;
    struct batch_cursor cursor = batch_body_messages(batch);
    struct batch_parts parts = batch_body_parts(batch);
    struct batch_header h;
    struct batch_message m;
    bool scheduled = s->what->scheduled;
    uint64_t first = scheduled ? 0 : p->run.first - p->run.base;
    if (scheduled && s->at.next == p->run.index)
        first = s->at.position;
    batch_read_header(body_head(batch), &h);
    for (uint32_t i = 0; batch_next(&cursor, &m); i++) {
        if (i == parts.part.first + parts.part.count)
            batch_parts_next(&parts);
        if (i < first || !is_match(s, &m))
            continue;
        if (peek_is_full(p) || s->count == s->most) {
            s->at.next = scheduled ? p->run.index : p->run.base + i;
            s->at.position = i;
            return false;
        }
        p->run.stamp = parts.part.stamp;
        p->unverified = parts.part.unverified;
        take_match(p, box, &m, scheduled ? message_due(&h, i, &m) : (struct due){0, p->run.base + i});
    }
    return true;
}

/* ---- a page ---- */

static uint64_t place_after(const struct search *s, const struct mailbox_peeked *run) {
    return s->what->scheduled ? run->index + 1 : run->first + run->count;
}

/* Count 0: the search has ended. */
static struct mailbox_peeked run_from(const struct search *s, const struct mailbox *box, uint64_t place) {
    struct mailbox_peeked run = mailbox_search(box, s->what->scheduled, place);
    return s->what->scheduled || run.first < s->at.end ? run : (struct mailbox_peeked){0};
}

static enum err remove_matches(struct hosted_partition *h, struct search *s) {
    usec_t now = shard_now(h->shard);
    if (s->expires && s->expires <= now)
        return ERR_UNAVAILABLE;
    struct batch_string id = {(const char *)s->what->id.data, s->what->id.len};
    if (MUTATED(key_frees_id) && !id.size) /* the simulator's keys are also ids */
        id = (struct batch_string){(const char *)s->what->key.data, s->what->key.len};
    bool is_dry_run = s->what->dry_run && !MUTATED(dry_run_removes);
    const struct removal in = {s->matches, s->count, id, is_dry_run, s->moving, s->cancels};
    enum err code =
        mailbox_remove(h->partition->mailbox, &in, &s->removed, now, &h->partition->mailbox_effects);
    if (s->removed.is_partial) { /* the same page again */
        s->at.next = s->matches[0].index;
        s->at.position = 0;
        s->has_ended = false;
    }
    return code;
}

/* Goes on as far as the batches are in memory, or among those that were read. False: the first one is not. */
static bool compare_page(struct hosted_partition *h, struct peek *p, const struct rlog_read *read) {
    struct search *s = p->search;
    const struct mailbox *box = h->partition->mailbox;
    size_t batches = 0, bytes = 0, at = 0;
    p->skew = mailbox_skew(box);
    for (; (p->run = run_from(s, box, s->at.next)).count; batches++, bytes += p->run.bytes) {
        const struct body *batch = peek_batch(h, &p->run, read, &at);
        if (!batch && !batches)
            return false;
        if (!batch || batches == PAGE_BATCHES || bytes >= PAGE_BYTES || !compare_run(p, box, batch))
            break;
        s->at.next = place_after(s, &p->run);
        s->at.position = 0;
    }
    s->has_ended = !p->run.count || MUTATED(search_ends_early);
    peek_reply(h->shard, p, s->removes ? remove_matches(h, s) : ERR_OK);
    return true;
}

/* ---- reading ---- */

/* After the read of a single batch, which also repairs it, or after the end of the leadership. */
static void on_batch(struct wanted_batch *wanted, struct shard *shard, struct body *batch) {
    struct peek *p = (struct peek *)wanted;
    struct hosted_partition *h = wanted->index ? shard_leader(shard, p->partition) : NULL;
    const struct rlog_read read = {.count = 1,
                                   .at = &(struct journal_location){.index = wanted->index},
                                   .bodies = &batch,
                                   .errs = &(enum err){batch ? ERR_OK : ERR_DAMAGED}};
    if (!h)
        peek_reply(shard, p, ERR_NOT_LEADER);
    else if (!compare_page(h, p, &read))
        peek_reply(shard, p, p->run.index == wanted->index ? ERR_DAMAGED : ERR_BUSY);
}

void search_resume(struct hosted_partition *h, struct peek *p, const struct rlog_read *read) {
    if (compare_page(h, p, read))
        return;
    p->batch.index = p->run.index;
    deliver_want(h, &p->batch);
}

void search_proceed(struct hosted_partition *h, struct peek *p) {
    struct search *s = p->search;
    struct mailbox_stats stats;
    mailbox_stats(h->partition->mailbox, &stats);
    s->most = 1 + REMOVAL_VISITS_MAX / MAX(stats.subscriptions, 1);
    s->at.end = s->what->from ? s->what->from->end : stats.next_offset;
    if (compare_page(h, p, NULL))
        return;
    uint64_t *indexes = xmalloc(PAGE_BATCHES * sizeof *indexes);
    size_t count = 0, bytes = 0;
    for (struct mailbox_peeked run = p->run; run.count && count < PAGE_BATCHES && bytes < PAGE_BYTES;
         run = run_from(s, h->partition->mailbox, place_after(s, &run))) {
        indexes[count++] = run.index;
        bytes += run.bytes;
    }
    peek_read(h, p, indexes, count, SIZE_MAX);
    free(indexes);
}

/* ---- the request ---- */

void search_begin(struct shard_link *l, struct hosted_partition *h, struct peek *p,
                  const Mr__MailboxSearch *what, const Mr__PurgePartition *removal) {
    struct search *s = p->search = xcalloc(1, sizeof *s);
    s->what = message_copy(what);
    s->removes = removal;
    s->cancels = removal && removal->cancel;
    s->what->scheduled |= s->cancels;
    p->gives_way = s->cancels && !what->from;
    s->expires = removal ? removal->expires : 0;
    s->at = *NEW(search_place, .next = what->from ? what->from->next : 0,
                 .position = what->from ? what->from->position : 0);
    p->batch.on_batch = on_batch;
    p->what.messages = UINT32_MAX;
    p->what.bytes = what->bytes;
    peek_begin(l, h, p, what->owner);
}

bool search_reply(struct shard *shard, const struct peek *p, Mr__ShowPartitionReply *reply) {
    struct search *s = p->search;
    struct shard_link *l = gateways_find(shard, p->link);
    struct hosted_partition *h = reply->code == ERR_OK ? shard_leader(shard, p->partition) : NULL;
    reply->rest = s->has_ended ? NULL : &s->at;
    s->removed.is_partial = !s->has_ended;
    if (s->removes && l)
        purges_finish(l, h, (struct purge){p->request, p->partition, .removed = s->removed, .rest = s->at},
                      reply->code);
    else if (s->removes && h)
        partition_run(h->partition, shard_now(shard));
    return s->removes;
}
