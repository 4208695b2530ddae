// SPDX-License-Identifier: Apache-2.0
/*
 * What a replica knows about its log: where each epoch starts (which gives the epoch of any index),
 * the history of voters (metadata group), and the newest entries in a ring. The ring drops its oldest
 * entries when they are stored and applied and it exceeds its size.
 */
#include <stdlib.h>
#include <string.h>

#include "base/search.h"
#include "base/shared.h"
#include "replica/core.h"

/* ---- the ring ---- */

static void ring_push(struct log *log, const struct slot *slot) {
    if (log->ring_count == log->ring_capacity) {
        size_t capacity = log->ring_capacity ? log->ring_capacity * 2 : 16;
        struct slot *ring = xmalloc(capacity * sizeof *ring);
        for (size_t i = 0; i < log->ring_count; i++)
            ring[i] = *ring_at(log, i);
        free(log->ring);
        log->ring = ring;
        log->ring_head = 0;
        log->ring_capacity = capacity;
    }
    *ring_at(log, log->ring_count++) = *slot;
    log->cache_bytes += body_cost(slot->body);
}

static void ring_drop_first(struct log *log) {
    struct slot *slot = ring_at(log, 0);
    log->cache_bytes -= body_cost(slot->body);
    body_drop(slot->body);
    log->ring_head = (log->ring_head + 1) & (log->ring_capacity - 1);
    log->ring_count--;
    log->cache_from++;
}

static void ring_drop_last(struct log *log) {
    struct slot *slot = ring_at(log, --log->ring_count);
    log->cache_bytes -= body_cost(slot->body);
    body_drop(slot->body);
}

struct slot *log_slot(const struct log *log, uint64_t index) {
    if (index < log->cache_from || index > log->last_index)
        return NULL;
    return ring_at(log, index - log->cache_from);
}

/* ---- epochs ---- */

static void epoch_begin(struct log *log, uint64_t epoch, uint64_t first_index) {
    xgrow(&log->epochs, &log->epochs_capacity, log->epochs_count + 1, sizeof *log->epochs);
    log->epochs[log->epochs_count++] =
        (struct replica_epoch_start){.epoch = epoch, .first_index = first_index};
}

/* The last epoch that starts at or below index; NULL: before the first known one. */
static const struct replica_epoch_start *epoch_of(const struct log *log, uint64_t index) {
    size_t low = LOWER_BOUND(i, 0, log->epochs_count, log->epochs[i].first_index <= index);
    return low ? &log->epochs[low - 1] : NULL;
}

uint64_t log_epoch_at(const struct log *log, uint64_t index) {
    if (index == 0 || index > log->last_index)
        return 0;
    const struct replica_epoch_start *start = epoch_of(log, index);
    return start ? start->epoch : 0;
}

uint64_t log_epoch_first(const struct log *log, uint64_t index) {
    const struct replica_epoch_start *start = epoch_of(log, index);
    return start ? start->first_index : 1;
}

/* ---- voters ---- */

static void config_push(struct log *log, uint64_t index, const struct replica_set *voters) {
    xgrow(&log->configs, &log->configs_capacity, log->configs_count + 1, sizeof *log->configs);
    log->configs[log->configs_count++] = (struct config_at){.index = index, .voters = *voters};
}

const struct replica_set *log_voters(const struct replica *r) {
    static const struct replica_set nobody;
    const struct log *log = &r->log;
    return log->configs_count ? &log->configs[log->configs_count - 1].voters : &nobody;
}

/* Updates the end of the log, the epochs' starts and the voters for a new entry. */
static void extend(struct replica *r, const struct entry *entry) {
    struct log *log = &r->log;
    struct replica_set voters;
    CHECK(entry->index == log->last_index + 1 && entry->epoch >= log->last_epoch);
    if (entry->epoch > log->last_epoch)
        epoch_begin(log, entry->epoch, entry->index);
    log->last_index = entry->index;
    log->last_epoch = entry->epoch;
    if (r->config_in_log && entry->type == ENTRY_CONFIG) {
        CHECK(entry->body && replica_config_decode(entry->body, &voters));
        config_push(log, entry->index, &voters);
    }
}

/* ---- creation ---- */

static void begin(struct replica *r, const struct replica_state *state) {
    struct log *log = &r->log;
    log->base_index = log->last_index = state->base_index;
    log->base_epoch = log->last_epoch = state->base_epoch;
    log->written_base = state->base_index;
    log->epochs_count = log->configs_count = 0;
    for (size_t i = 0; i < state->epochs_count; i++)
        epoch_begin(log, state->epochs[i].epoch, state->epochs[i].first_index);
    if (r->config_in_log && state->config.count)
        config_push(log, 0, &state->config);
    log->cache_from = log->last_index + 1;
}

/* Recovered entries are on disk. Those at the end of the list that have bodies go into the ring. */
void log_init(struct replica *r, const struct replica_state *state) {
    struct log *log = &r->log;
    begin(r, state);
    for (size_t i = 0; i < state->entries_count; i++) {
        const struct entry *entry = &state->entries[i];
        extend(r, entry);
        bool has_body = entry->body || entry->type == ENTRY_EPOCH;
        while (!has_body && log->ring_count)
            ring_drop_first(log);
        if (!has_body) {
            log->cache_from = entry->index + 1;
            continue;
        }
        ring_push(log, &(struct slot){entry->epoch, 0, body_keep(entry->body), entry->type});
    }
    log->written = log->stored = log->last_index;
    log->uncommitted_bytes = log->cache_bytes;
}

static struct body *empty_checkpoint(const struct replica *r) {
    struct encoder e = {0};
    core_encode(r, 0, &e);
    return encoder_body(&e);
}

void log_empty(struct replica *r, enum replica_effect_type type, bool keeps_log, struct replica_effects *fx) {
    log_reset(r, &(struct replica_state){.config = *log_voters(r)});
    r->cut_due = keeps_log;
    struct replica_effect *e = fx_journal(r, fx, type);
    e->install.state = empty_checkpoint(r);
    e->install.keeps_log = keeps_log;
}

void log_forget_applied(struct replica *r, struct replica_effects *fx) {
    r->commit = r->applied = r->verified = r->reported = 0;
    fx_push(fx, REPLICA_INSTALLED)->install.state = empty_checkpoint(r);
}

void log_reset(struct replica *r, const struct replica_state *state) {
    struct log *log = &r->log;
    while (log->ring_count)
        ring_drop_last(log);
    begin(r, state);
    r->fetch_void = true;
    log->written = log->stored = log->last_index;
    log->uncommitted_bytes = 0;
}

void log_free(struct log *log) {
    while (log->ring_count)
        ring_drop_last(log);
    free(log->ring);
    free(log->epochs);
    free(log->configs);
}

/* ---- append and truncate ---- */

void log_append(struct replica *r, const struct entry *entry, struct replica_effects *fx) {
    parts_free(&r->parts); /* their sender has given up */
    struct log *log = &r->log;
    extend(r, entry);
    struct replica_effect *e = fx_journal(r, fx, REPLICA_WRITE);
    e->entry = *entry;
    body_keep(entry->body);
    ring_push(log, &(struct slot){entry->epoch, r->mark, body_keep(entry->body), entry->type});
    log->appended++;
    log->appended_bytes += body_cost(entry->body);
    if (entry->index > r->commit)
        log->uncommitted_bytes += body_cost(entry->body);
}

void log_shorten(struct replica *r, uint64_t last_kept) {
    struct log *log = &r->log;
    CHECK(last_kept >= log->base_index && last_kept < log->last_index);
    while (log->ring_count && log->last_index > last_kept) {
        if (log->last_index > r->commit && !MUTATED(cut_bytes_counted))
            log->uncommitted_bytes -= body_cost(ring_at(log, log->ring_count - 1)->body);
        ring_drop_last(log);
        log->last_index--;
    }
    while (log->epochs_count && log->epochs[log->epochs_count - 1].first_index > last_kept)
        log->epochs_count--;
    while (log->configs_count && log->configs[log->configs_count - 1].index > last_kept)
        log->configs_count--;
    r->fetch_void = true;
    log->last_index = last_kept;
    log->last_epoch = last_kept == log->base_index ? log->base_epoch : log_epoch_at(log, last_kept);
    if (log->cache_from > last_kept + 1)
        log->cache_from = last_kept + 1;
    if (log->written > last_kept)
        log->written = last_kept;
    if (log->stored > last_kept)
        log->stored = last_kept;
}

void log_truncate(struct replica *r, uint64_t last_kept, struct replica_effects *fx) {
    log_shorten(r, last_kept);
    fx_journal(r, fx, REPLICA_TRUNCATE)->index = last_kept;
}

/* ---- stored, committed, applied ---- */

static bool is_stored(const struct replica *r, const struct slot *slot) {
    return slot->mark <= (replica_needs_sync(r, slot->type) ? r->synced_mark : r->written_mark);
}

bool replica_needs_sync(const struct replica *r, uint8_t type) {
    return r->synced || type == ENTRY_EPOCH || type == ENTRY_CONFIG;
}

void log_advance(struct replica *r) {
    struct log *log = &r->log;
    const struct slot *slot;
    while ((slot = log_slot(log, log->written + 1)) && slot->mark <= r->written_mark)
        log->written++;
    while ((slot = log_slot(log, log->stored + 1)) && is_stored(r, slot))
        log->stored++;
    log_trim(r);
}

void log_commit_moved(struct replica *r, uint64_t from) {
    struct log *log = &r->log;
    uint64_t index = from + 1 > log->cache_from ? from + 1 : log->cache_from;
    for (; index <= r->commit && index <= log->last_index; index++)
        log->uncommitted_bytes -= body_cost(log_slot(log, index)->body);
}

/* Drop applied entries first. A reader that is far behind (applying after a restart) does not retain
 * more than REPLICA_UNCOMMITTED_BYTES_MAX; it fetches the rest. */
static void trim_to(struct replica *r, size_t bytes) {
    struct log *log = &r->log;
    uint64_t stored = log->stored < log->written ? log->stored : log->written;
    while (log->ring_count && log->cache_bytes > bytes && log->cache_from <= stored &&
           log->cache_from <= r->commit &&
           (log->cache_from <= r->applied || r->apply_until != UINT64_MAX ||
            log->cache_bytes > REPLICA_UNCOMMITTED_BYTES_MAX))
        ring_drop_first(log);
}

/* A standby gets an entry only after its commit. Read from disk, each copy of a large fan-out would be sent in full. */
void log_trim(struct replica *r) {
    const struct log *log = &r->log;
    const struct body *shared = log->ring_count ? body_tail(ring_at(log, log->ring_count - 1)->body) : NULL;
    trim_to(r, r->cache_limit + (shared ? shared->size : 0));
}

void replica_shrink_cache(struct replica *r, size_t bytes) {
    struct log *log = &r->log;
    trim_to(r, bytes);
    if (log->ring_count)
        return;
    free(log->ring);
    log->ring = NULL;
    log->ring_head = log->ring_capacity = 0;
}

size_t replica_cache_bytes(const struct replica *r) {
    return r->log.cache_bytes + r->log.ring_capacity * sizeof *r->log.ring;
}

size_t replica_uncommitted_bytes(const struct replica *r) {
    return r->log.uncommitted_bytes;
}
