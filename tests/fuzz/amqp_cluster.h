// SPDX-License-Identifier: Apache-2.0
/* Stands in for the client library and the supervisor around an AMQP connection, by the linker's --wrap. */
#ifndef MAILROOM_TESTS_FUZZ_AMQP_CLUSTER_H
#define MAILROOM_TESTS_FUZZ_AMQP_CLUSTER_H

#include <stdbool.h>

struct loop;

/* Completes all calls that wait. False: there were none. */
bool cluster_answer(struct loop *loop, bool fail);
/* Each consumer has so many messages waiting. */
void cluster_deliver(unsigned count, bool large);

#endif
