// SPDX-License-Identifier: Apache-2.0
/* Reads and replaces the metadata group's part of the journal, without a majority. */
#include <stdlib.h>

#include "controller/core/nodes/layer.h"

enum err group_apply_rest(struct journal *j, struct metadata *m) {
    struct metadata_changes changes = {0};
    struct metadata_result result;
    struct journal_partition jp = {0};
    enum err err = journal_get(j, GROUP_PARTITION, &jp) ? ERR_OK : ERR_NOT_FOUND;
    bool known = true;
    for (uint64_t i = metadata_index(m) + 1; !err && known && i <= jp.last_index; i++) {
        struct journal_location at;
        struct body *body = NULL;
        err = journal_locate(j, GROUP_PARTITION, i, &at);
        if (!err)
            err = journal_load(j, &at, &body);
        if (!err && at.type == ENTRY_COMMAND)
            known = metadata_apply(m, i, body->data, body->size, &result, &changes);
        else if (!err)
            metadata_skip(m, i);
        body_drop(body);
    }
    metadata_changes_free(&changes);
    if (!known)
        return ERR_VERSION;
    return err;
}

void group_encode_start(const struct metadata *m, uint64_t epoch, const struct replica_set *voters,
                        struct encoder *e) {
    struct replica_epoch_start start = {.epoch = epoch + METADATA_RESCUE_GAP,
                                        .first_index = metadata_index(m)};
    struct replica_state state = {.promise = start.epoch,
                                  .base_index = start.first_index,
                                  .base_epoch = start.epoch,
                                  .epochs = &start,
                                  .epochs_count = 1,
                                  .config = *voters};
    struct replica *r =
        replica_new(&(struct replica_options){.self = voters->members[0], .config_in_log = true}, &state);
    replica_encode(r, state.base_index, e);
    replica_free(r);
    metadata_encode(m, e);
}

enum err group_write_start(struct journal *j, struct body *checkpoint) {
    struct decoder d = decoder_of(checkpoint->data, checkpoint->size);
    struct replica_state state;
    struct journal_partition jp;
    if (!replica_decode(&d, &state))
        return ERR_INVALID;
    free((void *)state.epochs);
    struct journal_checkpoint start = {
        .base_index = state.base_index, .base_epoch = state.base_epoch, .body = checkpoint, .install = true};
    journal_write_promise(j, GROUP_PARTITION, state.promise, 0);
    enum err err = journal_write_checkpoint(j, GROUP_PARTITION, &start);
    if (err == ERR_OK && journal_get(j, GROUP_PARTITION, &jp) && jp.damaged)
        journal_write_mended(j, GROUP_PARTITION);
    return err;
}
