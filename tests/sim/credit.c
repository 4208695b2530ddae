// SPDX-License-Identifier: Apache-2.0
/* Looks into gateways: all credit has returned when no messages are left; the table of exchanges. */
#include <stdio.h>

#include "gateway/consume/private.h"
#include "gateway/gateway.h"
#include "gateway/routes/routes.h"
#include "sim.h"

bool credit_returned(struct sim *s, char *reason, size_t size) {
    for (int i = 0; i < s->gateways_count; i++) {
        const struct process *p = sim_gateway(s, i);
        if (!p->up)
            continue;
        for (const struct consumer *c = gateway_of_process(p->gateway)->consume->consumers.by_key; c;
             c = c->hh.next) {
            if (c->held + c->acking == 0 && (c->lent == 0 || c->parts[0].keeps))
                continue;
            snprintf(reason, size,
                     "%s: %llu credit of a consumer is lent and %llu used, but no message is left", p->name,
                     (unsigned long long)c->lent, (unsigned long long)c->held);
            return false;
        }
    }
    return true;
}

const struct exchanges *gateway_table(const struct process *p, usec_t *until) {
    *until = gateway_of_process(p->gateway)->lease_until;
    return routes_table(gateway_of_process(p->gateway));
}
