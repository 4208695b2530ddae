// SPDX-License-Identifier: Apache-2.0
#include "journal/patience.h"

#include <stdio.h>
#include <string.h>

#include "journal/store.h"

struct probe {
    struct disk *disk;
    const char *folder;
    bool answered;
};

/* A block that was never written reads as zeros without the device, and so proves nothing. */
static void probe_file(void *ctx, const char *name, uint64_t bytes) {
    struct probe *p = ctx;
    char path[STORE_PATH_BYTES_MAX];
    struct disk_file *file;
    uint8_t first = 0;
    size_t got = 0;
    bool is_synced = store_name_parse(name) || strcmp(name, "identity") == 0;
    snprintf(path, sizeof path, "%s/%s", p->folder, name);
    if (p->answered || !is_synced || p->disk->open(p->disk, path, &file, &bytes) != 0)
        return;
    p->answered = p->disk->read(p->disk, file, 0, &first, sizeof first, &got) == 0 && first;
    p->disk->close(p->disk, file);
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
