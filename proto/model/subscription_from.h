// SPDX-License-Identifier: Apache-2.0
/* The start of a subscription or a rewind. Logs and frames contain these numbers. */
#ifndef MAILROOM_MODEL_SUBSCRIPTION_FROM_H
#define MAILROOM_MODEL_SUBSCRIPTION_FROM_H

enum subscription_from { FROM_NEW, FROM_FIRST, FROM_OFFSET, FROM_TIME };

#endif
