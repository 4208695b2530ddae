// SPDX-License-Identifier: Apache-2.0
#include "retry_state.h"

#include "mailbox/dispatcher.h"

bool retry_state_read(struct mailbox *m, uint64_t epoch, const char *subscription, uint64_t offset,
                      struct retry_state *out) {
    struct dispatcher *d = m->dispatcher;
    const struct queue *q = d && d->epoch == epoch ? queue_find(d, subscription) : NULL;
    const struct range *r = q ? ranges_at(&q->messages, offset) : NULL;
    if (!r)
        return false;
    enum message_state state = state_of(r);
    struct returned returned;
    returned_run(q->subscription, offset, offset + 1, &returned);
    *out = (struct retry_state){.next_delivery = returned.number,
                                .attempts = returned.attempts,
                                .backs_off = returned.due != 0,
                                .is_isolated = ranges_has(&q->isolation.endangered, offset)};
    return state == MESSAGE_READY || state == MESSAGE_DELAYED || state == MESSAGE_DELIVERED;
}
