// SPDX-License-Identifier: Apache-2.0
/* Jobs that publish themselves again, and purges, in a mailbox with the default dedup window. */
#ifndef MAILROOM_SIM_RECURRING_H
#define MAILROOM_SIM_RECURRING_H

#include "clients.h"

void recurring_force(void); /* all seeds get such jobs, except those with a script or a support desk */
void recurring_start(struct sim *s);
bool recurring_done(struct sim *s, char *reason, size_t size);
void recurring_free(struct sim *s);
bool recurring_has(const struct sim *s, uint64_t partition);
void recurring_committed(struct sim *s, uint64_t partition, const struct entry *e); /* once for each entry */

#endif
