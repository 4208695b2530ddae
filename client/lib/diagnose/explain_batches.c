// SPDX-License-Identifier: Apache-2.0
/* The finding of mr_mailbox_explain() about a few messages that keep large batches stored. */
#include <inttypes.h>

#include "base/units.h"
#include "client/lib/diagnose/explain.h"

/* Consumers that take the messages in order leave a batch or two partly settled, which is not worth a
 * finding. */
enum { SETTLED_PER_WAITING_MIN = 3, BYTES_MIN = 4 << 20 };

void explain_batches(struct explain *x) {
    const Mr__MailboxShow *reply = info_response(x->mailbox)->mailbox_show;
    struct sum where = {.name = ""};
    uint64_t waiting = 0, settled = 0, bytes = 0;
    char number[40], size[32];
    for (size_t i = 0; i < reply->n_partitions; i++) {
        const Mr__PartitionShow *p = reply->partitions[i];
        if (!p->messages || p->settled_stored < SETTLED_PER_WAITING_MIN * p->messages)
            continue;
        if (where.partitions++ == 0)
            where.partition = p->partition;
        waiting += p->messages;
        settled += p->settled_stored;
        bytes += p->bytes;
    }
    if (bytes < BYTES_MIN)
        return;
    add_finding(
        x, "kept-batches",
        fmt(x,
            "%s %s stored, with %" PRIu64
            " settled ones: a batch is freed only when all its messages are settled",
            messages_text(waiting, " keep", number), size_about(bytes, size), settled),
        "Let the workers publish a job that must wait again, with a delay, and ack the original. Or publish "
        "smaller batches",
        &where);
}
