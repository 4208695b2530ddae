// SPDX-License-Identifier: Apache-2.0
#include "client/lib/consume/reader.h"

#include <inttypes.h>

#include "base/xalloc.h"
#include "model/settings/settings.h"
#include "proto/batch_parts.h"

struct reader {
    uint32_t from; /* MR_FROM_* */
    uint64_t from_value;
    size_t partitions; /* 0: the cluster has not turned the start into positions yet */
    struct position {
        uint64_t offset;
        uint64_t epoch;   /* tells a later leader whether the offsets before it were lost and used again */
        int64_t log_time; /* the same after a restore, which uses epochs again too */
    } positions[];
};

int reader_options_check(const mr_consumer_options *o, mr_error *error) {
    if (!(o->flags & MR_CONSUMER_READER))
        return o->from || o->from_value
                   ? error_set(error, MR_EINVALID, "'from' and 'from_value' need the flag MR_CONSUMER_READER")
                   : MR_OK;
    if (o->subscription || o->flags & MR_CONSUMER_EXCLUSIVE)
        return error_set(error, MR_EINVALID, "a reader has no subscription, and cannot be exclusive");
    if (o->from < MR_FROM_NEW || o->from > MR_FROM_LAST)
        return error_set(error, MR_EINVALID, "from is %" PRId64 ", expected MR_FROM_NEW to MR_FROM_LAST",
                         o->from);
    if (o->from_value && o->from != MR_FROM_OFFSET && o->from != MR_FROM_TIME)
        return error_set(error, MR_EINVALID, "from_value needs MR_FROM_OFFSET or MR_FROM_TIME");
    if (o->from_value > INT64_MAX)
        return error_set(error, MR_EINVALID, "a reader's start is %" PRIu64 ", expected less than 2^63",
                         o->from_value);
    return MR_OK;
}

struct reader *reader_new(const mr_consumer_options *o) {
    if (!(o->flags & MR_CONSUMER_READER))
        return NULL;
    struct reader *r = xcalloc(1, sizeof *r);
    r->from = (uint32_t)o->from;
    r->from_value = o->from_value;
    return r;
}

Mr__ReaderStart **reader_starts(const struct reader *r, size_t *count) {
    *count = r->partitions ? r->partitions : 1;
    Mr__ReaderStart **list = xcalloc(*count, sizeof *list + sizeof **list);
    Mr__ReaderStart *items = (Mr__ReaderStart *)(void *)(list + *count);
    for (size_t i = 0; i < *count; i++) {
        mr__reader_start__init(list[i] = &items[i]);
        items[i].from = r->partitions ? MR_FROM_OFFSET : r->from;
        items[i].value = r->partitions ? r->positions[i].offset : r->from_value;
        items[i].epoch = r->partitions ? r->positions[i].epoch : 0;
        items[i].log_time = r->partitions ? r->positions[i].log_time : 0;
    }
    return list;
}

const char *reader_subscribed(mr_consumer *k, const Mr__Subscribed *m) {
    if (!m->n_positions || m->n_positions > MAILBOX_PARTITIONS_MAX)
        return "no positions, or too many";
    if (k->reader->partitions) /* the positions stay, so that the next delivery must account for any gap */
        return m->n_positions == k->reader->partitions && m->mailbox_id == k->mailbox_id ? NULL
                                                                                         : "another mailbox";
    k->reader = xrealloc(k->reader, sizeof *k->reader + m->n_positions * sizeof(struct position));
    k->reader->partitions = m->n_positions;
    for (size_t i = 0; i < m->n_positions; i++)
        k->reader->positions[i] = (struct position){m->positions[i], i < m->n_epochs ? m->epochs[i] : 0,
                                                    i < m->n_log_times ? m->log_times[i] : 0};
    return NULL;
}

static struct batch_parts parts_of(const Mr__Delivery *m) {
    return batch_parts_of_list(m->parts.data, m->parts.len, m->stamp);
}

static bool parts_add_up(const Mr__Delivery *m) {
    struct batch_parts p = parts_of(m);
    while (batch_parts_next(&p)) {
    }
    return !p.list.failed && p.part.first + p.part.count == m->count;
}

const char *reader_delivery_error(const struct reader *r, const Mr__Delivery *m) {
    if (m->partition >= r->partitions)
        return "the reader has no position in their partition";
    bool goes_back = m->skipped > m->first_offset; /* the end of the log was lost */
    if ((goes_back && !m->overtaken) || m->first_offset - m->skipped != r->positions[m->partition].offset ||
        m->first_offset > UINT64_MAX - m->count)
        return "they do not follow the reader's position";
    return m->parts.len && !parts_add_up(m) ? "their parts do not add up" : NULL;
}

void reader_advance(struct run *run, const Mr__Delivery *m) {
    run->consumer->reader->positions[m->partition] =
        (struct position){m->first_offset + m->count, m->epoch, m->log_time};
    run->attempt = 1;
    run->redelivered = false;
    if (m->overtaken)
        notice_overtaken(run, m->skipped);
    if (!m->parts.len)
        return;
    run->stamps = xcalloc(m->count, sizeof *run->stamps);
    for (struct batch_parts p = parts_of(m); batch_parts_next(&p);)
        for (uint32_t i = 0; i < p.part.count; i++)
            run->stamps[p.part.first + i] = p.part.stamp;
}
