// SPDX-License-Identifier: Apache-2.0
/* The second thread of the journal, which writes during syncs and chores (commit_thread.h). */
#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <unistd.h>

#include "base/now.h"
#include "journal/internal.h"
#include "rig.h"

enum { SEGMENT_BYTES = 256 << 10, BODY_BYTES = 300, PARTITION = 1 };

/* A disk for several threads. A sync keeps only what was written before it began, and then may be held. */
static struct {
    pthread_mutex_t mutex; /* for all of this */
    pthread_cond_t changed;
    struct mem_disk *memory;
    struct disk disk;
    struct journal *journal;

    bool holds_syncs, holds_seals;
    uint64_t held;      /* calls so far */
    uint64_t released;  /* of these */
    int sync_error;     /* for the call that is held */
    int write_error;    /* for all writes */
    unsigned refusals;  /* with write_error */
    unsigned failures;  /* calls of the fatal hook */
    unsigned power_for; /* so many more writes and syncs; 0: unlimited */
    bool is_off;
    struct rng rng;

    uint64_t written, covered, completed; /* tickets; covered: written when the latest sync began */
    uint64_t entries;
    uint64_t segment_begins; /* the ticket of the latest turn that begins a segment */
} t = {.mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

#define LOCKED(...)                                                                                          \
    do {                                                                                                     \
        pthread_mutex_lock(&t.mutex);                                                                        \
        __VA_ARGS__;                                                                                         \
        pthread_cond_broadcast(&t.changed);                                                                  \
        pthread_mutex_unlock(&t.mutex);                                                                      \
    } while (0)
#define AWAIT(condition) LOCKED(while (!(condition)) pthread_cond_wait(&t.changed, &t.mutex))
/* Returns the result of the memory disk's function, as long as that disk has power. */
#define PASS_ON(function, ...)                                                                               \
    int error;                                                                                               \
    LOCKED(error =                                                                                           \
               t.is_off ? EIO : mem_disk_disk(t.memory)->function(mem_disk_disk(t.memory), __VA_ARGS__));    \
    return error

/* ---- the disk ---- */

static void use_power(void) {
    if (!t.power_for || --t.power_for)
        return;
    mem_disk_crash(t.memory, &t.rng);
    t.is_off = true;
}

static void hold(const bool *holds) {
    if (!*holds)
        return;
    uint64_t number = ++t.held;
    pthread_cond_broadcast(&t.changed);
    while (*holds && t.released < number)
        pthread_cond_wait(&t.changed, &t.mutex);
}

static int on_write(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *pieces,
                    size_t count) {
    int refusal;
    LOCKED(use_power(), refusal = t.write_error, t.refusals += refusal != 0);
    if (refusal)
        return refusal;
    if (offset == SEGMENT_BYTES)
        LOCKED(hold(&t.holds_seals));
    PASS_ON(write, f, offset, pieces, count);
}

static int begin_sync(struct disk_file *f) {
    LOCKED(use_power(), t.covered = t.written);
    PASS_ON(sync, f);
}

static int on_sync(struct disk *d, struct disk_file *f) {
    int error = begin_sync(f);
    LOCKED(hold(&t.holds_syncs), error = error ? error : t.sync_error);
    return error;
}

static int on_create(struct disk *d, const char *path, uint64_t bytes, struct disk_file **out) {
    PASS_ON(create, path, bytes, out);
}

static int on_open(struct disk *d, const char *path, struct disk_file **out, uint64_t *bytes) {
    PASS_ON(open, path, out, bytes);
}

static int on_read(struct disk *d, struct disk_file *f, uint64_t at, void *data, size_t size, size_t *got) {
    PASS_ON(read, f, at, data, size, got);
}

static int on_sync_folder(struct disk *d, const char *folder) {
    PASS_ON(sync_folder, folder);
}

static int on_rename(struct disk *d, const char *from, const char *to) {
    PASS_ON(rename, from, to);
}

static int on_remove(struct disk *d, const char *path) {
    PASS_ON(remove, path);
}

static int on_space(struct disk *d, const char *folder, uint64_t *free_bytes, uint64_t *total) {
    PASS_ON(space, folder, free_bytes, total);
}

static int on_list(struct disk *d, const char *folder, disk_each each, void *ctx) {
    PASS_ON(list, folder, each, ctx);
}

static int on_set_cache_mark(struct disk *d, struct disk_lock *lock, bool is_set) {
    PASS_ON(set_cache_mark, lock, is_set);
}

static int succeed(struct disk *d, const char *folder) {
    return 0;
}

static int on_lock(struct disk *d, const char *folder, struct disk_lock **out) {
    *out = NULL;
    return 0;
}

static void on_close(struct disk *d, struct disk_file *f) {
    LOCKED(mem_disk_disk(t.memory)->close(mem_disk_disk(t.memory), f));
}

/* ---- the owner ---- */

static void on_written(void *ctx, uint64_t ticket) {
    uint64_t before;
    LOCKED(before = t.written, t.written = ticket);
    cr_expect_eq(ticket, before + 1);
}

static void on_completed(void *ctx, uint64_t ticket) {
    uint64_t covered;
    LOCKED(covered = t.covered, t.completed = ticket);
    cr_expect_leq(ticket, covered, "the sync began before the write had ended");
}

static void on_fatal(void *ctx, const char *text) {
    LOCKED(t.failures++);
}

/* Each turn has one entry, so that an entry's index is its ticket. */
static uint64_t add(bool is_late, size_t bytes) {
    struct body *body = rig_body(PARTITION, 1, ++t.entries, bytes);
    (is_late ? journal_write_entry_late : journal_write_entry)(t.journal, PARTITION, 1, t.entries, TYPE_BATCH,
                                                               body);
    body_drop(body);
    cr_assert_eq(journal_flush(t.journal), t.entries);
    return t.entries;
}

static uint64_t add_written(void) {
    return add(true, BODY_BYTES);
}

static uint64_t add_synced(void) {
    return add(false, BODY_BYTES);
}

static uint64_t now_is(const uint64_t *field) {
    uint64_t value;
    LOCKED(value = *field);
    return value;
}

static void open_journal(uint32_t segment_bytes) {
    t.memory = mem_disk_new();
    t.disk = (struct disk){.make_folder = succeed,
                           .lock = on_lock,
                           .set_cache_mark = on_set_cache_mark,
                           .list = on_list,
                           .create = on_create,
                           .open = on_open,
                           .close = on_close,
                           .read = on_read,
                           .write = on_write,
                           .sync = on_sync,
                           .sync_folder = on_sync_folder,
                           .rename = on_rename,
                           .remove = on_remove,
                           .space = on_space};
    t.written = t.covered = t.completed = t.entries = t.segment_begins = t.failures = t.is_off = 0;
    struct journal_options o = {.disk = &t.disk,
                                .folder = "j",
                                .segment_bytes = segment_bytes,
                                .batch_type = TYPE_BATCH,
                                .random = 42,
                                .completed = on_completed,
                                .written = on_written,
                                .fatal = on_fatal};
    cr_assert_eq(journal_open(&o, &t.journal, NULL, NULL), ERR_OK);
}

static void open_and_store_one(void) {
    open_journal(SEGMENT_BYTES);
    add_synced();
    AWAIT(t.completed == 1);
}

static void begin_in_a_sync(void) {
    open_and_store_one();
    LOCKED(t.holds_syncs = true);
    add_synced();
    AWAIT(t.held == 1);
}

/* Expects all entries up to the last completed one, and no damage. */
static void close_and_check(void) {
    LOCKED(t.holds_syncs = t.holds_seals = false);
    journal_close(t.journal);
    if (!t.is_off)
        mem_disk_crash(t.memory, &t.rng);
    struct rig rig;
    rig_on(&rig, t.memory);
    cr_assert_eq(rig_open(&rig), ERR_OK);
    cr_expect_not(rig.recovered.damaged);
    for (uint64_t index = 1; index <= t.completed; index++) {
        bool is_large = rig_has(&rig, PARTITION, 1, index, SEGMENT_BYTES);
        cr_assert(is_large || rig_has(&rig, PARTITION, 1, index, BODY_BYTES), "entry %lu", index);
    }
    rig_free(&rig);
}

Test(stand_in, hundreds_of_turns_are_written_during_one_sync) {
    begin_in_a_sync();
    while (t.entries < JOURNAL_AWAITED_IN_FLIGHT_MAX) {
        add_written();
        AWAIT(t.written == t.entries);
    }
    cr_expect_eq(now_is(&t.completed), 1);
    close_and_check();
    cr_expect_eq(t.completed, t.entries);
}

Test(stand_in, a_synced_turn_that_is_written_meanwhile_waits_for_the_next_sync) {
    begin_in_a_sync();
    uint64_t synced = add_synced(), written = add_written();
    AWAIT(t.written == written);
    LOCKED(t.released = 1);
    AWAIT(t.held == 2);
    cr_expect_eq(now_is(&t.completed), synced - 1);
    LOCKED(t.released = 2);
    AWAIT(t.completed == written);
    close_and_check();
}

Test(stand_in, late_turns_leave_the_disk_free_for_a_while_after_a_slow_sync) {
    begin_in_a_sync();
    add_written();
    AWAIT(t.written == t.entries);
    usleep(JOURNAL_LATE_SYNC_US); /* the slow sync outlasts the turn's own delay */
    usec_t released_at = monotonic_us();
    LOCKED(t.released = 1);
    AWAIT(t.held == 2);
    cr_expect_geq(monotonic_us() - released_at, JOURNAL_LATE_SYNC_US);
    close_and_check();
}

static void add_ack(void) {
    struct body *body = rig_body(PARTITION, 1, ++t.entries, BODY_BYTES);
    journal_write_entry(t.journal, PARTITION, 1, t.entries, TYPE_SETTLEMENT, body);
    body_drop(body);
    cr_assert_eq(journal_flush(t.journal), t.entries);
}

Test(stand_in, an_ack_waits_for_a_batch_after_a_slow_sync_but_not_for_ever) {
    begin_in_a_sync();
    add_ack();
    usleep(JOURNAL_LATE_SYNC_US); /* the sync is slow */
    usec_t released_at = monotonic_us();
    LOCKED(t.released = 1);
    AWAIT(t.held == 2);
    cr_expect_geq(monotonic_us() - released_at, JOURNAL_LATE_SYNC_US);
    LOCKED(t.released = 2);
    AWAIT(t.completed == t.entries);
    journal_close(t.journal);
    mem_disk_free(t.memory);
}

Test(stand_in, a_new_segment_waits_for_the_sync_of_the_old_one) {
    begin_in_a_sync();
    uint64_t small = add_written();
    add(true, SEGMENT_BYTES);
    add_written();
    AWAIT(t.written == small);
    LOCKED(t.released = 1);
    AWAIT(t.held == 2);
    cr_expect_eq(now_is(&t.written), small);
    close_and_check();
    cr_expect_eq(t.completed, t.entries);
}

Test(stand_in, turns_are_written_while_an_old_segment_is_sealed) {
    open_and_store_one();
    LOCKED(t.holds_seals = true);
    while (t.entries < 2 * SEGMENT_BYTES / BODY_BYTES) {
        add_written();
        AWAIT(t.written == t.entries || t.held);
        journal_completed(t.journal, now_is(&t.completed));
        if (now_is(&t.held))
            break;
    }
    AWAIT(t.held);
    add_written();
    AWAIT(t.written == t.entries);
    close_and_check();
}

Test(stand_in, nothing_is_completed_after_a_failed_sync) {
    begin_in_a_sync();
    journal_set_cache_mark(t.journal);
    add_synced();
    add_written();
    AWAIT(t.written == t.entries);
    LOCKED(t.sync_error = EIO, t.holds_syncs = false);
    AWAIT(t.failures);
    LOCKED(t.sync_error = 0; cr_expect_not(*mem_disk_cache_mark(t.memory)));
    add_written();
    close_and_check();
    cr_expect(t.completed == 1 && t.written == t.entries - 1 && t.failures == 1);
}

Test(stand_in, a_failed_write_is_not_repeated) {
    begin_in_a_sync();
    LOCKED(t.write_error = EIO);
    uint64_t failed = add_written();
    AWAIT(t.failures);
    LOCKED(t.write_error = 0);
    close_and_check();
    cr_expect(t.written < failed && t.completed < failed && t.refusals == 1);
}

Test(stand_in, a_turn_without_space_is_written_when_there_is_some) {
    begin_in_a_sync();
    LOCKED(t.write_error = ENOSPC);
    uint64_t refused = add_written();
    add_written();
    AWAIT(t.refusals == 1);
    LOCKED(t.holds_syncs = false);
    AWAIT(t.refusals >= 3);
    cr_expect(journal_full(t.journal) && now_is(&t.written) < refused);
    LOCKED(t.write_error = 0);
    AWAIT(t.completed == t.entries);
    cr_expect_eq(t.failures, 0);
    close_and_check();
}

/* Waits until the last turn is written, or stands behind a held sync for certain. */
static void await_write(bool stand_in_may_write) {
    if (stand_in_may_write)
        AWAIT(t.written == t.entries || t.is_off || (t.held > t.released && t.segment_begins > t.written));
    else
        AWAIT(t.written == t.entries || t.is_off || t.held > t.released);
}

static void add_drawn(struct rng *rng) {
    uint32_t head = segment_head(&t.journal->state)->number;
    bool is_late = rng_below(rng, 4);
    uint64_t ticket = add(is_late, BODY_BYTES);
    if (segment_head(&t.journal->state)->number != head)
        LOCKED(t.segment_begins = ticket);
    await_write(is_late);
}

/* Syncs end at random moments between the turns, and small segments bring seals and spares. */
static void write_until_the_power_fails(struct rng *rng) {
    for (bool is_off = false; !is_off;) {
        uint64_t completed = now_is(&t.completed);
        journal_completed(t.journal, completed);
        bool has_room = t.entries - completed < JOURNAL_TURNS_IN_FLIGHT_MAX / 2;
        if (has_room)
            add_drawn(rng);
        else
            AWAIT(t.completed > completed || t.held > t.released || t.is_off);
        if (!has_room || rng_below(rng, 3) == 0)
            LOCKED(t.released = t.held);
        LOCKED(is_off = t.is_off);
    }
}

Test(stand_in, a_power_failure_loses_nothing_that_was_completed) {
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct rng rng = {seed};
        open_journal(8 << 10);
        LOCKED(t.rng.state = seed, t.holds_syncs = true, t.power_for = 1 + (unsigned)rng_below(&rng, 150));
        write_until_the_power_fails(&rng);
        close_and_check();
    }
}
