// SPDX-License-Identifier: Apache-2.0
/*
 * A queue of HTTP requests that one or more threads serve, fairly between parties. A party is a user, or an
 * address if nobody has to log in.
 *
 * - Parties take turns, and so do the paths of one party. One party never has all of several threads.
 * - Equal reads that wait share one reply. The work begins after the last has arrived, so none gets older
 * data.
 * - A party waits while it has not read too much of its replies.
 * - The request of a client that has left is dropped.
 */
#ifndef MAILROOM_ADMIN_LANE_H
#define MAILROOM_ADMIN_LANE_H

#include "admin/http.h"

struct lane_options {
    unsigned threads;    /* that call lane_serve */
    size_t unsent_bytes; /* no work begins while the replies that are being sent have more */
    bool costly;         /* a party's requests for one path run one after the other */
    struct http_answer (*answer)(void *ctx, struct http_request *request);
    void *ctx;
};

/* A lane lasts as long as the process. */
struct lane *lane_new(const struct lane_options *options);
void lane_add(struct lane *l, struct http_request *request);
/* Answers the next request. Returns without one at until_ms (CLOCK_MONOTONIC) at the latest. */
void lane_serve(struct lane *l, int64_t until_ms);

#endif
