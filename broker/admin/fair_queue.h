// SPDX-License-Identifier: Apache-2.0
/*
 * A queue of HTTP requests that one or more threads serve, fairly between parties. A party is a user, or an
 * address if nobody has to log in.
 *
 * - Parties take turns, and so do the paths of one party. One party never has all of several threads.
 * - Equal reads that wait share one reply. The work begins after the last has arrived, so none gets older
 *   data.
 * - A request without room for its work (admin/budget/budget.h) waits without a thread, and is refused after
 * 20 s.
 * - The request of a client that has left is dropped.
 */
#ifndef MAILROOM_ADMIN_FAIR_QUEUE_H
#define MAILROOM_ADMIN_FAIR_QUEUE_H

#include "admin/http/http.h"

struct fair_queue_options {
    unsigned threads; /* that call fair_queue_serve */
    bool costly;      /* a party's requests for one path run one after the other */
    struct http_answer (*answer)(void *ctx, struct http_request *request);
    void *ctx;
};

/* A queue lasts as long as the process. */
struct fair_queue *fair_queue_new(const struct fair_queue_options *options);
void fair_queue_add(struct fair_queue *q, struct http_request *request, struct need need);
/* Answers the next request. Returns without one at until_ms (CLOCK_MONOTONIC) at the latest. */
void fair_queue_serve(struct fair_queue *q, int64_t until_ms);

#endif
