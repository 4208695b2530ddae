// SPDX-License-Identifier: Apache-2.0
/* The spare copy of the metadata, and the record of a generation: any bytes are read or refused, also if
 * their checksums are right. */
#include "controller/spare.h"

#include "base/crc.h"
#include "controller/core/nodes/fence.h"
#include "fuzz.h"
#include "tests/unit/cluster/fixture.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input in = {data, size};
    struct encoder file = {0};
    uint64_t epoch;
    struct fence_record fence;
    fence_decode(data, size, &fence);
    EXPECT(fence.nodes.count <= CLUSTER_NODES_MAX && (fence.proposal || !fence.ballot.chosen));
    body_drop(fence.proposal);
    metadata_free(spare_decode(data, size, &epoch));
    while (in.size > 0) {
        size_t length;
        const uint8_t *bytes = fuzz_bytes(&in, fuzz_take(&in, 2), &length);
        encode_u32(&file, (uint32_t)length);
        encode_u32(&file, crc32c(0, bytes, length));
        encode_raw(&file, bytes, length);
    }
    struct metadata *m = spare_decode(file.data, file.size, &epoch);
    EXPECT(!m || metadata_cluster_id(m));
    metadata_free(m);
    encoder_free(&file);
    return 0;
}

static void add_record(struct encoder *seed, uint8_t index, struct encoder *body) {
    encode_u16(seed, (uint16_t)(body->size + 2));
    encode_u8(seed, index);
    encode_u8(seed, 1);
    encode_raw(seed, body->data, body->size);
    encoder_free(body);
}

void fuzz_seeds(void) {
    struct metadata *m = metadata_new();
    struct placing placing = fixture_placing(1, (unsigned[]){1});
    struct encoder seed = {0}, checkpoint = {0}, command = {0};
    fixture_form(m, 1, 1);
    fixture_create(m, "orders", NULL, &placing, 1);
    metadata_encode(m, &checkpoint);
    command_encode(&(struct command){.type = COMMAND_MAILBOX_END, .lifetime.mailbox = 1}, &command);
    add_record(&seed, 2, &checkpoint);
    add_record(&seed, 3, &command);
    fuzz_finish(&seed);
    metadata_free(m);
}
