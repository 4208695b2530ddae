// SPDX-License-Identifier: Apache-2.0
/* The counts of exchanges as Prometheus text. */
#ifndef MAILROOM_ADMIN_EXCHANGE_METRICS_H
#define MAILROOM_ADMIN_EXCHANGE_METRICS_H

#include <stdbool.h>

#include "client/include/mailroom.h"
#include "front/text.h"

/* Those with the latest unroutable messages come first, then those with the most messages. */
enum { EXCHANGE_METRICS_MAX = 1000 };

void exchange_metrics_add(const mr_traffic_list *list, struct text *out);
bool exchange_metrics_hidden(const char *labels, mr_client *reader); /* labels: of any series */

#endif
