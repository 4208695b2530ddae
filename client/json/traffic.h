// SPDX-License-Identifier: Apache-2.0
/* Joins the counts of exchanges with their list. A mr_traffic_list may be NULL: the node has given none. */
#ifndef MAILROOM_JSON_TRAFFIC_H
#define MAILROOM_JSON_TRAFFIC_H

#include <jansson.h>
#include <stdbool.h>

#include "client/include/mailroom.h"

/* Never NULL: an exchange that is not listed has zeros. */
const mr_traffic *traffic_of(const mr_traffic_list *traffic, const char *exchange);
void json_set_traffic(json_t *exchange, const mr_traffic *t);
/* Describes a built-in exchange. The result points into its name. */
mr_exchange exchange_built_in(const char *stored);
/* Adds the built-in exchanges that have messages, but are not stored. The result points into both lists;
 * release it with free. */
mr_exchange_list *exchanges_with_built_in(const mr_exchange_list *stored, const mr_traffic_list *traffic,
                                          bool only_unroutable);

#endif
