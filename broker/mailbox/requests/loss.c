// SPDX-License-Identifier: Apache-2.0
/* Gives up a batch that no replica can read. */
#include "mailbox/requests/layer.h"

void mailbox_lose(struct mailbox *m, uint64_t index, struct mailbox_effects *fx) {
    struct dispatcher *d = m->dispatcher;
    struct encoder e = {0};
    const struct stored_batch *b = batches_by_index(&m->ledger.batches, index);
    if (!d)
        return;
    d->fx = fx;
    scheduler_lose(d, index);
    if (!b)
        return;
    effect_lost(fx, b->base, batch_end(b));
    /* Without a release, readers would take the gap for the start of a restored history. */
    uint64_t release_below =
        m->ledger.settings.stream && b == batches_from(&m->ledger.batches, 0) ? batch_end(b) : 0;
    entry_encode_drop(&e, DROP_LOST, release_below, 1);
    entry_encode_drop_range(&e, 0, b->base, batch_end(b));
    propose(d, (struct proposal){.type = ENTRY_DROP}, encoder_body(&e));
    dispatch_all(d);
}
