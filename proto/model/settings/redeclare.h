// SPDX-License-Identifier: Apache-2.0
/*
 * "It exists already": the answer to each setting of a request that finds its mailbox. The rule knows only
 * the table of settings, so it covers each new row. Callers add their error texts. Pure.
 *
 * The replicated metadata ask the column of creations, so its answers to stored commands must never change.
 */
#ifndef MAILROOM_MODEL_REDECLARE_H
#define MAILROOM_MODEL_REDECLARE_H

#include "model/settings/declaration.h"

enum redeclarer { BY_CREATE, BY_ENSURE, BY_AMQP, BY_APPLY, REDECLARERS };

enum redeclare_answer {
    REDECLARE_ACCEPT, /* the mailbox stays as it is */
    REDECLARE_REPORT, /* the same, and the program is told */
    REDECLARE_UPDATE, /* the mailbox gets the value */
    REDECLARE_REFUSE
};

struct redeclaration {
    enum redeclarer by;
    const struct settings_request *asked; /* complete */
    const struct declaration *existing;
};

enum redeclare_answer redeclare_answer(const struct redeclaration *r, const struct setting *row);
/* Returns the rows (setting_bit) that get this answer. */
uint64_t redeclare_rows(const struct redeclaration *r, enum redeclare_answer answer);
/* Returns the refused row that an error should name, or NULL. */
const struct setting *redeclare_refusal(const struct redeclaration *r);

#endif
