// SPDX-License-Identifier: Apache-2.0
/* Which removed messages a dead-letter target gets. Causes are sets of DEAD_LETTER_ON_*. Pure. */
#ifndef MAILROOM_MODEL_DEAD_LETTER_CAUSES_H
#define MAILROOM_MODEL_DEAD_LETTER_CAUSES_H

#include "model/removal.h"
#include "model/settings/declaration.h"

/* The target of an AMQP queue gets these, whether an argument, a policy or a form names the target. */
enum { CAUSES_OF_QUEUES = DEAD_LETTER_ON_EXPIRED | DEAD_LETTER_ON_OVERFLOW };

/* Completes the settings of a mailbox that has just got a target. True: dead_letter_on has changed. */
static inline bool causes_imply(struct mailbox_settings *s) {
    if (!s->limit_ready || s->dead_letter_on)
        return false;
    s->dead_letter_on = CAUSES_OF_QUEUES;
    return true;
}

/* The same for a request that gives a mailbox its first target, unless somebody has chosen the causes.
 * `existing` is NULL for a creation; otherwise the request's values must begin with the mailbox's own. */
static inline void request_imply_causes(struct settings_request *r, const struct declaration *existing) {
    uint32_t chosen = settings_fields_of(r->named) | (existing ? declaration_choices(existing) : 0);
    if (chosen & SETTINGS_DEAD_LETTER_ON || !dead_letters_wanted(&r->values))
        return;
    if (existing && dead_letters_wanted(&existing->own))
        return;
    if (causes_imply(&r->values))
        r->cleared |= SETTINGS_DEAD_LETTER_ON;
}

/* Returns the causes for which the settings drop messages although there is a target. */
static inline unsigned causes_dropped(const struct mailbox_settings *s) {
    unsigned causes = 0;
    if (s->ttl || s->ttl_zero)
        causes |= DEAD_LETTER_ON_EXPIRED;
    if (settings_drop_oldest(s))
        causes |= DEAD_LETTER_ON_OVERFLOW;
    return dead_letters_wanted(s) ? causes & ~s->dead_letter_on : 0;
}

/* Returns the causes that a declaration asks for in vain. Any message may have its own time to live. */
static inline unsigned causes_ignored(const struct mailbox_settings *declared,
                                      const struct mailbox_settings *in_force) {
    unsigned possible = DEAD_LETTER_ON_EXPIRED | causes_dropped(in_force);
    return declared->dead_letter_on & possible & ~in_force->dead_letter_on;
}

#endif
