// SPDX-License-Identifier: Apache-2.0
#include "mailbox/merging.h"

#include <stdlib.h>

#include "mailbox/dispatcher.h"
#include "proto/batch_body.h"

enum {
    SMALL_BYTES = 32 << 10, /* a batch is worth writing again if it stays below these two */
    SMALL_MESSAGES = 128,
    MERGED_BYTES_MAX = 256 << 10,
    BYTES_PER_SOURCE = 2048, /* on average, so that a small options.step means small batches */
    MERGED_SPAN_S_MAX = 3600,
    LIMIT_PARTS = 64, /* limits go by whole batches, so a merged one has at most this part of each */
    SOURCES_MIN = 3,
    SOURCES_AMPLE = 64,
    PASS_STEP_PART = 64,    /* of options.step: so many messages start a pass */
    SOURCES_STEP_PART = 16, /* the most sources of a merge, and visits in a turn */
    PRESSED_PASS = 8,
    IN_FLIGHT_BYTES_MAX = 2 << 20
};

struct merge_source {
    uint64_t index, base;
    struct body *body;
};

/* ---- when ---- */

static bool is_wanted(const struct dispatcher *d) {
    return settings_retain(&d->ledger->settings) && d->ledger->settings.durability != DURABILITY_NONE;
}

static bool may_write(const struct dispatcher *d) {
    return has_level(d, LEVEL_TENANTS) && !d->pressure.held && !d->pressure.disk_full &&
           d->moving_bytes < IN_FLIGHT_BYTES_MAX && !mailbox_purging(d->mailbox);
}

static bool lacks_memory(const struct dispatcher *d) {
    return d->pressure.memory_full || d->pressure.history_full;
}

static bool pass_is_due(const struct dispatcher *d) {
    const struct batches *all = &d->ledger->batches;
    size_t least = lacks_memory(d) ? PRESSED_PASS : SOURCES_MIN + d->mailbox->options.step / PASS_STEP_PART;
    return d->merging.added >= least && all->count - all->dead >= least;
}

void merging_wake(struct dispatcher *d) {
    const struct merging *m = &d->merging;
    d->work |= (m->count ? !m->missing : m->next < m->end || pass_is_due(d)) && may_write(d);
}

static void add_due(struct dispatcher *d, uint64_t first, uint64_t end) {
    ranges_clear(&d->merging.due, 0, d->ledger->release_below);
    ranges_add(&d->merging.due, first, end);
    d->merging.added += end - first;
}

void merging_restart(struct dispatcher *d) {
    const struct ledger *l = d->ledger;
    if (is_wanted(d) && (l->settings.stream || l->stored_bytes > l->bytes))
        add_due(d, 0, l->next_offset);
    merging_wake(d);
}

void merging_change(struct dispatcher *d, const struct ledger_change *c) {
    bool at_once = d->ledger->settings.stream || !d->ledger->subscriptions_count;
    if (c->type == LEDGER_UNSUBSCRIBED)
        merging_restart(d);
    else if (is_wanted(d) && (c->type == LEDGER_SETTLED || (c->type == LEDGER_STORED && at_once)))
        add_due(d, c->first, c->end);
}

/* All skipped batches together fit into the memory that counts as ample. Only a shortage returns to them. */
static void follow_memory(struct dispatcher *d) {
    struct merging *m = &d->merging;
    if (lacks_memory(d) && m->has_skipped) {
        m->has_skipped = false;
        merging_restart(d);
    } else if (!lacks_memory(d) && d->pressure.memory_ample && m->due.total) {
        m->has_skipped = true;
        ranges_clear(&m->due, 0, d->ledger->next_offset);
        m->added = m->next = m->end = 0;
    }
}

/* ---- which ---- */

static uint64_t within_part(uint64_t most, uint64_t limit) {
    return limit && limit / LIMIT_PARTS < most ? limit / LIMIT_PARTS : most;
}

/* The last batch stays as it is, because readers can ask to start there. */
static bool is_source(const struct dispatcher *d, const struct stored_batch *b) {
    return b->bytes < SMALL_BYTES && b->count < SMALL_MESSAGES && batch_end(b) < d->ledger->next_offset &&
           b->base >= d->retained_below && batch_may_merge(d->ledger, b);
}

struct group {
    size_t count, bytes;
    uint64_t end;
    bool may_grow; /* later */
};

static struct group group_from(const struct dispatcher *d, const struct stored_batch *first, size_t most) {
    const struct mailbox_settings *s = &d->latest_settings;
    uint64_t bytes = most < MERGED_BYTES_MAX / BYTES_PER_SOURCE ? most * BYTES_PER_SOURCE : MERGED_BYTES_MAX;
    bytes = within_part(within_part(bytes, s->retain_bytes), s->max_bytes);
    uint64_t span = within_part(MERGED_SPAN_S_MAX * USEC_S, (uint64_t)s->retain_time);
    struct group g = {.end = first->base};
    for (const struct stored_batch *b = first; b && b->base == g.end && g.count < most;
         b = batches_next(&d->ledger->batches, b)) {
        uint64_t later = (uint64_t)(b->stamp - first->stamp);
        if (!is_source(d, b) || g.bytes + b->bytes > bytes || later > span)
            break;
        g.may_grow =
            later > within_part(span, (uint64_t)s->ttl) && time_after(b->stamp, s->ttl) > log_time(d);
        if (g.may_grow)
            break;
        g.count++;
        g.bytes += b->bytes;
        g.end = batch_end(b);
    }
    return g;
}

static void read_sources(struct dispatcher *d, const struct stored_batch *b, const struct group *g) {
    struct merging *m = &d->merging;
    m->sources = xcalloc(g->count, sizeof *m->sources);
    m->count = m->missing = g->count;
    m->bytes = g->bytes;
    for (size_t i = 0; i < g->count; i++, b = batches_next(&d->ledger->batches, b)) {
        m->sources[i] = (struct merge_source){.index = b->index, .base = b->base};
        effect_add(d->fx, MAILBOX_READ)->index = b->index;
    }
}

/* Goes on with the pass until it finds a group. */
static void search(struct dispatcher *d) {
    struct merging *m = &d->merging;
    const struct batches *all = &d->ledger->batches;
    size_t most = SOURCES_MIN + d->mailbox->options.step / SOURCES_STEP_PART;
    for (size_t visits = 0; !m->count && visits < most; visits++) {
        const struct range *r = ranges_from(&m->due, m->next);
        uint64_t from = r && r->first > m->next ? r->first : m->next;
        const struct stored_batch *b = r && from < m->end ? batches_from(all, from) : NULL;
        if (!b || batch_end(b) >= m->end) {
            m->next = m->end;
            return;
        }
        struct group g = group_from(d, b, most);
        bool waits = g.may_grow && g.count < SOURCES_AMPLE;
        m->next = g.count ? g.end : batch_end(b);
        visits += g.count;
        if (!waits)
            ranges_clear(&m->due, from, m->next);
        if (!waits && g.count >= SOURCES_MIN)
            read_sources(d, b, &g);
    }
    if (!m->count)
        heap_put(&d->timers, &m->timer, d->now + 1);
}

/* ---- the merged batch ---- */

static void drop_sources(struct merging *m) {
    while (m->count)
        body_drop(m->sources[--m->count].body);
    free(m->sources);
    m->sources = NULL;
    m->missing = m->bytes = 0;
}

static void propose_merge(struct dispatcher *d) {
    struct merging *m = &d->merging;
    struct batch_builder merged = {0};
    struct encoder list = {0};
    struct batch_header first;
    batch_read_header(body_head(m->sources[0].body), &first);
    int64_t stamp = first.stamp;
    for (size_t i = 0; i < m->count; i++) {
        const struct body *source = m->sources[i].body;
        struct batch_cursor messages = batch_body_messages(source);
        struct batch_parts p = batch_body_parts(source);
        for (; batch_parts_next(&p); stamp = p.part.stamp)
            batch_part_encode(&list, &p.part, stamp);
        batch_append(&merged, messages.at, (size_t)(messages.end - messages.at), p.part.first + p.part.count);
    }
    batch_finish_merged(&merged, list.data, list.size);
    batch_stamp(merged.data, first.base_offset, d->epoch, first.stamp);
    d->moving_bytes += merged.size;
    propose(d, (struct proposal){.type = ENTRY_BATCH, .bytes = merged.size},
            body_copy(merged.data, merged.size));
    batch_builder_free(&merged);
    encoder_free(&list);
    drop_sources(m);
}

void merging_turn(struct dispatcher *d) {
    struct merging *m = &d->merging;
    if (m->missing || !may_write(d))
        return;
    if (m->count)
        propose_merge(d);
    follow_memory(d);
    if (m->next >= m->end && pass_is_due(d)) {
        m->next = m->added = 0;
        m->end = d->ledger->next_offset;
    }
    if (m->next < m->end)
        search(d);
}

static int by_base(const void *base, const void *source) {
    uint64_t a = *(const uint64_t *)base, b = ((const struct merge_source *)source)->base;
    return a < b ? -1 : a > b;
}

static struct merge_source *source_of(const struct merging *m, uint64_t index, const struct body *body) {
    struct batch_header h;
    if (body) {
        batch_read_header(body_head(body), &h);
        struct merge_source *s = bsearch(&h.base_offset, m->sources, m->count, sizeof *s, by_base);
        return s && s->index == index ? s : NULL;
    }
    for (size_t i = 0; i < m->count; i++)
        if (m->sources[i].index == index)
            return &m->sources[i];
    return NULL;
}

void merging_read(struct dispatcher *d, uint64_t index, struct body *body) {
    struct merging *m = &d->merging;
    struct merge_source *s = m->missing ? source_of(m, index, body) : NULL;
    if (index == m->sought.index && !m->sought.body) {
        m->sought.index = body ? index : 0;
        m->sought.body = body_keep(body);
        d->work = true;
    }
    if (!s || s->body)
        return;
    s->body = body_keep(body);
    m->missing--;
    if (!body)
        drop_sources(m);
    merging_wake(d);
}

bool merging_find_start(struct dispatcher *d, struct entry_subscribe *s) {
    struct merging *m = &d->merging;
    struct mailbox_seek at = mailbox_seek(d->mailbox, (int64_t)s->value);
    if (at.offset == d->ledger->next_offset)
        return true;
    if (at.index && m->sought.index && !m->sought.body)
        return false;
    if (at.index) {
        struct body *body = m->sought.body;
        bool is_read = m->sought.index == at.index;
        at.offset +=
            is_read ? batch_position_since(body_head(body), body_head_size(body), (int64_t)s->value) : 0;
        body_drop(body);
        m->sought.body = NULL;
        m->sought.index = is_read ? 0 : at.index;
        if (!is_read) {
            effect_add(d->fx, MAILBOX_READ)->index = at.index;
            return false;
        }
    }
    s->from = FROM_OFFSET;
    s->value = at.offset;
    return true;
}

void merging_free(struct dispatcher *d) {
    drop_sources(&d->merging);
    body_drop(d->merging.sought.body);
    ranges_free(&d->merging.due);
}
