// SPDX-License-Identifier: Apache-2.0
#include "journal/journal.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/log.h"
#include "base/text.h"
#include "base/xalloc.h"
#include "journal/holes.h"
#include "journal/internal.h"

static void exit_on_disk_error(void *ctx, const char *text) {
    log_error("%s", text);
    _exit(JOURNAL_EXIT_STORAGE);
}

void journal_say(const struct journal *j, enum log_level level, uint32_t segment, const char *format, ...) {
    char text[ERR_DETAIL_BYTES], name[32], path[STORE_PATH_BYTES_MAX];
    if (!j->thread)
        return;
    TEXT_FORMAT(text, sizeof text, format);
    store_name(segment, name);
    store_path(&j->store, name, path);
    log_event(level, EVENT_DAMAGE, j->store.folder, "journal %s: %s", segment ? path : j->store.folder, text);
}

/* While opening, a disk failure is returned as an error instead of ending the process. */
static void opening_failed(void *ctx, const char *text) {
    err_set(ctx, ERR_IO, "%s", text);
}

static void set_up(struct journal *j, const struct journal_options *o) {
    uint32_t bytes = o->segment_bytes ? o->segment_bytes : JOURNAL_SEGMENT_BYTES_DEFAULT;
    CHECK(bytes >= JOURNAL_SEGMENT_BYTES_MIN && bytes <= JOURNAL_SEGMENT_BYTES_MAX && bytes % 8 == 0);
    CHECK(o->completed && o->folder);
    j->store.reserve_bytes = o->reserve_bytes;
    j->journals = o->journals ? o->journals : 1;
    j->random = o->random;
    j->wait_for_reads = o->wait_for_reads;
    j->execute = o->execute;
    j->executor = o->executor;
    j->hooks = (struct job_hooks){.completed = o->completed, .written = o->written, .ctx = o->ctx};
    j->hooks.filled = o->filled;
    j->state.batch_type = o->batch_type;
    j->state.saved_type = o->saved_type ? o->saved_type : o->batch_type;
    j->state.ticket = 1;
    j->attempt = 1;
    j->state.step = SIZE_MAX;
    j->writer = (struct writer){.store = &j->store, .state = &j->state, .hooks = &j->hooks, .flush = 0};
    j->store.segment_bytes = bytes;
    j->store.frees_in_steps = !o->execute;
    sharing_open(&j->sharing);
    j->in_flight_end = &j->in_flight;
    j->reserve_wanted = o->execute; /* the journal's own thread starts with it */
}

static void journal_free(struct journal *j) {
    scrub_close(j->scrub);
    while (j->in_flight) {
        struct turn *next = j->in_flight->next;
        turn_free(j->in_flight);
        j->in_flight = next;
    }
    if (j->writer.turn)
        turn_free(j->writer.turn);
    for (size_t i = 0; i < j->leaving_count; i++)
        segment_free(j->leaving[i].segment);
    free(j->leaving);
    scan_free(&j->copies);
    seal_close(&j->seal);
    short_seal_end(&j->short_seal);
    reclaim_forget_tails(j);
    sharing_close(&j->sharing);
    carry_end(j);
    encoder_free(&j->writer.index);
    state_free(&j->state);
    store_close(&j->store);
    free(j);
}

/* ---- flushing ---- */

/* Unsynced turns hold memory, and their number is limited. So only so many are late in a row. */
static void choose_lateness(struct journal *j, struct turn *t) {
    if (j->late_turns >= JOURNAL_TURNS_IN_FLIGHT_MAX / 2 || j->late_bytes + t->bytes >= JOURNAL_LATE_BYTES_MAX)
        turn_hurry(t, URGENCY_NOW);
    bool is_late = t->urgency == URGENCY_LATE;
    j->late_turns = is_late ? j->late_turns + 1 : 0;
    j->late_bytes = is_late ? j->late_bytes + t->bytes : 0;
}

static void submit_turn(struct journal *j) {
    if (!j->in_flight)
        j->late_turns = j->late_bytes = 0;
    choose_lateness(j, j->writer.turn);
    struct turn *t = writer_close_turn(&j->writer);
    j->flush_wanted = false;
    j->statistics.flushes++;
    j->statistics.written_bytes += t->bytes;
    *j->in_flight_end = t;
    j->in_flight_end = &t->next;
    j->in_flight_count++;
    j->in_flight_bytes += t->bytes;
    j->state.ticket = t->ticket + 1;
    j->writer.turn = turn_new(j->state.ticket);
    struct journal_job *chores = t->chores;
    t->chores = NULL;
    j->execute(j->executor, &t->job); /* t may be freed here, if the executor runs it at once */
    if (j->reserve_wanted)
        chores = journal_job_link(chores, job_chore(&j->store, JOB_RESERVE, 0));
    j->reserve_wanted = false;
    while (chores) {
        struct journal_job *next = journal_job_unlink(chores);
        j->execute(j->executor, chores);
        chores = next;
    }
}

static bool may_submit(const struct journal *j) {
    size_t most = j->writer.turn->write_awaited ? JOURNAL_AWAITED_IN_FLIGHT_MAX : JOURNAL_TURNS_IN_FLIGHT_MAX;
    return j->in_flight_count < most && !j->folder_gone;
}

uint64_t journal_flush(struct journal *j) {
    /* everything is synced, but no FLUSH has recorded this yet */
    bool unrecorded = j->in_flight_count == 0 && position_before(j->writer.proven_written, j->writer.proven);
    if (j->prove_wanted && unrecorded)
        writer_touch(&j->writer);
    j->prove_wanted = false;
    j->was_full = journal_full(j);
    if (turn_empty(j->writer.turn))
        return j->state.ticket - 1;
    uint64_t ticket = j->state.ticket;
    if (may_submit(j))
        submit_turn(j);
    else
        j->flush_wanted = true;
    return ticket;
}

void journal_completed(struct journal *j, uint64_t ticket) {
    while (j->in_flight && j->in_flight->ticket <= ticket) {
        struct turn *t = j->in_flight;
        j->in_flight = t->next;
        if (!j->in_flight)
            j->in_flight_end = &j->in_flight;
        j->in_flight_count--;
        j->in_flight_bytes -= t->bytes;
        j->writer.proven = t->end;
        j->synced = t->ticket;
        if (t->bare)
            j->writer.proven_written = t->end; /* there is nothing in it to prove */
        turn_free(t);
    }
    if (j->flush_wanted && may_submit(j))
        submit_turn(j);
}

uint64_t journal_synced(const struct journal *j) {
    return j->synced;
}

uint64_t journal_in_flight(const struct journal *j) {
    return j->in_flight_bytes;
}

uint64_t journal_unwritten(const struct journal *j) {
    return j->in_flight_bytes + j->writer.turn->bytes;
}

void journal_prove(struct journal *j) {
    j->prove_wanted = true;
}

/* ---- open and close ---- */

enum err journal_open(const struct journal_options *options, struct journal **out,
                      struct journal_recovered *recovered, struct err_detail *detail) {
    struct journal *j = xcalloc(1, sizeof *j);
    struct err_detail own = {0};
    struct journal_recovered nobody;
    *out = NULL;
    set_up(j, options);
    j->made_since = UINT64_MAX;
    recovered = recovered ? recovered : &nobody;
    *recovered = (struct journal_recovered){0};
    j->store.fatal = opening_failed;
    j->store.ctx = &own;
    j->store.wait_for_space = options->wait_for_space;
    j->store.waiter = options->ctx;
    enum err e = store_open(&j->store, options->disk ? options->disk : disk_posix(), options->folder, &own);
    if (e == ERR_OK)
        e = recover(&j->writer, options, recovered, &own);
    if (e != ERR_OK) {
        err_set(detail, e, "%s", own.text);
        journal_free(j);
        return e;
    }
    j->store.fatal = options->fatal ? options->fatal : exit_on_disk_error;
    j->store.ctx = options->ctx;
    j->store.wait_for_space = NULL;
    j->store.running = true;
    struct disk *disk = j->store.disk;
    j->space_is_prompt = disk->space_is_prompt && disk->space_is_prompt(disk, options->folder);
    j->writer.turn = turn_new(j->state.ticket);
    if (!j->execute) {
        j->thread = commit_thread_start(&j->store);
        j->execute = commit_thread_execute;
        j->executor = j->thread;
        j->execute(j->executor, job_chore(&j->store, JOB_RESERVE, 0));
    }
    *out = j;
    return ERR_OK;
}

void journal_close(struct journal *j) {
    if (j->thread && j->flush_wanted) /* a flushed turn that still waits behind the others */
        submit_turn(j);
    if (j->thread)
        commit_thread_stop(j->thread);
    journal_free(j);
}

void journal_abandon(struct journal *j) {
    CHECK(!j->thread);
    journal_free(j);
}

enum cache_mark journal_cache_mark(struct journal *j) {
    struct disk *disk = j->store.disk;
    bool is_set = false;
    if (disk->get_cache_mark(disk, j->store.lock, &is_set) != 0)
        return CACHE_MARK_UNSUPPORTED;
    if (disk->set_cache_mark(disk, j->store.lock, is_set) != 0) /* setting needs more rights than getting */
        return CACHE_MARK_UNSUPPORTED;
    return is_set ? CACHE_MARK_SET : CACHE_MARK_MISSING;
}

void journal_set_cache_mark(struct journal *j) {
    struct store *s = &j->store;
    pthread_mutex_lock(&s->mutex);
    if (!s->has_lost_writes)
        s->disk->set_cache_mark(s->disk, s->lock, true);
    pthread_mutex_unlock(&s->mutex);
}

/* ---- state of partitions ---- */

static void describe(const struct partition *p, struct journal_partition *out) {
    *out = (struct journal_partition){.id = p->id,
                                      .promise = p->promise,
                                      .candidate = p->candidate,
                                      .boot = p->boot,
                                      .base_index = p->base_index,
                                      .base_epoch = p->base_epoch,
                                      .last_index = partition_last(p),
                                      .last_epoch = partition_last_epoch(p),
                                      .live = p->live.count,
                                      .checkpointed = p->checkpoint.segment != 0,
                                      .dropped = p->dropped,
                                      .damaged = p->damaged,
                                      .promise_lost = p->promise_lost,
                                      .damaged_from = p->damaged_from};
}

bool journal_get(const struct journal *j, uint64_t partition, struct journal_partition *out) {
    const struct partition *p = partition_find(&j->state, partition);
    if (p)
        describe(p, out);
    return p != NULL;
}

bool journal_suspect(const struct journal *j, uint64_t partition) {
    return partition < j->made_since && !partition_find(&j->state, partition) &&
           (j->writer.suspect & summary_bit(partition));
}

bool journal_suspects(const struct journal *j) {
    return j->writer.suspect && j->made_since == UINT64_MAX;
}

void journal_trust(struct journal *j, uint64_t next) {
    if (j->made_since == UINT64_MAX)
        j->made_since = next;
}

uint64_t journal_trusted(const struct journal *j) {
    return j->made_since;
}

uint64_t journal_random(const struct journal *j) {
    return j->random;
}

static int by_id(const void *a, const void *b) {
    uint64_t x = (*(struct partition *const *)a)->id, y = (*(struct partition *const *)b)->id;
    return x < y ? -1 : x > y;
}

void journal_each(const struct journal *j, void (*each)(void *ctx, const struct journal_partition *p),
                  void *ctx) {
    size_t count = HASH_COUNT(j->state.partitions), n = 0;
    struct partition **all = xcalloc(count + 1, sizeof *all), *p, *next;
    HASH_ITER(hh, j->state.partitions, p, next) {
        all[n++] = p;
    }
    qsort(all, n, sizeof *all, by_id);
    for (size_t i = 0; i < n; i++) {
        struct journal_partition described;
        describe(all[i], &described);
        each(ctx, &described);
    }
    free(all);
}

size_t journal_live(const struct journal *j, uint64_t partition, struct journal_live *out, size_t room) {
    const struct partition *p = partition_find(&j->state, partition);
    size_t n = 0;
    if (!p)
        return 0;
    for (struct live_cursor c = live_from(&p->live, 0); c.slot && n < room; live_next(&p->live, &c))
        out[n++] = (struct journal_live){c.index, c.epoch};
    return n;
}

/* ---- reading ---- */

/* The body of a record that is not synced yet, as a new reference; NULL: it can be read from its file. */
static struct body *in_flight_body(const struct journal *j, struct position at) {
    struct body *b = NULL;
    if (position_before(at, j->writer.proven))
        return NULL;
    for (const struct turn *t = j->in_flight; t && !b; t = t->next)
        b = turn_find(t, at);
    if (!b)
        b = turn_find(j->writer.turn, at);
    return b ? body_keep(b) : body_new(0); /* only empty bodies are not kept */
}

bool journal_describe(const struct journal *j, uint64_t partition, uint64_t index,
                      struct journal_location *out) {
    const struct partition *p = partition_find(&j->state, partition);
    uint64_t epoch = 0;
    const struct slot *slot = p ? partition_slot(p, index, &epoch) : NULL;
    if (slot)
        *out = slot_location(&j->state, partition, index, epoch, slot);
    return slot;
}

enum err journal_locate(const struct journal *j, uint64_t partition, uint64_t index,
                        struct journal_location *out) {
    if (!journal_describe(j, partition, index, out))
        return ERR_NOT_FOUND;
    return journal_is_hole(j, partition, index) ? ERR_DAMAGED : journal_prepare_read(j, out);
}

enum err journal_prepare_read(const struct journal *j, struct journal_location *at) {
    if (!at->segment)
        return ERR_DAMAGED;
    at->in_flight = in_flight_body(j, (struct position){at->segment, at->offset});
    return ERR_OK;
}

enum err journal_read_at(struct store *s, uint64_t identity, struct position at, uint32_t bytes,
                         struct record *header, struct body **out) {
    size_t size = RECORD_HEADER_BYTES + (size_t)bytes, got = 0;
    uint32_t seed = segment_seed(identity, at.segment);
    struct body *b = body_new(size);
    enum err e = store_read(s, at.segment, at.offset, b->data, size, &got);
    if (e == ERR_OK &&
        (got < size || !record_decode(b->data, seed, at.offset, header) || header->bytes != bytes ||
         crc32c(seed, b->data + RECORD_HEADER_BYTES, bytes) != header->body_crc))
        e = ERR_DAMAGED;
    if (e != ERR_OK) {
        store_distrust(s, at.segment);
        body_drop(b);
        return e;
    }
    /* one read for both: the body follows the header */
    b->data += RECORD_HEADER_BYTES;
    b->size = bytes;
    *out = b;
    return ERR_OK;
}

enum err journal_read(struct journal *j, const struct journal_location *location, struct body **out) {
    struct body *tail = NULL;
    if (location->in_flight) {
        *out = location->in_flight;
        return ERR_OK;
    }
    *out = NULL;
    enum err e = location->tail_offset ? sharing_read_cached_tail(j, location, &tail) : ERR_OK;
    if (e == ERR_OK)
        e = sharing_read_entry(j, location, tail, out);
    body_drop(tail);
    return e;
}

enum err journal_read_checkpoint(struct journal *j, uint64_t partition, struct body **out) {
    struct partition *p = partition_find(&j->state, partition);
    struct record header;
    struct body *b = NULL;
    *out = NULL;
    if (!p || !p->checkpoint.segment)
        return ERR_NOT_FOUND;
    struct position at = {p->checkpoint.segment, p->checkpoint.offset};
    *out = in_flight_body(j, at);
    if (*out)
        return ERR_OK;
    enum err e = journal_read_at(&j->store, j->writer.identity, at, p->checkpoint.bytes, &header, &b);
    if (e != ERR_OK)
        return e;
    uint32_t prefix = get_u32(b->data);
    if (b->size < 4 || prefix > b->size) {
        body_drop(b);
        return ERR_DAMAGED;
    }
    b->data += prefix;
    b->size -= prefix;
    carry_remember(p, b);
    *out = b;
    return ERR_OK;
}

/* ---- space and statistics ---- */

uint64_t journal_shared(const struct journal *j) {
    return j->state.shared_bytes;
}

void journal_set_shared_by_others(struct journal *j, uint64_t bytes) {
    j->shared_by_others = bytes;
}

uint64_t journal_shared_on_disk(const struct journal *j) {
    return j->state.shared_bytes + j->shared_by_others;
}

uint64_t journal_measured_space(const struct journal *j) {
    return atomic_load(&j->store.free_bytes);
}

uint64_t journal_unmeasured(const struct journal *j) {
    uint64_t measured_ticket = atomic_load(&j->store.measured_ticket);
    uint64_t bytes = journal_unwritten(j);
    for (const struct turn *t = j->in_flight; t && t->ticket <= measured_ticket; t = t->next)
        bytes -= t->bytes;
    return bytes;
}

uint64_t journal_space(const struct journal *j) {
    uint64_t measured = journal_measured_space(j), shared = journal_shared_on_disk(j);
    return measured > shared ? measured - shared : 0;
}

uint64_t journal_writable(const struct journal *j) {
    const struct segment *head = segment_head(&j->state);
    uint64_t unmeasured = journal_unmeasured(j);
    uint64_t bytes = journal_measured_space(j) + head->bytes - head->end;
    if (atomic_load(&j->store.has_spare))
        bytes += atomic_load(&j->store.next_bytes);
    return bytes > unmeasured ? bytes - unmeasured : 0;
}

uint64_t journal_reserve(const struct journal *j) {
    return atomic_load(&j->store.reserve);
}

size_t journal_memory(const struct journal *j, uint64_t partition) {
    const struct partition *p = partition_find(&j->state, partition);
    if (!p)
        return 0;
    return p->count * sizeof *p->entries + live_memory(&p->live) + live_memory(&p->staging.batches) +
           live_memory(&p->staging.earlier) + pruning_memory(p->pruning);
}

bool journal_full(const struct journal *j) {
    if (atomic_load(&j->store.full))
        return true;
    if (!journal_shared_on_disk(j))
        return false;
    uint64_t reserve = journal_reserve(j);
    return journal_space(j) < reserve + (j->was_full ? reserve / 4 : 0);
}

void journal_statistics(const struct journal *j, struct journal_statistics *out) {
    *out = j->statistics;
    out->holes_found = j->state.holes_found;
    out->total_bytes = j->store.trash.bytes;
    out->occupied_bytes = store_occupied(&j->store);
    out->live_bytes = j->state.shared_bytes;
    out->segments = j->state.segments_count;
    for (size_t i = 0; i < j->state.segments_count; i++) {
        out->total_bytes += j->state.segments[i]->bytes;
        out->live_bytes += j->state.segments[i]->live;
    }
}
