// SPDX-License-Identifier: Apache-2.0
/*
 * The checkpoint of FENCE_ID in a controller's journal, from the first promotion on. Later releases only
 * append.
 *
 *   u8 stage, u32 generation, u32 successor, string witness, varint count of nodes, u64 each,
 *   varint round, u64 candidate, varint accepted, u8 chosen, bytes proposal
 */
#include "base/check.h"
#include "controller/core/nodes/fence.h"
#include "rlog/history.h"

bool fence_decode(const void *bytes, size_t size, struct fence_record *out) {
    struct decoder d = decoder_of(bytes, size);
    struct fence_record r = {.stage = decode_u8(&d)};
    *out = (struct fence_record){0};
    r.generation = decode_u32(&d);
    r.successor = decode_u32(&d);
    decode_string(&d, r.witness, sizeof r.witness);
    r.nodes.count = decode_varint(&d);
    if (r.stage > FENCE_SUPERSEDED || r.nodes.count > CLUSTER_NODES_MAX)
        return false;
    for (size_t i = 0; i < r.nodes.count; i++)
        r.nodes.controllers[i] = decode_u64(&d);
    r.ballot.round = decode_varint(&d);
    r.ballot.candidate = decode_u64(&d);
    r.ballot.accepted = decode_varint(&d);
    r.ballot.chosen = decode_u8(&d);
    const uint8_t *proposal = decode_bytes(&d, &size);
    if (d.failed || (!size && (r.ballot.accepted || r.ballot.chosen)))
        return false;
    r.proposal = size ? body_copy(proposal, size) : NULL;
    *out = r;
    return true;
}

void fence_read(struct journal *j, struct fence_record *out) {
    struct body *body;
    *out = (struct fence_record){0};
    if (journal_load_checkpoint(j, FENCE_ID, &body) != ERR_OK)
        return;
    fence_decode(body->data, body->size, out);
    body_drop(body);
}

uint64_t fence_write(struct journal *j, const struct fence_record *r) {
    struct encoder e = {0};
    struct journal_partition jp;
    encode_u8(&e, r->stage);
    encode_u32(&e, r->generation);
    encode_u32(&e, r->successor);
    encode_string(&e, r->witness);
    encode_varint(&e, r->nodes.count);
    for (size_t i = 0; i < r->nodes.count; i++)
        encode_u64(&e, r->nodes.controllers[i]);
    encode_varint(&e, r->ballot.round);
    encode_u64(&e, r->ballot.candidate);
    encode_varint(&e, r->ballot.accepted);
    encode_u8(&e, r->ballot.chosen);
    encode_bytes(&e, r->proposal ? (const void *)r->proposal->data : "", r->proposal ? r->proposal->size : 0);
    struct journal_checkpoint checkpoint = {.body = encoder_body(&e), .install = true};
    CHECK(journal_write_checkpoint(j, FENCE_ID, &checkpoint) == ERR_OK);
    body_drop(checkpoint.body);
    if (journal_get(j, FENCE_ID, &jp) && jp.damaged)
        journal_write_mended(j, FENCE_ID);
    return journal_flush(j);
}
