// SPDX-License-Identifier: Apache-2.0
/*
 * Transactions. Their publishes and settlements wait in this process. A commit publishes, awaits the
 * receipts, settles, and replies when that is confirmed. It is not atomic: a refused publish closes the
 * channel with nothing settled, while other messages of the transaction may be stored.
 */
#include "amqp/v091/channel.h"

static void on_settled(struct channels *a, struct channel *ch) {
    if (a->step_failed)
        channel_fail(
            ch, AMQP_PRECONDITION_FAILED, AMQP_TX_COMMIT_METHOD,
            "partial tx completion: the messages are stored, but an acknowledgement came too late or "
            "was not confirmed");
    else
        channel_ok(ch, AMQP_TX_COMMIT_OK_METHOD);
}

static void on_stored(struct channels *a, struct channel *ch) {
    if (ch->closing)
        return;
    a->step_failed = false;
    deliveries_commit(ch);
    channels_await(a, ch, on_settled);
}

void tx_commit(struct channel *ch) {
    struct channels *a = ch->all;
    a->committing = basic_publish_commit(ch) ? NULL : ch;
    if (!a->committing && a->phase == PHASE_OPENED)
        channel_then(ch, on_stored);
}

void tx_method(struct channel *ch, amqp_method_number_t method) {
    if (method == AMQP_TX_SELECT_METHOD && ch->mode == MODE_CONFIRM) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "cannot switch from confirm to tx mode");
    } else if (method == AMQP_TX_SELECT_METHOD) {
        ch->mode = MODE_TX;
        channel_ok(ch, AMQP_TX_SELECT_OK_METHOD);
    } else if (ch->mode != MODE_TX) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, method, "channel is not transactional");
    } else if (method == AMQP_TX_ROLLBACK_METHOD) {
        basic_publish_rollback(ch);
        deliveries_rollback(ch);
        channel_ok(ch, AMQP_TX_ROLLBACK_OK_METHOD);
    } else {
        tx_commit(ch);
    }
}
