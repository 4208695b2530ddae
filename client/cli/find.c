// SPDX-License-Identifier: Apache-2.0
/* mailbox peek with --id or --key. */
#include "client/cli/cli.h"
