// SPDX-License-Identifier: Apache-2.0
/* The requests of operators and tools: peek, purge, remove, rewind, price, and backups. */
#ifndef MAILROOM_MAILBOX_REQUESTS_LAYER_H
#define MAILROOM_MAILBOX_REQUESTS_LAYER_H

#include "mailbox/consumers/layer.h"

#endif
