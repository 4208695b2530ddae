// SPDX-License-Identifier: Apache-2.0
/* Any marks on frames of any type: a restored body has a size that may be repeated, and none leaks. */
#include <string.h>

#include "base/xalloc.h"
#include "fuzz.h"
#include "proto/batch.h"
#include "proto/frames.h"
#include "wire/repeats.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    struct repeats *r = xcalloc(1, sizeof *r);
    while (in.size) {
        uint16_t type = (uint16_t)fuzz_take(&in, 2), mark = (uint16_t)fuzz_take(&in, 2);
        size_t bytes = fuzz_take(&in, 2);
        struct body *body = bytes ? body_new(bytes) : NULL;
        if (body)
            memset(body->data, 0, bytes);
        if (mark && repeats_restore(r, type, mark, &body))
            EXPECT(body && body->size >= REPEAT_BYTES_MIN && body->size <= REPEAT_BYTES_MAX);
        body_drop(body);
    }
    repeats_free(r);
    return 0;
}

void fuzz_seeds(void) {
    static const uint16_t frames[][3] = {{FRAME_PUBLISH, 0x0001, REPEAT_BYTES_MIN},
                                         {FRAME_DELIVERY, 0x0002, REPEAT_BYTES_MIN},
                                         {FRAME_PUBLISH, 0x0101, BATCH_HEADER_BYTES},
                                         {FRAME_DELIVERY, 0x0200, 0}};
    fuzz_seed(frames, sizeof frames);
}
