// SPDX-License-Identifier: Apache-2.0
/* Mailboxes without settings, their bad messages, and the invariants paced and alone. */
#ifndef MAILROOM_SIM_RETRIES_H
#define MAILROOM_SIM_RETRIES_H

#include "clients.h"

/* Takes all settings from some mailboxes. */
void retries_draw_box(struct sim *s, struct box *b, int i);
/* Returns how a consumer fails with this delivery; NACK_NONE: as with any other. */
enum nack_cause retries_failure(const struct sim *s, const struct box *b, const struct held *h);
/* The leader has answered "done" to the nack that stands for h->failure. */
void retries_failed(struct sim *s, const struct consumer *c, const struct held *h);

#endif
