// SPDX-License-Identifier: Apache-2.0
/*
 * A queue of HTTP requests that one or more threads serve, fairly between parties. A party is a user, or an
 * address if nobody has to log in.
 *
 * - Parties take turns, and so do the paths of one party. One party never has all of several threads.
 * - Equal reads that wait share one reply. The work begins after the last has arrived, so none gets older
 * data.
 * - A request without room for its work (admin/budget/charge.h) waits without a thread, and is refused after 20 s.
 * - The request of a client that has left is dropped.
 */
#ifndef MAILROOM_ADMIN_LANE_H
#define MAILROOM_ADMIN_LANE_H

#include "admin/http/http.h"

struct lane_options {
    unsigned threads; /* that call lane_serve */
    bool costly;      /* a party's requests for one path run one after the other */
    struct http_answer (*answer)(void *ctx, struct http_request *request);
    void *ctx;
};

/* A lane lasts as long as the process. */
struct lane *lane_new(const struct lane_options *options);
void lane_add(struct lane *l, struct http_request *request, struct need need);
/* Answers the next request. Returns without one at until_ms (CLOCK_MONOTONIC) at the latest. */
void lane_serve(struct lane *l, int64_t until_ms);

#endif
