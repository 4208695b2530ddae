// SPDX-License-Identifier: Apache-2.0
#include "journal/patience.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "journal/internal.h"

struct probe {
    struct disk *disk;
    const char *folder;
    bool answered;
};

/* Past the page cache, where the file system allows that. */
static int read_first_byte(struct disk *d, const char *path, uint8_t *out) {
    struct disk_file *file;
    uint64_t size;
    size_t got;
    int error = d->read_device ? d->read_device(d, path, 0, out, 1, &got) : EINVAL;
    if (error != EINVAL)
        return error;
    error = d->open(d, path, &file, &size);
    if (error)
        return error;
    error = d->read(d, file, 0, out, 1, &got);
    d->close(d, file);
    return error;
}

/* A block that was never written reads as zeros without the device, and so proves nothing. */
static void probe_file(void *ctx, const char *name, uint64_t bytes) {
    struct probe *p = ctx;
    char path[STORE_PATH_BYTES_MAX];
    uint8_t first = 0;
    bool is_in_use = store_name_parse(name) || strcmp(name, "identity") == 0;
    if (p->answered || !is_in_use)
        return;
    snprintf(path, sizeof path, "%s/%s", p->folder, name);
    p->answered = read_first_byte(p->disk, path, &first) == 0 && first;
}

static bool device_answers(const struct journal_options *options) {
    struct probe p = {.disk = options->disk ? options->disk : disk_posix(), .folder = options->folder};
    return p.disk->list(p.disk, p.folder, probe_file, &p) == 0 && p.answered;
}

enum err patience_read(const struct journal_options *options, patient_attempt attempt, void *ctx) {
    uint64_t failure = attempt(ctx);
    for (unsigned rounds = 0, bad_rounds = 0; failure; rounds++) {
        if (bad_rounds == PATIENCE_BAD_ROUNDS)
            return ERR_DAMAGED;
        if (rounds == PATIENCE_ROUNDS_MAX)
            return ERR_IO;
        if (options->wait_for_reads)
            options->wait_for_reads(options->ctx);
        uint64_t previous = failure;
        failure = attempt(ctx);
        bool is_same = failure == previous && failure != PATIENCE_AWAY;
        bad_rounds = is_same && device_answers(options) ? bad_rounds + 1 : 0;
    }
    return ERR_OK;
}

/* ---- the owner's first reads ---- */

static enum err fail_if_away(struct journal *j, enum err err, uint32_t segment) {
    char name[32];
    store_name(segment, name);
    store_fail(&j->store, err == ERR_IO ? EIO : 0, "read", name);
    return err;
}

enum err journal_load_checkpoint(struct journal *j, uint64_t partition, struct body **out) {
    const struct partition *p = partition_find(&j->state, partition);
    return fail_if_away(j, journal_read_checkpoint(j, partition, out), p ? p->checkpoint.segment : 0);
}

struct load {
    struct journal *journal;
    const struct journal_location *location;
    struct body **out;
    enum err err;
};

/* A patient_attempt. */
static uint64_t load_entry(void *ctx) {
    struct load *l = ctx;
    l->err = journal_read(l->journal, l->location, l->out);
    return l->err == ERR_IO;
}

enum err journal_load(struct journal *j, const struct journal_location *location, struct body **out) {
    struct load load = {.journal = j, .location = location, .out = out};
    struct journal_options options = {.disk = j->store.disk,
                                      .folder = j->store.folder,
                                      .wait_for_reads = j->wait_for_reads,
                                      .ctx = j->hooks.ctx};
    enum err err = patience_read(&options, load_entry, &load);
    return err == ERR_OK ? load.err : fail_if_away(j, err, location->segment);
}
