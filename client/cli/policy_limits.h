// SPDX-License-Identifier: Apache-2.0
/* Tells where --retain and --max-bytes of `policy set` have no effect. */
#ifndef MAILROOM_CLI_POLICY_LIMITS_H
#define MAILROOM_CLI_POLICY_LIMITS_H

#include "client/cli/cli.h"
#include "client/definitions/outlook.h"

/* Prints at most one warning for each limit. The outlook must have the policy. */
void policy_warn_of_idle_limits(const struct cli *cli, const struct outlook *o, const struct policy *given);

#endif
