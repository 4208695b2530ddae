// SPDX-License-Identifier: Apache-2.0
#include "client/lib/tools/recover.h"

#include "client/lib/session/session.h"
#include "model/status/states.h"
#include "wire/unreadable.h"

int internal_mailbox_recover(mr_client *client, const char *mailbox, const char *node, bool allow_worse,
                             int64_t timeout_ms, mr_error *error) {
    Mr__MailboxRecover what = MR__MAILBOX_RECOVER__INIT;
    what.name = (char *)mailbox;
    what.node = (char *)node;
    what.allow_worse = allow_worse;
    int code = name_check("mailbox", mailbox, error);
    if (code == MR_OK)
        code = name_check("node", node, error);
    if (code == MR_OK)
        code = call_run(client, MR__REQUEST__WHAT_MAILBOX_RECOVER, &what, timeout_ms, NULL, error);
    return code;
}

int mr_mailbox_recover(mr_client *client, const char *mailbox, const char *node, int64_t timeout_ms,
                       mr_error *error) {
    return internal_mailbox_recover(client, mailbox, node, false, timeout_ms, error);
}

static void print_copy(FILE *out, const Mr__ComparedCopy *copy) {
    if (!copy->node[0]) {
        fprintf(out, "  a disk that was replaced: what only it had is lost\n");
        return;
    }
    fprintf(out, "  %s: %s", copy->node, copy->state);
    if (state_is(copy->state, STATE_UNREACHABLE))
        fprintf(out, "; what only this node has would be lost");
    if (copy->last_index)
        fprintf(out, ", its log ends at entry %" PRIu64, copy->last_index);
    if (copy->lacks)
        fprintf(out, "; it lacks at least %" PRIu64 " %s", copy->lacks,
                copy->lacks == 1 ? "entry" : "entries");
    fprintf(out, "\n");
}

static void print_partition(FILE *out, const Mr__PartitionCopies *p) {
    char messages[UNREADABLE_TEXT_BYTES];
    if (p->stopped && p->best[0])
        fprintf(out, "partition %u is stopped; node %s has the best running copy\n", p->partition, p->best);
    else if (p->stopped)
        fprintf(out, "partition %u is stopped; no running replica is known to have its data\n", p->partition);
    if (p->unreadable)
        fprintf(out, "partition %u would lose %s, which no running replica can read\n", p->partition,
                unreadable_text(p->unreadable, messages));
    for (size_t i = 0; i < p->n_copies; i++)
        print_copy(out, p->copies[i]);
}

int internal_mailbox_compare(mr_client *client, const char *mailbox, FILE *out, int64_t timeout_ms,
                             mr_error *error) {
    Mr__MailboxName what = MR__MAILBOX_NAME__INIT;
    Mr__Response *response;
    what.name = (char *)mailbox;
    int code = call_run(client, MR__REQUEST__WHAT_MAILBOX_COMPARE, &what, timeout_ms, &response, error);
    if (code != MR_OK)
        return code;
    if (!response->n_compared)
        fprintf(out, "no partition is stopped or has unreadable messages\n");
    for (size_t i = 0; i < response->n_compared; i++)
        print_partition(out, response->compared[i]);
    mr__response__free_unpacked(response, NULL);
    return MR_OK;
}
