// SPDX-License-Identifier: Apache-2.0
#include "journal/runs.h"

#include "base/crc.h"
#include "base/large.h"

enum { RUN_BYTES_MAX = 30, UNSUMMED_BYTES_MAX = 65536 };

static void sum(struct live_runs *r) {
    if (r->summed < r->bytes.size)
        r->crc = crc32c(r->crc, r->bytes.data + r->summed, r->bytes.size - r->summed);
    r->summed = r->bytes.size;
}

static void close_run(struct live_runs *r) {
    if (!r->open.count)
        return;
    large_grow(&r->bytes.data, &r->bytes.capacity, r->bytes.size + RUN_BYTES_MAX, 1);
    checkpoint_encode_run(&r->bytes, &r->last, &r->open);
    r->count++;
    if (r->bytes.size - r->summed > UNSUMMED_BYTES_MAX)
        sum(r);
}

void runs_add(struct live_runs *r, uint64_t index, uint64_t epoch) {
    if (r->open.epoch != epoch || r->open.first + r->open.count != index) {
        close_run(r);
        r->open = (struct checkpoint_run){index, 0, epoch};
    }
    r->open.count++;
    r->batches++;
}

struct body *runs_finish(struct live_runs *r) {
    close_run(r);
    sum(r);
    return encoder_body(&r->bytes);
}

void runs_free(struct live_runs *r) {
    encoder_free(&r->bytes);
    *r = (struct live_runs){0};
}

bool runs_next(struct runs_reader *r) {
    if (!decoder_left(&r->bytes))
        return false;
    r->first = r->last + decode_varint(&r->bytes);
    r->last = r->first + decode_varint(&r->bytes);
    r->epoch = decode_varint(&r->bytes);
    return true;
}
