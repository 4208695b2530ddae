// SPDX-License-Identifier: Apache-2.0
/* The journal on real files with its own thread: completions, the lock, closing. journal_stress.c is for
 * ThreadSanitizer, which does not work with criterion. */
#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "rig.h"

enum { BATCHES = 600, BODY_BYTES = 3000 };

struct owner {
    pthread_mutex_t mutex;
    pthread_cond_t arrived;
    uint64_t ticket, written; /* under the mutex */
    unsigned syncs;           /* likewise */
    struct journal *journal;
    struct journal_options options;
    char folder[64];
};

static void on_completed(void *ctx, uint64_t ticket) {
    struct owner *o = ctx;
    pthread_mutex_lock(&o->mutex);
    cr_assert(ticket > o->ticket && o->written >= ticket, "data must be written before it is synced");
    o->ticket = ticket;
    o->syncs++;
    pthread_cond_signal(&o->arrived);
    pthread_mutex_unlock(&o->mutex);
}

static void on_written(void *ctx, uint64_t ticket) {
    struct owner *o = ctx;
    pthread_mutex_lock(&o->mutex);
    o->written = ticket;
    pthread_cond_signal(&o->arrived);
    pthread_mutex_unlock(&o->mutex);
}

static void open_in(struct owner *o) {
    struct journal_recovered recovered;
    struct err_detail detail = {0};
    o->ticket = o->written = 0;
    cr_assert_eq(journal_open(&o->options, &o->journal, &recovered, &detail), ERR_OK, "%s", detail.text);
}

static void start(struct owner *o) {
    *o = (struct owner){.folder = "/tmp/mailroom-journal-XXXXXX"};
    pthread_mutex_init(&o->mutex, NULL);
    pthread_cond_init(&o->arrived, NULL);
    cr_assert_not_null(mkdtemp(o->folder));
    o->options = (struct journal_options){.folder = o->folder,
                                          .segment_bytes = 256 * 1024,
                                          .batch_type = TYPE_BATCH,
                                          .random = 42,
                                          .completed = on_completed,
                                          .written = on_written,
                                          .ctx = o};
    open_in(o);
}

static void finish(struct owner *o) {
    char command[128];
    journal_close(o->journal);
    snprintf(command, sizeof command, "rm -rf '%s'", o->folder);
    cr_assert_eq(system(command), 0);
}

static void wait_for(struct owner *o, uint64_t ticket) {
    pthread_mutex_lock(&o->mutex);
    while (o->ticket < ticket)
        pthread_cond_wait(&o->arrived, &o->mutex);
    uint64_t arrived = o->ticket;
    pthread_mutex_unlock(&o->mutex);
    journal_completed(o->journal, arrived);
}

Test(thread, flushes_complete_in_order_and_survive_a_restart) {
    struct owner o;
    start(&o);
    uint64_t ticket = 0;
    for (uint64_t i = 1; i <= BATCHES; i++) {
        rig_write(o.journal, 1, 1, i, BODY_BYTES);
        ticket = journal_flush(o.journal);
        if (i % 40 == 0)
            wait_for(&o, ticket);
    }
    wait_for(&o, ticket);
    journal_close(o.journal);
    open_in(&o);
    struct journal_partition p;
    cr_assert(journal_get(o.journal, 1, &p) && p.last_index == BATCHES && !p.damaged);
    for (uint64_t i = 1; i <= BATCHES; i++) {
        struct journal_location at;
        struct body *body;
        cr_assert_eq(journal_locate(o.journal, 1, i, &at), ERR_OK);
        cr_assert_eq(journal_read(o.journal, &at, &body), ERR_OK);
        cr_assert(rig_matches(body, 1, 1, i, BODY_BYTES));
        body_drop(body);
    }
    finish(&o);
}

static uint64_t write_late(struct owner *o, uint64_t index) {
    journal_write_entry_late(o->journal, 1, 1, index, TYPE_BATCH, NULL);
    uint64_t ticket = journal_flush(o->journal);
    pthread_mutex_lock(&o->mutex);
    while (o->written < ticket)
        pthread_cond_wait(&o->arrived, &o->mutex);
    pthread_mutex_unlock(&o->mutex);
    return ticket;
}

static int64_t now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

/* A slow machine allows more syncs, so this cannot fail by chance. */
Test(thread, late_entries_share_a_sync_that_comes_by_itself) {
    enum { ENTRIES = JOURNAL_TURNS_IN_FLIGHT_MAX / 4 };
    struct owner o;
    start(&o);
    uint64_t ticket = write_late(&o, 1);
    wait_for(&o, ticket);
    o.syncs = 0;
    int64_t began = now_us();
    for (uint64_t i = 2; i <= ENTRIES; i++)
        ticket = write_late(&o, i);
    wait_for(&o, ticket);
    cr_assert_leq(o.syncs, 2 + (now_us() - began) / JOURNAL_LATE_SYNC_US, "2 for chores of the start");
    ticket = write_late(&o, ENTRIES + 1);
    journal_close(o.journal);
    cr_assert_eq(o.ticket, ticket, "closing syncs what is left");
    open_in(&o);
    finish(&o);
}

Test(thread, close_completes_pending_flushes) {
    struct owner o;
    start(&o);
    for (uint64_t i = 1; i <= 50; i++) {
        rig_write(o.journal, 1, 1, i, BODY_BYTES);
        journal_flush(o.journal);
    }
    journal_close(o.journal);
    cr_assert_eq(o.ticket, 50);
    open_in(&o);
    struct journal_partition p;
    cr_assert(journal_get(o.journal, 1, &p) && p.last_index == 50);
    finish(&o);
}

Test(thread, a_second_process_is_refused) {
    struct owner o;
    start(&o);
    pid_t child = fork();
    if (child == 0) {
        struct journal *other;
        _exit(journal_open(&o.options, &other, NULL, NULL) == ERR_BUSY ? 0 : 1);
    }
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
    finish(&o);
}

/* A disk that other programs have filled: it has no space for the next segment until the second attempt. */
static struct {
    pthread_mutex_t sync; /* held by the test: the thread waits in sync() */
    atomic_int refusals;
    atomic_bool waits, written;
} full = {.sync = PTHREAD_MUTEX_INITIALIZER};

static int full_create(struct disk *d, const char *path, uint64_t bytes, struct disk_file **out) {
    full.waits = strstr(path, "spare") || full.refusals-- > 0;
    return full.waits ? ENOSPC : disk_posix()->create(d, path, bytes, out);
}

static int full_write(struct disk *d, struct disk_file *f, uint64_t offset, const struct iovec *pieces,
                      size_t count) {
    full.written |= full.waits;
    return disk_posix()->write(d, f, offset, pieces, count);
}

static int full_sync(struct disk *d, struct disk_file *f) {
    pthread_mutex_lock(&full.sync);
    pthread_mutex_unlock(&full.sync);
    return disk_posix()->sync(d, f);
}

/* A sealed segment without a successor looks as if the end of the journal was lost. */
Test(thread, a_segment_is_not_sealed_before_there_is_space_for_the_next_one) {
    struct owner o;
    struct disk disk = *disk_posix();
    disk.create = full_create;
    disk.write = full_write;
    disk.sync = full_sync;
    start(&o);
    journal_close(o.journal);
    o.options.disk = &disk;
    open_in(&o);
    rig_write(o.journal, 1, 1, 1, BODY_BYTES);
    wait_for(&o, journal_flush(o.journal));
    pthread_mutex_lock(&full.sync);
    rig_write(o.journal, 1, 1, 2, BODY_BYTES);
    journal_flush(o.journal); /* keeps the thread busy, so that it starts all of the following together */
    rig_write(o.journal, 1, 1, 3, o.options.segment_bytes);
    uint64_t ticket = journal_flush(o.journal);
    full.refusals = 2;
    full.waits = full.written = false;
    pthread_mutex_unlock(&full.sync);
    wait_for(&o, ticket);
    cr_expect(full.refusals < 1 && !full.written);
    finish(&o);
}

/* By default, a disk failure ends the process with its own exit code. */
Test(thread, a_failed_disk_ends_the_process) {
    pid_t child = fork();
    if (child == 0) {
        struct owner o;
        struct mem_disk *disk = mem_disk_new();
        log_open("test", "journal", (struct log_settings){.level = LOG_ERROR + 1});
        start(&o);
        journal_close(o.journal);
        o.options.disk = mem_disk_disk(disk);
        open_in(&o);
        rig_write(o.journal, 1, 1, 1, BODY_BYTES);
        mem_disk_fail_after(disk, 1);
        wait_for(&o, journal_flush(o.journal));
        _exit(0);
    }
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == JOURNAL_EXIT_STORAGE);
}
