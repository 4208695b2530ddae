// SPDX-License-Identifier: Apache-2.0
/* Tells where the limits of a policy have no effect, or drop messages beside a dead-letter target. */
#ifndef MAILROOM_DEFINITIONS_POLICY_LIMITS_H
#define MAILROOM_DEFINITIONS_POLICY_LIMITS_H

#include <jansson.h>

#include "client/definitions/change_plan.h"

/* Returns a list of texts, at most one for each limit. `given` names a policy that the plan has. */
json_t *policy_limit_warnings(const struct change_plan *plan, const struct policy *given);

#endif
