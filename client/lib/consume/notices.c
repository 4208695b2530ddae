// SPDX-License-Identifier: Apache-2.0
/* The notices that tell the program about its consumers. */
#include <inttypes.h>

#include "client/lib/consume/consume_private.h"

void notice_consumer_ended(const mr_consumer *k) {
    mr_error detail;
    if (!k->opened || k->stopped || k->leaving || k->orphan || k->internal)
        return;
    if (k->role == ROLE_OWNER)
        error_set(&detail, k->end.code, "temporary mailbox '%s': %s", k->mailbox, k->end.text);
    else if (k->reader)
        error_set(&detail, k->end.code, "reader of mailbox '%s': %s", k->mailbox, k->end.text);
    else
        error_set(&detail, k->end.code, "mailbox '%s', subscription '%s': %s", k->mailbox, k->subscription,
                  k->end.text);
    notice_push(k->client, MR_NOTICE_CONSUMER_ENDED, &detail);
}

void notice_too_late(const struct settlement *item) {
    const struct run *r = item->run;
    mr_client *c = r->consumer->client;
    mr_error detail;
    if (r->consumer->internal) /* the library has acked a reply */
        return;
    c->consuming->too_late += item->count;
    for (uint32_t i = 0; i < item->count && notices_have_room(c); i++) {
        error_set(&detail, MR_ETOOLATE, "mailbox '%s', message %" PRIu32 "/%" PRIu64 ": %s",
                  r->consumer->mailbox, r->partition, r->first_offset + item->first + i,
                  err_text(ERR_TOO_LATE));
        notice_push(c, MR_NOTICE_SETTLE_TOO_LATE, &detail);
    }
}

void notice_overtaken(const struct run *r, uint64_t skipped) {
    mr_error detail;
    if (skipped == 0)
        error_set(&detail, MR_ETOOLATE,
                  "mailbox '%s', partition %" PRIu32 ": messages before offset %" PRIu64
                  " were lost, and the new ones with their offsets were removed before they were read",
                  r->consumer->mailbox, r->partition, r->first_offset);
    else if (skipped > r->first_offset)
        error_set(&detail, MR_ETOOLATE,
                  "mailbox '%s', partition %" PRIu32
                  ": messages were lost, and new ones have their offsets from %" PRIu64 " on",
                  r->consumer->mailbox, r->partition, r->first_offset);
    else
        error_set(&detail, MR_ETOOLATE,
                  "mailbox '%s', partition %" PRIu32 ": the messages at offsets %" PRIu64 " to %" PRIu64
                  " were removed before they were read",
                  r->consumer->mailbox, r->partition, r->first_offset - skipped, r->first_offset - 1);
    notice_push(r->consumer->client, MR_NOTICE_READER_OVERTAKEN, &detail);
}
