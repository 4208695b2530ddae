// SPDX-License-Identifier: Apache-2.0
/* The list of a snapshot's batches: what is read ascends, and is read the same after it is written again. */
#include "fuzz.h"
#include "replica/batch_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct decoder in = decoder_of(data, size);
    struct listed_batch batch = {0}, written = {0}, again = {0};
    while (batch_list_next(&in, &batch) == BATCH_LIST_BATCH) {
        struct encoder e = {0};
        EXPECT(batch.index > written.index && batch.bytes > 0);
        batch_list_add(&e, &written, batch);
        EXPECT(e.size <= BATCH_LIST_ITEM_BYTES_MAX);
        struct decoder d = decoder_of(e.data, e.size);
        EXPECT(batch_list_next(&d, &again) == BATCH_LIST_BATCH && !decoder_left(&d));
        EXPECT(again.index == batch.index && again.epoch == batch.epoch);
        EXPECT(again.bytes == batch.bytes && again.type == batch.type);
        encoder_free(&e);
    }
    return 0;
}

void fuzz_seeds(void) {
    struct encoder e = {0};
    struct listed_batch last = {0};
    for (uint64_t i = 1; i < 6; i++)
        batch_list_add(&e, &last,
                       (struct listed_batch){.index = i * i, .epoch = i / 2, .bytes = 300, .type = 1});
    batch_list_end(&e);
    fuzz_seed(e.data, e.size);
    encoder_free(&e);
}
