// SPDX-License-Identifier: Apache-2.0
#ifndef MAILROOM_SHARD_UNBOUND_H
#define MAILROOM_SHARD_UNBOUND_H

#include "shard/core/limits/layer.h"

/* A mailbox with neither a subscription nor retention counts as unbound. The record decides, because a leader
 * has it before the creation of a subscription returns. A scheduled message may find a subscription when it
 * is due, and a restore has its own guard.
 *
 * So does a mailbox that lingers. A scheduled message may end with that mailbox, and is stored only if it is
 * expendable: a refusal would drop such a message without a word. */
struct mailbox_refusal unbound_refusal(const struct hosted_partition *h, uint8_t flags, bool expendable);

#endif
