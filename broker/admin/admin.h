// SPDX-License-Identifier: Apache-2.0
/*
 * The admin process: HTTP for operators and monitoring, for this node only.
 *
 *   GET /          the dashboard (page/)
 *   GET /healthz   200 "ok": the node is supervised and this process responds
 *   GET /readyz    200 "ready", or 503 and a line for each reason; /readyz/started and /readyz/serving
 *                  ask for less
 *   GET /metrics   the counters of all processes, Prometheus text format 0.0.4
 *   GET /api/v1/   JSON about this node (node) and the cluster (admin/api/api.h)
 *   /api/          a part of RabbitMQ's management API (admin/management/management.h)
 *
 * Only data of the cluster needs a request to another process. States come from the supervisor's board
 * and counters from shared memory, so they are available even while a process hangs.
 */
#ifndef MAILROOM_ADMIN_ADMIN_H
#define MAILROOM_ADMIN_ADMIN_H

struct child;

int admin_main(struct child *child);

#endif
