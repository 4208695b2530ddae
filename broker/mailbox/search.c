// SPDX-License-Identifier: Apache-2.0
/* Where a message is, for a search. */
#include "mailbox/dispatcher.h"
