// SPDX-License-Identifier: Apache-2.0
/* What leaders and gateways tell each other about a hung consumer. broker/mailbox/hung.h has the rule. */
#ifndef MAILROOM_MODEL_HEALTH_H
#define MAILROOM_MODEL_HEALTH_H

enum health_news {
    HEALTH_HUNG = 1,            /* both ways: a lease has run out. The wait for the next probe starts again */
    HEALTH_SETTLED = 2,         /* both ways: the consumer is no longer hung */
    HEALTH_PERMIT_WANTED = 3,   /* to the gateway */
    HEALTH_PERMIT_GRANTED = 4,  /* to a leader */
    HEALTH_PERMIT_RETURNED = 5, /* to the gateway: the leader no longer has or wants the permit */
    HEALTH_PERMIT_SPENT = 6     /* the same, after a delivery that the program has not settled */
};

#endif
