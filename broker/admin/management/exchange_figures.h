// SPDX-License-Identifier: Apache-2.0
/* The message_stats and the policy of an exchange, for the management API. */
#ifndef MAILROOM_ADMIN_EXCHANGE_FIGURES_H
#define MAILROOM_ADMIN_EXCHANGE_FIGURES_H

#include "admin/management/inquiry.h"
#include "client/lib/admin/admin.h"

/* A list that cannot be read now is NULL, and its fields are left out. */
struct exchange_figures {
    const mr_traffic_list *traffic;
    const struct policy_list *policies;
    json_t *by_host; /* for each prefix, the positions of the policies for exchanges */
};

struct exchange_figures exchange_figures_read(struct inquiry *q, const char *only); /* NULL: of all */
void exchange_figures_set(const struct exchange_figures *f, const char *stored, const char *declared,
                          json_t *exchange);
void exchange_figures_free(struct exchange_figures *f);
/* The sums of all exchanges that the user may see. */
void exchange_figures_set_unroutable(struct inquiry *q, json_t *message_stats);

#endif
