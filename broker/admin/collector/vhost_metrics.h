// SPDX-License-Identifier: Apache-2.0
/* The usage and the limits of virtual hosts as Prometheus text. */
#ifndef MAILROOM_ADMIN_VHOST_METRICS_H
#define MAILROOM_ADMIN_VHOST_METRICS_H

#include <stdbool.h>

#include "client/include/mailroom.h"
#include "front/text.h"

/* Those that are nearest to a limit come first, then those that store the most. */
enum { VHOST_METRICS_MAX = 1000 };

void vhost_metrics_add(const mr_vhost_list *list, struct text *out);
/* For a reader who does not see all hosts. labels: of any series. A name with an escape is always hidden. */
bool vhost_metrics_hidden(const char *labels, mr_client *reader);

#endif
